//! Leadership moves on request, and before a leader ends.

use std::collections::BTreeMap;

use rustix::process::{Signal, kill_process};
use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::{ClientMessage, ServerMessage};
use synod_node::metrics;
use synod_transport::RawClient;

use crate::common::{Files, Replica, SMALL_SEGMENTS, block_on, directory, wait_until};
use crate::fallbacks::configure;

/// A cluster of three whose replicas follow their leader closely.
fn cluster(files: &Files) -> BTreeMap<u8, Replica> {
    let replicas = (1..=3).map(|id| (id, files.start(id, true))).collect();
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    wait_until("nobody could lead instead", || {
        files.admin(&["transfer", "--dry-run"]).code == Some(0)
    });
    replicas
}

#[test]
fn leadership_moves_on_request_and_a_slip_is_one_line() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let _replicas = cluster(&files);
    let first = files.leader();
    let next = first % 3 + 1;
    let to = next.to_string();
    // A busy machine may take longer than the old leader waits, which then goes on; or somebody else is elected afterwards.
    let already = format!("replica {to} leads already\n");
    wait_until("the replica never leads when it is asked again", || {
        let moved = files.admin(&["transfer", "--to", &to, "--json"]);
        let has_moved = moved.code == Some(0) && moved.json()["to"] == next;
        has_moved && files.admin(&["transfer", "--to", &to]).stdout == already
    });
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");

    let nobody = files.admin(&["transfer", "--to", "9"]);
    assert_eq!(nobody.code, Some(2));
    assert_eq!(
        nobody.complaint(),
        "synod: --to 9: the known replicas are 1, 2, 3"
    );
}

#[test]
fn a_leader_that_stands_still_is_not_waited_for_once_another_one_leads() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    // So the followers still name it when they are asked.
    files.configure(&format!(
        "{SMALL_SEGMENTS}[timers]\nelection_timeout_ms = 1500\n"
    ));
    let replicas = cluster(&files);
    let leader = files.leader();
    replicas[&leader].stand_still();
    // The new leader may not have heard yet that the last follower could take over.
    let asked = files.admin(&["transfer", "--dry-run"]);
    assert!(matches!(asked.code, Some(0 | 1)), "{}", asked.stderr);
}

#[test]
fn a_leader_that_stands_still_during_its_handover_does_not_hide_its_successor() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    // So the handover lasts until the test has seen it.
    let timers = "[timers]\nheartbeat_ms = 500\nelection_timeout_ms = 3000\n";
    files.configure(&format!("{SMALL_SEGMENTS}{timers}"));
    let replicas = cluster(&files);
    let leader = files.leader();
    let next = leader % 3 + 1;
    let transfer = ["transfer", "--to", &next.to_string(), "--dry-run"];
    wait_until("it could not lead", || {
        files.admin(&transfer).code == Some(0)
    });
    replicas[&next].stand_still();
    let (asked, is_seen) = std::thread::scope(|scope| {
        let asking = scope.spawn(|| files.admin(&transfer[..3]));
        wait_until("the handover does not begin", || {
            asking.is_finished() || files.counter(leader, metrics::TRANSFERS) > Some(0)
        });
        replicas[&leader].stand_still();
        kill_process(replicas[&next].id(), Signal::CONT).expect("our child");
        let is_seen = files.leader() == next && !asking.is_finished();
        (asking.join().expect("no panic"), is_seen)
    });
    // On a slow machine, the leader may have refused or given up first.
    assert!(!is_seen || asked.code == Some(0), "{}", asked.stderr);
}

#[test]
fn a_replica_that_came_after_the_last_command_takes_over() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let _early = [1, 2].map(|id| files.start(id, true));
    assert_eq!(files.client(&["put", "colour", "blue"]).code, Some(0));
    let _late = files.start(3, true);
    wait_until("it never leads", || {
        files.admin(&["transfer", "--to", "3"]).code == Some(0)
    });
    assert_eq!(files.client(&["get", "colour"]).stdout, "blue\n");
}

#[test]
fn a_leader_hands_over_before_it_ends_and_not_to_a_replica_that_is_gone() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let mut replicas = cluster(&files);
    let first = files.leader();
    let gone = first % 3 + 1;
    drop(replicas.remove(&gone));
    wait_until("a replica that is gone is still asked to lead", || {
        let refused = files.admin(&["transfer", "--to", &gone.to_string()]);
        refused.code == Some(1) && refused.complaint().contains("do not hear each other")
    });
    wait_until("the last follower could not lead", || {
        files.admin(&["transfer", "--dry-run"]).code == Some(0)
    });
    let leading = replicas.remove(&files.leader());
    let leading = leading.expect("it runs");
    let left = *replicas.keys().next().expect("one is left");
    assert_eq!(leading.stop(), Some(0));
    let logs = (1..=3).map(|id| std::fs::read_to_string(files.log(id)).expect("a log"));
    let told = format!("replica {left} takes over");
    assert!(logs.into_iter().any(|log| log.contains(&told)), "{told}");
}

/// Whether a client that knows only the leader hears of another one, after SIGTERM and before its connection ends.
async fn hears_of_successor(files: &Files, id: u8, leader: &Replica) -> bool {
    let (identity, cluster) = (files.client_identity(), files.cluster_id());
    let address = ([127, 0, 0, 1], files.ports[usize::from(id) - 1]).into();
    let connecting = RawClient::connect(&identity, cluster, address, ReplicaId(id));
    let mut client = connecting.await.expect("it listens");
    client
        .write(&ClientMessage::Open { token: 1 }.encode())
        .await;
    client.read().await;
    kill_process(leader.id(), Signal::TERM).expect("our child");
    while let Some(frame) = client.read().await {
        if let Ok(ServerMessage::Leader { leader, .. }) = ServerMessage::decode(frame)
            && leader.is_some_and(|leader| leader.0 != id)
        {
            return true;
        }
    }
    false
}

/// Those tasks run between two turns, so they send nothing of the last one.
#[test]
fn a_leader_behind_the_tasks_of_quinn_names_its_successor_before_it_ends() {
    // On a busy machine, a handover may take longer than a leader waits for it.
    wait_until("no leader names its successor", || {
        let directory = directory();
        let files = Files::make(directory.path(), 3);
        for id in 1..=3 {
            configure(&files, id, "driver = \"quinn\"");
        }
        let replicas = cluster(&files);
        let leader = files.leader();
        block_on(hears_of_successor(&files, leader, &replicas[&leader]))
    });
}

#[test]
fn a_leader_that_ends_tries_a_second_successor() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    // With these timers, the leader does not miss a replica at once.
    let timers = "[timers]\nheartbeat_ms = 200\nelection_timeout_ms = 800\n";
    files.configure(&format!("{SMALL_SEGMENTS}{timers}"));
    let mut replicas = cluster(&files);
    let leader = files.leader();
    let first = files.admin(&["transfer", "--dry-run", "--json"]).json()["to"].as_u64();
    let first = first.expect("a successor") as u8;
    replicas[&first].stand_still();
    assert_eq!(replicas.remove(&leader).expect("it runs").stop(), Some(0));
    let log = std::fs::read_to_string(files.log(leader)).expect("a log");
    let told = format!("replica {} takes over", 6 - leader - first);
    assert!(log.contains(&told), "{log}");
}

/// In a rolling upgrade, that answer is the signal to stop the next replica.
#[test]
fn a_leader_that_has_died_does_not_lead_already() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let mut replicas = cluster(&files);
    let first = files.leader();
    for id in [first % 3 + 1, first] {
        drop(replicas.remove(&id));
    }
    let toml = files.client_toml().replace("= 20000", "= 1000");
    std::fs::write(files.client_config(), toml).expect("written");
    let asked = files.admin(&["transfer", "--to", &first.to_string()]);
    assert_ne!(asked.code, Some(0), "{}", asked.stdout);
}
