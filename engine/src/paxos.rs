//! The roles of Multi-Paxos and their data, each on its own. [`crate::replica`] combines them.
//!
//! Public only for the tests of the individual roles; there is no need for it when embedding a replica.

pub mod acceptor;
pub mod cache;
pub mod candidate;
mod chosen_bytes;
pub mod confirmations;
pub mod download;
pub mod election;
pub mod fetches;
pub mod gathering;
pub mod handover;
pub mod held;
pub mod leader;
pub mod learner;
pub mod lease;
pub mod linger;
pub mod log_extent;
pub mod newcomer;
pub mod nonvoters;
pub mod offers;
pub mod optional_downloads;
pub mod persist;
pub mod preference;
pub mod question_pace;
pub mod read_index;
mod recent_answers;
pub mod references;
pub mod relay;
pub mod repair;
pub mod retention;
pub mod round_trips;
pub mod silence;
pub mod slot_rate;
pub mod slots;
pub mod tenure;
pub mod thrift;
pub mod throttle;
pub mod transfer_time;
pub mod validation;
