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
                    steps.begun(index, report.0, fault);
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
        let deadline = Instant::now() + FOUND_MAX;
        loop {
            // Drawn faults find replicas in whatever state they are.
            let up: Vec<ReplicaId> = match self.injector.chaos {
                Some(_) => self.ids.clone(),
                None => self.up.borrow().iter().copied().collect(),
            };
            let found: Vec<ReplicaId> = match who {
                Who::Leader => self.leader(&up).await.into_iter().collect(),
                Who::Follower => match self.leader(&up).await {
                    Some(leader) => up
                        .into_iter()
                        .find(|id| *id != leader)
                        .into_iter()
                        .collect(),
                    None => Vec::new(),
                },
                Who::All => up,
                Who::Replicas(ids) => up.into_iter().filter(|id| ids.contains(id)).collect(),
            };
            if !found.is_empty() {
                return Ok(found);
            }
            let seconds = FOUND_MAX.as_secs();
            anyhow::ensure!(
                Instant::now() < deadline,
                "{}",
                match who {
                    Who::Leader | Who::Follower => format!("no leader within {seconds} s"),
                    Who::All | Who::Replicas(_) =>
                        format!("none of these replicas was running for {seconds} s"),
                }
            );
            sleep(POLL).await;
        }
    }

    /// Under drawn faults there may be none for long: then it is whoever comes first.
    async fn leader(&self, up: &[ReplicaId]) -> Option<ReplicaId> {
        match &self.injector.chaos {
            Some(chaos) => chaos.leader.get().or(up.first().copied()),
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
struct Steps(BTreeSet<(u64, Step, usize)>);

impl Steps {
    fn new(faults: &[Fault]) -> Steps {
        let begins = faults.iter().enumerate();
        Steps(
            begins
                .map(|(index, fault)| (fault.at_ms, Step::Begin, index))
                .collect(),
        )
    }

    /// With `ends_first`, nothing begins while something is to be ended.
    fn next(&mut self, ends_first: bool) -> Option<(u64, Step, usize)> {
        let mut ends = self.0.iter().filter(|(_, step, _)| *step == Step::End);
        match ends.next().copied() {
            Some(end) if ends_first => self.0.take(&end),
            Some(_) | None => self.0.pop_first(),
        }
    }

    /// A fault that began late, because there was no leader to be found, lasts as long as any.
    fn begun(&mut self, index: usize, begun_ms: u64, fault: &Fault) {
        let begun_ms = begun_ms.max(fault.at_ms);
        self.0
            .insert((begun_ms + fault.length_ms(), Step::End, index));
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
                steps.begun(index, at_ms + late_ms, &faults[index]);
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
        steps.begun(0, 4_000, &faults[0]);
        assert_eq!(steps.next(true), Some((5_000, Step::End, 0)));
        assert_eq!(steps.next(false), Some((3_000, Step::Begin, 1)));
    }
}
