//! What a session is told when it is made.

use crate::ids::ReplicaSet;
#[cfg(doc)]
use crate::sessions::SESSION_OUTSTANDING_MAX;
use crate::wire::client::ReadMode;

/// The configuration of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionConfig {
    /// The replicas of the cluster.
    pub replicas: ReplicaSet,
    /// A secret from the system's random number generator. It opens the session, and anyone who knows it can use the
    /// session.
    pub token: u64,
    /// Who answers the queries.
    pub reads: ReadMode,
    /// Maximum number of unanswered commands. Replicas allow no more than [`SESSION_OUTSTANDING_MAX`].
    pub outstanding_max: u32,
    /// Maximum bytes of one run of commands or queries, with the header of its request. It must not exceed the `request_bytes_max` of the replicas,
    /// which is [`REQUEST_BYTES_MAX`](super::REQUEST_BYTES_MAX) by default.
    pub request_bytes_max: usize,
    /// If nothing comes back for this long, the oldest request is resent. A long one has at least the time that it takes at 4 Mbit/s.
    /// Soon after a late reply, the time is doubled. Where answers keep being slow, it is twice their latency, up to four seconds.
    pub retry_after_ns: u64,
    /// If a command is not answered within this time, it is reported as late.
    pub deadline_ns: u64,
}
