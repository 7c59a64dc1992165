//! One direction between two hosts: which packets arrive, and when. Told the time, so that a seed gives the same course.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use synod_process::random::Random;

use super::loss::Loss;
use super::train::Train;
use crate::impairment::Impairment;

/// Since the router started.
pub type Nanoseconds = u64;

/// A train enters a link with a rate in parts that take no longer than this: it would arrive at once otherwise.
const PART_MAX: Duration = Duration::from_micros(100);

pub struct Link {
    impairment: Impairment,
    random: Random,
    loss: Loss,
    bytes_per_s: Option<f64>,
    queue_max: Nanoseconds,
    /// Until then the packets in the queue take the whole rate.
    busy_until: Nanoseconds,
    /// Packets arrive in order, whatever the jitter.
    last_due: Nanoseconds,
    /// Packets wait until this is over.
    pub held: bool,
    pub counts: Counts,
}

/// What became of the packets that entered a link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub packets: u64,
    pub lost: u64,
    /// They found the queue full.
    pub dropped: u64,
    /// The link was cut.
    pub cut: u64,
    pub duplicated: u64,
    pub reordered: u64,
    /// They waited until their link was released.
    pub held: u64,
    /// The router had no memory left for them: its own failure, and not what was asked for.
    pub refused: u64,
}

/// Packets of a train that arrive together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    pub packets: Range<usize>,
    /// Unless the link holds them back for longer.
    pub due: Nanoseconds,
}

impl Link {
    pub fn new(random: Random) -> Link {
        let mut random = random;
        let impairment = Impairment::default();
        Link {
            loss: Loss::new(&impairment, &mut random),
            impairment,
            random,
            bytes_per_s: None,
            queue_max: 0,
            busy_until: 0,
            last_due: 0,
            held: false,
            counts: Counts::default(),
        }
    }

    /// From now on. What is on its way already arrives as it would have.
    pub fn impair(&mut self, impairment: Impairment) {
        self.loss = Loss::new(&impairment, &mut self.random);
        let rate = impairment.mbit_per_s;
        self.bytes_per_s = rate.map(|rate| rate.get() * 125_000.0);
        self.queue_max = impairment.queue().unwrap_or_default().as_nanos() as u64;
        self.busy_until = 0;
        self.impairment = impairment;
    }

    /// Adds to `arrivals` what arrives of a train that enters now.
    pub fn enter(&mut self, now: Nanoseconds, train: &Train, arrivals: &mut Vec<Arrival>) {
        let packets = train.packets();
        self.counts.packets += packets as u64;
        if self.impairment.cut {
            self.counts.cut += packets as u64;
            return;
        }
        let part = self.part(train);
        let mut start = 0;
        while start < packets {
            let entering = start..(start + part).min(packets);
            start = entering.end;
            match self.send(now, train.wire_bytes(&entering)) {
                Some(sent) => self.lose(sent, entering, arrivals),
                None => self.counts.dropped += entering.len() as u64,
            }
        }
    }

    /// How many packets of a train need not be told apart.
    fn part(&self, train: &Train) -> usize {
        let impairment = &self.impairment;
        if impairment.reorder_percent.get() > 0.0 || impairment.duplicate_percent.get() > 0.0 {
            return 1;
        }
        let packets = train.packets();
        let bytes = train.wire_bytes(&(0..packets)) as f64 / packets as f64;
        self.bytes_per_s.map_or(packets, |rate| {
            ((rate * PART_MAX.as_secs_f64() / bytes) as usize).max(1)
        })
    }

    /// When the last of these bytes is on the wire; `None` if they find no room in front of it.
    fn send(&mut self, now: Nanoseconds, bytes: usize) -> Option<Nanoseconds> {
        let Some(rate) = self.bytes_per_s else {
            return Some(now);
        };
        let starts = self.busy_until.max(now);
        if starts - now > self.queue_max {
            return None;
        }
        self.busy_until = starts + (bytes as f64 / rate * 1e9) as u64;
        Some(self.busy_until)
    }

    fn lose(&mut self, sent: Nanoseconds, packets: Range<usize>, arrivals: &mut Vec<Arrival>) {
        let mut start = packets.start;
        while start < packets.end {
            let end = start + self.loss.arriving(packets.end - start);
            if end > start {
                self.delay(sent, start..end, arrivals);
            }
            if end < packets.end {
                self.loss.lose(&mut self.random);
                self.counts.lost += 1;
            }
            start = end + 1;
        }
    }

    fn delay(&mut self, sent: Nanoseconds, packets: Range<usize>, arrivals: &mut Vec<Arrival>) {
        let Impairment {
            delay_ms,
            jitter_ms,
            reorder_percent,
            duplicate_percent,
            ..
        } = self.impairment;
        if self.held {
            self.counts.held += packets.len() as u64;
        }
        let due = if self.happens(reorder_percent.get()) {
            self.counts.reordered += 1;
            sent
        } else {
            let jitter = self.random.below((jitter_ms.get() * 1e6) as u64 + 1);
            let due = sent + (delay_ms.get() * 1e6) as u64 + jitter;
            self.last_due = self.last_due.max(due);
            self.last_due
        };
        if self.happens(duplicate_percent.get()) {
            self.counts.duplicated += 1;
            let packets = packets.clone();
            arrivals.push(Arrival { packets, due });
        }
        arrivals.push(Arrival { packets, due });
    }

    fn happens(&mut self, percent: f64) -> bool {
        percent > 0.0 && (self.random.below(1_000_000) as f64) < percent * 1e4
    }
}
