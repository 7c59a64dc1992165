//! A client that wants to know when every replica holds its commands.

use synod_engine::client::Event;
use synod_engine::wire::client::{ClientMessage, LENGTH_BYTES};

use super::*;

const NOW: Time = Time(0);

/// What the client sends until it has asked once: the number after the last command that it asks about.
fn next_question(client: &mut Session) -> Option<u64> {
    let mut frames = std::iter::from_fn(|| client.poll(NOW));
    frames.find_map(
        |(_, frame)| match ClientMessage::decode(frame.head.slice(LENGTH_BYTES..)) {
            Ok(ClientMessage::AskHeld { end, .. }) => Some(end.0),
            Ok(_) | Err(_) => None,
        },
    )
}

fn asking() -> Session {
    let mut client = opened(config(ReadMode::Quorum));
    client.submit_replicated(NOW, ONE, 1).unwrap();
    assert_eq!(next_question(&mut client), Some(2));
    client
}

#[test]
fn a_new_leader_is_asked_again() {
    let mut client = asking();
    client.on_connected(NOW, ReplicaId(2));
    client.on_message(NOW, ReplicaId(2), leads(2, 2));
    assert_eq!(next_question(&mut client), Some(2));
}

#[test]
fn each_request_is_asked_about_once_it_has_left() {
    let mut client = opened(config(ReadMode::Quorum));
    // Two of them don't fit into one request.
    let long = Bytes::from([&600u32.to_le_bytes()[..], &[0; 600]].concat());
    for _ in 0..2 {
        client.submit_replicated(NOW, long.clone(), 1).unwrap();
    }
    let questions = std::iter::from_fn(|| next_question(&mut client));
    assert_eq!(questions.collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn only_what_is_said_of_its_own_session_counts() {
    let mut client = asking();
    let is_told = [8, 9].map(|session| {
        let (session, end, slot) = (SessionId(session), CommandNumber(2), Slot(1));
        client.on_message(
            NOW,
            ReplicaId(1),
            ServerMessage::Held { session, end, slot },
        );
        let mut events = std::iter::from_fn(|| client.event());
        events.any(|event| matches!(event, Event::Held { .. }))
    });
    assert_eq!(is_told, [false, true]);
}
