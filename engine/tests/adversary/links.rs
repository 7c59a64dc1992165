//! The messages under way, and those that may still arrive much later.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use synod_engine::ids::ReplicaId;
use synod_engine::message::Message;
use synod_engine::replica::Replica;

use crate::dice::Dice;

/// Behind this many waiting messages, heartbeats are dropped.
const WAITING_MAX: usize = 24;
/// Old messages that are kept for each link and kind.
const OLD_MAX: usize = 12;

#[derive(Clone, Default)]
pub struct Links(BTreeMap<(ReplicaId, ReplicaId), Link>);

/// One direction between two replicas.
#[derive(Clone, Default)]
pub struct Link {
    /// Until this tick, messages wait.
    pub held_until: u64,
    /// Until these ticks, messages of each kind are dropped.
    pub cut_until: [u64; Kind::ALL.len()],
    waiting: VecDeque<Message>,
    /// Of each kind, in the order in which they were sent.
    old: [Vec<Rc<Message>>; Kind::ALL.len()],
}

/// Messages that a fault may single out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Heartbeat,
    Prepare,
    Promise,
    Accept,
    Confirm,
    TakeOver,
    /// Acknowledgements and rejections.
    Answer,
    Other,
}

impl Kind {
    pub const ALL: [Kind; 8] = [
        Kind::Heartbeat,
        Kind::Prepare,
        Kind::Promise,
        Kind::Accept,
        Kind::Confirm,
        Kind::TakeOver,
        Kind::Answer,
        Kind::Other,
    ];

    pub fn of(message: &Message) -> Kind {
        match message {
            Message::Heartbeat(_) => Kind::Heartbeat,
            Message::Prepare(_) | Message::Holdings(_) => Kind::Prepare,
            Message::Promise(_) => Kind::Promise,
            Message::Accept(_) | Message::AcceptByReference(_) | Message::Relayed(_) => {
                Kind::Accept
            }
            Message::Confirm(_) => Kind::Confirm,
            Message::TakeOver(_) => Kind::TakeOver,
            Message::Accepted(_) | Message::Confirmed(_) | Message::Reject(_) => Kind::Answer,
            _ => Kind::Other,
        }
    }
}

impl Links {
    pub fn between(&mut self, from: ReplicaId, to: ReplicaId) -> &mut Link {
        self.0.entry((from, to)).or_default()
    }

    /// Ends all faults, and drops all messages.
    pub fn heal(&mut self) {
        self.0.clear();
    }
}

impl Link {
    pub fn send(&mut self, message: Message) {
        if self.waiting.len() < WAITING_MAX || !matches!(message, Message::Heartbeat(_)) {
            self.waiting.push_back(message);
        }
    }

    /// What arrives in this tick, if each message is lost with this chance in thousandths, and is late with the same.
    pub fn arrivals(&mut self, tick: u64, losses: u64, dice: &mut Dice) -> Vec<Message> {
        let mut arrivals = Vec::new();
        while tick >= self.held_until
            && !dice.permille(losses)
            && let Some(message) = self.waiting.pop_front()
        {
            let kind = Kind::of(&message);
            let is_lost = tick < self.cut_until[kind as usize] || dice.permille(losses);
            let kept = if kind == Kind::Heartbeat { 100 } else { 1_000 };
            if dice.permille(kept) {
                self.keep(message.clone(), dice);
            }
            if !is_lost {
                arrivals.push(message);
            }
        }
        arrivals
    }

    fn keep(&mut self, message: Message, dice: &mut Dice) {
        let old = &mut self.old[Kind::of(&message) as usize];
        if old.len() == OLD_MAX {
            // The older a message is, the longer it stays.
            old.remove(dice.index(OLD_MAX).max(dice.index(OLD_MAX)));
        }
        old.push(Rc::new(message));
    }

    /// Some old messages of one kind, in order. Most of those that this replica would ignore are left out.
    pub fn echoes(&self, kind: Kind, to: &Replica, dice: &mut Dice) -> Vec<Message> {
        let takes_any = dice.permille(100);
        let is_of_interest = |message: &&Message| match message {
            _ if takes_any => true,
            Message::Accept(it) => it.ballot >= to.promised() && it.slot > to.commit_index(),
            Message::Prepare(it) => it.ballot >= to.promised(),
            Message::Promise(it) => it.ballot == to.promised(),
            Message::Confirm(it) => it.ballot >= to.promised(),
            _ => true,
        };
        let old = self.old[kind as usize].iter().map(Rc::as_ref);
        let old: Vec<&Message> = old.filter(is_of_interest).collect();
        let first = dice.index(old.len() + 1).saturating_sub(1);
        let echoes = old.into_iter().skip(first).take(dice.one_of(&[1, OLD_MAX]));
        echoes.cloned().collect()
    }

    pub fn mend(&mut self) {
        (self.held_until, self.cut_until) = Default::default();
    }
}
