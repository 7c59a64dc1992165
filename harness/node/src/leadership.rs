//! Orders to whoever leads: to hand over, and to change the members. They are repeated as long as that may help. And who
//! the members are now.

use std::time::{Duration, Instant};

use synod_engine::ids::ReplicaId;
use synod_engine::replica::VoterRefusal;
use synod_engine::wire::client::{MembersChange, MembersReply, Transfer, TransferRefusal};
use synod_process::failure::Unanswered;
use synod_transport::{Client, ClientConfig, ClientError};

use crate::client_failure::failed;

/// A leader gives up earlier than this if nobody takes over.
const TRANSFER_MAX: Duration = Duration::from_secs(5);
/// The pause between two looks at who leads.
const POLL: Duration = Duration::from_millis(5);
/// The two replicas that a client calls first usually name the leader within this time.
const INQUIRY_AFTER: Duration = Duration::from_millis(250);
/// Followers tell a new leader within this time that they can take over.
const REPORTED_WITHIN: Duration = Duration::from_secs(2);
/// The pause between two requests to change the members.
const CHANGE_POLL: Duration = Duration::from_millis(50);
/// A cluster that has a leader names its members within this time.
const MEMBERS_MAX: Duration = Duration::from_secs(1);

/// Who led, who leads next, and how long that took unless nothing was changed.
pub struct Moved {
    pub leader: ReplicaId,
    pub next: ReplicaId,
    pub took: Option<Duration>,
}

/// How a change of the members went.
pub struct Changed {
    /// It was so before.
    pub was_so: bool,
    pub took: Duration,
}

/// Nothing is in the way of a change that was only asked about.
const POSSIBLE: Changed = Changed {
    was_so: false,
    took: Duration::ZERO,
};

/// Asks the leader to hand over to `to`, or to the replica that suits it best, and waits until that one leads.
pub async fn hand_over(
    client: &Client,
    until: Instant,
    to: Option<ReplicaId>,
    is_dry: bool,
) -> anyhow::Result<Moved> {
    loop {
        let leader = find_leader(client, until).await?;
        let took = None;
        // A follower goes on naming its last leader, even one that has died.
        let status = tokio::select! {
            status = client.status(leader) => status,
            () = replaced(client, leader) => continue,
        };
        if to == Some(leader) {
            if status.is_ok_and(|status| status.leading) {
                let next = leader;
                return Ok(Moved { leader, next, took });
            }
            if Instant::now() >= until {
                let why = format!(
                    "replica {} does not say that it leads, and no other leader is known",
                    leader.0
                );
                return Err(Unanswered(format!(
                    "{why}: `synod admin status` shows which ones answer"
                ))
                .into());
            }
            client.inquire();
            tokio::time::sleep(POLL).await;
            continue;
        }
        status.map_err(failed)?;
        let began = Instant::now();
        let answer = client.transfer(leader, Transfer { to, is_dry }).await;
        match answer.map_err(failed)? {
            Ok(next) if is_dry => return Ok(Moved { leader, next, took }),
            Ok(next) => {
                let took = Some(follow(client, leader, next, began).await?);
                return Ok(Moved { leader, next, took });
            }
            // What this client heard of the leader is out of date.
            Err(TransferRefusal::NotLeader) if Instant::now() < until => {
                client.inquire();
                tokio::time::sleep(POLL).await;
            }
            Err(refusal) => return Err(refused(leader, to, refusal)),
        }
    }
}

/// Has the leader add or remove a member, and waits until that is done. `tell` hears what happens meanwhile.
pub async fn change_members(
    client: &Client,
    change: MembersChange,
    until: Instant,
    mut tell: impl FnMut(&str),
) -> anyhow::Result<Changed> {
    let began = Instant::now();
    let (mut has_begun, mut told) = (false, String::new());
    loop {
        let leader = find_leader(client, until).await?;
        let asked = tokio::select! {
            // An answer that is there counts: it may say that the change has begun.
            biased;
            asked = client.change_members(leader, change) => asked,
            () = replaced(client, leader) => continue,
        };
        let why = match asked {
            Ok(MembersReply::IsSo) => {
                let (was_so, took) = (!has_begun, began.elapsed());
                return Ok(Changed { was_so, took });
            }
            Ok(MembersReply::Begins) if change.is_dry => return Ok(POSSIBLE),
            Ok(MembersReply::Begins) => {
                has_begun = true;
                String::new()
            }
            Ok(MembersReply::Refuses(why)) => anyhow::bail!(why),
            // Only another leader can remove it.
            Ok(MembersReply::Later(why)) if why == VoterRefusal::Leads(leader).to_string() => {
                match hand_over(client, until, None, change.is_dry).await {
                    Ok(_) if change.is_dry => return Ok(POSSIBLE),
                    Err(error) if change.is_dry && began.elapsed() >= REPORTED_WITHIN => {
                        return Err(error);
                    }
                    Ok(Moved { next, .. }) => {
                        tell(&format!("replica {} leads in its place", next.0));
                        continue;
                    }
                    Err(error) => error.to_string(),
                }
            }
            // What this client heard of the leader is out of date, which says nothing about the change.
            Ok(MembersReply::Later(why)) if why == VoterRefusal::NotLeader.to_string() => {
                client.inquire();
                why
            }
            Ok(MembersReply::Later(why)) if change.is_dry => anyhow::bail!(why),
            Ok(MembersReply::Later(why)) => why,
            // It may have ended, and another one lead soon.
            Err(error @ ClientError::NotConnected { .. }) => error.to_string(),
            Err(error) => return Err(failed(error)),
        };
        if Instant::now() >= until {
            let seconds = began.elapsed().as_secs();
            return Err(Unanswered(format!("not done within {seconds} s: {why}")).into());
        }
        if !why.is_empty() && why != told {
            tell(&format!("waiting: {why}"));
            told = why;
        }
        tokio::time::sleep(CHANGE_POLL).await;
    }
}

/// Any replica says who leads, so that one which is down need not be waited for.
async fn find_leader(client: &Client, until: Instant) -> anyhow::Result<ReplicaId> {
    let began = Instant::now();
    loop {
        if began.elapsed() >= INQUIRY_AFTER {
            client.inquire();
        }
        match client.leader() {
            Some(leader) => return Ok(leader),
            None if Instant::now() < until => tokio::time::sleep(POLL).await,
            None => {
                let why = "no replica knows a leader: `synod admin status` shows which ones answer";
                return Err(Unanswered(why.into()).into());
            }
        }
    }
}

/// Waits until another replica leads than this one.
async fn replaced(client: &Client, leader: ReplicaId) {
    let began = Instant::now();
    while client.leader().is_none_or(|other| other == leader) {
        if began.elapsed() >= INQUIRY_AFTER {
            client.inquire();
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Adds the members that `config` does not list, if the others report them in time.
pub async fn with_added_members(config: ClientConfig) -> anyhow::Result<ClientConfig> {
    let client = Client::observe(config.clone()).map_err(failed)?;
    let until = Instant::now() + MEMBERS_MAX.min(config.deadline / 4);
    // Without a leader, the listed ones are all that is known.
    find_leader(&client, until).await.ok();
    let replicas = client.replicas();
    client.close().await;
    Ok(ClientConfig { replicas, ..config })
}

/// Waits until `next` leads, which any replica tells. Returns how long it took since `began`.
async fn follow(
    client: &Client,
    leader: ReplicaId,
    next: ReplicaId,
    began: Instant,
) -> anyhow::Result<Duration> {
    let following = async {
        while client.leader() != Some(next) {
            // It may stand still or end before it answers.
            let leads = tokio::select! {
                status = client.status(leader) => status.is_ok_and(|status| status.leading),
                () = replaced(client, leader) => false,
            };
            if leads {
                anyhow::bail!(
                    "replica {} still leads: replica {} did not take over in time",
                    leader.0,
                    next.0
                );
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(began.elapsed())
    };
    let followed = tokio::time::timeout(TRANSFER_MAX, following).await;
    followed.unwrap_or_else(|_| {
        let seconds = TRANSFER_MAX.as_secs();
        let why = format!("replica {} does not lead after {seconds} s", next.0);
        Err(Unanswered(format!("{why}; `synod admin status` shows who does")).into())
    })
}

fn refused(leader: ReplicaId, to: Option<ReplicaId>, refusal: TransferRefusal) -> anyhow::Error {
    let leader = leader.0;
    match to {
        Some(to) => {
            anyhow::anyhow!(
                "replica {leader} does not hand over to replica {}: {refusal}",
                to.0
            )
        }
        None => anyhow::anyhow!("replica {leader} does not hand over: {refusal}"),
    }
}
