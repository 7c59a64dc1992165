//! Faults of the replicas: their processes, what they write and what they write to.

use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use tokio::time::{Instant, sleep};

use super::data::{self, DataFault};
use super::stalls::{self, Stall};
use super::{Begun, Effect, FaultLane, POLL, Scene};
use crate::cluster::Cluster;
use crate::cluster::counters::WindowCounters;
use crate::fault::{Action, Fault, Verb, Who};

/// What a stopped process may seem to use: it stops when it next runs.
const STOPPED_CPU_US_MAX: u64 = 20_000;
/// For how long a drawn transfer is tried again.
const TRANSFER_MAX: Duration = Duration::from_secs(3);

pub struct ReplicaLane<'a, 'c> {
    scene: &'a Scene<'a>,
    cluster: &'a mut Cluster<'c>,
    counters: Option<&'a mut WindowCounters>,
    /// Whose disks are being slowed down.
    slowed: Vec<ReplicaId>,
}

/// Kept from the beginning of a fault to its end.
pub enum State {
    /// How the killed processes ended.
    Killed {
        by_signal: bool,
        how: String,
    },
    /// What the first stopped process had used of the CPU.
    Stopped {
        cpu_us: u64,
    },
    /// A transfer is over when it has begun.
    Transferred(Effect),
    Data(DataFault),
    Stall(Stall),
}

/// The last try to make a leader hand over.
struct Transfer {
    at: Instant,
    /// Who has taken over, or why nobody has.
    successor: anyhow::Result<ReplicaId>,
}

impl Transfer {
    fn effect(&self) -> Effect {
        match &self.successor {
            Ok(successor) => Effect::new(true, format!("replica {} took over", successor.0)),
            Err(why) => Effect::new(false, why.to_string()),
        }
    }
}

impl<'a, 'c> ReplicaLane<'a, 'c> {
    pub fn new(
        scene: &'a Scene<'a>,
        cluster: &'a mut Cluster<'c>,
        counters: Option<&'a mut WindowCounters>,
    ) -> ReplicaLane<'a, 'c> {
        ReplicaLane {
            scene,
            cluster,
            counters,
            slowed: Vec::new(),
        }
    }

    /// Has the leader hand over. A fault of the other lane may make it refuse, or keep its successor from hearing of it, so a
    /// drawn transfer is tried again.
    async fn transfer(&self, to: Option<ReplicaId>) -> anyhow::Result<Transfer> {
        let is_drawn = self.scene.injector.chaos.is_some();
        let deadline = Instant::now() + TRANSFER_MAX;
        loop {
            let at = Instant::now();
            let leader = self.leader().await.context("nobody leads")?;
            let successor = self.cluster.transfer(leader, to).await;
            if successor.is_ok() || !is_drawn || at >= deadline {
                return Ok(Transfer { at, successor });
            }
            sleep(POLL).await;
        }
    }

    async fn leader(&self) -> Option<ReplicaId> {
        let up: Vec<ReplicaId> = self.cluster.up.borrow().iter().copied().collect();
        self.scene.leader(&up).await.ok()?
    }

    async fn begin_on_data(
        &mut self,
        fault: &Fault,
        verb: Verb,
        id: ReplicaId,
    ) -> anyhow::Result<(Instant, DataFault)> {
        // This thread would wait for the disk, which only it can thaw.
        anyhow::ensure!(
            !self.slowed.contains(&id),
            "the data of replica {} can't be touched while its disk is slowed down: let the `slow-disk` end before this fault begins",
            id.0
        );
        if let Some(obstacle) = data::prepare(self.cluster, verb, id).await? {
            return Ok((Instant::now(), DataFault::None(obstacle)));
        }
        // Not earlier, since the replica has worked during that wait.
        self.carry_counters(&[id]).await?;
        let at = Instant::now();
        let begun = data::begin(self.cluster, verb, id, self.scene.random(fault)).await?;
        if let (DataFault::None(_), Some(counters)) = (&begun, &mut self.counters) {
            counters.survived(id);
        }
        Ok((at, begun))
    }

    /// A counter starts again from zero with its process.
    async fn carry_counters(&mut self, ids: &[ReplicaId]) -> anyhow::Result<()> {
        if let Some(counters) = &mut self.counters {
            let statuses = self.cluster.statuses(ids).await?;
            for (id, status) in &statuses {
                counters.killed(*id, status);
            }
        }
        Ok(())
    }
}

impl FaultLane for ReplicaLane<'_, '_> {
    type State = State;

    async fn begin(&mut self, fault: &Fault) -> anyhow::Result<Begun<State>> {
        let Action::Replicas(verb, who) = &fault.action else {
            anyhow::bail!("this is no fault of replicas");
        };
        let mut replicas = self.scene.find(who).await?;
        let first = *replicas.first().context("there is a replica")?;
        // Or one that has crashed would pass for killed.
        self.cluster.check_among(&replicas).await?;
        if verb.ends_process() || *verb == Verb::BlockLog {
            self.cluster.expect_thawed(&replicas)?;
            if !verb.costs_data() {
                self.carry_counters(&replicas).await?;
            }
        }
        if *verb == Verb::SlowDisk {
            self.slowed.extend(&replicas);
        }
        let cluster = &mut *self.cluster;
        let (mut at, mut disks) = (Instant::now(), Vec::new());
        let state = match verb {
            Verb::Kill => kill(cluster, &replicas).await?,
            Verb::Terminate => {
                for id in &replicas {
                    cluster.terminate(*id).await?;
                }
                State::Killed {
                    by_signal: true,
                    how: "ended by SIGTERM".into(),
                }
            }
            Verb::Transfer => {
                let to = matches!(who, Who::Replicas(_)).then_some(first);
                let transfer = self.transfer(to).await?;
                let effect = transfer.effect();
                // The leader may have chosen another follower.
                (at, replicas) = (transfer.at, vec![transfer.successor.unwrap_or(first)]);
                State::Transferred(effect)
            }
            Verb::PowerCut => {
                disks = cluster.cut_power(&replicas).await?;
                let lost: Vec<String> = disks.iter().map(ToString::to_string).collect();
                State::Killed {
                    by_signal: disks.len() == replicas.len(),
                    how: lost.join(", "),
                }
            }
            Verb::Stop => {
                cluster.pause(&replicas, true).await?;
                State::Stopped {
                    cpu_us: cluster.cpu_us(first).await?,
                }
            }
            Verb::Freeze | Verb::SlowDisk | Verb::BlockLog => {
                State::Stall(stalls::begin(cluster, *verb, &replicas).await?)
            }
            _ => {
                let begun = self.begin_on_data(fault, *verb, first).await?;
                at = begun.0;
                State::Data(begun.1)
            }
        };
        Ok(Begun {
            replicas,
            at,
            disks,
            state,
        })
    }

    async fn end(&mut self, fault: &Fault, begun: Begun<State>) -> anyhow::Result<Effect> {
        let (cluster, replicas) = (&mut *self.cluster, &begun.replicas);
        let first = *replicas.first().context("there is a replica")?;
        if fault.verb() == Some(Verb::SlowDisk) {
            self.slowed.retain(|id| !replicas.contains(id));
        }
        let catches_up = self.scene.injector.chaos.is_some();
        match begun.state {
            State::Killed { by_signal, how } => {
                cluster.restart(replicas).await?;
                Ok(Effect::new(by_signal, format!("{how}; ready again")))
            }
            State::Stopped { cpu_us } => {
                let used_us = cluster.cpu_us(first).await?.saturating_sub(cpu_us);
                cluster.pause(replicas, false).await?;
                let lasted_ms = begun.at.elapsed().as_millis();
                let stopped = used_us <= STOPPED_CPU_US_MAX;
                Ok(Effect::new(
                    stopped,
                    match stopped {
                        true => format!("stopped for {lasted_ms} ms"),
                        false => format!("it RAN for {used_us} µs within {lasted_ms} ms"),
                    },
                ))
            }
            State::Transferred(effect) => Ok(effect),
            State::Data(data) => data::end(cluster, first, data).await,
            State::Stall(stall) => stalls::end(cluster, replicas, stall, catches_up).await,
        }
    }

    async fn watch(&mut self) -> anyhow::Result<()> {
        self.cluster.check().await
    }
}

async fn kill(cluster: &mut Cluster<'_>, replicas: &[ReplicaId]) -> anyhow::Result<State> {
    let killed = cluster.kill(replicas).await?;
    let how: Vec<&str> = killed.iter().map(|one| one.how.as_str()).collect();
    Ok(State::Killed {
        by_signal: killed.iter().all(|one| one.by_signal),
        how: format!("ended by {}", how.join(", ")),
    })
}
