//! Each role at its own edge: what it answers, counted or decided once more by an oracle that is too simple to be wrong
//! wherever there is one. The tests here fail for the mutants of `cargo mutants`; those that survive are listed, with
//! the reason, in `../SURVIVORS.md`.

mod acceptor;
mod admission;
mod batch;
mod budget;
mod cache;
mod candidate;
mod client;
mod config;
mod divergence;
#[path = "../doubles/mod.rs"]
mod doubles;
mod driver;
mod early_answers;
mod election;
mod failover;
mod far_reads;
mod fetches;
mod flow;
mod follower_reads;
mod following;
mod former_lives;
mod gaps;
mod gathering;
mod held;
mod lag;
mod leader;
mod leading;
mod learner;
mod leases;
mod linger;
mod listed_snapshot;
mod lone;
mod long_answers;
mod long_paths;
mod newcomer;
mod offers;
mod one;
mod pauses;
mod persist;
mod queries;
mod quorum;
mod readmission;
mod recovery;
mod references;
mod relays;
mod repair;
mod retention;
mod retransmission;
mod sessions;
mod slots;
mod slow_sources;
mod snapshot_sources;
mod succession;
mod successors;
mod thrift;
mod throttle;
mod transfer;
mod validation;
mod voters;

use synod_engine::ids::{Ballot, ReplicaId, Slot};
use synod_engine::members::Members;
use synod_engine::paxos::slots::Slots;

fn ballot(round: u64, replica: u8) -> Ballot {
    Ballot {
        round,
        replica: ReplicaId(replica),
    }
}

/// The log of a cluster of three that has chosen nothing.
fn no_slots() -> Slots {
    Slots::from_snapshot(Slot::ZERO, Members::founding(3))
}
