//! What a session is told when it is made.

use crate::ids::ReplicaSet;
#[cfg(doc)]
use crate::sessions::SESSION_OUTSTANDING_MAX;
use crate::wire::client::ReadMode;

const RESEND_DELAY_NS_MAX: u64 = 10_000_000_000;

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
    /// If nothing comes back for this long, other replicas are tried. A long request has at least the time that it takes at 4 Mbit/s.
    /// Soon after a late reply, the time is doubled. Where answers keep being slow, it is twice their latency, up to four seconds.
    pub retry_after_ns: u64,
    /// While the leader is known and connected, the others are only asked who leads, and nothing is resent for this much longer.
    /// The same holds for queries at another replica, while bytes come from there.
    /// See [`resend_delay_ns`]. It should be zero if a connection can lose frames without ending.
    pub resend_delay_ns: u64,
    /// If a command is not answered within this time, it is reported as late.
    pub deadline_ns: u64,
}

/// The [`SessionConfig::resend_delay_ns`] for QUIC or TCP: half of the deadline, and at most ten seconds.
pub fn resend_delay_ns(deadline_ns: u64) -> u64 {
    RESEND_DELAY_NS_MAX.min(deadline_ns / 2)
}
