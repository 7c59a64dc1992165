//! `synod admin add` and `remove`: who belongs to the cluster.

use std::time::{Duration, Instant};

use serde_json::json;
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::{MembersChange, VoterRequest};
use synod_node::client_failure::failed;
use synod_node::leadership::{self, Changed};
use synod_process::failure::usage;
use synod_process::log::note;
use synod_process::output::say;
use synod_transport::{Client, ClientConfig};

use super::arguments::{ChangeArguments, MemberArguments};

pub async fn add(config: &ClientConfig, wanted: &MemberArguments) -> anyhow::Result<()> {
    let request = VoterRequest::Add(ReplicaId(wanted.replica));
    run(config, wanted, request).await.map(drop)
}

pub async fn remove(config: &ClientConfig, wanted: &MemberArguments) -> anyhow::Result<()> {
    let request = VoterRequest::Remove(ReplicaId(wanted.replica));
    run(config, wanted, request).await.map(drop)
}

/// The new replica comes first, so that there is never one less.
pub async fn replace(
    config: &ClientConfig,
    old: u8,
    new: u8,
    how: ChangeArguments,
) -> anyhow::Result<()> {
    if old == new {
        return Err(usage(
            "a replica cannot take its own place: name another one",
        ));
    }
    let addition = VoterRequest::Add(ReplicaId(new));
    let added = run(config, &MemberArguments { replica: new, how }, addition).await?;
    if how.dry_run && !added.was_so {
        note!("the removal of replica {old} can only be judged once replica {new} is a member");
        return Ok(());
    }
    remove(config, &MemberArguments { replica: old, how }).await
}

async fn run(
    config: &ClientConfig,
    wanted: &MemberArguments,
    request: VoterRequest,
) -> anyhow::Result<Changed> {
    let client = Client::observe(config.clone()).map_err(failed)?;
    let is_dry = wanted.how.dry_run;
    let change = MembersChange { request, is_dry };
    let until = Instant::now() + Duration::from_secs(wanted.how.wait);
    let tell = |what: &str| note!("{what}");
    let changed = leadership::change_members(&client, change, until, tell).await;
    client.close().await;
    let changed = changed?;
    say_result(wanted, &changed, request)?;
    Ok(changed)
}

fn say_result(
    wanted: &MemberArguments,
    changed: &Changed,
    request: VoterRequest,
) -> anyhow::Result<()> {
    let (replica, took_ms) = (wanted.replica, changed.took.as_millis() as u64);
    if wanted.how.json {
        let result = json!({
            "replica": replica,
            "member": matches!(request, VoterRequest::Add(_)),
            "changed": !changed.was_so && !wanted.how.dry_run,
            "dry_run": wanted.how.dry_run,
            "took_ms": took_ms,
        });
        say!("{result}")?;
        return Ok(());
    }
    match (changed.was_so, request) {
        (true, VoterRequest::Add(_)) => say!("replica {replica} is a member already")?,
        (true, VoterRequest::Remove(_)) => say!("replica {replica} is no member")?,
        (false, _) if wanted.how.dry_run => say!("nothing is in the way")?,
        (false, VoterRequest::Add(_)) => say!("replica {replica} is a member, after {took_ms} ms")?,
        (false, VoterRequest::Remove(_)) => {
            say!("replica {replica} is a member no longer, after {took_ms} ms")?;
        }
    }
    Ok(())
}
