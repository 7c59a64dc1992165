//! `synod run`: a whole experiment. Starts a cluster and a load, injects the faults, measures, checks, reports.

pub mod arguments;
mod freed_memory;
mod minutes;
mod outages;
pub mod outcome;
pub mod punctuality;
pub mod table;
pub mod witness;

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_load::punctuality::monotonic_ns;
use synod_process::failure::{DiskFailed, describe};
use synod_process::interrupt;
use synod_process::machine_time::MachineTime;
use synod_process::output::{expect_text, say};
use synod_process::progress::Progress;
use synod_records::fault_report::FaultReport;
use synod_records::host_stalls::HostStalls;
use synod_records::load_result::LoadResult;
use synod_records::machine_use::MachineUse;
use synod_records::minute::Minute;
use synod_records::names;
use synod_records::quota_pauses::QuotaPauses;
use synod_records::timeline::Timeline;

use crate::cluster::conclusion::Conclusion;
use crate::cluster::counters::{WindowCounters, WindowMetrics};
use crate::cluster::{Cluster, LoadProcess, Position};
use crate::deployment::Deployment;
use crate::experiment::Plan;
use crate::injection::Injector;
use crate::layout::Layout;
use crate::links::Links;
use crate::power;
use arguments::RunArguments;
use freed_memory::FreedMemory;
use minutes::Watch;
use outcome::{Measured, Outcome};
use witness::Witness;

/// How soon the end of a process on another machine is noticed.
const WATCH_EVERY: Duration = Duration::from_millis(200);

pub fn run(arguments: &RunArguments) -> anyhow::Result<()> {
    expect_text(&arguments.out)?;
    let progress = Arc::new(Progress::new());
    arguments.check()?;
    let plan = Plan::find(&arguments.experiment(), &progress)?;
    let outcome = perform(&plan, &progress)?;
    let printed = if arguments.json {
        say!("{}", serde_json::to_string_pretty(&outcome.result)?)
    } else {
        say!("{}", table::table(&plan, &outcome.result))
    };
    progress.step(&format!("results: {}", plan.out.join(&plan.name).display()));
    outcome.expect_ok()?;
    // Whoever does not listen must not hide that the run failed.
    printed
}

/// Does a whole run and writes its results.
pub fn perform(plan: &Plan, progress: &Arc<Progress>) -> anyhow::Result<Outcome> {
    interrupt::listen()?;
    let freed = FreedMemory::watch(plan);
    let layout = plan.create_layout()?;
    let deployment = Deployment {
        plan,
        layout: &layout,
        clients_inside: false,
        progress,
    };
    let deployed =
        deployment.run(async |cluster, links| measure(cluster, links, freed, progress).await)?;
    let mut outcome = Outcome::new(plan, deployed.machine, deployed.done);
    outcome.result.hosts = deployed.hosts;
    // Whatever could not be cleaned up afterwards, what was measured is kept.
    if let Some(error) = deployed.left_over {
        outcome.result.problems.push(describe(&error));
        outcome.result.ok = false;
    }
    layout.write_json(names::RESULT, &outcome.result)?;
    Ok(outcome)
}

async fn measure(
    cluster: &mut Cluster<'_>,
    links: &mut Links,
    freed: Option<FreedMemory>,
    progress: &Arc<Progress>,
) -> anyhow::Result<Measured> {
    cluster.wait_for_segments(progress).await?;
    if let Some(freed) = freed {
        freed.wait(progress).await;
    }
    let leader = cluster.wait_for_planned_leader(progress).await?;
    let load = cluster.plan.load.label();
    progress.step(&format!("replica {} leads; {load}", leader.0));
    let backend = cluster.backend.clone();
    let Window {
        mut load,
        minutes,
        metrics,
        mut faults,
        mut disk_failed,
    } = Window::measure(cluster, links, progress).await?;
    find_outages(cluster.plan, cluster.layout, &load, &mut faults)?;
    let concluded = match load.incomplete {
        None => cluster.conclude(&load, progress).await,
        Some(_) => Ok(Conclusion::unchecked(load.read_back)),
    };
    // The run fails, but what it has measured is kept.
    let mut conclusion = match concluded {
        Ok(conclusion) => conclusion,
        Err(error) => {
            let error = cluster.cause(error).await;
            disk_failed |= error.is::<DiskFailed>();
            load.incomplete = Some(describe(&error));
            Conclusion::unchecked(load.read_back)
        }
    };
    let links = links.report().unwrap_or_else(|error| {
        conclusion.complaints.push(describe(&error));
        None
    });
    Ok(Measured {
        backend,
        load,
        minutes,
        metrics,
        faults,
        conclusion,
        links,
        disk_failed,
    })
}

/// What clients saw of each fault.
fn find_outages(
    plan: &Plan,
    layout: &Layout,
    load: &LoadResult,
    faults: &mut [FaultReport],
) -> anyhow::Result<()> {
    let path = layout.results.join(names::TIMELINE);
    if faults.is_empty() || !path.is_file() {
        return Ok(());
    }
    let timeline = Timeline::parse(&path, &std::fs::read(&path)?)?;
    let stalls = match load.stalls.is_empty() {
        true => &outages::empty_intervals(&timeline.acknowledged),
        false => &load.stalls,
    };
    outages::attribute(
        faults,
        stalls,
        &timeline,
        plan.surge.map(|surge| surge.at_ms),
    );
    // Adapters of other systems report the longest gap only, and that exactly.
    if let ([fault], true) = (faults, load.stalls.is_empty()) {
        fault.gap_ms = Some(load.longest_gap_ms);
    }
    Ok(())
}

/// What was seen of a load, from its first command to its last reply.
struct Window {
    load: LoadResult,
    minutes: Vec<Minute>,
    metrics: WindowMetrics,
    faults: Vec<FaultReport>,
    /// A replica ended because its disk failed.
    disk_failed: bool,
}

impl Window {
    async fn measure(
        cluster: &mut Cluster<'_>,
        links: &mut Links,
        progress: &Arc<Progress>,
    ) -> anyhow::Result<Window> {
        // On other machines nobody of ours is idle beside the load.
        let witness = match cluster.plan.inventory {
            None => Some(Witness::start().context("no thread beside the load")?),
            Some(_) => None,
        };
        let mut watch = Watch::prepare(watched_directories(cluster));
        let mut load = cluster.start_load(progress)?;
        let reports = RefCell::default();
        let measured = run_window(cluster, links, &mut load, &reports, &mut watch, progress).await;
        let (mut load, mut metrics, disk_failed) = match measured {
            Ok(metrics) => (load.result().await?, metrics, false),
            Err(error) => {
                let error = cluster.cause(error).await;
                // What was measured up to here is kept, if the load can report it.
                let Some(mut result) = load.stop(describe(&error)).await else {
                    return Err(error);
                };
                // Loads that had ended by then know nothing of it.
                result.incomplete.get_or_insert_with(|| describe(&error));
                (result, WindowMetrics::default(), error.is::<DiskFailed>())
            }
        };
        if let (Some(generator), Some(witness)) = (&mut load.generator, witness) {
            let seen = witness.end();
            metrics.quota_pauses = QuotaPauses::among(&seen.pauses);
            metrics.host_stalls =
                HostStalls::among(&load.stalls, &seen.page_reports, &metrics.window_ns);
            let paused_ms = generator.without(&seen.pauses);
            if paused_ms > 0.0 {
                progress.step(&format!(
                    "warning: this machine stood still for {paused_ms:.0} ms in total, and with it the system under test"
                ));
            }
        }
        if let Some(generator) = &mut load.generator {
            // They are of a clock that means nothing to a reader.
            generator.pauses.clear();
        }
        let minutes = watch.finish(&load.minutes);
        Ok(Window {
            load,
            minutes,
            metrics,
            faults: reports.into_inner(),
            disk_failed,
        })
    }
}

/// The measured window, with its faults. Returns what the replicas counted.
async fn run_window(
    cluster: &mut Cluster<'_>,
    links: &mut Links,
    load: &mut LoadProcess,
    reports: &RefCell<Vec<FaultReport>>,
    watch: &mut Watch,
    progress: &Arc<Progress>,
) -> anyhow::Result<WindowMetrics> {
    let plan = cluster.plan;
    unless_ended(load, Position::Near, cluster).await?;
    // This looks at every process of the machine, which takes a core for milliseconds and would show in the tail of a short window.
    let began = plan.inventory.is_none().then(MachineTime::now).flatten();
    unless_ended(load, Position::Within, cluster).await?;
    progress.begin_window();
    let (start, start_ns) = (tokio::time::Instant::now(), monotonic_ns());
    watch.start();
    cluster.check().await?;
    let mut counters = WindowCounters::default();
    counters.begin(&cluster.statuses(&cluster.ids()).await?);
    let injector = Injector {
        start,
        seed: plan.seed,
        progress,
        reports,
        chaos: None,
    };
    let injected = injector.inject(&plan.faults, cluster, links, Some(&mut counters));
    injected.await?;
    unless_ended(load, Position::After, cluster).await?;
    let window_ns = start_ns..monotonic_ns();
    let cores = began.and_then(|began| Some(MachineTime::now()?.since(&began)));
    cluster.check().await?;
    Ok(WindowMetrics {
        window_ns,
        machine_use: cores.map(MachineUse::of),
        ..counters.end(&cluster.statuses(&cluster.ids()).await?)
    })
}

fn watched_directories(cluster: &Cluster<'_>) -> Vec<(ReplicaId, PathBuf)> {
    match cluster.plan.inventory {
        // Whoever asks a disk whose power is failing waits for it, and it for us.
        None if cluster.plan.loses_power() => power::contents(cluster.layout),
        None => cluster.layout.replica_directories(),
        // Other machines are not seen from here.
        Some(_) => Vec::new(),
    }
}

/// Waits until the load is at `position`, and no longer if a replica ends meanwhile that nobody killed.
async fn unless_ended(
    load: &mut LoadProcess,
    position: Position,
    cluster: &mut Cluster<'_>,
) -> anyhow::Result<()> {
    let watching = load.can_stop();
    let milestone = load.reach(position);
    tokio::pin!(milestone);
    loop {
        tokio::select! {
            reached = &mut milestone => return reached,
            () = tokio::time::sleep(WATCH_EVERY), if watching => cluster.check().await?,
        }
    }
}
