//! The commands between MULTI and EXEC.

use bytes::{Bytes, BytesMut};

use crate::batch::Item;
use crate::commands::StoreFn;
use crate::complaint::Complaint;
use crate::draft::Draft;
use crate::reply::{Protocol, Replies};
use crate::request::Arguments;
use crate::shape::Plan;

#[derive(Debug)]
pub struct Transaction {
    pub draft: Draft,
    pub items: Vec<Item>,
    /// Of the replies that are known already.
    ready_bytes: usize,
    is_spoiled: bool,
}

impl Transaction {
    pub fn new() -> Transaction {
        Transaction {
            draft: Draft::part(),
            items: Vec::new(),
            ready_bytes: 0,
            is_spoiled: false,
        }
    }

    /// A command was refused, so none of them will be executed.
    pub fn spoil(&mut self) {
        self.is_spoiled = true;
    }

    pub fn is_spoiled(&self) -> bool {
        self.is_spoiled
    }

    /// Every command adds to this, so its limit also bounds their number.
    pub fn bytes(&self) -> usize {
        self.draft.bytes() + self.ready_bytes
    }

    /// The memory that it occupies.
    pub fn held_bytes(&self) -> usize {
        self.draft.held_bytes() + self.ready_bytes + self.items.capacity() * size_of::<Item>()
    }

    /// Adds a command to the store.
    pub fn ask(&mut self, protocol: Protocol, draft: StoreFn, arguments: Arguments<'_>) {
        let mark = self.draft.mark();
        match Plan::draft(draft, arguments, &mut self.draft) {
            Ok(plan) => self.items.push(Item::Store(plan)),
            Err(complaint) => {
                self.draft.return_to(mark);
                self.respond(protocol, |_| Err(complaint));
            }
        }
    }

    /// Adds what is answered already. As in Redis, an error is the result of its command alone, and the others are executed.
    pub fn respond(
        &mut self,
        protocol: Protocol,
        answer: impl FnOnce(&mut Replies<'_>) -> Result<(), Complaint>,
    ) {
        let mut reply = BytesMut::new();
        let out = &mut reply;
        if let Err(complaint) = answer(&mut Replies { out, protocol }) {
            reply.clear();
            let out = &mut reply;
            Replies { out, protocol }.error(&complaint.to_string());
        }
        self.ready_bytes += reply.len();
        self.items.push(Item::Ready(Bytes::from(reply)));
    }
}
