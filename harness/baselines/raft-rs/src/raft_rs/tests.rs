//! What a follower says before its disk has finished, and when it gives its leader up.

use synod_baseline_shell::Recovered;

use super::*;

const MS: u64 = 1_000_000;

fn follower(timers: Timers) -> RaftRs {
    let config = synod_engine::config::Config {
        timers,
        ..synod_engine::config::Config::new(ReplicaId(1), 3, 7)
    };
    let setting = Setting {
        config,
        recovered: Recovered::default(),
        flags: Flags {},
        now: Time(0),
    };
    RaftRs::start(setting).expect("its settings are valid")
}

fn of_leader(kind: MessageType, entries: Vec<Entry>) -> Message {
    let mut message = Message::default();
    message.set_msg_type(kind);
    message.set_entries(entries.into());
    (message.from, message.to, message.term) = (2, 1, 1);
    message
}

/// The kinds of the messages that leave in a turn in which these arrive.
fn turn(raft: &mut RaftRs, messages: &[&Message], out: &mut Output) -> Vec<MessageType> {
    for message in messages {
        raft.node.step((*message).clone()).expect("it is taken");
    }
    raft.flush(Time(0), out);
    let sent = out
        .take_frames()
        .map(|(_, _, frame)| codec::decode(frame.head.slice(4..)));
    sent.map(|message| message.expect("our own").get_msg_type())
        .collect()
}

#[test]
fn the_answer_to_a_heartbeat_waits_for_the_term_and_not_for_entries() {
    let (mut raft, out) = (follower(Timers::default()), &mut Output::new(Lsn::ZERO));
    let heartbeat = of_leader(MessageType::MsgHeartbeat, Vec::new());
    assert_eq!(turn(&mut raft, &[&heartbeat], out), []);
    raft.durable(out.appended());
    assert_eq!(
        turn(&mut raft, &[], out),
        [MessageType::MsgHeartbeatResponse]
    );
    let entry = Entry {
        index: 1,
        term: 1,
        ..Entry::default()
    };
    let append = of_leader(MessageType::MsgAppend, vec![entry]);
    assert_eq!(
        turn(&mut raft, &[&append, &heartbeat], out),
        [MessageType::MsgHeartbeatResponse]
    );
    raft.durable(out.appended());
    assert_eq!(turn(&mut raft, &[], out), [MessageType::MsgAppendResponse]);
}

#[test]
fn a_follower_whose_disk_hangs_asks_for_no_more() {
    let (mut raft, out) = (follower(Timers::default()), &mut Output::new(Lsn::ZERO));
    let heartbeat = of_leader(MessageType::MsgHeartbeat, Vec::new());
    turn(&mut raft, &[&heartbeat], out);
    raft.durable(out.appended());
    let answered = (1..=20).take_while(|&index| {
        let entry = Entry {
            index,
            term: 1,
            data: vec![0; 1 << 20].into(),
            ..Entry::default()
        };
        let mut append = of_leader(MessageType::MsgAppend, vec![entry]);
        (append.index, append.log_term) = (index - 1, u64::from(index > 1));
        !turn(&mut raft, &[&append, &heartbeat], out).is_empty()
    });
    assert_eq!(answered.count(), 16);
}

/// Results name that time as `detection_ms`.
#[test]
fn timeouts_are_those_that_were_asked_for_even_if_heartbeats_are_rare() {
    for (heartbeat, least, jitter) in [(30, 300, 100), (170, 1_000, 240)] {
        let timers = Timers {
            heartbeat_ns: heartbeat * MS,
            election_timeout_ns: least * MS,
            election_jitter_ns: jitter * MS,
            ..Timers::default()
        };
        let config = raft_config(1, Slot::ZERO, &timers);
        // The first tick may come at once.
        let ms = |ticks: usize| (ticks as u64 - 1) * tick_ns(&timers) / MS;
        assert_eq!(ms(config.min_election_tick), least);
        assert_eq!(ms(config.max_election_tick), least + jitter);
        assert_eq!(ms(config.heartbeat_tick + 1), heartbeat);
    }
}
