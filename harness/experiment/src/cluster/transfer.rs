//! Telling a leader to hand over, and seeing whether it has.

use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::ReplicaId;
use synod_engine::metrics::TAKE_OVERS;
use synod_engine::wire::client::Transfer;
use synod_process::progress::Progress;
use synod_transport::Client;
use tokio::time::{Instant, sleep, timeout};

use super::Cluster;
use super::observer::Observer;

/// From the consent of a leader until its successor leads.
const SUCCESSION_MAX: Duration = Duration::from_secs(1);
const ASK_EVERY: Duration = Duration::from_millis(10);
/// Until the replica that was asked for leads. A preferred leader takes over after ten seconds.
const PLANNED_LEADER_MAX: Duration = Duration::from_secs(30);

impl Cluster<'_> {
    /// Waits until the replica of `--leader` leads, or any without that flag, and is likely to stay.
    pub async fn wait_for_planned_leader(
        &mut self,
        progress: &Progress,
    ) -> anyhow::Result<ReplicaId> {
        let wanted = self.plan.leader.map(ReplicaId);
        if let Some(wanted) = wanted {
            progress.step(&format!("waiting until replica {} leads", wanted.0));
        }
        let settled_after = self.plan.leader_settled_after();
        let limit = PLANNED_LEADER_MAX + 3 * settled_after;
        let (began, mut reason) = (Instant::now(), String::new());
        let (mut former, mut since) = (None, began);
        while began.elapsed() < limit {
            let leader = self.wait_for_leader().await?;
            if former.replace(leader) != Some(leader) {
                since = Instant::now();
            }
            let is_wanted = wanted.is_none_or(|wanted| wanted == leader);
            if is_wanted && since.elapsed() >= settled_after {
                return Ok(leader);
            }
            if !is_wanted
                && self.plan.transfers_to_leader()
                && let Err(error) = self.transfer(leader, wanted).await
            {
                reason = format!(" ({error:#})");
            }
            sleep(ASK_EVERY).await;
        }
        let what = match wanted {
            Some(wanted) => format!("replica {} did not become the leader", wanted.0),
            None => "no replica became a lasting leader".to_owned(),
        };
        anyhow::bail!(
            "{what} within {} s{reason}: the logs of the replicas are in {}",
            limit.as_secs(),
            self.layout.results.display()
        )
    }

    /// Tells `leader` to hand over, and returns the replica that has taken over. Who leads afterwards is no evidence of that:
    /// the successor may have won an election. Only it knows, and counts it.
    pub async fn transfer(
        &self,
        leader: ReplicaId,
        to: Option<ReplicaId>,
    ) -> anyhow::Result<ReplicaId> {
        let Observer::Client(client) = &self.observer else {
            anyhow::bail!("the leader is not on this machine");
        };
        let order = |to, is_dry| client.transfer(leader, Transfer { to, is_dry });
        let successor = order(to, true).await??;
        let before = take_overs(client, successor).await?;
        order(Some(successor), false).await??;
        let counted = async {
            while take_overs(client, successor).await? <= before {
                sleep(ASK_EVERY).await;
            }
            Ok(successor)
        };
        let counted = timeout(SUCCESSION_MAX, counted).await.ok();
        counted.with_context(|| format!("replica {} did not take over", successor.0))?
    }
}

async fn take_overs(client: &Client, replica: ReplicaId) -> anyhow::Result<u64> {
    let status = client.status(replica).await?;
    let counted = status.metrics.get(TAKE_OVERS);
    counted.with_context(|| format!("replica {} is too old to count handovers", replica.0))
}
