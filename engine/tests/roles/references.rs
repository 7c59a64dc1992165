//! Values that both sides have do not travel when the leader changes.

use synod_engine::ids::{Ballot, Slot};
use synod_engine::message::{
    AcceptByReference, Holdings, Message, Missing, Prefix, Promise, Record,
};
use synod_engine::metrics;
use synod_engine::output::Outgoing;
use synod_engine::replica::Input;
use synod_engine::wire::{Lane, peer};

use crate::ballot;
use crate::one::{
    One, accept, accepted, chosen, config, leading, prepare, promise, request, to, value,
};

fn old() -> Ballot {
    ballot(2, 2)
}

/// It has accepted three values from a leader that has fallen silent.
fn holder() -> One {
    let mut config = config(3);
    config.limits.reference_bytes_min = 1;
    let mut one = One::new(config);
    for (slot, text) in (1..).zip(["a", "b", "c"]) {
        one.receive(2, accept(old(), slot, 0, value(text)));
    }
    one.at(1_000);
    one
}

fn prefix(ballot: Ballot, through: u64, commit_index: u64) -> Prefix {
    Prefix {
        ballot,
        through: Slot(through),
        commit_index: Slot(commit_index),
    }
}

fn omitting(prefix: Prefix, promise: Message) -> Message {
    let Message::Promise(promise) = promise else {
        unreachable!()
    };
    let omitted = Some(prefix);
    Message::Promise(Promise { omitted, ..promise })
}

fn reference(ballot: Ballot, slot: u64, accepted_at: Ballot) -> Message {
    Message::AcceptByReference(AcceptByReference {
        ballot,
        slot: Slot(slot),
        commit_index: Slot::ZERO,
        accepted_at,
    })
}

/// Its promise to replica 3, which has said for this round that it holds `prefix`.
fn promise_after(one: &mut One, round: u64, prefix: Prefix) -> Promise {
    let holdings = Holdings {
        ballot: ballot(round, 3),
        prefix,
    };
    one.receive(3, Message::Holdings(holdings));
    match one
        .receive(3, prepare(ballot(9, 3)))
        .pop()
        .map(|sent| sent.message)
    {
        Some(Message::Promise(promise)) => promise,
        other => panic!("{other:?}"),
    }
}

/// The proposed values, with `&` for a reference and `-` for a no-op.
fn proposals(sent: Vec<Outgoing>) -> String {
    let each = sent.iter().map(|sent| match &sent.message {
        Message::AcceptByReference(_) => '&',
        Message::Accept(accept) => accept.value.first().map_or('-', |byte| char::from(*byte)),
        other => panic!("{other:?}"),
    });
    each.collect()
}

#[test]
fn a_promise_omits_only_what_could_not_change_the_proposals() {
    for (round, held, listed) in [
        (9, prefix(old(), 7, 0), 0),
        (9, prefix(old(), 2, 0), 1),
        (9, prefix(ballot(3, 2), 3, 0), 0),
        (9, prefix(ballot(1, 2), 3, 0), 3),
        (8, prefix(old(), 3, 0), 3),
    ] {
        let promise = promise_after(&mut holder(), round, held);
        assert_eq!(promise.accepted.len(), listed, "{round} {held:?}");
        assert!(
            promise
                .ballots()
                .eq((1..=3).map(|slot| (Slot(slot), old())))
        );
        let lane = peer::lane(&Message::Promise(promise));
        assert_eq!(lane == Lane::Control, listed == 0);
    }
}

#[test]
fn a_prefix_ends_where_the_ballot_changes() {
    let (mut one, later) = (holder(), ballot(3, 2));
    one.receive(2, accept(later, 1, 0, value("x")));
    let promise = promise_after(one.at(2_000), 9, prefix(later, 3, 0));
    assert_eq!(promise.omitted, Some(prefix(later, 1, 0)));
}

#[test]
fn only_the_word_of_its_own_leader_says_that_a_value_is_chosen() {
    let told = |one: &mut One, held| promise_after(one, 9, held).omitted.unwrap().commit_index;
    assert_eq!(told(&mut holder(), prefix(old(), 3, 2)), Slot(2));
    let mut one = holder();
    assert_eq!(told(&mut one, prefix(ballot(3, 2), 3, 2)), Slot::ZERO);
    assert_eq!(one.chosen, []);
    let mut one = holder();
    one.receive(2, leading(ballot(3, 2), 1));
    one.receive(2, chosen(1, &["x"]));
    assert_eq!(told(one.at(2_000), prefix(old(), 3, 0)), Slot::ZERO);
}

#[test]
fn a_candidate_says_what_it_holds_before_it_asks() {
    let mut one = holder();
    one.hear_all();
    let sent = one.tick();
    let (ballot, prefix) = (one.replica.promised(), prefix(old(), 3, 0));
    let expected = [
        Message::Holdings(Holdings { ballot, prefix }),
        prepare(ballot),
    ];
    assert_eq!(sent, expected.map(|message| to(&[2, 3], message)));
}

#[test]
fn a_leader_sends_only_what_the_acceptor_lacks() {
    let earlier = ballot(1, 2);
    for (omitted, listed, expected) in [
        (prefix(old(), 3, 0), &[(4, old(), "d")][..], "&&&&-"),
        (prefix(old(), 1, 0), &[(2, earlier, "x")], "&bc-"),
        (prefix(earlier, 3, 0), &[], "abc-"),
        // The candidate could not have known what to propose.
        (prefix(old(), 4, 0), &[], ""),
        (prefix(ballot(2, 3), 3, 0), &[], ""),
    ] {
        let mut one = holder();
        let own = one.stand();
        let sent = one.receive(3, omitting(omitted, promise(own, 0, listed)));
        assert_eq!(proposals(sent), expected, "{omitted:?}");
        assert_eq!(one.replica.leads(), !expected.is_empty());
    }
}

#[test]
fn a_candidate_does_not_fetch_what_it_holds() {
    let mut one = holder();
    let own = one.stand();
    let sent = one.receive(3, omitting(prefix(old(), 3, 2), promise(own, 2, &[])));
    assert_eq!(proposals(sent), "&-");
}

#[test]
fn a_late_promise_gets_references_but_an_earlier_release_and_a_repetition_do_not() {
    let mut one = holder();
    let own = one.stand();
    let sent = one.receive(2, promise(own, 0, &[(1, old(), "a")]));
    assert_eq!(proposals(sent), "abc-");
    let late = promise(own, 0, &[(3, ballot(2, 3), "x")]);
    let sent = one.receive(3, omitting(prefix(old(), 2, 0), late));
    assert_eq!(proposals(sent), "&&c-");
    let missing = Missing {
        ballot: own,
        from: Slot(2),
    };
    assert_eq!(proposals(one.receive(3, Message::Missing(missing))), "bc-");
}

#[test]
fn a_value_that_the_candidate_has_fetched_is_sent_in_full() {
    let mut one = holder();
    let own = one.stand();
    one.receive(2, chosen(1, &["x"]));
    let sent = one.receive(3, omitting(prefix(old(), 3, 0), promise(own, 0, &[])));
    assert_eq!(proposals(sent), "x&&-");
}

#[test]
fn an_acceptor_writes_the_value_that_is_named_and_no_other() {
    let (mut one, new) = (holder(), ballot(9, 3));
    one.tick();
    assert_eq!(one.receive(3, reference(new, 1, ballot(1, 2))), []);
    assert_eq!(one.count(metrics::REFERENCES_UNKNOWN), 1);
    let sent = one.receive(3, reference(new, 1, old()));
    assert_eq!(sent, [to(&[3], accepted(new, 1))]);
    let Some(Record::Accepted(written)) = one.records.pop() else {
        panic!("nothing was accepted")
    };
    assert_eq!(Message::Accept(written), accept(new, 1, 0, value("a")));
}

/// The leader would otherwise wait for it, or send the value after all.
#[test]
fn a_reference_to_a_chosen_slot_is_acknowledged_whatever_it_names() {
    let (mut one, new) = (holder(), ballot(9, 3));
    one.receive(2, leading(old(), 2));
    let sent = one.receive(3, reference(new, 2, ballot(5, 3)));
    assert!(sent.contains(&to(&[3], accepted(new, 2))), "{sent:?}");
    assert_eq!(one.count(metrics::REFERENCES_UNKNOWN), 0);
}

#[test]
fn a_value_that_its_own_leader_has_called_chosen_needs_only_a_reference_and_only_one() {
    let mut one = holder();
    one.receive(2, leading(old(), 1));
    let own = one.at(2_000).stand();
    let promise = omitting(prefix(old(), 3, 0), promise(own, 0, &[]));
    assert_eq!(proposals(one.receive(3, promise.clone())), "&&&-");
    assert_eq!(one.receive(3, promise), []);
}

#[test]
fn a_former_leader_passes_on_what_it_has_chosen() {
    let (mut one, own) = One::established(config(3));
    one.step(Input::Entry(request(1).into()));
    let promise = promise_after(one.at(1_000), 9, prefix(own, 2, 0));
    assert_eq!(promise.omitted, Some(prefix(own, 2, 1)));
}
