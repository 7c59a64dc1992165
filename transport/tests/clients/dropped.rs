//! Clients that are dropped without being closed. A leader evicts no session whose connection is up.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use bytes::Bytes;
use synod_engine::ids::{CommandNumber, SessionId};
use synod_engine::wire::client::{Reason, ServerMessage};

use super::{Echo, connect, leader, refused};
use crate::common::{Cluster, guard, until};

/// How a replica deals with requests to close a session.
#[derive(Default)]
pub struct Closes {
    is_busy: AtomicBool,
    refused: AtomicU64,
    done: AtomicU64,
}

impl Echo {
    /// Once a session could not be closed, there is no room for another one until one is.
    pub fn is_full(&self) -> bool {
        let closes = &self.switches.closes;
        closes.refused.load(Relaxed) > closes.done.load(Relaxed)
    }
}

pub fn busy(session: SessionId, token: u64) -> Bytes {
    refused(
        session,
        CommandNumber(token),
        Reason::Busy {
            retry_after_us: 1_000,
        },
    )
}

impl Closes {
    pub fn answer(&self, session: SessionId) -> Bytes {
        if self.is_busy.load(Relaxed) {
            self.refused.fetch_add(1, Relaxed);
            return busy(session, 0);
        }
        self.done.fetch_add(1, Relaxed);
        ServerMessage::Closed { session }.encode()
    }
}

#[tokio::test]
async fn a_session_does_not_outlast_its_client_on_connections_that_others_keep() {
    let cluster = Cluster::new(1);
    let closes = &Echo::spawn(cluster.start(1), leader(1, 1)).closes;
    // The client is gone before the next one begins.
    let next = connect(&cluster, 1).await.connect_another();
    let _next = guard("a session", next).await.expect("it opens");
    until("it is closed", || closes.done.load(Relaxed) == 1).await;
}

#[tokio::test]
async fn what_a_busy_leader_has_not_closed_makes_way_for_the_next_session() {
    let cluster = Cluster::new(1);
    let closes = &Echo::spawn(cluster.start(1), leader(1, 1)).closes;
    let first = connect(&cluster, 1).await;
    closes.is_busy.store(true, Relaxed);
    drop(guard("a session", first.connect_another()).await);
    until("it is refused", || closes.refused.load(Relaxed) == 1).await;
    closes.is_busy.store(false, Relaxed);
    let next = guard("a session", first.connect_another()).await;
    assert_eq!((next.is_ok(), closes.done.load(Relaxed)), (true, 1));
}
