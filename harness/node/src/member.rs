//! Engine, storage and transport joined: what the event loop turns.

use std::io;
use std::os::fd::BorrowedFd;
use std::time::{Duration, Instant};

use anyhow::Context;
use bytes::Bytes;
use synod_engine::config::Config;
use synod_engine::driver::Driver;
use synod_engine::ids::{Lsn, Time};
use synod_engine::message::SnapshotInfo;
use synod_engine::recovery::{Hole, Recovery};
use synod_engine::seams::{Arrival, Network, StateMachine};
use synod_engine::snapshot::{RestoredState, SnapshotReader};
use synod_engine::wire::client::TransferRefusal;
use synod_process::environment::Build;
use synod_process::failure::usage;
use synod_process::log;
use synod_process::random::random_u64;
use synod_storage::{DataDirectory, FileSnapshots, FileWal, OpenReport, OperatorLog, Replayed};
use synod_transport::{Cipher, DirectNetwork, Woken};

use crate::budget::MemoryBudget;
use crate::catch_up_watch::CatchUpWatch;
use crate::clock::Clock;
use crate::direct_loop::DirectNode;
use crate::directory::{check_values, lacks_backup, not_opened, unusable};
use crate::event_loop::{Node, Opened, RETIRE_MIN};
use crate::exposition::{self, Scrapes};
use crate::late_notice::LateNotice;
use crate::leader_log::LeaderLog;
use crate::losses::warn_of_losses;
use crate::metrics;
use crate::readiness;
use crate::replica_config::ReplicaConfig;
use crate::retirement::Retirement;
use crate::stop::{FINISH_MAX, RETIRE_MAX};
use crate::turn_watch::TurnWatch;

/// Snapshots may be abandoned every second for as long as a load lasts.
const WARNING_PAUSE_NS: u64 = 60_000_000_000;
/// A write that the kernel has begun can't be taken back. Until it ends, no other process may open the data directory.
const WAITS_FOR_DISK: &str = "this replica serves nobody any more, and waits for its disk: it ends when the writes that have begun \
                              are finished or have failed";

/// Links that can be given back in an orderly way.
pub trait Links: Network {
    /// Whether their loop can sleep for less than a millisecond, which tokio can't. If not, no batch waits for the rest of a burst.
    const HAS_FINE_TIMER: bool = false;

    /// Tells peers and clients that this replica goes.
    fn close(self) -> impl Future<Output = ()>;
}

/// A member of a cluster: this engine with its disk and its links.
pub struct Member<N: Network, M: StateMachine> {
    driver: Driver<FileWal, N, M, FileSnapshots>,
    /// Of the WAL and of the snapshots: lines for the operator.
    notes: [OperatorLog; 2],
    clock: Clock,
    watch: TurnWatch,
    leader_log: LeaderLog,
    catch_up: CatchUpWatch,
    /// How many abandoned snapshots the operator has been warned of, and when the next warning may come.
    told_over_limit: (u64, Time),
    /// When the next warning of a peer's snapshot may come.
    refusals_quiet_until: Time,
    /// Present if its metrics are served.
    scrapes: Option<Scrapes>,
    /// Present if it was told to end while it led.
    retirement: Option<Retirement>,
}

/// A member that is ready for its event loop, and what its disk told.
pub type OpenedMember<N, S, M> = (Opened<Member<N, M>, S>, OpenReport);

/// Which replica it is, for those who read its metrics.
fn labels(config: &ReplicaConfig) -> String {
    let (cluster, machine) = (config.cluster, config.storage.machine);
    let (replica, commit) = (config.file.replica, Build::current().commit);
    format!(
        "cluster=\"{cluster}\",replica=\"{replica}\",state_machine={machine},commit=\"{commit}\""
    )
}

/// What a data directory holds, read and ready for more.
struct Opening<M> {
    recovery: Recovery<M>,
    snapshots: FileSnapshots,
    wal: FileWal,
    report: OpenReport,
}

/// Reads the disk, and binds the port by `links`.
pub fn open<N: Links, S, M: StateMachine + Send + 'static>(
    clock: Clock,
    config: &ReplicaConfig,
    machine: M,
    links: impl FnOnce() -> anyhow::Result<(N, S)>,
) -> anyhow::Result<OpenedMember<N, S, M>> {
    let Opening {
        recovery,
        snapshots,
        wal,
        report,
    } = read_disk(config, machine, N::HAS_FINE_TIMER)?;
    let (network, source) = links()?;
    let scrapes = config.file.metrics.listen;
    let scrapes = scrapes.map(|listen| exposition::start(listen, labels(config)));
    let scrapes = scrapes.transpose()?;
    if let Some(scrapes) = &scrapes {
        tracing::info!("metrics for Prometheus: http://{}/metrics", scrapes.address);
    }
    let wal_event = wal
        .event_fd()
        .try_clone_to_owned()
        .context("the event of the WAL cannot be shared")?;
    let notes = [wal.operator_log(), snapshots.operator_log()];
    let on_disk = report.on_disk.clone();
    let mut driver = recovery
        .start(clock.now(), wal, network, snapshots, on_disk)
        .map_err(usage)?;
    driver.dispose_of_states_with(drop_in_background);
    for metric in [
        metrics::LOG_LINES_LOST,
        metrics::SCRAPES,
        metrics::SCRAPES_REFUSED,
        metrics::SCRAPES_US,
    ] {
        driver.note_metric(metric, 0);
    }
    warn_of_losses(driver.replica());
    let opened = Opened {
        node: Member {
            driver,
            notes,
            clock,
            watch: TurnWatch::default(),
            leader_log: LeaderLog::new(),
            catch_up: CatchUpWatch::default(),
            told_over_limit: (0, Time(0)),
            refusals_quiet_until: Time(0),
            scrapes,
            retirement: None,
        },
        source,
        wal_event,
        idle_spin: config.idle_spin(),
    };
    Ok((opened, report))
}

/// Freeing millions of keys takes longer than a turn may. It is faster than downloading them, so these threads do not pile up.
fn drop_in_background(state: impl Send + 'static) {
    let thread = std::thread::Builder::new().name("disposal".into());
    // Without a thread, it is dropped here.
    let _ = thread.spawn(move || drop(state));
}

/// Restores the newest snapshot that is intact, and replays what the WAL holds above it.
fn read_disk<M: StateMachine>(
    config: &ReplicaConfig,
    machine: M,
    has_fine_timer: bool,
) -> anyhow::Result<Opening<M>> {
    let started = Instant::now();
    let mut storage = config.storage.clone();
    storage.pending_bytes_max = config.engine.wal_pending_bytes_max();
    let data = DataDirectory::open(storage).map_err(|error| not_opened(config, &error))?;
    let value_bytes_max = check_values(config, data.segment_bytes())?;
    let mut snapshots = data
        .open_snapshots()
        .map_err(|error| unusable(&error, ""))?;
    let restored = snapshots.restore(|info, parts| restore(machine.empty(), info, parts));
    for note in snapshots.operator_log().take() {
        tracing::warn!("{note}");
    }
    let restored = restored.map_err(|error| unusable(&error, ""))?;
    let lacks_snapshot = restored.is_none() && data.is_restored();
    let mut engine = Config {
        value_bytes_max,
        block_bytes: synod_storage::format::PAGE as u64,
        life: random_u64()?,
        ..config.engine.clone()
    };
    if !has_fine_timer {
        engine.timers.gather_ns = 0;
    }
    let mut recovery = match restored {
        Some((info, restored)) => {
            tracing::info!(
                "restored the snapshot of slot {}, {} bytes, in {:.2} s",
                info.slot,
                info.bytes,
                started.elapsed().as_secs_f64()
            );
            Recovery::from_snapshot(engine, restored)
        }
        None => Recovery::new(engine, machine),
    };
    let (wal, report) = data
        .open_wal(recovery.covers(), &mut |replayed| match replayed {
            Replayed::Record(at, record) => recovery.visit(at.lsn, record),
            Replayed::Hole(hole) => recovery.hole(Hole {
                next: hole.next,
                promised: hole.carried.promised,
                trim_floor: hole.carried.trim_floor,
                slot_max: hole.carried.slot_max,
            }),
        })
        .map_err(|error| unusable(&error, ""))?;
    if lacks_snapshot && report.on_disk.last == Lsn::ZERO {
        return Err(lacks_backup(config));
    }
    tracing::info!(
        "replayed {} records, {} bytes of WAL, {} segments passed over; the disk was read within {:.2} s",
        report.records,
        report.bytes,
        report.segments_skipped,
        started.elapsed().as_secs_f64()
    );
    Ok(Opening {
        recovery,
        snapshots,
        wal,
        report,
    })
}

/// Takes a snapshot as its parts come. The file's name and the content must tell the same slot.
fn restore<M: StateMachine>(
    machine: M,
    info: &SnapshotInfo,
    parts: &mut impl Iterator<Item = Bytes>,
) -> Result<RestoredState<M>, String> {
    let mut restoring = SnapshotReader::new(machine);
    for part in parts {
        restoring.take(&part).map_err(|error| error.to_string())?;
    }
    let restored = restoring.finish().map_err(|error| error.to_string())?;
    let slot = restored.state.applied();
    if (slot, restored.checksum) == (info.slot, info.checksum) {
        Ok(restored)
    } else {
        Err(format!("its content is that of slot {slot}"))
    }
}

impl<N: Links, M: StateMachine> Node for Member<N, M> {
    fn turn(&mut self, now: Time, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()> {
        if let lost @ 1.. = log::lost() {
            self.driver.note_metric(metrics::LOG_LINES_LOST, lost);
        }
        self.watch.begin(now);
        let ended = |stage| self.watch.ended(stage, self.clock.now());
        self.driver.watched_turn(now, arrivals, ended)?;
        let driver = &mut self.driver;
        for (stage, ns) in self.watch.parts() {
            driver.note_stage(stage, ns);
        }
        self.watch
            .end(|metric, micros| driver.note_metric(metric, micros));
        if let Some(retirement) = &mut self.retirement
            && retirement.observe(self.clock.now(), self.driver.replica())
        {
            self.retire(now);
        }
        self.leader_log.note(self.driver.replica());
        self.watch_catch_up(now);
        self.watch_snapshots(now);
        self.answer_scrapes();
        if let Some(divergence) = self.driver.take_divergence() {
            tracing::error!("{divergence}");
        }
        for note in self.notes.iter().flat_map(OperatorLog::take) {
            tracing::warn!("{note}");
        }
        self.check_membership()
    }

    fn deadline(&self) -> Time {
        let deadline = self.driver.deadline();
        let ends_at = self.retirement.and_then(Retirement::ends_at);
        ends_at.map_or(deadline, |at| at.min(deadline))
    }

    fn has_news(&mut self) -> bool {
        self.driver.has_durable_news()
    }

    fn is_waited_for(&self) -> bool {
        let replica = self.driver.replica();
        match replica.leads() {
            true => replica.in_flight_slots() > 0,
            false => replica.appended() > replica.durable(),
        }
    }

    fn retire(&mut self, now: Time) {
        match self.driver.hand_over(now, None) {
            Ok(to) => {
                tracing::info!("replica {} takes over", to.0);
                let first = self.retirement.is_none().then_some(to);
                self.retirement = Some(Retirement::new(first));
            }
            Err(TransferRefusal::NotLeader) => {}
            Err(TransferRefusal::UnderWay) => self.retirement = Some(Retirement::new(None)),
            Err(why) => tracing::info!("this leader ends without a successor: {why}"),
        }
    }

    /// What is open has to be chosen, and then the successor has to be elected and established.
    fn retire_max(&self) -> Duration {
        Duration::from_nanos(3 * self.driver.replica().timeout_ns()).clamp(RETIRE_MIN, RETIRE_MAX)
    }

    fn has_retired(&self) -> bool {
        let ends_at = self.retirement.map(Retirement::ends_at);
        ends_at.is_none_or(|at| at.is_some_and(|at| self.clock.now() >= at))
    }

    async fn close(self) -> anyhow::Result<()> {
        let (wal, _notice) = self.close_all_but_wal(WAITS_FOR_DISK.to_owned()).await;
        if let Err(error) = wal.finish(FINISH_MAX)? {
            tracing::warn!(%error, "the clean stop is not recorded: the next start takes the log as after a crash");
        }
        Ok(())
    }

    /// The error is only reported when the disk has finished, so the notice has it too.
    async fn abandon(self, why: &anyhow::Error) {
        let notice = format!("{why:#}; {WAITS_FOR_DISK}");
        let (wal, _notice) = self.close_all_but_wal(notice).await;
        drop(wal);
    }
}

impl<N: Links, M: StateMachine> Member<N, M> {
    /// The disk goes last, because it may hang. If it does, `notice` is logged.
    async fn close_all_but_wal(self, notice: String) -> (FileWal, LateNotice) {
        let (wal, network, snapshots) = self.driver.into_parts();
        network.close().await;
        let notice = LateNotice::start(FINISH_MAX, notice);
        drop(snapshots);
        (wal, notice)
    }
}

/// What a loop needs that receives and sends by itself.
impl<M: StateMachine> DirectNode for Member<DirectNetwork, M> {
    fn bind_to_thread(&mut self) {
        if let Err(error) = self.driver.wal_mut().bind_to_thread() {
            tracing::info!(
                "each write will wake this replica, as it does before Linux 6.1: {error}"
            );
        }
    }

    fn receive(&mut self, is_readable: bool, arrivals: &mut Vec<Arrival>) -> anyhow::Result<()> {
        let network = self.driver.network_mut();
        let received = network.receive(is_readable);
        network.drain(arrivals);
        received.context("the UDP socket failed: no peer and no client can be reached any more")
    }

    fn sleep(&mut self, until: Instant, events: [Option<BorrowedFd<'_>>; 2]) -> io::Result<Woken> {
        self.driver.network_mut().sleep(until, events)
    }

    fn has_datagrams(&mut self) -> bool {
        self.driver.network_mut().has_arrived()
    }

    fn send(&mut self) {
        self.driver.network_mut().send_all();
    }

    fn awaits_disk(&self) -> bool {
        self.driver.awaits_disk()
    }
}

impl<N: Network, M: StateMachine> Member<N, M> {
    fn watch_catch_up(&mut self, now: Time) {
        let replica = self.driver.replica();
        let (own, known) = (replica.commit_index(), replica.known_commit_index());
        if let Some(notice) = self.catch_up.note(now, own, known) {
            tracing::info!("{notice}");
        }
        if let Some(longest_us) = self.catch_up.take_longest_us() {
            self.driver
                .note_metric(metrics::LONGEST_CATCH_UP_US, longest_us);
        }
    }

    fn watch_snapshots(&mut self, now: Time) {
        if now >= self.refusals_quiet_until
            && let Some(why) = self.driver.take_snapshot_refusal()
        {
            self.refusals_quiet_until = now.plus(WARNING_PAUSE_NS);
            tracing::warn!(
                "the snapshot of a peer can't be used and is fetched again: {why}; if this lasts, compare the releases and the \
                 state machines of the replicas"
            );
        }
        let count = self.driver.snapshots_over_limit();
        let (told, quiet_until) = self.told_over_limit;
        if count > told && now >= quiet_until {
            self.told_over_limit = (count, now.plus(WARNING_PAUSE_NS));
            tracing::warn!(
                "a snapshot was abandoned ({count} so far), because commands overwrite the state faster than the disk takes \
                 it; the log grows until one is finished: raise limits.snapshot_kept_bytes_max"
            );
        }
    }

    /// Gives out a copy of the metrics if somebody has asked for one.
    fn answer_scrapes(&mut self) {
        let Some(scrapes) = &mut self.scrapes else {
            return;
        };
        let driver = &self.driver;
        let counts = scrapes.answer(|sample| {
            driver.report_metrics(&mut |metric, value| sample.set(metric, value));
            driver.report_histograms(&mut |metric, times| sample.add_histogram(metric, times));
        });
        if let Some(counts) = counts {
            let driver = &mut self.driver;
            driver.note_metric(metrics::SCRAPES, counts.answered);
            driver.note_metric(metrics::SCRAPES_REFUSED, counts.refused);
            driver.note_metric(metrics::SCRAPES_US, counts.took_us);
        }
    }

    /// A disk whose place another one has taken must not serve again: its promises are of a life that is over.
    fn check_membership(&self) -> anyhow::Result<()> {
        let replica = self.driver.replica();
        if replica.is_superseded() {
            return Err(usage(format!(
                "the cluster has readmitted replica {} with another disk since this one was last used; remove this data \
                 directory and start the replica with --readmit",
                replica.config().replica.0
            )));
        }
        if replica.is_removed() {
            return Err(usage(format!(
                "replica {0} was removed from the cluster, which goes on without it; to add it again, remove this data \
                 directory, start the replica with --readmit, and ask for it with `synod admin add {0}`",
                replica.config().replica.0
            )));
        }
        if let Some(witness) = replica.recognised_by() {
            return Err(usage(format!(
                "replica {} started with an empty disk, but replica {} knows that it was a member before: it has forgotten \
                 what it promised, so its vote could lose chosen commands; remove this data directory and start the \
                 replica with --readmit",
                replica.config().replica.0,
                witness.0
            )));
        }
        Ok(())
    }
}

/// Logs what a person has to know before relying on this replica. Returns what a supervisor may want to know.
pub fn summary(config: &ReplicaConfig, report: &OpenReport) -> String {
    let file = &config.file;
    let cautions = readiness::cautions(config);
    for note in report.notes.iter().chain(&cautions) {
        tracing::warn!("{note}");
    }
    let cipher = Cipher::from(file.transport.cipher.unwrap_or_default());
    tracing::info!(
        "connections use {} if the other end has it",
        cipher.available()
    );
    let budget = MemoryBudget::of(config);
    budget.log();
    format!(
        "replica={} listen={} cluster={} durability={} records={} budget_bytes={} backend={}",
        file.replica,
        file.listen,
        config.cluster,
        file.durability.name(),
        report.records,
        budget.bytes(),
        // Last, because it has words of its own.
        report.backend,
    )
}
