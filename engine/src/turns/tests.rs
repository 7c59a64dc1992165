use std::collections::HashMap;

use bytes::{BufMut, BytesMut};

use super::*;
use crate::batch::{Batcher, entries};
use crate::ids::CommandNumber;
use crate::random::SplitMix64;

const BATCH_BYTES_MAX: usize = 1 << 20;
const COMMAND_BYTES: usize = 100;

fn request(session: u64, first: u64, count: u32) -> Entry {
    let mut commands = BytesMut::new();
    for number in first..first + u64::from(count) {
        commands.put_u32_le(COMMAND_BYTES as u32);
        commands.put_u64_le(number);
        commands.put_bytes(0, COMMAND_BYTES - 8);
    }
    Entry::Commands(Request {
        session: SessionId(session),
        first: CommandNumber(first),
        acknowledged: CommandNumber(1),
        count,
        commands: commands.freeze(),
    })
}

/// The number of commands of each session in the next batch, and their numbers are checked to be the next ones.
fn take(batcher: &mut Batcher, next: &mut HashMap<u64, u64>) -> Option<HashMap<u64, u32>> {
    let mut counts = HashMap::new();
    for entry in entries(batcher.take()?).expect("well-formed") {
        let Entry::Commands(request) = entry else {
            continue;
        };
        let expected = next.entry(request.session.0).or_insert(1);
        assert_eq!(request.first.0, *expected, "{:?}", request.session);
        *expected = request.end().0;
        *counts.entry(request.session.0).or_default() += request.count;
    }
    Some(counts)
}

/// One session with 4,096 commands does not keep those waiting that have one each, and gets its turns.
#[test]
fn a_greedy_session_shares_each_slot_with_the_modest_ones() {
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    let mut sent = 1;
    // Before the others are known, it has a slot for itself.
    batcher.push(&request(1, sent, 4_000));
    sent += 4_000;
    assert_eq!(take(&mut batcher, &mut next), Some([(1, 4_000)].into()));
    for slot in 1..=50 {
        let greedy = 4_096 - (sent - next[&1]) as u32;
        for session in 2..=256 {
            batcher.push(&request(session, slot, 1));
            if session == 100 && greedy > 0 {
                batcher.push(&request(1, sent, greedy));
                sent += u64::from(greedy);
            }
        }
        let counts = take(&mut batcher, &mut next).expect("a batch");
        assert_eq!(counts.len(), 256, "slot {slot}: everybody has a turn");
        assert!((100..=700).contains(&counts[&1]), "{}", counts[&1]);
    }
    // When nobody else comes, nothing waits any more.
    let mut left = 0;
    while let Some(counts) = take(&mut batcher, &mut next) {
        left += counts[&1];
    }
    assert_eq!((next[&1], batcher.bytes()), (sent, 0));
    assert!(left > 3_000);
}

/// The commands of a greedy session in each batch, after so many modest ones were in a batch and while none comes back.
fn batches_after(modest: u64) -> Vec<u32> {
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    for session in 2..2 + modest {
        batcher.push(&request(session, 1, 1));
    }
    take(&mut batcher, &mut next);
    let mut sent = 0;
    let mut one = || {
        let waiting = sent + 1 - next.get(&1).unwrap_or(&1);
        batcher.push(&request(1, sent + 1, 4_096 - waiting as u32));
        sent += 4_096 - waiting;
        take(&mut batcher, &mut next).expect("a batch")[&1]
    };
    (0..100).map(|_| one()).collect()
}

/// Modest sessions come in waves, and a long slot between two of them would delay the whole next one.
#[test]
fn a_greedy_session_has_short_slots_while_many_modest_ones_are_expected() {
    let batches = batches_after(255);
    let longest = batches[..20].iter().max();
    assert!(longest <= Some(&160), "{batches:?}");
    assert_eq!(batches.last(), Some(&4_096), "they are forgotten");
}

#[test]
fn one_modest_session_costs_a_greedy_one_only_the_slots_that_they_share() {
    assert_eq!(batches_after(1), [4_096; 100]);
}

/// The replies to a request that was cut come in pieces, and make a closed loop send short requests. If those counted as modest,
/// heavy clients would keep each other's requests cut for ever.
#[test]
fn the_short_requests_of_a_heavy_session_do_not_get_long_ones_cut() {
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    let mut sent = [1; 3];
    for slot in 0..60 {
        for (session, sent) in sent.iter_mut().enumerate() {
            let is_short = slot > 0 && slot % 3 == session;
            let count = if is_short { 2 } else { 2_000 };
            let is_cut = batcher.push(&request(session as u64 + 1, *sent, count));
            assert!(!is_cut, "slot {slot}, session {session}");
            *sent += u64::from(count);
        }
        take(&mut batcher, &mut next);
    }
}

#[test]
fn a_session_that_was_greedy_long_ago_is_modest_again() {
    let mut batcher = Batcher::new(BATCH_BYTES_MAX);
    batcher.push(&request(1, 1, 2_000));
    batcher.take();
    for first in 2_001..=2_000 + u64::from(ROUNDS_GREEDY) {
        batcher.push(&request(1, first, 1));
        batcher.take();
    }
    batcher.push(&request(1, 2_001 + u64::from(ROUNDS_GREEDY), 1));
    assert!(batcher.push(&request(2, 1, 2_000)), "it has to wait");
}

#[test]
fn where_everybody_has_much_slots_are_full() {
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    for slot in 0..10 {
        for session in 1..=4 {
            batcher.push(&request(session, 1 + slot * 2_000, 2_000));
        }
        let counts = take(&mut batcher, &mut next).expect("a batch");
        assert_eq!(counts.values().sum::<u32>(), 8_000);
        assert_eq!(batcher.take(), None);
    }
}

/// Under overload, when the modest ones alone fill every slot.
#[test]
fn nobody_starves() {
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    batcher.push(&request(1, 1, 100));
    batcher.push(&request(2, 1, 1));
    batcher.push(&request(1, 101, 4_000));
    let mut slots = 0;
    for round in 0_u64.. {
        for session in 3..=200 {
            batcher.push(&request(session, 1 + round * 60, 60));
        }
        take(&mut batcher, &mut next);
        slots += 1;
        if next.get(&1) == Some(&4_101) {
            break;
        }
        assert!(slots < 100, "{next:?}");
    }
}

#[test]
fn the_end_of_a_session_does_not_overtake_its_commands() {
    let mut batcher = Batcher::new(BATCH_BYTES_MAX);
    batcher.push(&request(2, 1, 1));
    batcher.push(&request(1, 1, 3_000));
    let close = Entry::Close {
        session: SessionId(1),
        token: 7,
    };
    batcher.push(&close);
    let mut all = Vec::new();
    while let Some(value) = batcher.take() {
        all.extend(entries(value).expect("well-formed"));
    }
    assert_eq!(all.last(), Some(&close));
    let count = |entry: &Entry| match entry {
        Entry::Commands(request) => request.count,
        _ => 0,
    };
    assert_eq!(all.iter().map(count).sum::<u32>(), 3_001);
}

/// Batches that wait in the intake of an overloaded narrow link.
const INTAKE_BATCHES: usize = 14;
const MODEST: u64 = 1_000;

/// For how many batches the commands of each session wait on an overloaded narrow link: the 99th percentile. Sessions from 1 on
/// are heavy, and get in equally often. [`MODEST`] has one command at a time, during the first `modest_batches`.
fn waits(seed: u64, heavy: u64, modest_batches: usize) -> HashMap<u64, usize> {
    const AIM_BYTES: usize = 19_000;
    let mut random = SplitMix64::new(seed);
    let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
    batcher.aim_at(AIM_BYTES);
    let mut pushed: HashMap<u64, Vec<usize>> = HashMap::new();
    let mut waits: HashMap<u64, Vec<usize>> = HashMap::new();
    for batch in 0..1_500 {
        let mut push = |batcher: &mut Batcher, session, count: u32| {
            let times = pushed.entry(session).or_default();
            let first = times.len() as u64 + 1;
            if session != MODEST || first == *next.get(&MODEST).unwrap_or(&1) {
                times.resize(times.len() + count as usize, batch);
                batcher.push(&request(session, first, count));
            }
        };
        if batch < modest_batches {
            push(&mut batcher, MODEST, 1);
        }
        while batcher.bytes() < INTAKE_BATCHES * AIM_BYTES {
            let longest = if random.below(200) == 0 { 300 } else { 40 };
            let count = 1 + random.below(longest) as u32;
            push(&mut batcher, 1 + random.below(heavy), count);
        }
        for (session, count) in take(&mut batcher, &mut next).expect("a batch") {
            let waits = waits.entry(session).or_default();
            let times = &pushed[&session][waits.len()..][..count as usize];
            waits.extend(times.iter().map(|pushed| batch - pushed));
        }
    }
    let percentile = |(session, mut waits): (u64, Vec<usize>)| {
        waits.sort_unstable();
        (session, waits[waits.len() * 99 / 100])
    };
    waits.into_iter().map(percentile).collect()
}

/// A session that took turns while the others went straight into the batches would soon own the whole intake, and wait as many times
/// longer as there are sessions.
#[test]
fn equal_sessions_wait_equally_long_on_a_narrow_link() {
    for (seed, heavy) in (0..6).flat_map(|seed| [2, 4, 8, 16, 64].map(|heavy| (seed, heavy))) {
        // With every second seed, a modest session starts the turns and leaves.
        let waits = waits(seed, heavy, seed as usize % 2);
        let longest = waits.values().max();
        assert!(
            longest <= Some(&(INTAKE_BATCHES + 4)),
            "seed {seed}: {waits:?}"
        );
    }
}

#[test]
fn a_modest_session_overtakes_heavy_ones_on_a_narrow_link() {
    for seed in 0..6 {
        let waits = waits(seed, 4, usize::MAX);
        assert!(
            waits[&MODEST] <= INTAKE_BATCHES / 2,
            "seed {seed}: {waits:?}"
        );
    }
}

/// A new leader begins with short batches. If the round lasted for as many long ones, modest sessions would seem greedy.
#[test]
fn a_round_ends_sooner_when_batches_become_longer() {
    let mut batcher = Batcher::new(BATCH_BYTES_MAX);
    batcher.aim_at(SESSION_TURN_BYTES);
    batcher.push(&request(2, 1, 1));
    batcher.push(&request(1, 1, 4_000));
    batcher.take();
    batcher.aim_at(BATCH_BYTES_MAX);
    while batcher.take().is_some() {}
    for first in [1, 101, 201] {
        assert!(!batcher.push(&request(3, first, 100)), "{first} waits");
        batcher.take();
    }
}

/// Its requests are not judged while it waits, so nothing renews the memory of it.
#[test]
fn a_session_remains_greedy_for_as_long_as_it_waits() {
    let mut turns = Turns::default();
    assert_eq!(turns.defer(&request(2, 1, 1)), None);
    assert!(turns.defer(&request(1, 1, 2_000)).is_some());
    for _ in 0..2 * ROUNDS_GREEDY {
        turns.end_batch();
        turns.end_round();
    }
    while turns.next().is_some() {}
    assert_eq!(turns.defer(&request(1, 2_001, 1)), None);
    assert!(!turns.expects_modest());
}

/// Batches are divided only while no modest session is expected, so the two ways of cutting them alternate.
#[test]
fn sessions_keep_their_order_while_batches_are_divided_and_modest_sessions_come_and_go() {
    for seed in 0..10 {
        let mut random = SplitMix64::new(seed);
        let (mut batcher, mut next) = (Batcher::new(BATCH_BYTES_MAX), HashMap::new());
        let mut sent = HashMap::new();
        for turn in 0..200 {
            batcher.divide_at(1 + random.below(100_000) as usize);
            for _ in 0..random.below(5) {
                let (session, count) = match random.below(40) {
                    0 => (MODEST + turn, 1),
                    _ => (1 + random.below(4), 200 + random.below(200) as u32),
                };
                let first = sent.entry(session).or_insert(1);
                batcher.push(&request(session, *first, count));
                *first += u64::from(count);
            }
            for _ in 0..random.below(5) {
                take(&mut batcher, &mut next);
            }
        }
        while take(&mut batcher, &mut next).is_some() {}
        assert_eq!(next, sent, "seed {seed}");
    }
}
