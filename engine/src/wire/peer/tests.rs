//! Every message can be decoded after encoding, and nothing else can.

use proptest::prelude::*;

use super::*;
use crate::message::{
    Accept, AcceptByReference, AcceptedValue, Chosen, Granted, Holdings, Prefix, Promise, Relay,
    Value,
};

fn ballot() -> impl Strategy<Value = Ballot> {
    (any::<u64>(), 0u8..16).prop_map(|(round, replica)| Ballot {
        round,
        replica: ReplicaId(replica),
    })
}

fn slot() -> impl Strategy<Value = Slot> {
    any::<u64>().prop_map(Slot)
}

fn value() -> impl Strategy<Value = Value> {
    proptest::collection::vec(any::<u8>(), 0..40).prop_map(Bytes::from)
}

fn snapshot() -> impl Strategy<Value = SnapshotInfo> {
    (slot(), any::<u64>(), any::<u64>()).prop_map(|(slot, bytes, checksum)| SnapshotInfo {
        slot,
        bytes,
        checksum,
    })
}

fn confirmation() -> impl Strategy<Value = Confirmation> {
    (ballot(), any::<u64>()).prop_map(|(ballot, number)| Confirmation { ballot, number })
}

fn heartbeat() -> impl Strategy<Value = Heartbeat> {
    let role = prop_oneof![
        Just(HeartbeatRole::Leader),
        Just(HeartbeatRole::Follower),
        Just(HeartbeatRole::Leaderless),
        Just(HeartbeatRole::Candidate),
        Just(HeartbeatRole::Elected),
        Just(HeartbeatRole::Newcomer),
        any::<u64>().prop_map(|incarnation| HeartbeatRole::Readmitting {
            incarnation: Incarnation(incarnation),
        }),
    ];
    let slots = proptest::array::uniform5(slot());
    (ballot(), role, any::<u16>(), slots, any::<u32>()).prop_map(
        |(ballot, role, heard_from, slots, unsynced_bytes)| {
            let [member_since, commit_index, received, stored, trim_floor] = slots;
            Heartbeat {
                ballot,
                role,
                member_since,
                heard_from: ReplicaSet(heard_from),
                commit_index,
                received,
                stored,
                unsynced_bytes,
                trim_floor,
            }
        },
    )
}

fn promise() -> impl Strategy<Value = Promise> {
    let accepted = (slot(), ballot(), value()).prop_map(|(slot, ballot, value)| AcceptedValue {
        slot,
        ballot,
        value,
    });
    (
        ballot(),
        any::<u64>(),
        slot(),
        slot(),
        proptest::collection::vec(accepted, 0..5),
        (confirmation(), any::<u64>()),
    )
        .prop_map(
            |(ballot, incarnation, commit_index, trim_floor, accepted, (confirmed, ago_ns))| {
                Promise {
                    ballot,
                    incarnation: Incarnation(incarnation),
                    commit_index,
                    trim_floor,
                    omitted: None,
                    accepted,
                    granted: Granted { confirmed, ago_ns },
                }
            },
        )
}

fn of_references() -> impl Strategy<Value = Message> {
    let prefix = || {
        (ballot(), slot(), slot()).prop_map(|(ballot, through, commit_index)| Prefix {
            ballot,
            through,
            commit_index,
        })
    };
    let holdings = (ballot(), prefix())
        .prop_map(|(ballot, prefix)| Message::Holdings(Holdings { ballot, prefix }));
    let promise = (promise(), prefix()).prop_map(|(promise, prefix)| {
        Message::Promise(Promise {
            omitted: Some(prefix),
            ..promise
        })
    });
    let accept = (ballot(), slot(), slot(), ballot()).prop_map(
        |(ballot, slot, commit_index, accepted_at)| {
            Message::AcceptByReference(AcceptByReference {
                ballot,
                slot,
                commit_index,
                accepted_at,
            })
        },
    );
    prop_oneof![holdings, promise, accept]
}

fn of_accepts() -> impl Strategy<Value = Message> {
    let accept = || {
        (ballot(), slot(), slot(), value()).prop_map(|(ballot, slot, commit_index, value)| Accept {
            ballot,
            slot,
            commit_index,
            value,
        })
    };
    let relay = (ballot(), any::<u8>(), slot(), slot(), any::<u32>());
    prop_oneof![
        accept().prop_map(Message::Accept),
        accept().prop_map(Message::Relayed),
        relay.prop_map(|(ballot, to, kept_from, from, count)| {
            Message::Relay(Relay {
                ballot,
                to: ReplicaId(to),
                kept_from,
                from,
                count,
            })
        }),
    ]
}

fn of_candidates() -> impl Strategy<Value = Message> {
    prop_oneof![
        (ballot(), slot(), ballot()).prop_map(|(ballot, commit_index, successor_of)| {
            Message::Prepare(Prepare {
                ballot,
                commit_index,
                successor_of,
            })
        }),
        (ballot(), slot(), any::<u64>()).prop_map(|(ballot, commit_index, number)| {
            Message::TakeOver(TakeOver {
                ballot,
                commit_index,
                lease_void_through: number,
            })
        }),
    ]
}

fn of_reads() -> impl Strategy<Value = Message> {
    let question =
        || (any::<u64>(), any::<u64>()).prop_map(|(life, number)| ReadQuestion { life, number });
    prop_oneof![
        question().prop_map(Message::ReadQuestion),
        (question(), ballot(), slot()).prop_map(|(question, ballot, commit_index)| {
            Message::ReadIndex(ReadIndex {
                question,
                ballot,
                commit_index,
            })
        }),
        confirmation().prop_map(Message::Confirm),
        (confirmation(), slot()).prop_map(|(confirmation, member_since)| {
            Message::Confirmed(Confirmed {
                confirmation,
                member_since,
            })
        }),
    ]
}

fn message() -> impl Strategy<Value = Message> {
    prop_oneof![
        of_candidates(),
        of_references(),
        promise().prop_map(Message::Promise),
        ballot().prop_map(|promised| Message::Reject(Reject { promised })),
        of_accepts(),
        (ballot(), slot(), slot()).prop_map(|(ballot, through, member_since)| {
            Message::Accepted(Accepted {
                ballot,
                through,
                member_since,
            })
        }),
        (ballot(), slot(), slot()).prop_map(|(ballot, through, member_since)| {
            Message::Held(Held {
                ballot,
                through,
                member_since,
            })
        }),
        ballot().prop_map(Message::AskHeld),
        (ballot(), slot()).prop_map(|(ballot, from)| Message::Missing(Missing { ballot, from })),
        heartbeat().prop_map(Message::Heartbeat),
        (any::<bool>(), slot()).prop_map(|(took_part, commit_index)| {
            Message::Known(Known {
                took_part,
                commit_index,
            })
        }),
        (slot(), slot()).prop_map(|(from, through)| Message::Fetch(Fetch { from, through })),
        (slot(), proptest::collection::vec(value(), 0..5))
            .prop_map(|(from, values)| Message::Chosen(Chosen { from, values })),
        (proptest::option::of(snapshot()), any::<u64>(), any::<u32>()).prop_map(
            |(snapshot, offset, bytes)| {
                Message::FetchSnapshot(FetchSnapshot {
                    snapshot,
                    offset,
                    bytes,
                })
            }
        ),
        (slot(), any::<u64>(), any::<u64>()).prop_map(|(slot, machine, sessions)| {
            Message::StateHash(StateHash {
                slot,
                machine,
                sessions,
            })
        }),
        of_reads(),
        (snapshot(), any::<u64>(), value()).prop_map(|(snapshot, offset, bytes)| {
            Message::SnapshotPart(SnapshotPart {
                snapshot,
                offset,
                bytes,
            })
        }),
    ]
}

fn on_the_wire(message: &Message) -> Bytes {
    let frame = encode(message);
    let mut whole = BytesMut::from(&frame.head[..]);
    whole.extend_from_slice(&frame.body);
    whole.freeze()
}

proptest! {
    #[test]
    fn what_is_encoded_decodes_to_itself(message in message()) {
        let mut wire = on_the_wire(&message);
        prop_assert_eq!(take_u32(&mut wire).expect("the length") as usize, wire.len());
        prop_assert_eq!(decode(wire).expect("our own frame"), message);
    }

    #[test]
    fn cut_frames_and_garbage_are_errors_not_panics(message in message(), cut in any::<prop::sample::Index>(), garbage in proptest::collection::vec(any::<u8>(), 0..60)) {
        let wire = on_the_wire(&message).slice(4..);
        let cut = cut.index(wire.len());
        // Cutting the last field changes its content, which is not an error.
        let open_ended = matches!(message, Message::Accept(_) | Message::Relayed(_) | Message::SnapshotPart(_));
        if !open_ended {
            prop_assert!(decode(wire.slice(..cut)).is_err());
        }
        let _ = decode(Bytes::from(garbage));
    }
}

#[test]
fn trap_29_nothing_that_carries_values_shares_the_control_lane() {
    let value = Value::from_static(b"value");
    let accept = Message::Accept(Accept {
        ballot: Ballot::ZERO,
        slot: Slot(1),
        commit_index: Slot::ZERO,
        value: value.clone(),
    });
    let chosen = Message::Chosen(Chosen {
        from: Slot(1),
        values: vec![value.clone()],
    });
    let promise = Message::Promise(Promise {
        ballot: Ballot::ZERO,
        incarnation: Incarnation::FOUNDING,
        commit_index: Slot::ZERO,
        trim_floor: Slot(1),
        omitted: None,
        accepted: vec![AcceptedValue {
            slot: Slot(1),
            ballot: Ballot::ZERO,
            value,
        }],
        granted: Granted::default(),
    });
    for message in [accept, chosen, promise] {
        assert_ne!(lane(&message), Lane::Control, "{message:?}");
    }
    let reject = Message::Reject(Reject {
        promised: Ballot::ZERO,
    });
    assert_eq!(lane(&reject), Lane::Control);
}
