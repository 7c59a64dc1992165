//! The same congestion control for the connections that quinn runs.

use std::any::Any;
use std::sync::Arc;
use std::time::Instant;

use quinn::congestion::{Controller, ControllerFactory};
use quinn_proto::RttEstimator;
use synod_engine::ids::Time;

use super::Congestion;

/// Creates a controller for each connection.
pub struct LossTolerant;

#[derive(Clone)]
struct Adapter {
    congestion: Congestion,
    origin: Instant,
    initial_window: u64,
}

impl ControllerFactory for LossTolerant {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        let congestion = Congestion::new(mtu);
        Box::new(Adapter {
            initial_window: congestion.window(),
            congestion,
            origin: now,
        })
    }
}

impl Adapter {
    fn time(&self, instant: Instant) -> Time {
        Time(instant.saturating_duration_since(self.origin).as_nanos() as u64)
    }
}

impl Controller for Adapter {
    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, idle: bool, rtt: &RttEstimator) {
        let (now, sent) = (self.time(now), self.time(sent));
        let round_trip_ns = rtt.get().as_nanos() as u64;
        (self.congestion).acked(now, (sent, bytes), idle, round_trip_ns);
    }

    fn on_end_acks(&mut self, now: Instant, in_flight: u64, _: bool, _: Option<u64>) {
        self.congestion.end_acks(self.time(now), in_flight);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, persistent: bool, lost: u64) {
        let (now, sent) = (self.time(now), self.time(sent));
        self.congestion.congested(now, sent, persistent, lost);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.congestion.set_mtu(mtu);
    }

    fn window(&self) -> u64 {
        self.congestion.window()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.initial_window
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
