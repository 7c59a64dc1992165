//! The state machine under test: the production key-value machine, which records what it executes.

use std::cell::RefCell;
use std::rc::Rc;

use bytes::BytesMut;

use synod_engine::machine::kv::{KvCommand, KvMachine};
use synod_engine::reply::Reply;
use synod_engine::seams::StateMachine;
use xxhash_rust::xxh3::xxh3_64;

use crate::checker::Executed;

#[derive(Default)]
pub struct RecordingMachine {
    machine: KvMachine,
    done: Rc<RefCell<Vec<Executed>>>,
    /// After this many commands, it executes one that nobody sent.
    misapplies_in: Option<u64>,
}

impl RecordingMachine {
    pub fn misapplying(after: u64) -> RecordingMachine {
        RecordingMachine {
            misapplies_in: Some(after),
            ..RecordingMachine::default()
        }
    }

    /// No client ever reads this key, so that the replies do not reveal the error.
    fn misapply(&mut self) {
        let command = KvCommand::Put {
            key: b"of nobody",
            value: b"",
        };
        let command = command.encode().expect("the key is short");
        let mut reply = Vec::new();
        self.machine.apply(&command, &mut Reply::new(&mut reply, 1));
    }

    pub fn machine(&self) -> &KvMachine {
        &self.machine
    }

    /// Everything executed since the last call.
    pub fn done(&self) -> Rc<RefCell<Vec<Executed>>> {
        self.done.clone()
    }
}

impl StateMachine for RecordingMachine {
    fn apply(&mut self, command: &[u8], reply: &mut Reply<'_>) {
        if let Some(left) = &mut self.misapplies_in {
            *left = left.saturating_sub(1);
            if *left == 0 {
                self.misapplies_in = None;
                self.misapply();
            }
        }
        self.machine.apply(command, reply);
        self.done.borrow_mut().push(Executed {
            command: xxh3_64(command),
            reply: xxh3_64(reply.kept()),
        });
    }

    fn query(&self, query: &[u8], reply: &mut Reply<'_>) {
        self.machine.query(query, reply);
    }

    fn part(&self, command: &[u8]) -> Option<u64> {
        self.machine.part(command)
    }

    fn hash(&self) -> u64 {
        self.machine.hash()
    }

    fn empty(&self) -> RecordingMachine {
        RecordingMachine {
            machine: self.machine.empty(),
            done: self.done.clone(),
            misapplies_in: None,
        }
    }

    fn begin_snapshot(&mut self) {
        self.machine.begin_snapshot();
    }

    fn write_snapshot(&mut self, bytes_max: usize, out: &mut BytesMut) -> bool {
        self.machine.write_snapshot(bytes_max, out)
    }

    fn snapshot_bytes(&self) -> usize {
        self.machine.snapshot_bytes()
    }

    fn limit_snapshot(&mut self, bytes_max: usize) {
        self.machine.limit_snapshot(bytes_max);
    }

    fn end_snapshot(&mut self) {
        self.machine.end_snapshot();
    }

    fn restore(&mut self, piece: &[u8]) -> bool {
        self.machine.restore(piece)
    }
}
