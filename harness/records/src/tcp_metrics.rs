//! What the replicas of a baseline count if their links are TCP. A result has it among its `replica_counters`.

synod_engine::define_metrics! {
    /// Frames sent to peers over TCP.
    TCP_SENT_FRAMES: Counter, Frames;
    /// What was sent to peers over TCP.
    TCP_SENT_BYTES: Counter, Bytes;
    /// Frames to peers that were dropped because they were not connected or too far behind.
    TCP_DROPPED_FRAMES: Counter, Frames;
    /// Connections to peers that were established.
    TCP_CONNECTS: Counter, Times;
}
