//! Packets from somebody who has no keys, and from somebody who has them and breaks the rules.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use proptest::prelude::*;
use quinn_proto::{ConnectionError, Dir, TransportErrorCode as Code};

use super::pair::{CALLED, CALLER, CALM, Pair};
use super::{OURS, SECOND, exchange};
use crate::quic::varint;

/// Numbers below 64 are written as themselves, so they also serve as the bytes of a stream.
fn frames(numbers: &[u64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for number in numbers {
        varint::put(&mut bytes, *number);
    }
    bytes
}

fn forge(pair: &mut Pair, numbers: &[u64]) -> Vec<u8> {
    let caller = pair.ends[CALLER].ours().established();
    caller.forge(&frames(numbers))
}

fn say(pair: &mut Pair, numbers: &[u64]) {
    let packet = forge(pair, numbers);
    pair.inject(CALLED, pair.ends[CALLER].address, &packet);
}

/// Answers the challenge of an address.
fn respond(pair: &mut Pair, from: SocketAddr, token: u64) {
    let response = [&[0x1b][..], &token.to_be_bytes()].concat();
    let response = pair.ends[CALLER].ours().established().forge(&response);
    pair.inject(CALLED, from, &response);
}

#[test]
fn a_broken_rule_ends_the_connection_and_both_sides_know_which() {
    let cases: [(&[u64], Code); 10] = [
        (&[0x21], Code::FRAME_ENCODING_ERROR),
        (&[0x0e, 0, 0, 5_000], Code::FRAME_ENCODING_ERROR),
        (&[0x02, 1 << 20, 0, 0, 0], Code::PROTOCOL_VIOLATION),
        (&[0x1e], Code::PROTOCOL_VIOLATION),
        (&[0x06, 0, 1, 7], Code::PROTOCOL_VIOLATION),
        (&[0x0e, 2, 16 << 20, 1, 7], Code::FLOW_CONTROL_ERROR),
        (&[0x0e, 4, 0, 1, 7], Code::STREAM_LIMIT_ERROR),
        (&[0x0e, 14, 0, 1, 7], Code::STREAM_LIMIT_ERROR),
        (&[0x0e, 3, 0, 1, 7], Code::STREAM_STATE_ERROR),
        (&[0x11, 2, 100], Code::STREAM_STATE_ERROR),
    ];
    for (numbers, code) in cases {
        let mut pair = Pair::linked(OURS, 1, CALM);
        say(&mut pair, numbers);
        pair.run(SECOND);
        match pair.ends.each_ref().map(|end| end.lost.clone()) {
            [
                Some(ConnectionError::ConnectionClosed(told)),
                Some(ConnectionError::TransportError(found)),
            ] => assert_eq!((told.error_code, found.code), (code, code), "{numbers:?}"),
            other => panic!("{numbers:?}: {other:?}"),
        }
    }
}

#[test]
fn a_stranger_has_room_for_a_hello_and_no_more() {
    for (offset, is_allowed) in [((16 << 10) - 1, true), (16 << 10, false)] {
        let mut pair = Pair::new(OURS, 2, CALM);
        pair.run(SECOND);
        say(&mut pair, &[0x0e, 0, offset, 1, 7]);
        assert_eq!(pair.ends[CALLED].lost.is_none(), is_allowed);
    }
}

/// The window of a client among many, and that of a link.
const WINDOWS: [u32; 2] = [64 << 10, 34 << 20];

#[test]
fn the_gaps_of_a_stream_are_limited() {
    let refused = WINDOWS.map(|window| {
        let mut pair = Pair::linked(OURS, 3, CALM);
        pair.ends[CALLED].ours().widen(3, window);
        (1..20_000).find(|nth| {
            say(&mut pair, &[0x0e, 2, 2 * nth, 1, 7]);
            pair.ends[CALLED].lost.is_some()
        })
    });
    assert_eq!(refused, [Some(513), Some(16_385)]);
}

#[test]
fn a_packet_that_is_changed_shortened_or_repeated_has_no_effect() {
    let mut pair = Pair::linked(OURS, 4, CALM);
    let (from, packet) = (
        pair.ends[CALLER].address,
        forge(&mut pair, &[0x0e, 2, 0, 1, 7]),
    );
    let taken = |pair: &mut Pair| pair.ends[CALLED].ours().stats().udp_rx.datagrams;
    let before = taken(&mut pair);
    for bit in 0..8 * packet.len() {
        let mut changed = packet.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        pair.inject(CALLED, from, &changed);
        pair.inject(CALLED, from, &packet[..bit / 8]);
    }
    assert_eq!(pair.ends[CALLED].accept(Dir::Uni), None);
    pair.inject(CALLED, from, &packet);
    pair.inject(CALLED, from, &packet);
    assert_eq!(taken(&mut pair), before + 1);
    assert!(pair.ends[CALLED].accept(Dir::Uni).is_some());
}

#[test]
fn a_packet_that_is_copied_to_another_address_draws_nothing_there() {
    let mut pair = Pair::linked(OURS, 5, CALM);
    let (victim, packet) = (
        SocketAddr::from(([192, 0, 2, 1], 9)),
        forge(&mut pair, &[0x01]),
    );
    pair.inject(CALLED, victim, &packet);
    say(&mut pair, &[0x1b, 1, 2, 3, 4, 5, 6, 7, 8]);
    exchange(&mut pair, 100_000, |_| {});
    let drawn = pair.sent.iter().filter(|(to, _)| *to == victim);
    let drawn: usize = drawn.map(|(_, bytes)| bytes).sum();
    assert!((1..=3 * packet.len()).contains(&drawn), "{drawn}");
}

/// A caller could otherwise turn the replies to it against any address.
#[test]
fn a_caller_cannot_answer_for_an_address_with_what_it_has_seen_elsewhere() {
    let victim = SocketAddr::from(([192, 0, 2, 1], 9));
    let mut seen = Vec::new();
    // All else is the same each time.
    for _ in 0..3 {
        let mut pair = Pair::linked(OURS, 6, CALM);
        let ping = forge(&mut pair, &[0x01]);
        pair.inject(CALLED, victim, &ping);
        let own = pair.ends[CALLED].ours().established().token().unwrap();
        for token in seen.iter().copied().chain([own]) {
            assert_ne!(pair.ends[CALLED].ours().remote_address(), victim);
            respond(&mut pair, victim, token);
        }
        assert_eq!(pair.ends[CALLED].ours().remote_address(), victim);
        seen.push(own);
    }
}

/// Whether the caller is followed to another port.
fn moves(pair: &mut Pair, port: u16) -> bool {
    let from = SocketAddr::from(([10, 0, 0, 1], port));
    let ping = forge(pair, &[0x01]);
    pair.inject(CALLED, from, &ping);
    let token = pair.ends[CALLED].ours().established().token().unwrap();
    respond(pair, from, token);
    let called = pair.ends[CALLED].ours();
    while called.transmit(pair.now, 1, &mut Vec::new()).is_some() {}
    called.remote_address() == from
}

#[test]
fn a_caller_that_keeps_moving_and_acknowledges_nothing_is_not_followed_for_ever() {
    for (window, moves_max) in WINDOWS.into_iter().zip([200, 10_000]) {
        let mut pair = Pair::linked(OURS, 7, CALM);
        pair.ends[CALLED].ours().widen(3, window);
        let followed = (0..20_000).take_while(|nth| moves(&mut pair, 1_000 + nth % 2));
        let followed = followed.count();
        assert!((moves_max / 2..moves_max).contains(&followed), "{followed}");
        assert_eq!(pair.ends[CALLED].lost, None, "it may still catch up");
    }
}

/// What was sent to its former address can't be acknowledged before it has been followed.
#[test]
fn a_caller_is_followed_although_no_more_replies_may_be_in_flight() {
    let mut pair = Pair::linked(OURS, 11, CALM);
    let called = pair.ends[CALLED].ours();
    called.widen(3, WINDOWS[0]);
    let id = called.open(Dir::Uni).unwrap();
    for _ in 0..1_000 {
        called.write(id, &mut Bytes::from_static(b"ok"));
        pair.now += CALM.delay;
        called.transmit(pair.now, 1, &mut Vec::new());
    }
    assert!(called.established().recovery.is_full());
    assert!(moves(&mut pair, 1_000));
}

/// Each acknowledgement ends with a packet that needs none, so the round trip does not seem to grow.
#[test]
fn a_caller_that_acknowledges_only_half_of_the_probes_is_given_up() {
    let mut pair = Pair::linked(OURS, 9, CALM);
    pair.ends[CALLED].ours().ping();
    let send_all = |pair: &mut Pair| {
        let called = pair.ends[CALLED].ours();
        while called.transmit(pair.now, 1, &mut Vec::new()).is_some() {}
        called.established().keys.next_number() - 1
    };
    let mut mere_acks = VecDeque::new();
    let last = (0..20_000).find(|nth| {
        send_all(&mut pair);
        pair.now = pair.ends[CALLED].ours().deadline().unwrap();
        pair.ends[CALLED].ours().expire(pair.now);
        send_all(&mut pair);
        say(&mut pair, &[0x1f]);
        mere_acks.push_back(send_all(&mut pair));
        if nth % 2 == 1 {
            let highest = mere_acks.pop_front().unwrap();
            say(&mut pair, &[0x02, highest, 0, 0, highest]);
        }
        pair.ends[CALLED].lost.is_some()
    });
    assert!(last.is_some_and(|last| last > 10_000), "{last:?}");
}

/// Each piece would cost forty bytes of memory.
#[test]
fn credit_that_comes_byte_by_byte_is_not_used_so() {
    let mut pair = Pair::linked(OURS, 10, CALM);
    let id = pair.ends[CALLED].open(Dir::Uni).unwrap();
    let mut rest = Bytes::from(vec![7; 17 << 20]);
    let credit = pair.ends[CALLED].ours().write(id, &mut rest) as u64;
    let pieces = (1..=2_048).filter(|more| {
        say(&mut pair, &[0x11, id.into(), credit + more]);
        pair.ends[CALLED].ours().write(id, &mut rest) > 0
    });
    assert_eq!(pieces.count(), 4);
}

#[test]
fn a_window_is_not_filled_with_tiny_chunks() {
    let mut pair = Pair::linked(OURS, 12, CALM);
    let called = pair.ends[CALLED].ours();
    called.widen(3, WINDOWS[0]);
    let id = called.open(Dir::Uni).unwrap();
    let write = |pair: &mut Pair| {
        let called = pair.ends[CALLED].ours();
        let taken = (0..).take_while(|_| called.write(id, &mut Bytes::from_static(b"ok")) > 0);
        taken.count()
    };
    assert_eq!(write(&mut pair), 257);
    pair.run(SECOND);
    assert_eq!(write(&mut pair), 257, "the first ones were acknowledged");
}

#[test]
fn keys_may_be_replaced_only_once_between_two_answers() {
    for is_answered in [true, false] {
        let mut pair = Pair::linked(OURS, 13, CALM);
        for _ in 0..2 {
            let caller = pair.ends[CALLER].ours().established();
            caller.keys.renew(u64::MAX, true).unwrap();
            say(&mut pair, &[0x01]);
            if is_answered {
                pair.run(SECOND / 10);
            }
        }
        match &pair.ends[CALLED].lost {
            None if is_answered => {}
            Some(ConnectionError::TransportError(error)) if !is_answered => {
                assert_eq!(error.code, Code::KEY_UPDATE_ERROR);
            }
            other => panic!("{is_answered}: {other:?}"),
        }
    }
}

#[test]
fn only_the_first_acknowledgement_of_a_packet_is_worked_through() {
    let mut pair = Pair::linked(OURS, 8, CALM);
    say(&mut pair, &[0x02, 0, 0, 0, 0, 0x02, 1 << 20, 0, 0, 0]);
    assert_eq!(pair.ends[CALLED].lost, None);
}

/// Its windows are given to others at once, and the other side can make its timeouts as long as it likes.
#[test]
fn a_connection_that_has_ended_keeps_no_bytes_and_is_soon_forgotten() {
    let ends: [fn(&mut Pair); 3] = [
        |pair| pair.ends[CALLED].close(pair.now, 7, ""),
        |pair| say(pair, &[0x1d, 7, 0, 0x0e, 2, 1, 1, 7]),
        |pair| say(pair, &[0x21]),
    ];
    for end in ends {
        let mut pair = Pair::linked(OURS, 8, CALM);
        pair.path.lost_percent = 100;
        say(&mut pair, &[0x0e, 2, 0, 1, 7]);
        let called = pair.ends[CALLED].ours();
        called.established().recovery.ack_delay_ns = 16_000_000_000;
        let (input, out) = (called.accept(Dir::Uni), called.open(Dir::Uni).unwrap());
        let reply = Bytes::from(vec![1; 5_000]);
        called.write(out, &mut reply.clone());
        end(&mut pair);
        let called = pair.ends[CALLED].ours();
        called.write(out, &mut reply.clone());
        assert!(reply.is_unique());
        assert_eq!(called.read(input.unwrap()), Ok(None));
        pair.run(4 * SECOND);
        assert!(pair.ends[CALLED].ours().is_over());
    }
}

fn number() -> impl Strategy<Value = u64> {
    prop_oneof![6 => 0..4_u64, 3 => 0..64_u64, 1 => 0..1_u64 << 62, 1 => Just((1 << 62) - 1)]
}

/// A kind with about as many numbers as it has.
fn frame() -> impl Strategy<Value = Vec<u64>> {
    let kinds = [
        (2, 4),
        (3, 7),
        (4, 3),
        (0x0f, 3),
        (0x10, 1),
        (0x11, 2),
        (0x13, 1),
        (0xaf, 4),
    ];
    let kind =
        prop_oneof![9 => prop::sample::select(kinds.to_vec()), 1 => (0..0x20_u64, 0..9_usize)];
    kind.prop_flat_map(|(kind, count)| {
        prop::collection::vec(number(), count).prop_map(move |rest| [vec![kind], rest].concat())
    })
}

proptest! {
    #[test]
    fn no_frames_make_a_replica_panic(packets in prop::collection::vec(frame(), 1..6)) {
        let mut pair = Pair::linked(OURS, 6, CALM);
        let stream = pair.ends[CALLED].open(Dir::Uni).unwrap();
        for numbers in packets {
            pair.ends[CALLED].write(stream, &mut vec![1; 5_000].into());
            pair.run(CALM.delay);
            say(&mut pair, &numbers);
        }
        pair.run(SECOND);
    }
}
