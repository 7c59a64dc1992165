//! Whom clients seek as connections come and go.

use super::*;

fn ballot(round: u64) -> Ballot {
    Ballot {
        round,
        replica: ReplicaId(1),
    }
}

fn set(ids: &[u8]) -> ReplicaSet {
    ids.iter().copied().map(ReplicaId).collect()
}

/// One that searches, among five replicas.
fn search() -> Search {
    let mut search = Search::new(ReplicaSet::first(5), 3);
    search.begin();
    search
}

#[test]
fn the_leader_and_one_other_are_enough() {
    let mut search = search();
    assert_eq!(search.sought(), set(&[4, 5]), "where the seed says");
    search.connected(ReplicaId(4));
    assert!(search.announced(ballot(1), ReplicaId(2)));
    assert_eq!(search.sought(), set(&[2, 4]));
    search.connected(ReplicaId(2));
    assert_eq!(search.sought(), set(&[2, 4]));
    // The other one knows the next leader, and remains until that is connected.
    search.failed(ReplicaId(2));
    assert!(search.announced(ballot(2), ReplicaId(1)));
    assert_eq!(search.sought(), set(&[1, 4]));
    assert!(!search.announced(ballot(1), ReplicaId(2)), "old news");
}

#[test]
fn a_connection_that_works_is_not_closed_in_favour_of_that_to_the_former_leader() {
    let mut search = search();
    search.announced(ballot(1), ReplicaId(1));
    search.announced(ballot(2), ReplicaId(3));
    (1..=3).for_each(|id| search.connected(ReplicaId(id)));
    assert_eq!(search.sought(), set(&[2, 3]));
}

#[test]
fn those_who_are_told_go_to_the_leader_first() {
    let mut search = Search::new(ReplicaSet::first(5), 3);
    assert_eq!(search.sought(), ReplicaSet::EMPTY);
    search.announced(ballot(1), ReplicaId(2));
    assert_eq!(search.sought(), set(&[2]));
    search.choose_spare();
    assert_eq!(search.sought(), set(&[2]), "not before the leader is there");
    search.connected(ReplicaId(2));
    search.choose_spare();
    assert_eq!(search.sought(), set(&[2, 4]), "where the seed says");
    search.connected(ReplicaId(4));
    assert!(!search.lacks_spare());
    // Until the next leader is connected, the old one may still have something to say.
    search.announced(ballot(2), ReplicaId(3));
    assert_eq!(search.sought(), set(&[2, 3, 4]));
    search.connected(ReplicaId(3));
    assert_eq!(search.sought(), set(&[3, 4]));
}

#[test]
fn a_spare_that_leads_is_replaced_by_the_old_leader_or_in_time() {
    let mut search = Search::new(ReplicaSet::first(5), 3);
    search.announced(ballot(1), ReplicaId(2));
    search.connected(ReplicaId(2));
    search.choose_spare();
    search.connected(ReplicaId(4));
    search.announced(ballot(2), ReplicaId(4));
    assert_eq!(search.sought(), set(&[2, 4]), "nobody has to connect");
    search.failed(ReplicaId(4));
    search.announced(ballot(3), ReplicaId(2));
    assert_eq!(search.sought(), set(&[2]));
    // The one that has failed is the last choice.
    assert!(search.lacks_spare());
    search.choose_spare();
    assert_eq!(search.sought(), set(&[2, 5]));
    for next in [5, 1, 3, 4, 5, 1, 3] {
        assert_eq!(search.sought(), set(&[2, next]));
        search.failed(ReplicaId(next));
        search.choose_spare();
    }
    assert_eq!(search.sought(), set(&[2, 4]));
}

#[test]
fn everybody_is_tried_until_somebody_answers() {
    let mut search = search();
    let mut tried = ReplicaSet::EMPTY;
    for _ in 0..4 {
        let sought = search.sought();
        let next = sought.iter().find(|each| !tried.contains(*each));
        tried.insert(next.expect("there is always another one"));
        search.failed(next.expect("just seen"));
    }
    assert_eq!(tried.len(), 4);
    // Only one is left that may answer, so the others are tried again as well.
    assert_eq!(search.sought(), ReplicaSet::first(5));
    search.connected(ReplicaId(1));
    search.connected(ReplicaId(4));
    assert_eq!(search.sought(), set(&[1, 4]));
}

#[test]
fn if_nothing_comes_back_everybody_is_asked_once() {
    let mut search = search();
    search.announced(ballot(1), ReplicaId(1));
    search.connected(ReplicaId(1));
    search.connected(ReplicaId(2));
    assert!(search.lose() && !search.lose());
    assert_eq!(search.sought(), ReplicaSet::first(5));
    // One that knows of no other leader does not end the search: it may have lost the others as well.
    search.connected(ReplicaId(3));
    search.heard(ReplicaId(3));
    assert!(search.announced(ballot(1), ReplicaId(1)));
    assert_eq!(search.sought(), ReplicaSet::first(5));
    search.failed(ReplicaId(4));
    search.heard(ReplicaId(5));
    assert_eq!(search.sought(), set(&[1, 2, 3]));
    assert!(search.release());
    assert_eq!(search.sought(), set(&[1, 2]));
    // The next one ends when something comes back, or with the news of another leader.
    assert!(search.lose() && search.find() && !search.find());
    assert_eq!(search.sought(), set(&[1, 2]));
    assert!(search.lose() && search.announced(ballot(2), ReplicaId(2)));
    assert_eq!(search.sought().len(), 2);
    // Somebody else searches for those who don't.
    assert!(!Search::new(ReplicaSet::first(5), 3).lose());
}

/// One that has just started announces nothing.
#[test]
fn one_that_says_nothing_does_not_keep_the_others_from_being_asked_again() {
    let mut search = search();
    search.connected(ReplicaId(1));
    assert!(search.lose());
    search.connected(ReplicaId(2));
    for away in 3..=5 {
        assert!(!search.lose());
        search.failed(ReplicaId(away));
    }
    assert_eq!(search.sought(), set(&[1, 2]));
    assert!(search.lose());
    assert_eq!(search.sought(), ReplicaSet::first(5));
}

#[test]
fn neither_does_one_that_is_not_called_for_long_because_it_has_refused() {
    let mut search = search();
    search.connected(ReplicaId(1));
    search.connected(ReplicaId(2));
    search.refused(ReplicaId(3));
    assert!(search.lose());
    search.failed(ReplicaId(4));
    search.failed(ReplicaId(5));
    assert_eq!(search.sought(), set(&[1, 2, 3]));
    assert!(search.lose());
    assert_eq!(search.sought(), ReplicaSet::first(5));
}

#[test]
fn each_follower_is_the_spare_of_as_many_connections() {
    let mut connections = [0; 5];
    for seed in 0..20 {
        let mut search = Search::new(ReplicaSet::first(5), seed);
        search.announced(ballot(1), ReplicaId(2));
        search.connected(ReplicaId(2));
        search.choose_spare();
        (search.sought().iter()).for_each(|id| connections[usize::from(id.0) - 1] += 1);
    }
    assert_eq!(connections, [5, 20, 5, 5, 5]);
}

#[test]
fn an_inquiry_ends_with_the_same_follower_unless_that_was_silent() {
    let mut search = search();
    search.announced(ballot(1), ReplicaId(1));
    (1..=5).for_each(|id| search.connected(ReplicaId(id)));
    assert_eq!(search.sought(), set(&[1, 4]));
    for (silent, next) in [(4, 5), (5, 2), (5, 2), (2, 3), (3, 4)] {
        search.note_unfit(ReplicaId(silent));
        assert_eq!(search.sought(), set(&[1, next]));
    }
}

#[test]
fn no_follower_is_left_for_one_that_was_not_listed() {
    for seed in 0..12 {
        let mut search = Search::new(ReplicaSet::first(2), seed);
        search.begin();
        search.learn(ReplicaId(3));
        search.announced(ballot(1), ReplicaId(1));
        (1..=2).for_each(|id| search.connected(ReplicaId(id)));
        assert!(!search.is_away_from_home(), "seed {seed}");
    }
}

#[test]
fn a_status_is_worth_a_connection() {
    let mut search = search();
    search.announced(ballot(1), ReplicaId(1));
    search.connected(ReplicaId(1));
    search.ask(ReplicaId(3));
    assert_eq!(search.sought(), set(&[1, 3]));
    assert!(!search.is_away_from_home());
    search.ask(ReplicaId(5));
    assert_eq!(search.sought(), set(&[1, 3, 5]));
}
