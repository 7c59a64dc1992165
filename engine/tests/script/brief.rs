//! How messages and records read in a golden trace: one line each.

use bytes::Bytes;

use synod_engine::ids::Ballot;
use synod_engine::message::{Message, Prepare, Promise, Record};

pub fn brief(message: &Message) -> String {
    match message {
        Message::Prepare(prepare) => brief_prepare(prepare),
        Message::Promise(promise) => brief_promise(promise),
        Message::TakeOver(m) => format!("TakeOver from {} (commit {})", m.ballot, m.commit_index),
        Message::Known(_)
        | Message::Confirm(_)
        | Message::Confirmed(_)
        | Message::ReadQuestion(_)
        | Message::ReadIndex(_)
        | Message::AskHeld(_)
        | Message::Holdings(_)
        | Message::AcceptByReference(_)
        | Message::Relay(_)
        | Message::Relayed(_)
        | Message::Held(_) => format!("{message:?}"),
        Message::Reject(reject) => format!("Reject, promised {}", reject.promised),
        Message::Accept(accept) => format!(
            "Accept {} at {} {} (commit {})",
            accept.slot,
            accept.ballot,
            bytes(&accept.value),
            accept.commit_index
        ),
        Message::Accepted(m) => format!("Accepted through {} at {}", m.through, m.ballot),
        Message::Heartbeat(heartbeat) => format!(
            "Heartbeat {:?} {} hears {} (commit {}, received {})",
            heartbeat.role,
            heartbeat.ballot,
            heartbeat.heard_from,
            heartbeat.commit_index,
            heartbeat.received
        ),
        Message::Missing(m) => format!("Missing {} from {}", m.ballot, m.from),
        Message::Fetch(fetch) => format!("Fetch {}..={}", fetch.from, fetch.through),
        Message::Chosen(chosen) => {
            let values: Vec<String> = chosen.values.iter().map(bytes).collect();
            format!("Chosen from {} [{}]", chosen.from, values.join(", "))
        }
        Message::FetchSnapshot(fetch) => match fetch.snapshot {
            None => "FetchSnapshot of the newest".into(),
            Some(snapshot) => format!(
                "FetchSnapshot of {} from byte {}",
                snapshot.slot, fetch.offset
            ),
        },
        Message::SnapshotPart(part) => format!(
            "SnapshotPart of {}: bytes {}..{} of {}",
            part.snapshot.slot,
            part.offset,
            part.offset + part.bytes.len() as u64,
            part.snapshot.bytes
        ),
        Message::StateHash(hash) => format!(
            "StateHash after {}: {:016x} {:016x}",
            hash.slot, hash.machine, hash.sessions
        ),
    }
}

fn brief_promise(promise: &Promise) -> String {
    let accepted: Vec<String> = promise
        .accepted
        .iter()
        .map(|a| format!("{} at {} {}", a.slot, a.ballot, bytes(&a.value)))
        .collect();
    format!(
        "Promise {} (commit {}, floor {}) [{}]",
        promise.ballot,
        promise.commit_index,
        promise.trim_floor,
        accepted.join(", ")
    )
}

fn brief_prepare(prepare: &Prepare) -> String {
    let asked = match prepare.successor_of {
        Ballot::ZERO => String::new(),
        leader => format!(", asked by the leader of {leader}"),
    };
    let (ballot, commit_index) = (prepare.ballot, prepare.commit_index);
    format!("Prepare {ballot} (commit {commit_index}{asked})")
}

pub fn brief_record(record: &Record) -> String {
    match record {
        Record::Promised { ballot } => format!("Promised {ballot}"),
        Record::Settled { ballot, chosen } => format!("Settled {ballot} (commit {chosen})"),
        Record::Accepted(accept) => format!(
            "Accepted {} at {} {} (commit {})",
            accept.slot,
            accept.ballot,
            bytes(&accept.value),
            accept.commit_index
        ),
        Record::Chosen { slot, value } => format!("Chosen {slot} {}", bytes(value)),
        Record::Trimmed { floor } => format!("Trimmed {floor}"),
    }
}

pub fn bytes(value: &Bytes) -> String {
    match value.len() {
        0 => "no-op".into(),
        1..=8 => format!("'{}'", String::from_utf8_lossy(value)),
        length => format!("[{length} bytes]"),
    }
}
