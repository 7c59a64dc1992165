//! Clients among three replicas, none of which exists.

use std::sync::Arc;
use std::time::Duration;

use synod_engine::ids::{Ballot, ReplicaSet};

use super::{MTU_MIN, REPLICA, Search, Shared, calling, identities};
use crate::client::network::ClientNetwork;
use crate::client::refusal::Refusal;

/// The time for a spare connection has long come when the task learns that one is missing, and nothing else wakes it.
#[tokio::test]
async fn the_driving_task_does_not_sleep_through_a_deadline_that_has_passed() {
    let [_, identity] = identities();
    let network = ClientNetwork::start(&calling(identity, MTU_MIN)).expect("sockets");
    let search = Search::new(ReplicaSet::first(3), 1);
    let clients = Arc::new(Shared::new(search, Arc::clone(&network.orders)));
    tokio::time::sleep(Duration::from_millis(20)).await;
    clients.change(|core| {
        core.search.announced(Ballot::ZERO, REPLICA);
        core.search.connected(REPLICA);
    });
    let mut sought = clients.sought();
    let has_spare = sought.wait_for(|sought| sought.len() == 2);
    let waited = tokio::time::timeout(Duration::from_secs(20), has_spare).await;
    assert!(waited.is_ok(), "it sleeps for ever");
}

#[test]
fn clients_are_refused_for_good_only_when_nobody_is_left_to_try() {
    let search = Search::new(ReplicaSet::first(3), 1);
    let clients = Arc::new(Shared::new(search, Arc::default()));
    clients.search();
    let refusals = [Refusal::Lasting, Refusal::None, Refusal::Lasting];
    let all = ReplicaSet::first(3);
    let verdicts = all.iter().zip(refusals).map(|(replica, refusal)| {
        clients.disconnected(replica, "it is so".to_owned(), refusal);
        clients.lock().is_refused_for_good()
    });
    assert!(verdicts.eq([false, false, true]));
}
