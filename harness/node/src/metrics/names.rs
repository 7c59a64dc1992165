//! The metrics of the process around the engine.

synod_engine::define_metrics! {
    /// Lines of the log that were lost because nobody read them in time.
    LOG_LINES_LOST: Counter, Times;
    /// Scrapes for which the event loop gave out a copy of its metrics.
    SCRAPES: Counter, Times;
    /// Connections of scrapers that were too slow, asked for something else, or got no copy in time.
    SCRAPES_REFUSED: Counter, Times;
    /// The time that scrapes took of the event loop, all together.
    SCRAPES_US: Counter, Microseconds;
    /// The longest time that this replica has needed to catch up with chosen slots that it knew of, even if that time still lasts.
    LONGEST_CATCH_UP_US: Watermark, Microseconds;
    /// The longest turn of the event loop.
    LONGEST_TURN_US: Watermark, Microseconds;
    /// The part of the longest turn that handled what the snapshot store had finished.
    LONGEST_TURN_STORE_US: Gauge, Microseconds;
    /// The part of the longest turn that handled what had arrived.
    LONGEST_TURN_ARRIVALS_US: Gauge, Microseconds;
    /// The part of the longest turn that handled durable records and deadlines, and proposed batches.
    LONGEST_TURN_CORE_US: Gauge, Microseconds;
    /// The part of the longest turn that passed records to the log.
    LONGEST_TURN_PERSIST_US: Gauge, Microseconds;
    /// The part of the longest turn that sent messages to peers.
    LONGEST_TURN_REPLICATE_US: Gauge, Microseconds;
    /// The part of the longest turn that executed commands.
    LONGEST_TURN_APPLY_US: Gauge, Microseconds;
    /// The part of the longest turn that served reads, snapshots and status requests.
    LONGEST_TURN_SERVE_US: Gauge, Microseconds;
    /// The part of the longest turn that passed frames to the connections.
    LONGEST_TURN_FLUSH_US: Gauge, Microseconds;
}
