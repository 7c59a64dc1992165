//! Injects faults into a cluster, each at its time, and reports their effects: for `synod run`, whose faults are given, and
//! for `synod chaos`, which draws them.
//!
//! Faults of replicas (their processes, disks and logs) and faults of the network are two lanes that do not wait for each
//! other, since a replica may take long to catch up.

mod damage;
mod data;
mod network;
mod replicas;
mod stalls;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_process::progress::Progress;
use synod_process::random::Random;
use synod_records::fault_report::FaultReport;
use synod_records::power_cut::Loss;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::counters::WindowCounters;
use crate::cluster::observer::Observer;
use crate::cluster::{Cluster, Up};
use crate::fault::{Fault, Lane, Who};
use crate::links::Links;
use network::NetworkLane;
use replicas::ReplicaLane;

/// While an earlier fault has no successor yet, a fault of the leader waits for one.
const FOUND_MAX: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(20);
/// How often the replicas are looked at while nothing is to be done.
const WATCH: Duration = Duration::from_millis(100);

/// Decides when faults begin and which replicas they find. One thread drives it all.
pub struct Injector<'a> {
    /// Times count from here.
    pub start: Instant,
    /// Decides what the words of a fault leave open.
    pub seed: u64,
    pub progress: &'a Progress,
    /// Also of faults that are not over.
    pub reports: &'a RefCell<Vec<FaultReport>>,
    pub chaos: Option<Chaos<'a>>,
}

/// What is different where faults are drawn: those of a lane follow each other however late they are, and each has to leave
/// the cluster as it found it.
pub struct Chaos<'a> {
    /// Everything is undone from here on.
    pub calm_from_ms: u64,
    /// The leader, as a monitor keeps it.
    pub leader: &'a Cell<Option<ReplicaId>>,
}

/// What the lanes know of the cluster.
struct Scene<'a> {
    injector: &'a Injector<'a>,
    ids: Vec<ReplicaId>,
    up: Up,
    observer: Observer,
}

/// A fault that began.
struct Begun<T> {
    replicas: Vec<ReplicaId>,
    at: Instant,
    disks: Vec<Loss>,
    /// What is needed to undo it, and what was seen so far.
    state: T,
}

/// What a fault did, in the end.
struct Effect {
    took_effect: bool,
    evidence: String,
}

impl Effect {
    fn new(took_effect: bool, evidence: impl Into<String>) -> Effect {
        Effect {
            took_effect,
            evidence: evidence.into(),
        }
    }
}

/// How faults of one kind begin and end.
trait FaultLane {
    type State;

    async fn begin(&mut self, fault: &Fault) -> anyhow::Result<Begun<Self::State>>;

    async fn end(&mut self, fault: &Fault, begun: Begun<Self::State>) -> anyhow::Result<Effect>;

    /// Fails if something is wrong that no fault did.
    async fn watch(&mut self) -> anyhow::Result<()>;
}

impl Injector<'_> {
    /// Begins and ends every fault at its time; what takes long holds up what comes after it in its lane, and the reports say
    /// when it was. `counters` carry what a killed replica counted.
    pub async fn inject(
        &self,
        faults: &[Fault],
        cluster: &mut Cluster<'_>,
        links: &mut Links,
        counters: Option<&mut WindowCounters>,
    ) -> anyhow::Result<()> {
        let scene = Scene {
            injector: self,
            ids: cluster.ids(),
            up: cluster.up.clone(),
            observer: cluster.observer.clone(),
        };
        let of = |lane: Lane| -> Vec<Fault> {
            let of_lane = faults.iter().filter(|fault| fault.lane() == lane);
            of_lane.cloned().collect()
        };
        let layout = cluster.layout;
        let mut replicas = ReplicaLane::new(&scene, cluster, counters);
        let mut network = NetworkLane::new(&scene, links, layout);
        let (of_replicas, of_network) = (of(Lane::Replicas), of(Lane::Network));
        let done = tokio::try_join!(
            scene.run(&of_replicas, &mut replicas),
            scene.run(&of_network, &mut network)
        );
        let mut reports = self.reports.borrow_mut();
        reports.sort_by_key(|report| report.began_at_ms);
        done.map(|_| ())
    }

    fn now_ms(&self) -> u64 {
        self.start.elapsed().as_millis() as u64
    }
}

impl Scene<'_> {
    async fn run<L: FaultLane>(&self, faults: &[Fault], lane: &mut L) -> anyhow::Result<()> {
        let mut steps = Steps::new(faults);
        let mut begun = BTreeMap::new();
        let calm_from_ms = self.calm_from_ms();
        while let Some((at_ms, step, index)) = steps.next(self.waits_for_ends()) {
            let fault = &faults[index];
            if step == Step::Begin && self.injector.now_ms() >= calm_from_ms {
                continue;
            }
            self.wait_until(at_ms.min(calm_from_ms), lane).await?;
            match step {
                Step::Begin => {
                    let began = lane.begin(fault).await;
                    let began = began.with_context(|| format!("fault '{fault}'"))?;
                    let report = self.report_begin(fault, &began);
                    steps.begun(index, report.0);
                    begun.insert(index, (report.1, began));
                }
                Step::End => {
                    let (report, began) = begun.remove(&index).context("it began")?;
                    let effect = lane.end(fault, began).await;
                    let effect = effect.with_context(|| format!("the end of '{fault}'"))?;
                    self.report_end(report, effect);
                }
            }
        }
        if self.injector.chaos.is_some() {
            lane.watch().await?;
        }
        Ok(())
    }

    /// Where nobody runs, a fault waits for the end of an earlier one, which may come late on a slow machine.
    fn waits_for_ends(&self) -> bool {
        self.injector.chaos.is_some() || self.up.borrow().is_empty()
    }

    fn calm_from_ms(&self) -> u64 {
        let chaos = self.injector.chaos.as_ref();
        chaos.map_or(u64::MAX, |chaos| chaos.calm_from_ms)
    }

    async fn wait_until(&self, at_ms: u64, lane: &mut impl FaultLane) -> anyhow::Result<()> {
        let until = self.injector.start + Duration::from_millis(at_ms);
        while self.injector.chaos.is_some() {
            // Also at the last moment, or a replica that has just crashed would pass for killed.
            lane.watch().await?;
            if Instant::now() >= until {
                break;
            }
            sleep_until((Instant::now() + WATCH).min(until)).await;
        }
        sleep_until(until).await;
        Ok(())
    }

    /// Returns when it began, and the place of its report.
    fn report_begin<T>(&self, fault: &Fault, begun: &Begun<T>) -> (u64, usize) {
        let began_at_ms = (begun.at - self.injector.start).as_millis() as u64;
        let report = FaultReport {
            kind: fault.kind(),
            fault: fault.to_string(),
            replicas: begun.replicas.iter().map(|id| id.0).collect(),
            disks: begun.disks.clone(),
            began_at_ms,
            ended_at_ms: began_at_ms,
            took_effect: None,
            evidence: String::new(),
            gap_ms: None,
            recovered_after_ms: None,
            full_after_ms: None,
            unjudged: false,
        };
        let progress = self.injector.progress;
        progress.step(&format!("{fault}: {}", report.who()));
        let mut reports = self.injector.reports.borrow_mut();
        reports.push(report);
        (began_at_ms, reports.len() - 1)
    }

    fn report_end(&self, place: usize, effect: Effect) {
        let report = &mut self.injector.reports.borrow_mut()[place];
        let progress = self.injector.progress;
        progress.step(&format!("{}: over; {}", report.fault, effect.evidence));
        report.ended_at_ms = self.injector.now_ms();
        report.took_effect = Some(effect.took_effect);
        report.evidence = effect.evidence;
    }

    /// Those of the replicas that run, in order.
    async fn find(&self, who: &Who) -> anyhow::Result<Vec<ReplicaId>> {
        let (deadline, seconds) = (Instant::now() + FOUND_MAX, FOUND_MAX.as_secs());
        loop {
            // Drawn faults find replicas in whatever state they are.
            let up: Vec<ReplicaId> = match self.injector.chaos {
                Some(_) => self.ids.clone(),
                None => self.up.borrow().iter().copied().collect(),
            };
            let why = match (self.among(up, who).await, who) {
                (Ok(found), _) if !found.is_empty() => return Ok(found),
                (Ok(_), Who::Leader | Who::Follower) => format!("no leader within {seconds} s"),
                (Ok(_), Who::All | Who::Replicas(_)) => {
                    format!("none of these replicas was running for {seconds} s")
                }
                (Err(error), _) => format!("the leader is not known after {seconds} s: {error:#}"),
            };
            anyhow::ensure!(Instant::now() < deadline, why);
            sleep(POLL).await;
        }
    }

    async fn among(&self, up: Vec<ReplicaId>, who: &Who) -> anyhow::Result<Vec<ReplicaId>> {
        Ok(match who {
            Who::Leader => Vec::from_iter(self.leader(&up).await?),
            Who::Follower => {
                let leader = self.leader(&up).await?;
                Vec::from_iter(leader.and_then(|leader| up.into_iter().find(|id| *id != leader)))
            }
            Who::All => up,
            Who::Replicas(ids) => up.into_iter().filter(|id| ids.contains(id)).collect(),
        })
    }

    /// Under drawn faults there may be none for long: then it is whoever comes first.
    async fn leader(&self, up: &[ReplicaId]) -> anyhow::Result<Option<ReplicaId>> {
        match &self.injector.chaos {
            Some(chaos) => Ok(chaos.leader.get().or(up.first().copied())),
            None => self.observer.leader(up).await,
        }
    }

    /// For what a fault leaves open: the same for the same fault in another run with this seed.
    fn random(&self, fault: &Fault) -> Random {
        Random::new(self.injector.seed ^ fault.at_ms, 3)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    End,
    Begin,
}

/// What is still to be done, in the order of time; at the same time, one fault ends before the next begins.
struct Steps<'a> {
    faults: &'a [Fault],
    /// The time of each step, and the index of its fault.
    due: BTreeSet<(u64, Step, usize)>,
}

impl<'a> Steps<'a> {
    fn new(faults: &'a [Fault]) -> Steps<'a> {
        let begins = faults.iter().enumerate();
        let due = begins.map(|(index, fault)| (fault.at_ms, Step::Begin, index));
        Steps {
            faults,
            due: due.collect(),
        }
    }

    /// With `ends_first`, nothing begins while something is to be ended.
    fn next(&mut self, ends_first: bool) -> Option<(u64, Step, usize)> {
        let ends = || self.due.iter().filter(|(_, step, _)| *step == Step::End);
        let first = *ends().next().filter(|_| ends_first).or(self.due.first())?;
        // A step that waits for all replicas would wait in vain for one that only a later step brings back.
        let waits = |index: usize| self.faults[index].waits_for_all();
        let frees = |index: usize| index != first.2 && self.faults[index].holds_replica_back();
        let needed = ends().filter(|(.., index)| waits(first.2) && frees(*index));
        let next = needed.min_by_key(|(.., index)| waits(*index)).copied();
        self.due.take(&next.unwrap_or(first))
    }

    /// A fault that began late, because there was no leader to be found, lasts as long as any.
    fn begun(&mut self, index: usize, begun_ms: u64) {
        let fault = &self.faults[index];
        let end_ms = begun_ms.max(fault.at_ms) + fault.length_ms();
        self.due.insert((end_ms, Step::End, index));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fault(text: &str) -> Fault {
        text.parse().unwrap()
    }

    /// Each begins `late_ms` after its time.
    fn order(faults: &[Fault], late_ms: u64) -> Vec<(u64, bool, usize)> {
        let (mut steps, mut order) = (Steps::new(faults), Vec::new());
        while let Some((at_ms, step, index)) = steps.next(false) {
            if step == Step::Begin {
                steps.begun(index, at_ms + late_ms);
            }
            order.push((at_ms, step == Step::Begin, index));
        }
        order
    }

    #[test]
    fn steps_are_in_order_and_ends_come_first() {
        let faults = [
            fault("stop 1 at 2s for 1s"),
            fault("kill leader at 3s"),
            fault("stop 2 at 1s for 5s"),
        ];
        assert_eq!(
            order(&faults, 0),
            [
                (1_000, true, 2),
                (2_000, true, 0),
                (3_000, false, 0),
                (3_000, true, 1),
                (4_000, false, 1),
                (6_000, false, 2)
            ]
        );
    }

    #[test]
    fn a_late_fault_lasts_as_long_as_any() {
        let faults = [fault("stop leader at 2s for 1s")];
        assert_eq!(order(&faults, 1_600), [(2_000, true, 0), (4_600, false, 0)]);
    }

    #[test]
    fn a_fault_waits_while_nobody_runs() {
        let faults = [
            fault("power-cut all at 1s for 1s"),
            fault("power-cut all at 3s for 1s"),
        ];
        let mut steps = Steps::new(&faults);
        assert_eq!(steps.next(false), Some((1_000, Step::Begin, 0)));
        steps.begun(0, 4_000);
        assert_eq!(steps.next(true), Some((5_000, Step::End, 0)));
        assert_eq!(steps.next(false), Some((3_000, Step::Begin, 1)));
    }

    #[test]
    fn a_loss_of_data_waits_for_no_replica_that_a_later_step_brings_back() {
        let times = |faults: [&str; 2]| -> Vec<u64> {
            let order = order(&faults.map(fault), 0);
            order.iter().map(|(at_ms, ..)| at_ms / 1_000).collect()
        };
        let (wipe, kill) = ("wipe 2 at 2s for 2s", "kill 3 at 3s for 3s");
        assert_eq!(times(["kill 3 at 1s for 2s", wipe]), [1, 3, 2, 4]);
        assert_eq!(times([wipe, kill]), [2, 3, 6, 4]);
        assert_eq!(times([wipe, "slow-disk 3 at 1s for 5s"]), [1, 2, 4, 6]);
        // Nobody runs, so ends come first. That of the wipe is the earlier one, but it needs the others.
        let faults = [wipe, "kill all at 3s for 3s"].map(fault);
        let mut steps = Steps::new(&faults);
        for _ in &faults {
            let (at_ms, _, index) = steps.next(false).unwrap();
            steps.begun(index, at_ms);
        }
        assert_eq!(steps.next(true), Some((6_000, Step::End, 1)));
    }
}
