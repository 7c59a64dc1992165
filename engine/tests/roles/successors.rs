//! Whom a leader asks after a handover has failed.

use synod_engine::ids::{ReplicaId, Time};
use synod_engine::replica::Input;

use super::one::{MS, One, accepted, config, promise};
use super::transfer::{followed, following};

#[test]
fn after_a_handover_that_failed_another_successor_is_chosen() {
    let (mut one, own) = followed(config(3));
    let first = one
        .replica
        .successor(Time(one.now), None)
        .expect("both suit");
    one.step(Input::HandOver(first));
    while one.replica.hands_over_to().is_some() {
        one.at(one.now / MS + 30).tick();
        one.receive(2, following(own, 1));
        one.receive(3, following(own, 1));
    }
    let second = one.replica.successor(Time(one.now), None);
    assert_eq!(second, Ok(ReplicaId(5 - first.0)));
    // It is still better than one that has fallen silent.
    one.at(one.now / MS + 150)
        .receive(first.0, following(own, 1));
    assert_eq!(one.replica.successor(Time(one.now), None), Ok(first));
}

#[test]
fn successors_that_fail_take_turns() {
    let mut one = One::new(config(5));
    let own = one.stand();
    for message in [promise(own, 0, &[]), accepted(own, 1), following(own, 1)] {
        (2..=5).for_each(|peer| _ = one.receive(peer, message.clone()));
    }
    let asked = [(); 8].map(|()| {
        let next = one
            .replica
            .successor(Time(one.now), None)
            .expect("all suit");
        one.step(Input::HandOver(next));
        while one.replica.hands_over_to().is_some() {
            one.at(one.now / MS + 30).tick();
            (2..=5).for_each(|peer| _ = one.receive(peer, following(own, 1)));
        }
        next.0
    });
    assert_eq!(asked, [5, 4, 3, 2, 5, 4, 3, 2]);
}
