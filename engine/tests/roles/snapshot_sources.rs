//! Whom a replica asks for a snapshot that it needs.

use synod_engine::ids::{Ballot, ReplicaId, Slot};
use synod_engine::message::{HeartbeatRole, Message, SnapshotInfo, SnapshotPart};
use synod_engine::metrics;
use synod_engine::replica::Input;
use synod_engine::seams::RoundTrip;

use super::ballot;
use super::one::{MS, One, accept, config, heartbeat, leading, set, value};
use super::readmission::of_incarnation;

/// The heartbeat of a follower whose log begins at this slot.
fn trimmed(floor: u64) -> Message {
    let Message::Heartbeat(mut trimmed) = heartbeat(ballot(1, 2), HeartbeatRole::Follower, 99)
    else {
        unreachable!("it is a heartbeat");
    };
    trimmed.trim_floor = Slot(floor);
    Message::Heartbeat(trimmed)
}

#[test]
fn a_snapshot_comes_from_a_peer_that_is_there_and_near_and_does_not_lead() {
    let far = |peer| Input::RoundTrip {
        peer: ReplicaId(peer),
        round_trip: RoundTrip::steady(80 * MS),
    };
    let near = |peer| Input::RoundTrip {
        peer: ReplicaId(peer),
        round_trip: RoundTrip::steady(MS),
    };
    for (inputs, expected) in [
        (vec![], 3),
        (vec![near(2), far(3)], 2),
        (vec![Input::PeerGone(ReplicaId(3))], 2),
    ] {
        let mut one = One::new(config(3));
        let mut leader = trimmed(90);
        if let Message::Heartbeat(heartbeat) = &mut leader {
            heartbeat.role = HeartbeatRole::Leader;
        }
        let sent = (0..20).flat_map(|step| {
            one.at(20 * step);
            for (from, message) in [(ReplicaId(2), leader.clone()), (ReplicaId(3), trimmed(80))] {
                one.input(Input::Message { from, message });
            }
            inputs.iter().for_each(|input| one.input(input.clone()));
            one.tick()
        });
        let mut asked = sent.filter(|each| matches!(each.message, Message::FetchSnapshot(_)));
        assert_eq!(asked.next().map(|each| each.to), Some(set(&[expected])));
    }
}

#[test]
fn a_source_that_is_silent_is_given_up_for_the_next_one() {
    let mut one = One::new(config(3));
    let mut asked = Vec::new();
    for _ in 0..150 {
        for (peer, floor) in [(2, 90), (3, 80)] {
            one.receive(peer, trimmed(floor));
        }
        let now = one.now / MS;
        let sent = one.at(now + 50).tick();
        let fetches = sent
            .iter()
            .filter(|outgoing| matches!(outgoing.message, Message::FetchSnapshot(_)));
        asked.extend(fetches.map(|outgoing| outgoing.to));
    }
    asked.dedup();
    assert!(asked.len() > 2, "{asked:?}");
    let (first, second) = (set(&[2]), set(&[3]));
    assert_eq!(asked[..3], [first, second, first], "{asked:?}");
}

/// No peer reports that it hears such a replica. If it went from one to the other, it would never get a snapshot over a narrow link.
#[test]
fn a_replica_without_a_vote_stays_with_a_slow_source() {
    let mut one = of_incarnation(7, None, Ballot::ZERO);
    let mut asked = Vec::new();
    for _ in 0..30 {
        for (peer, floor) in [(2, 90), (3, 80)] {
            let Message::Heartbeat(mut of_peer) = trimmed(floor) else {
                unreachable!("it is a heartbeat");
            };
            of_peer.heard_from = set(&[2, 3]);
            one.receive(peer, Message::Heartbeat(of_peer));
        }
        let sent = one.at(one.now / MS + 50).tick().into_iter();
        let fetches = sent.filter(|each| matches!(each.message, Message::FetchSnapshot(_)));
        asked.extend(fetches.map(|each| each.to));
    }
    asked.dedup();
    assert_eq!(asked, [set(&[2])]);
}

/// The source has not heard this replica meanwhile, and says so.
#[test]
fn a_pause_of_the_replica_is_no_silence_of_its_source() {
    let mut one = One::new(config(3));
    while !one.replica.fetches_snapshot() {
        one.receive(2, trimmed(90));
        one.at(one.now / MS + 50).tick();
    }
    one.now += 400 * MS;
    one.input(Input::Paused { gap_ns: 400 * MS });
    for (peer, floor) in [(2, 90), (3, 80)] {
        let Message::Heartbeat(mut of_peer) = trimmed(floor) else {
            unreachable!("it is a heartbeat");
        };
        of_peer.heard_from = set(&[2, 3]);
        one.input(Input::Message {
            from: ReplicaId(peer),
            message: Message::Heartbeat(of_peer),
        });
    }
    one.tick();
    assert_eq!(one.count(metrics::DOWNLOADS_BEGUN), 1);
}

#[test]
fn a_source_that_has_died_is_not_waited_for_as_long_as_a_slow_one() {
    let mut one = One::new(config(3));
    let mut asked = Vec::new();
    for _ in 0..20 {
        let alive = match asked.is_empty() {
            true => 2,
            false => 3,
        };
        one.receive(alive, trimmed(90));
        let now = one.now / MS;
        let sent = one.at(now + 50).tick().into_iter();
        let fetches = sent.filter(|each| matches!(each.message, Message::FetchSnapshot(_)));
        asked.extend(fetches.map(|each| each.to));
    }
    asked.dedup();
    assert_eq!(asked, [set(&[2]), set(&[3])]);
}

#[test]
fn a_source_whose_port_is_closed_is_given_up_when_its_heartbeat_is_overdue() {
    // Replica 4 was added in a slot that this one lacks.
    for (source, is_alive) in [(2, true), (2, false), (4, false)] {
        let expected = &[set(&[source]), set(&[3])][..2 - usize::from(is_alive)];
        let (mut one, mut asked, mut beats) = (One::new(config(3)), Vec::new(), 0);
        while beats < 4 {
            let mut sent = Vec::new();
            if is_alive || asked.is_empty() {
                sent.extend(one.receive(source, trimmed(90)));
            }
            if !asked.is_empty() {
                sent.extend(one.step(Input::PeerGone(ReplicaId(source))));
                beats += 1;
            }
            sent.extend(one.receive(3, trimmed(80)));
            sent.extend(one.at(one.now / MS + 25).tick());
            sent.retain(|each| matches!(each.message, Message::FetchSnapshot(_)));
            asked.extend(sent.iter().map(|each| each.to));
        }
        asked.dedup();
        assert_eq!(asked, expected);
    }
}

/// By what the peers say that they hear, and not by silence: one lost packet must not cost a whole snapshot.
#[test]
fn who_is_not_heard_by_the_only_one_with_the_slots_takes_a_snapshot_of_another() {
    let mut one = One::new(config(3));
    let mut asked = Vec::new();
    for _ in 0..10 {
        for (peer, floor, hears) in [(2, 1, set(&[2])), (3, 80, set(&[1, 2, 3]))] {
            let Message::Heartbeat(mut heartbeat_of_peer) =
                heartbeat(ballot(1, 2), HeartbeatRole::Follower, 99)
            else {
                unreachable!("it is a heartbeat");
            };
            heartbeat_of_peer.trim_floor = Slot(floor);
            heartbeat_of_peer.heard_from = hears;
            one.receive(peer, Message::Heartbeat(heartbeat_of_peer));
        }
        let now = one.now / MS;
        let sent = one.at(now + 50).tick();
        let questions = sent.iter().filter(|outgoing| {
            matches!(
                outgoing.message,
                Message::Fetch(_) | Message::FetchSnapshot(_)
            )
        });
        asked.extend(questions.map(|outgoing| outgoing.to));
    }
    asked.dedup();
    assert_eq!(asked, [set(&[3])]);
}

/// Its disk hangs, so it is heard and can't read. Simulated seeds 2981 and 7333 found this.
#[test]
fn the_only_one_with_the_slots_is_not_asked_in_vain_for_ever() {
    let (mut one, mut asked) = (One::new(config(3)), Vec::new());
    while !one.replica.fetches_snapshot() {
        assert!(one.now < 10_000 * MS, "no download begins");
        let mut sent = one.receive(2, trimmed(1));
        sent.extend(one.receive(3, trimmed(80)));
        sent.extend(one.at(one.now / MS + 50).tick());
        sent.retain(|each| matches!(each.message, Message::Fetch(_) | Message::FetchSnapshot(_)));
        asked.extend(sent.iter().map(|each| each.to));
    }
    let first = asked.iter().take_while(|to| **to == set(&[2])).count();
    assert!(first > 2, "a few lost packets must not cost a snapshot");
    assert_eq!(asked.last(), Some(&set(&[3])));
}

#[test]
fn nor_are_two_that_have_them_asked_in_turns_for_ever() {
    let mut one = One::new(config(5));
    while !one.replica.fetches_snapshot() {
        assert!(one.now < 10_000 * MS, "no download begins");
        for (peer, floor) in [(2, 1), (3, 1), (4, 80)] {
            one.receive(peer, trimmed(floor));
        }
        one.at(one.now / MS + 50).tick();
    }
}

/// With logs, with snapshots, and with both.
#[test]
fn a_third_source_is_asked_if_the_two_best_are_heard_and_never_answer() {
    for floors in [[1, 1, 1], [70, 80, 90], [80, 90, 1]] {
        let (mut one, mut sent) = (One::new(config(5)), Vec::new());
        for _ in 0..400 {
            for (peer, floor) in (2..).zip(floors) {
                sent.extend(one.receive(peer, trimmed(floor)));
            }
            sent.extend(one.at(one.now / MS + 50).tick());
        }
        sent.retain(|each| matches!(each.message, Message::Fetch(_) | Message::FetchSnapshot(_)));
        assert!(sent.iter().any(|each| each.to == set(&[2])), "{floors:?}");
    }
}

#[test]
fn a_source_that_has_once_been_late_is_still_the_first_choice() {
    let (mut one, mut sent) = (One::new(config(3)), Vec::new());
    let mut step = |one: &mut One, messages: [Message; 2]| {
        assert!(one.now < 10_000 * MS);
        for (peer, message) in (2..).zip(messages) {
            sent.extend(one.receive(peer, message));
        }
        sent.extend(one.at(one.now / MS + 50).tick());
    };
    // Replica 3 is asked in vain, and then replica 2 is asked.
    while one.count(metrics::FETCHES_SENT) < 2 {
        step(&mut one, [trimmed(1), trimmed(1)]);
    }
    let members = Box::new(one.replica.members().clone());
    let snapshot = crate::following::snapshot(99);
    one.step(Input::SnapshotInstalled { snapshot, members });
    while !one.replica.fetches_snapshot() {
        let ahead = [180, 190].map(|floor| {
            let mut message = trimmed(floor);
            if let Message::Heartbeat(heartbeat) = &mut message {
                heartbeat.commit_index = Slot(199);
            }
            message
        });
        step(&mut one, ahead);
    }
    sent.retain(|each| matches!(each.message, Message::Fetch(_) | Message::FetchSnapshot(_)));
    assert!(
        sent.iter()
            .map(|each| each.to)
            .eq([3, 2, 3].map(|id| set(&[id])))
    );
}

#[test]
fn a_request_that_a_snapshot_has_answered_was_not_in_vain() {
    let mut one = One::new(config(3));
    let wait = |one: &mut One, floor| {
        for _ in 0..40 {
            one.receive(2, trimmed(1));
            one.receive(3, trimmed(floor));
            one.at(one.now / MS + 50).tick();
        }
    };
    // Nobody has a snapshot to ask for meanwhile.
    for _ in 0..3 {
        wait(&mut one, 1);
    }
    let members = Box::new(one.replica.members().clone());
    let snapshot = crate::following::snapshot(50);
    one.step(Input::SnapshotInstalled { snapshot, members });
    wait(&mut one, 80);
    assert_eq!(one.count(metrics::DOWNLOADS_BEGUN), 0);
}

/// As long as it lasts, the replica takes no snapshot of its own.
#[test]
fn a_download_without_a_first_part_ends_when_the_leader_has_sent_everything() {
    let (mut one, leader) = (One::new(config(3)), ballot(1, 2));
    let Message::Heartbeat(mut trimmed) = heartbeat(leader, HeartbeatRole::Follower, 1) else {
        unreachable!("it is a heartbeat");
    };
    trimmed.trim_floor = Slot(2);
    while !one.replica.fetches_snapshot() {
        one.receive(3, Message::Heartbeat(trimmed.clone()));
        let now = one.now / MS;
        assert!(now < 1_000, "no download begins");
        one.at(now + 50).tick();
    }
    one.receive(2, accept(leader, 1, 0, value("a")));
    one.receive(2, leading(leader, 1));
    let now = one.now / MS;
    one.at(now + 50).tick();
    assert!(!one.replica.fetches_snapshot());
}

/// It found the file unreadable, and has taken another snapshot of the same slot.
#[test]
fn the_only_source_is_asked_afresh_when_it_no_longer_has_the_snapshot() {
    let mut one = One::new(config(3));
    let Message::Heartbeat(mut trimmed) = heartbeat(ballot(1, 2), HeartbeatRole::Follower, 99)
    else {
        unreachable!("it is a heartbeat");
    };
    trimmed.trim_floor = Slot(90);
    let mut asked_for = Vec::new();
    for _ in 0..150 {
        let mut sent = one.receive(2, Message::Heartbeat(trimmed.clone()));
        let now = one.now / MS;
        sent.extend(one.at(now + 50).tick());
        let fetch = sent.into_iter().find_map(|each| match each.message {
            Message::FetchSnapshot(fetch) => Some(fetch),
            _ => None,
        });
        let Some(fetch) = fetch else {
            continue;
        };
        let snapshot = SnapshotInfo {
            slot: Slot(95),
            bytes: 100 * u64::from(fetch.bytes),
            checksum: if asked_for.is_empty() { 1 } else { 2 },
        };
        asked_for.push(fetch.snapshot.map(|it| it.checksum));
        let part = SnapshotPart {
            snapshot,
            offset: 0,
            bytes: vec![0; fetch.bytes as usize].into(),
        };
        one.receive(2, Message::SnapshotPart(part));
    }
    asked_for.dedup();
    assert_eq!(asked_for, [None, Some(1), None, Some(2)]);
}

#[test]
fn more_parts_are_requested_ahead_from_a_far_source() {
    let asked = [1, 20, 80].map(|round_trip_ms| {
        let mut one = One::new(config(3));
        let (peer, round_trip) = (ReplicaId(2), RoundTrip::steady(round_trip_ms * MS));
        one.step(Input::RoundTrip { peer, round_trip });
        let part = |nth: u64| SnapshotPart {
            snapshot: SnapshotInfo {
                slot: Slot(90),
                bytes: 1 << 30,
                checksum: 0,
            },
            offset: nth * (256 << 10),
            bytes: vec![0; 256 << 10].into(),
        };
        let mut requests =
            (0..60).map(|nth| one.receive(2, Message::SnapshotPart(part(nth))).len());
        assert_eq!(requests.next(), Some(4));
        requests.fold(4, |open, more| open - 1 + more)
    });
    assert_eq!(asked, [4, 11, 41]);
}
