//! Clients that have a certificate and misbehave: they connect in crowds again and again, or they never read.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::Context;
use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::wire::client::ClientMessage;
use synod_process::progress::{counted, thousands};
use synod_transport::{Identity, RawDialler};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// So many connect at the same moment, at such intervals. Each leaves as soon as it is in.
const STORM_CLIENTS: usize = 100;
const STORM_EVERY: Duration = Duration::from_millis(500);
/// Before each call.
const PAUSE: Duration = Duration::from_micros(20);
/// So many ask for the status at such intervals. Its answer has some kilobytes.
const SLOW_CLIENTS: usize = 8;
const ASK_EVERY: Duration = Duration::from_millis(10);

#[derive(Clone, Copy)]
pub enum Misbehaviour {
    Storm,
    NeverRead,
}

/// Whom they call, and as whom.
pub struct Callee {
    pub identity: Identity,
    pub cluster: ClusterId,
    pub replica: ReplicaId,
    pub address: SocketAddr,
}

/// What they have done.
#[derive(Default)]
struct Tally {
    calls: u64,
    connections: u64,
    questions: u64,
}

/// They have a thread of their own, which ends when this is dropped.
pub struct BadClients {
    misbehaviour: Misbehaviour,
    /// Nothing is sent: to drop it is the signal.
    goes_on: watch::Sender<()>,
    thread: JoinHandle<Tally>,
}

impl BadClients {
    pub fn start(misbehaviour: Misbehaviour, callees: Vec<Callee>) -> anyhow::Result<BadClients> {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build();
        let runtime = runtime.context("the clients of this fault have no event loop")?;
        let (goes_on, ended) = watch::channel(());
        let _entered = runtime.enter();
        let mut targets = Vec::new();
        for callee in callees {
            let dialler = RawDialler::new(&callee.identity, callee.cluster);
            targets.push((
                dialler.context("the clients of this fault cannot call")?,
                callee,
            ));
        }
        let all = all(misbehaviour, targets, ended);
        Ok(BadClients {
            misbehaviour,
            goes_on,
            thread: std::thread::spawn(move || runtime.block_on(all)),
        })
    }

    /// Ends them. Returns whether any had a connection, and what they did in words.
    pub fn end(self) -> anyhow::Result<(bool, String)> {
        drop(self.goes_on);
        let tally = self.thread.join().ok();
        let tally = tally.context("the clients of this fault panicked")?;
        let (connections, calls) = (tally.connections, counted(tally.calls, "call"));
        let mut evidence = format!("{} of {calls} got a connection", thousands(connections));
        if let Misbehaviour::NeverRead = self.misbehaviour {
            let questions = counted(tally.questions, "question");
            evidence += &format!(", and read no answer to {questions}");
        }
        Ok((connections > 0, evidence))
    }
}

async fn all(
    misbehaviour: Misbehaviour,
    targets: Vec<(RawDialler, Callee)>,
    ended: watch::Receiver<()>,
) -> Tally {
    let count = match misbehaviour {
        Misbehaviour::Storm => STORM_CLIENTS,
        Misbehaviour::NeverRead => SLOW_CLIENTS,
    };
    let mut clients = JoinSet::new();
    for target in targets.into_iter().map(Arc::new) {
        for _ in 0..count {
            let (target, mut ended) = (Arc::clone(&target), ended.clone());
            clients.spawn(async move {
                let mut tally = Tally::default();
                tokio::select! {
                    _ = ended.changed() => {}
                    () = one(misbehaviour, &target, &mut tally) => {}
                }
                tally
            });
        }
    }
    let mut sum = Tally::default();
    for tally in clients.join_all().await {
        sum.calls += tally.calls;
        sum.connections += tally.connections;
        sum.questions += tally.questions;
    }
    sum
}

/// One client, which comes again whenever its connection has ended.
async fn one(misbehaviour: Misbehaviour, (dialler, to): &(RawDialler, Callee), tally: &mut Tally) {
    let mut calls = interval(STORM_EVERY);
    calls.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let question = ClientMessage::Status.encode();
    loop {
        calls.tick().await;
        // These clients stand for other machines. If all of them began without a pause, they would keep a core from the replicas
        // and from the kernel's work for the disk, and that is what would be measured.
        std::thread::sleep(PAUSE);
        tally.calls += 1;
        let Ok(mut client) = dialler.connect(to.address, to.replica).await else {
            continue;
        };
        tally.connections += 1;
        while matches!(misbehaviour, Misbehaviour::NeverRead) && !client.is_closed() {
            client.write(&question).await;
            tally.questions += 1;
            tokio::time::sleep(ASK_EVERY).await;
        }
    }
}
