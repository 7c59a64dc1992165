//! `synod load-process`: the clients of a run, in a process of their own, so that their cost is known apart.
//!
//! The process reports its progress by JSON lines on stdout, and writes `latency.hlog` and `timeline.csv` itself. [`workload`]
//! makes the commands, [`schedule`] says when each should start, and [`recorder`] takes the time of each reply.
//!
//! Absent: any judgement of what came back, which is the job of `synod-verify`. Begin with [`run`].

#![cfg_attr(
    not(test),
    deny(clippy::print_stdout, clippy::print_stderr, clippy::unwrap_used)
)]

mod client_loop;
mod connect;
pub mod coordinator;
pub mod in_flight;
pub mod keys;
mod load_client;
pub mod open_loop;
pub mod operation_log;
pub mod pace;
pub mod percentiles;
mod preload;
pub mod publish;
pub mod punctuality;
mod reads;
pub mod recorder;
pub mod redis;
pub mod schedule;
pub mod security;
pub mod stream;
pub mod stream_client;
mod surge_watch;
pub mod workload;

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::pin::Pin;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::Context;
use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;
use synod_process::output::say;
use synod_process::{parent, toml_file};
use synod_records::load_file::{LoadFile, Target};
use synod_records::load_result::{Event, LoadResult, Phase};
use tokio::task::{JoinHandle, JoinSet};

use coordinator::Coordinator;
use pace::Pacer;
use punctuality::Punctuality;
use recorder::Recorder;

pub use client_loop::ClientEnd;
pub use reads::QueryTotals;
pub use synod_records::verdict::ClientAccount;

/// How often a client that gave up looks whether the window has ended.
const END_POLL: Duration = Duration::from_millis(100);

/// How long before its window a load announces it. In that time, the run can look at some thousand processes.
const WINDOW_NOTICE: Duration = Duration::from_millis(100);

/// How long clients stay after the last reply. That is usually enough for the run to read what the replicas have counted.
const CLOSING_PAUSE: Duration = Duration::from_millis(100);

/// What all clients of the process share. One thread, so no locks.
pub struct Shared {
    origin: Instant,
    pub recorder: RefCell<Recorder>,
    /// How late this process itself is.
    pub punctuality: RefCell<Punctuality>,
    pub window_start_ns: u64,
    pub window_end_ns: u64,
    /// Set when the window is over: nothing new is submitted.
    pub stopping: Cell<bool>,
    pub pacer: Pacer,
    pub outstanding: Cell<u64>,
    /// Operations for a check of linearizability, if one was asked for.
    pub log: RefCell<operation_log::OperationLog>,
    /// What clients wrote whose server cannot be checked in another way.
    pub written: RefCell<Vec<redis::Written>>,
    /// Each closes a client that has finished.
    closings: RefCell<Vec<Pin<Box<dyn Future<Output = ()>>>>>,
}

impl Shared {
    /// `origin` is where the clock of the load starts.
    pub fn new(origin: Instant, warmup_s: u32, seconds: u32) -> anyhow::Result<Shared> {
        let window_start_ns = u64::from(warmup_s) * 1_000_000_000;
        let window_end_ns = window_start_ns + u64::from(seconds) * 1_000_000_000;
        Ok(Shared {
            origin,
            recorder: RefCell::new(Recorder::new(window_start_ns, window_end_ns)?),
            punctuality: RefCell::new(Punctuality::new()?),
            window_start_ns,
            window_end_ns,
            stopping: Cell::new(false),
            pacer: Pacer::new(origin),
            outstanding: Cell::new(0),
            log: RefCell::default(),
            written: RefCell::default(),
            closings: RefCell::default(),
        })
    }

    pub fn now_ns(&self) -> u64 {
        self.origin.elapsed().as_nanos() as u64
    }

    /// When the window has ended. A client that gave up has to wait for that, because the load may be stopped early.
    pub async fn ended_at_ns(&self) -> u64 {
        while !self.stopping.get() {
            tokio::time::sleep(END_POLL).await;
        }
        self.recorder.borrow().end_ns()
    }

    /// Puts off the closing of a client until all of this process have finished. Thousands that leave would delay the last measured commands of the
    /// others, and be counted as work of the window.
    pub fn close_later(&self, closing: impl Future<Output = ()> + 'static) {
        self.closings.borrow_mut().push(Box::pin(closing));
    }

    async fn close_clients(&self) {
        tokio::time::sleep(CLOSING_PAUSE).await;
        let mut closings = JoinSet::new();
        for closing in self.closings.take() {
            closings.spawn_local(closing);
        }
        closings.join_all().await;
    }
}

pub fn run(config: &Path) -> anyhow::Result<()> {
    let mut file: LoadFile = toml_file::read(config)?;
    if let Target::Cluster(cluster) = &mut file.target {
        cluster.certificates = cluster.certificates.relative_to(config);
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    let local = tokio::task::LocalSet::new();
    local.block_on(&runtime, async { play(file).await })
}

/// Plays the clients of a load, or some of them, and tells what they do. It needs a `LocalSet`.
pub async fn play(file: LoadFile) -> anyhow::Result<()> {
    if file.part.is_some() {
        // The coordinator notices by itself when the run is gone.
        return load(file, Some(Coordinator::listen())).await;
    }
    tokio::select! {
        result = load(file, None) => result,
        () = parent::gone() => anyhow::bail!("the run that started this load is gone"),
    }
}

async fn load(file: LoadFile, mut coordinator: Option<Coordinator>) -> anyhow::Result<()> {
    let indices = match file.part {
        Some(part) => part.first_client..part.first_client + part.clients,
        None => 0..file.clients,
    };
    let is_first = indices.start == 0;
    // A connection that is made after those of a crowd gets a small window.
    let filled = match file.mix {
        Some(_) if is_first && !file.filled => Some(preload::write_all_keys(&file).await?),
        Some(_) | None => None,
    };
    if file.check_history && file.standing && is_first {
        preload::forget_history(&file).await?;
    }
    let clients = connect::all(&file, indices).await?;
    let shared = begin(coordinator.as_mut(), file.warmup_s, file.seconds).await?;
    if let Some(surge) = file.surge {
        shared.recorder.borrow_mut().watch(surge);
    }
    if file.mix.is_some() {
        shared.recorder.borrow_mut().tell_reads_apart();
    }
    let loops = clients
        .into_iter()
        .map(|client| tokio::task::spawn_local(client.run(Rc::clone(&shared))));
    // Its commands are checked as well.
    let before = filled.map(|end| tokio::task::spawn_local(async { end }));
    let loops = loops.chain(before).collect();
    let mut result = run_window(&shared, loops, &file.out, coordinator.as_mut()).await?;
    if file.check_history {
        result.history = Some(shared.log.take().check(&file.out)?);
    }
    if let (Target::Redis(target), false) = (&file.target, file.standing) {
        let read_back = redis::read_back(&file, target, &shared.written.take()).await;
        result.read_back = Some(read_back.context("what was written cannot be read back")?);
    }
    tell(&Event::Result(Box::new(result)))
}

/// Says that the clients are connected, and returns when their first commands are due. It needs a `LocalSet`.
pub async fn begin(
    coordinator: Option<&mut Coordinator>,
    warmup_s: u32,
    seconds: u32,
) -> anyhow::Result<Rc<Shared>> {
    tell(&Event::Connected)?;
    // The start is a little ahead, so that what has to be prepared delays no command.
    let origin = match coordinator {
        Some(coordinator) => coordinator.start().await?,
        None => Instant::now() + WINDOW_NOTICE,
    };
    let shared = Rc::new(Shared::new(origin, warmup_s, seconds)?);
    let window_start = origin + Duration::from_nanos(shared.window_start_ns);
    let announcement = async move {
        tokio::time::sleep_until((window_start - WINDOW_NOTICE).into()).await;
        // If nobody listens, the next event ends the load.
        let _ = tell(&Event::WindowNear);
    };
    match warmup_s {
        0 => announcement.await,
        _ => drop(tokio::task::spawn_local(announcement)),
    }
    tokio::time::sleep_until(origin.into()).await;
    Ok(shared)
}

/// Takes running clients through the window, reports progress, writes the files, and adds the totals up.
///
/// The clients of other systems (`harness/baselines/external`) come here as well, so that one clock, one recorder and
/// one definition of a gap hold for all. It needs a `LocalSet`, as its clients do.
pub async fn run_window(
    shared: &Rc<Shared>,
    loops: Vec<JoinHandle<ClientEnd>>,
    out: &Path,
    coordinator: Option<&mut Coordinator>,
) -> anyhow::Result<LoadResult> {
    let progress = tokio::task::spawn_local(report_progress(Rc::clone(shared)));
    let beats = tokio::task::spawn_local(beat(Rc::clone(shared)));
    let (cpu_us, unix_seconds) = tokio::select! {
        measured = measure(shared, coordinator) => measured?,
        Err(error) = shared.pacer.run() => return Err(error),
    };
    beats.abort();
    let mut ends = Vec::new();
    for task in loops {
        ends.push(task.await.context("a client task panicked")?);
    }
    shared.close_clients().await;
    progress.abort();
    shared.recorder.borrow_mut().finish()?;
    publish::write_files(out, &shared.recorder.borrow(), unix_seconds)?;
    let mut result = publish::result(&shared.recorder.borrow(), cpu_us, ends);
    result.stalls = shared.recorder.borrow().stalls();
    result.generator = shared.punctuality.borrow().generator();
    Ok(result)
}

/// Marks the window's ends in time, and returns the CPU that this process took inside it.
async fn measure(
    shared: &Shared,
    mut coordinator: Option<&mut Coordinator>,
) -> anyhow::Result<(u64, u64)> {
    sleep_or_stop(shared, shared.window_start_ns, &mut coordinator).await?;
    tell(&Event::WindowStart)?;
    let late_ns = shared.now_ns().saturating_sub(shared.window_start_ns);
    shared.punctuality.borrow_mut().begin(late_ns);
    let unix_seconds = synod_process::utc::unix_seconds_now();
    let before_us = cpu_us();
    sleep_or_stop(shared, shared.window_end_ns, &mut coordinator).await?;
    let cpu_us = cpu_us().saturating_sub(before_us);
    shared.punctuality.borrow_mut().end();
    shared.stopping.set(true);
    shared.pacer.stop();
    tell(&Event::WindowEnd)?;
    Ok((cpu_us, unix_seconds))
}

/// A load that is stopped early has a shorter window, and waits for nothing any more.
async fn sleep_or_stop(
    shared: &Shared,
    at_ns: u64,
    coordinator: &mut Option<&mut Coordinator>,
) -> anyhow::Result<()> {
    let Some(coordinator) = coordinator else {
        sleep_until(shared, at_ns).await;
        return Ok(());
    };
    if shared.stopping.get() {
        return Ok(());
    }
    tokio::select! {
        () = sleep_until(shared, at_ns) => return Ok(()),
        stop = coordinator.stop() => stop?,
    }
    shared.stopping.set(true);
    shared.recorder.borrow_mut().end_at(shared.now_ns());
    Ok(())
}

async fn sleep_until(shared: &Shared, at_ns: u64) {
    let at = shared.origin + Duration::from_nanos(at_ns);
    tokio::time::sleep_until(at.into()).await;
}

/// Beside the clients, so that it is late when they are.
async fn beat(shared: Rc<Shared>) {
    loop {
        tokio::time::sleep(punctuality::BEAT).await;
        shared.punctuality.borrow_mut().beat();
    }
}

async fn report_progress(shared: Rc<Shared>) {
    let mut before = 0;
    for second in 1.. {
        sleep_until(&shared, second * 1_000_000_000).await;
        let total = shared.recorder.borrow().count_total();
        let second_end_ns = second * 1_000_000_000;
        let event = Event::Progress {
            phase: if second_end_ns <= shared.window_start_ns {
                Phase::Warmup
            } else if second_end_ns <= shared.window_end_ns {
                Phase::Measured
            } else {
                Phase::Draining
            },
            second,
            acknowledged: total - before,
            outstanding: shared.outstanding.get(),
        };
        before = total;
        if tell(&event).is_err() {
            return;
        }
    }
}

/// User and system time of this process.
fn cpu_us() -> u64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as u64 * 1_000_000 + time.tv_nsec as u64 / 1_000
}

/// One line of JSON for whoever started this load.
pub fn tell(event: &impl Serialize) -> anyhow::Result<()> {
    say!("{}", serde_json::to_string(event)?)
        .context("the run that started this load does not listen")
}
