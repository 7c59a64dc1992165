//! The relay and the follower that it serves. Replica 2 leads.

use synod_engine::ids::{Ballot, ReplicaId, Slot};
use synod_engine::message::{Accept, HeartbeatRole, Message, Missing, Relay, Value};
use synod_engine::metrics;
use synod_engine::replica::Input;

use crate::ballot;
use crate::one::{One, accept, accepted, config, fetch, heartbeat, leading, prepare, to, value};

fn leader() -> Ballot {
    ballot(1, 2)
}

fn question(kept_from: u64, from: u64, count: u32) -> Message {
    Message::Relay(Relay {
        ballot: leader(),
        to: ReplicaId(3),
        kept_from: Slot(kept_from),
        from: Slot(from),
        count,
    })
}

fn relayed(ballot: Ballot, slot: u64, value: Value) -> Message {
    Message::Relayed(Accept {
        ballot,
        slot: Slot(slot),
        commit_index: Slot(slot),
        value,
    })
}

/// It does not know that any of them is chosen.
fn with_values(texts: &[&'static str]) -> One {
    let mut one = One::new(config(3));
    for (slot, text) in (1..).zip(texts) {
        one.receive(2, accept(leader(), slot, 0, value(text)));
    }
    one
}

#[test]
fn a_relay_sends_what_it_is_asked_for_and_has() {
    let mut one = with_values(&["a", "b", "c"]);
    assert_eq!(one.receive(2, question(2, 2, 0)), []);
    let passed = |slot, text| to(&[3], relayed(leader(), slot, value(text)));
    assert_eq!(one.receive(2, question(2, 2, 1)), [passed(2, "b")]);
    assert_eq!(one.replica.commit_index(), Slot(2));
    assert_eq!(one.receive(2, question(2, 3, 5)), [passed(3, "c")]);
    assert_eq!(one.tick(), []);
    assert_eq!(one.count(metrics::VALUES_RELAYED), 2);
}

#[test]
fn a_value_of_an_earlier_leader_is_not_passed_on() {
    let mut one = One::new(config(3));
    one.receive(3, accept(ballot(0, 3), 1, 0, value("stale")));
    one.at(1_000).receive(2, prepare(leader()));
    assert_eq!(one.receive(2, question(1, 1, 1)), []);
}

#[test]
fn questions_of_one_turn_are_answered_together_and_no_value_twice() {
    let mut one = with_values(&["a", "b", "c"]);
    for message in [question(1, 1, 1), question(1, 1, 1), question(1, 2, 1)] {
        let from = ReplicaId(2);
        one.input(Input::Message { from, message });
    }
    let passed = (1..).zip(["a", "b", "c"]);
    let passed = passed.map(|(slot, text)| to(&[3], relayed(leader(), slot, value(text))));
    assert_eq!(one.receive(2, question(1, 3, 1)), Vec::from_iter(passed));
    one.input(Input::Message {
        from: ReplicaId(2),
        message: question(1, 1, 1),
    });
    assert_eq!(one.receive(2, question(1, 2, 1)).len(), 2);
}

/// The first slot that a follower still has after 2 MB of values, which come `ms` after these messages.
fn first_in_memory(messages: &[(u8, Message)], ms: u64) -> Option<u64> {
    let mut one = with_values(&["a"]);
    for (from, message) in messages {
        one.receive(*from, message.clone());
    }
    for _ in 0..2 {
        one.at(ms).receive(2, leading(leader(), 1));
        one.receive(3, heartbeat(leader(), HeartbeatRole::Follower, 1));
    }
    for slot in 2..=11 {
        let value = vec![0; 200 << 10].into();
        one.receive(2, accept(leader(), slot, slot - 1, value));
    }
    (1..=10).find(|slot| !one.receive(3, fetch(*slot, *slot)).is_empty())
}

#[test]
fn a_relay_keeps_what_is_still_needed_for_as_long_as_it_is_asked() {
    let asked = |from| [(2, question(from, from, 0))];
    assert_eq!(first_in_memory(&[], 0), Some(9));
    assert_eq!(first_in_memory(&asked(11), 0), Some(9));
    assert_eq!(first_in_memory(&asked(4), 900), Some(4));
    assert_eq!(first_in_memory(&asked(4), 1_000), Some(9));
}

/// A relay that has stalled answers its last question after the two have changed places.
#[test]
fn a_route_ends_with_a_later_value_from_its_recipient_and_not_with_an_earlier_one() {
    for (slot, expected) in [(3, 4), (4, 9)] {
        let messages = [
            (2, question(4, 4, 0)),
            (3, relayed(leader(), slot, value("b"))),
        ];
        assert_eq!(first_in_memory(&messages, 0), Some(expected));
    }
}

/// Each report has the leader send a whole window.
#[test]
fn a_gap_among_relayed_values_is_reported_once_while_the_leader_fills_it() {
    const DIRECT: u8 = 2;
    const RELAYED: u8 = 3;
    let mut one = with_values(&["a"]);
    for (from, slot, expected) in [
        (RELAYED, 4, Some(2)),
        (DIRECT, 2, None),
        (RELAYED, 5, None),
        (DIRECT, 3, None),
        (RELAYED, 6, None),
        (DIRECT, 5, Some(4)),
        (DIRECT, 4, None),
        // This one belongs to another route.
        (RELAYED, 9, Some(5)),
    ] {
        let message = match from {
            DIRECT => accept(leader(), slot, 0, value("v")),
            _ => relayed(leader(), slot, value("v")),
        };
        let mut answers = one.receive(from, message).into_iter();
        let missing = answers.find_map(|answer| match answer.message {
            Message::Missing(missing) => Some(missing.from.0),
            _ => None,
        });
        assert_eq!(missing, expected, "slot {slot} from {from}");
    }
}

#[test]
fn a_relayed_value_is_acknowledged_to_the_leader_and_so_is_a_gap_reported() {
    let mut one = with_values(&["a"]);
    let answers = one.receive(3, relayed(leader(), 2, value("b")));
    assert_eq!(answers, [to(&[2], accepted(leader(), 2))]);
    assert_eq!(one.chosen, [(Slot(1), value("a")), (Slot(2), value("b"))]);
    let (ballot, from) = (leader(), Slot(3));
    let missing = Message::Missing(Missing { ballot, from });
    assert_eq!(
        one.receive(3, relayed(ballot, 4, value("d"))),
        [to(&[2], missing)]
    );
}

#[test]
fn a_relay_cannot_raise_a_promise() {
    let mut one = with_values(&["a"]);
    assert_eq!(one.receive(3, relayed(ballot(7, 2), 1, value("b"))), []);
    assert_eq!(one.replica.promised(), leader());
}

#[test]
fn a_relay_does_not_keep_a_silent_leader_alive() {
    let mut one = with_values(&["a"]);
    one.at(290).receive(3, relayed(leader(), 2, value("b")));
    one.at(330).tick();
    assert_eq!(one.role(), HeartbeatRole::Leaderless);
}

#[test]
fn nobody_relays_to_or_for_itself_or_to_no_replica() {
    let Message::Relay(sound) = question(1, 1, 1) else {
        unreachable!()
    };
    let recipients = [0, 1, 2, 16].map(ReplicaId);
    let questions = recipients.map(|to| Message::Relay(Relay { to, ..sound }));
    let values = [1, 2].map(|replica| relayed(ballot(1, replica), 2, value("b")));
    for message in questions.into_iter().chain(values) {
        let mut one = with_values(&["a"]);
        assert_eq!(one.receive(2, message.clone()), [], "{message:?}");
        assert_eq!(
            one.count(metrics::MESSAGES_REFUSED_BALLOT),
            1,
            "{message:?}"
        );
    }
}

#[test]
fn a_relay_cannot_call_later_slots_chosen() {
    let mut one = with_values(&["a", "b"]);
    let Message::Relayed(mut passed) = relayed(leader(), 1, value("a")) else {
        unreachable!()
    };
    passed.commit_index = Slot(2);
    one.receive(3, Message::Relayed(passed));
    assert_eq!(one.count(metrics::MESSAGES_REFUSED_SLOT), 1);
    assert_eq!(one.replica.commit_index(), Slot::ZERO);
}
