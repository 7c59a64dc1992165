//! Batches: how requests gather.

use bytes::BytesMut;
use proptest::prelude::*;
use synod_engine::batch::{Batcher, check};
use synod_engine::flow::LONG_VALUE_BYTES;
use synod_engine::ids::SessionId;
use synod_engine::replica::Input;
use synod_engine::wire::client::{REQUEST_HEADER_BYTES, Request, runs};

use super::one::{One, accepted, config, request};

const BATCH_BYTES_MAX: usize = 1_000;

/// The lengths of the batches that requests of so many bytes gather to.
fn batches(requests: &[usize]) -> Vec<usize> {
    let mut batcher = Batcher::new(BATCH_BYTES_MAX);
    for bytes in requests {
        batcher.push(&request(bytes - REQUEST_HEADER_BYTES).into());
    }
    assert_eq!(batcher.bytes(), requests.iter().sum::<usize>());
    let batches: Vec<usize> = std::iter::from_fn(|| batcher.take())
        .map(|value| value.len())
        .collect();
    assert_eq!(batcher.bytes(), 0);
    batches
}

#[test]
fn requests_share_a_batch_as_long_as_they_fit() {
    assert_eq!(batches(&[400, 600]), [1_000]);
    assert_eq!(batches(&[400, 601]), [400, 601]);
    assert_eq!(batches(&[40, 50, 60]), [150]);
    assert_eq!(batches(&[1_000, 40, 960, 40]), [1_000, 1_000, 40]);
}

#[test]
fn what_is_forgotten_is_not_proposed() {
    let mut batcher = Batcher::new(BATCH_BYTES_MAX);
    for _ in 0..3 {
        batcher.push(&request(500).into());
    }
    batcher.clear();
    assert_eq!(batcher.bytes(), 0);
    assert_eq!(batcher.take(), None);
    // It gathers as before.
    batcher.push(&request(500).into());
    assert_eq!(
        batcher.take().map(|value| value.len()),
        Some(500 + REQUEST_HEADER_BYTES)
    );
}

#[test]
fn a_batch_that_has_grown_long_does_not_wait_for_the_slots_before_it() {
    const BYTES: usize = 8 << 10;
    let (mut one, own) = One::established(config(3));
    let mut sessions = (1..).map(SessionId);
    let mut submit = |one: &mut One| {
        let session = sessions.next().expect("they do not end");
        let request = request(BYTES - REQUEST_HEADER_BYTES);
        one.step(Input::Entry(Request { session, ..request }.into()));
        one.replica.in_flight_slots()
    };
    // The path shows that it takes megabytes.
    for slot in 2..500 {
        submit(&mut one);
        one.receive(2, accepted(own, slot));
    }
    assert_eq!([submit(&mut one), submit(&mut one)], [1, 2]);
    for _ in 1..LONG_VALUE_BYTES / BYTES {
        assert_eq!(submit(&mut one), 2);
    }
    assert_eq!(submit(&mut one), 3);
    assert_eq!(submit(&mut one), 3, "the next one is short again");
}

proptest! {
    /// Few lengths make long runs of equal ones, which the check takes in one stride.
    #[test]
    fn a_request_is_well_formed_if_its_lengths_lead_to_its_end(
        lengths in prop::collection::vec(prop::sample::select(vec![0, 0, 0, 4, 4, 4, 9]), 0..12),
        count in 0..13_u32,
        cut in prop::sample::select(vec![0, 0, 0, 1, 4, 8]),
    ) {
        let command = |length: &u32| [&length.to_le_bytes()[..], &vec![0; *length as usize]].concat();
        let mut commands: Vec<u8> = lengths.iter().flat_map(command).collect();
        commands.truncate(commands.len().saturating_sub(cut));
        let whole: Vec<usize> = runs(&commands).map(|command| 4 + command.len()).collect();
        let is_right = whole.len() == count as usize && whole.iter().sum::<usize>() == commands.len();
        let mut value = BytesMut::new();
        let commands = commands.into();
        Request { count, commands, ..request(0) }.put(&mut value);
        prop_assert_eq!(check(&value).is_ok(), is_right);
    }
}
