//! Connections over a simulated path. Quinn is at the other end of most, since two ends of our own could agree on a mistake.

mod bottleneck;
mod hostile;
mod marks;
mod pair;
mod windows;

use std::time::Duration;

use bytes::Bytes;
use quinn_proto::{ConnectionError, Dir};
use synod_engine::random::SplitMix64;

use crate::crypto::tests::suite_between_replicas;
use crate::driver::streams::OutStream;
use crate::total::Total;
use pair::{CALLED, CALLER, CALM, Make, Pair, Path};

const SECOND: Duration = Duration::from_secs(1);
const OURS: [Make; 2] = [Make::Ours, Make::Ours];
const PAIRINGS: [[Make; 2]; 3] = [OURS, [Make::Ours, Make::Quinn], [Make::Quinn, Make::Ours]];

/// Each end opens a stream and sends so many bytes, in chunks of any size, which have to arrive as they were.
fn exchange(pair: &mut Pair, bytes: usize, mut meanwhile: impl FnMut(&mut Pair)) {
    let mut random = SplitMix64::new(bytes as u64);
    let all: Bytes = (0..bytes).map(|_| random.next_u64() as u8).collect();
    let (mut out, mut input) = ([None; 2], [None; 2]);
    let (mut written, mut read) = ([0; 2], [Vec::new(), Vec::new()]);
    pair.run_until(|pair| {
        for (at, end) in pair.ends.iter_mut().enumerate() {
            out[at] = out[at].or_else(|| end.open(Dir::Uni));
            input[at] = input[at].or_else(|| end.accept(Dir::Uni));
            if let Some(id) = out[at].filter(|_| written[at] < bytes) {
                let until = bytes.min(written[at] + (1 << random.below(19)));
                let mut chunk = all.slice(written[at]..until);
                end.write(id, &mut chunk);
                written[at] = until - chunk.len();
            }
            if let Some(id) = input[at] {
                end.read(id, &mut read[at]);
            }
        }
        meanwhile(pair);
        read.iter().all(|read| read.len() >= bytes)
    });
    assert!(read.iter().all(|read| *read == all), "{}", pair.name);
}

/// `SYNOD_SEEDS=1000` tries more.
#[test]
fn streams_arrive_whole_through_loss_disorder_and_new_keys() {
    let seeds = std::env::var("SYNOD_SEEDS").map_or(8, |seeds| seeds.parse().unwrap());
    for (seed, makes) in (0..seeds).flat_map(|seed| PAIRINGS.map(|makes| (seed, makes))) {
        let mut random = SplitMix64::new(seed);
        let path = Path {
            lost_percent: random.below(12),
            repeated_percent: random.below(6),
            delay: Duration::from_micros(20 + random.below(5_000)),
            jitter: Duration::from_micros(random.below(3) * random.below(2_000)),
            mtu: [1_200, 1_472, 9_000][random.below(3) as usize],
            ..CALM
        };
        let mut pair = Pair::linked(makes, seed, path);
        exchange(&mut pair, 600_000, |pair| {
            if random.below(50) == 0 {
                pair.ends[random.below(2) as usize].renew_keys();
            }
        });
    }
}

/// A side that only tried the next keys, and never adopted them, would get through one replacement.
#[test]
fn one_side_may_replace_the_keys_again_and_again() {
    for makes in PAIRINGS {
        let mut pair = Pair::linked(makes, 0, CALM);
        for _ in 0..3 {
            pair.run(SECOND);
            pair.ends[CALLER].renew_keys();
            exchange(&mut pair, 10_000, |_| {});
        }
    }
}

#[test]
fn a_frame_counts_in_full_while_its_end_waits_for_a_reader() {
    const FRAME_BYTES: usize = 40 << 20;
    let (mut pair, total) = (Pair::linked(OURS, 0, CALM), Total::default());
    let id = pair.ends[CALLER].open(Dir::Uni).unwrap();
    let mut out = OutStream::new(id, FRAME_BYTES, Some(total.clone()));
    assert!(out.push(&vec![0; FRAME_BYTES].into(), &Bytes::new()));
    out.write(pair.ends[CALLER].ours());
    pair.run(SECOND);
    assert!((1..FRAME_BYTES).contains(&out.bytes()), "a part has left");
    assert_eq!([total.bytes(), out.held_bytes()], [FRAME_BYTES; 2]);

    let input = pair.ends[CALLED].accept(Dir::Uni).unwrap();
    pair.run_until(|pair| {
        pair.ends[CALLED].read(input, &mut Vec::new());
        out.write(pair.ends[CALLER].ours());
        out.bytes() == 0
    });
    assert_eq!([total.bytes(), out.held_bytes()], [0; 2]);

    assert!(out.push(&vec![0; FRAME_BYTES].into(), &Bytes::new()));
    pair.run(SECOND);
    out.write(pair.ends[CALLER].ours());
    assert!(out.bytes() < FRAME_BYTES, "a part has left");
    drop(out);
    assert_eq!(total.bytes(), 0);
}

#[test]
fn both_ciphers_are_agreed_on_with_quinn_as_with_ourselves() {
    for (seed, makes) in (0..3).flat_map(|seed| PAIRINGS.map(|makes| (seed, makes))) {
        let mut pair = Pair::linked(makes, seed, CALM);
        let ours = makes.iter().position(|make| *make == Make::Ours).unwrap();
        let agreed = pair.ends[ours].ours().established().session().suite();
        let expected = suite_between_replicas(pair::cipher_of(seed));
        assert_eq!(agreed, Some(expected), "{}", pair.name);
    }
}

#[test]
fn a_sender_stops_at_its_credit_and_gets_more_even_if_that_is_lost_at_first() {
    for makes in PAIRINGS {
        let mut pair = Pair::linked(makes, 2, CALM);
        let credit = match makes[CALLER] {
            Make::Ours => 16 << 20,
            Make::Quinn => 4 << 20,
        };
        let (id, mut rest) = (
            pair.ends[CALLED].open(Dir::Uni),
            Bytes::from(vec![7; credit + (1 << 20)]),
        );
        for _ in 0..100 {
            pair.ends[CALLED].write(id.unwrap(), &mut rest);
            pair.run(SECOND / 100);
        }
        assert_eq!(rest.len(), 1 << 20, "{}", pair.name);
        let (input, mut read) = (pair.ends[CALLER].accept(Dir::Uni).unwrap(), Vec::new());
        pair.path.lost_percent = 100;
        pair.ends[CALLER].read(input, &mut read);
        pair.run(CALM.delay);
        pair.path = CALM;
        pair.run_until(|pair| {
            pair.ends[CALLED].write(id.unwrap(), &mut rest);
            pair.ends[CALLER].read(input, &mut read);
            read.len() == credit + (1 << 20)
        });
    }
}

#[test]
fn a_sender_with_a_small_window_does_not_wait_for_delayed_acknowledgements() {
    const WINDOW_BYTES: usize = 64 << 10;
    const WINDOWS: usize = 16;
    let mut pair = Pair::linked(OURS, 2, Path { mtu: 9_000, ..CALM });
    pair.ends[CALLED].ours().widen(3, WINDOW_BYTES as u32);
    let id = pair.ends[CALLED].open(Dir::Uni).unwrap();
    let (mut rest, since) = (Bytes::from(vec![7; WINDOWS * WINDOW_BYTES]), pair.now);
    pair.run_until(|pair| {
        pair.ends[CALLED].write(id, &mut rest);
        rest.is_empty()
    });
    let round_trips = (pair.now - since).div_duration_f64(2 * CALM.delay);
    assert!(round_trips < 2.0 * WINDOWS as f64, "{round_trips}");
}

#[test]
fn a_request_and_its_reply_take_one_packet_each() {
    let mut pair = Pair::linked(OURS, 3, CALM);
    let id = pair.ends[CALLER].open(Dir::Bi).unwrap();
    let before = pair.sent.len();
    for at in [CALLER, CALLED].repeat(1_000) {
        pair.ends[at].write(id, &mut vec![1; 100].into());
        pair.run(5 * CALM.delay);
        let mut read = Vec::new();
        pair.ends[1 - at].read(id, &mut read);
        assert_eq!(read.len(), 100);
    }
    assert_eq!(pair.sent.len() - before, 2_000);
}

#[test]
fn acknowledgements_stop_telling_of_gaps_that_the_other_side_has_heard_of() {
    let mut pair = Pair::linked(OURS, 5, CALM);
    let id = pair.ends[CALLER].open(Dir::Bi).unwrap();
    let mut last_packet_after = |lost_percent| {
        pair.path.lost_percent = lost_percent;
        for at in [CALLER, CALLED].repeat(200) {
            pair.ends[at].write(id, &mut vec![1; 100].into());
            pair.run(5 * CALM.delay);
        }
        pair.sent.last().unwrap().1
    };
    let [before, _, after] = [0, 20, 0].map(&mut last_packet_after);
    // Offsets and numbers have become longer, and packets are padded to multiples of 16 bytes.
    assert!(after <= before + 16, "{before} bytes, and then {after}");
}

#[test]
fn a_lone_request_that_is_lost_travels_with_the_first_probes() {
    for bytes in [100, 1_400] {
        let mut pair = Pair::linked(OURS, 4, CALM);
        let id = pair.ends[CALLER].open(Dir::Bi).unwrap();
        pair.path.lost_percent = 100;
        pair.ends[CALLER].ours().ping();
        pair.run(CALM.delay);
        pair.ends[CALLER].write(id, &mut vec![1; bytes].into());
        pair.run(CALM.delay);
        pair.path = CALM;
        let (before, called) = (pair.sent.len(), pair.ends[CALLED].address);
        pair.run_until(|pair| pair.ends[CALLED].accept(Dir::Bi).is_some());
        // The probes are acknowledged at once, and nothing had to wait for that.
        let probes = pair.sent[before..].iter().filter(|(to, _)| *to == called);
        assert_eq!(probes.count(), 2);
    }
}

#[test]
fn one_packet_after_a_lost_one_is_acknowledged_at_once() {
    for makes in [OURS, [Make::Ours, Make::Quinn]] {
        let mut pair = Pair::linked(makes, 4, CALM);
        let (id, since) = (pair.ends[CALLER].open(Dir::Uni).unwrap(), pair.now);
        for lost_percent in [100, 0] {
            pair.path.lost_percent = lost_percent;
            pair.ends[CALLER].write(id, &mut vec![1; 100].into());
            pair.run(2 * CALM.delay);
        }
        pair.run_until(|pair| pair.ends[CALLER].ours().losses().packets > 0);
        assert_eq!((pair.now - since).as_millis(), 1, "{}", pair.name);
    }
}

#[test]
fn a_loss_soon_after_another_one_shows_without_the_delay_of_acknowledgements() {
    let mut pair = Pair::linked(OURS, 4, CALM);
    let id = pair.ends[CALLER].open(Dir::Bi).unwrap();
    // The milliseconds until a request has arrived, and the packets in both directions.
    let request = |pair: &mut Pair, lost_percent| {
        let (since, before, mut read) = (pair.now, pair.sent.len(), Vec::new());
        pair.path.lost_percent = lost_percent;
        pair.ends[CALLER].write(id, &mut vec![1; 100].into());
        pair.run(2 * CALM.delay);
        pair.path = CALM;
        pair.run_until(|pair| {
            pair.ends[CALLED].read(id, &mut read);
            !read.is_empty()
        });
        let took = pair.now - since;
        pair.run(SECOND / 100);
        (took.as_millis(), pair.sent.len() - before)
    };
    request(&mut pair, 0);
    for _ in 0..2 {
        assert_eq!([100; 2].map(|lost| request(&mut pair, lost).0), [6, 1]);
        // The first packets after a gap are acknowledged at once anyway.
        let later = [0; 5].map(|lost| request(&mut pair, lost));
        assert_eq!(later, [(0, 2); 5], "no probe is sent in vain");
        pair.run(5 * SECOND / 4);
    }
    // ACK_FREQUENCY with 25 ms, as a replica with a crowd sends it.
    let frame = [0x40, 0xaf, 1, 8, 0x80, 0, 0x61, 0xa8, 2];
    let packet = pair.ends[CALLED].ours().established().forge(&frame);
    pair.inject(CALLER, pair.ends[CALLED].address, &packet);
    assert_eq!([100; 2].map(|lost| request(&mut pair, lost).0), [6, 6]);
}

#[test]
fn the_other_side_learns_why_a_connection_was_closed_even_after_a_loss() {
    for (makes, at) in PAIRINGS
        .into_iter()
        .flat_map(|it| [(it, CALLER), (it, CALLED)])
    {
        let mut pair = Pair::linked(makes, 5, CALM);
        pair.ends[at].close(pair.now, 7, "the certificate is revoked");
        pair.path.lost_percent = 100;
        pair.run(CALM.delay);
        pair.path = CALM;
        let id = pair.ends[1 - at].open(Dir::Uni).unwrap();
        pair.ends[1 - at].write(id, &mut vec![1; 100].into());
        pair.run(SECOND);
        let told = pair.ends[1 - at].lost.as_ref().map(ToString::to_string);
        let expected = "closed by peer: the certificate is revoked (code 7)";
        assert_eq!(told.as_deref(), Some(expected), "{}", pair.name);
        assert_eq!(pair.ends[at].lost, None);
    }
}

#[test]
fn a_quiet_link_lasts_and_a_dead_one_ends() {
    for makes in PAIRINGS {
        let mut pair = Pair::linked(makes, 6, CALM);
        pair.run(60 * SECOND);
        pair.path.lost_percent = 100;
        pair.run(SECOND);
        assert!(pair.ends.iter().all(|end| end.lost.is_none()));
        pair.run(3 * SECOND);
        let is_over = |end: &pair::End| end.lost == Some(ConnectionError::TimedOut);
        assert!(pair.ends.iter().all(is_over), "{}", pair.name);
    }
}

#[test]
fn a_quiet_link_learns_that_its_route_has_become_longer() {
    let mut pair = Pair::linked(OURS, 6, CALM);
    pair.path.delay = SECOND / 50;
    for _ in 0..700 {
        pair.ends[CALLER].ours().ping();
        pair.run(SECOND);
    }
    let shortest = pair.ends[CALLER].ours().round_trip_min().unwrap();
    assert_eq!(shortest.as_millis(), 40);
}

#[test]
fn a_caller_keeps_its_connection_when_its_address_changes() {
    for makes in PAIRINGS {
        let mut pair = Pair::linked(makes, 7, CALM);
        for address in ["10.0.0.1:8000", "10.0.1.1:8000"] {
            let mut steps = 0;
            exchange(&mut pair, 500_000, |pair| {
                steps += 1;
                if steps == 5 {
                    pair.ends[CALLER].address = address.parse().unwrap();
                }
            });
        }
    }
}

#[test]
fn an_answer_that_is_demanded_shortens_only_that_silence() {
    for (lost_percent, has_ended) in [(100, true), (0, false)] {
        let mut pair = Pair::linked(OURS, 1, CALM);
        pair.run(SECOND / 10);
        pair.path.lost_percent = lost_percent;
        pair.ends[CALLED].ours().demand_answer(pair.now, SECOND / 4);
        pair.run(SECOND / 10);
        pair.path.lost_percent = 100;
        pair.run(SECOND);
        assert_eq!(pair.ends[CALLED].lost.is_some(), has_ended);
    }
}
