//! Senders that share one link with a rate and a queue. They have the production code for acknowledgements, losses, windows and pacing,
//! and their packets have only a number and a size, so minutes of heavy traffic take little time.

use std::collections::BTreeMap;

use synod_engine::ids::Time;
use synod_engine::random::SplitMix64;

use crate::paths::{Discovery, ETHERNET_MTU};
use crate::quic::acks::Acks;
use crate::quic::frames::{AckFrequency, Frame};
use crate::quic::packet_size::PacketSize;
use crate::quic::recovery::Recovery;
use crate::quic::round_trip::RoundTrip;
use crate::quic::sent::{Contents, Fate, Sent};

pub const MS: u64 = 1_000_000;
const STEP_NS_MAX: u64 = MS / 20;
/// As between replicas.
const ACK_FREQUENCY: AckFrequency = AckFrequency {
    sequence: 0,
    packets_max: 250,
    delay_max_us: 5_000,
    ignores_order: false,
};

#[derive(Clone, Copy)]
pub struct Link {
    pub mbit_per_s: u64,
    pub round_trip_ns: u64,
    /// What would wait longer is dropped.
    pub queue_ns: u64,
    /// Nothing waits. A token bucket lets through what that queue would have taken.
    pub is_policed: bool,
    pub lost_percent: u64,
    /// These packets take `detour_ns` longer.
    pub detour_percent: u64,
    pub detour_ns: u64,
    pub packet_bytes: u16,
}

pub const LINK: Link = Link {
    mbit_per_s: 200,
    round_trip_ns: 10 * MS,
    queue_ns: 100 * MS,
    is_policed: false,
    lost_percent: 0,
    detour_percent: 0,
    detour_ns: 0,
    packet_bytes: ETHERNET_MTU,
};

/// Within a data centre, through a switch that has 125 kB for each port.
pub const SWITCH: Link = Link {
    mbit_per_s: 10_000,
    round_trip_ns: MS / 10,
    queue_ns: MS / 10,
    ..LINK
};

pub struct Bottleneck {
    pub link: Link,
    /// The senders are told all the time that a socket of this size is full.
    pub full_socket_bytes: Option<u64>,
    senders: Vec<Sender>,
    now: Time,
    /// When the queue is empty.
    free_at: Time,
    /// By the time of arrival and the order of departure, with the number of their sender.
    under_way: BTreeMap<(Time, u64), (usize, Packet)>,
    departures: u64,
    random: SplitMix64,
    queue_max_ns: u64,
}

/// What has become of the packets of some time.
#[derive(Debug)]
pub struct Outcome {
    /// The share of the link's rate that was acknowledged, to all senders and to the slowest.
    pub used: f64,
    pub used_least: f64,
    /// The share of the packets that their senders took for lost.
    pub lost: f64,
    pub queue_max_ms: u64,
}

enum Packet {
    Data { number: u64, needs_ack: bool },
    Ack(Vec<u8>),
}

/// With its receiver.
struct Sender {
    recovery: Recovery,
    acks: Acks,
    next_number: u64,
    bytes_max: u16,
    packets: Packets,
}

#[derive(Default)]
struct Packets {
    waiting: u64,
    arrived: u64,
    acked: u64,
    lost: u64,
}

impl Bottleneck {
    pub fn new(link: Link, senders: usize) -> Bottleneck {
        Bottleneck {
            link,
            full_socket_bytes: None,
            senders: (0..senders).map(|_| Sender::new(link)).collect(),
            now: Time(0),
            free_at: Time(0),
            under_way: BTreeMap::new(),
            departures: 0,
            random: SplitMix64::new(1),
            queue_max_ns: 0,
        }
    }

    /// Everybody sends as much as possible.
    pub fn saturate(&mut self, ms: u64) -> Outcome {
        self.offer(u64::MAX / 2);
        self.run(ms);
        self.outcome(ms)
    }

    /// Everybody sends so many packets, and does so again as soon as those of all have arrived, as the clients of a closed loop do.
    pub fn in_rounds(&mut self, packets: u64, ms: u64) -> Outcome {
        self.offer(packets);
        for _ in 0..ms * MS / self.step_ns() {
            if self.senders.iter().all(|it| it.packets.arrived >= packets) {
                for sender in &mut self.senders {
                    (sender.packets.waiting, sender.packets.arrived) = (packets, 0);
                    // It rides on the replies.
                    sender.acks.hurry(self.now);
                }
            }
            self.step();
        }
        self.outcome(ms)
    }

    fn outcome(&mut self, ms: u64) -> Outcome {
        let packets = || self.senders.iter().map(|sender| &sender.packets);
        let capacity = (ms * MS / self.packet_ns()) as f64;
        let acked = packets().map(|it| it.acked).sum::<u64>() as f64;
        let lost = packets().map(|it| it.lost).sum::<u64>() as f64;
        Outcome {
            used: acked / capacity,
            used_least: packets().map(|it| it.acked).min().unwrap() as f64 / capacity,
            lost: lost / (acked + lost),
            queue_max_ms: std::mem::take(&mut self.queue_max_ns) / MS,
        }
    }

    /// Sends so many packets and pauses for a second. Returns the round trips until the last one had left.
    pub fn burst(&mut self, packets: u64) -> f64 {
        self.offer(packets);
        let began = self.now;
        while self.senders.iter().any(|it| it.packets.waiting > 0) {
            self.step();
        }
        let took_ns = self.now.since(began);
        self.run(1_000);
        took_ns as f64 / self.link.round_trip_ns as f64
    }

    /// How many packets of its last burst the first sender has lost.
    pub fn lost(&self) -> u64 {
        self.senders[0].packets.lost
    }

    /// The size of the first sender's packets.
    pub fn mtu(&self) -> u16 {
        self.senders[0].recovery.size.mtu()
    }

    /// Sends one packet, and lets a tenth of a millisecond pass.
    pub fn trickle(&mut self) {
        self.offer(1);
        (0..MS / 10 / self.step_ns()).for_each(|_| self.step());
    }

    /// From now on, the packets of the first sender have at most this size.
    pub fn limit_packets(&mut self, bytes_max: u16) {
        self.senders[0].bytes_max = bytes_max;
    }

    fn offer(&mut self, waiting: u64) {
        for sender in &mut self.senders {
            sender.packets = Packets {
                waiting,
                ..Packets::default()
            };
        }
    }

    /// The machines stand still, and then find what has arrived.
    pub fn freeze(&mut self, ms: u64) {
        self.now = self.now.plus(ms * MS);
    }

    pub fn run(&mut self, ms: u64) {
        (0..ms * MS / self.step_ns()).for_each(|_| self.step());
    }

    fn step(&mut self) {
        self.now = self.now.plus(self.step_ns());
        while let Some(entry) = self.under_way.first_entry()
            && entry.key().0 <= self.now
        {
            let (at, packet) = entry.remove();
            self.senders[at].receive(self.now, &packet);
        }
        // Whoever came first each time would always find room in the queue.
        let first = self.random.below(self.senders.len() as u64) as usize;
        for at in (first..self.senders.len()).chain(0..first) {
            if let Some(bytes) = self.full_socket_bytes {
                self.senders[at].recovery.share_socket(self.now, bytes);
            }
            if let Some(ack) = self.senders[at].ack(self.now) {
                self.depart(self.now, at, ack);
            }
            while let Some(packet) = self.senders[at].send(self.now) {
                self.enqueue(at, packet);
            }
        }
    }

    fn enqueue(&mut self, at: usize, packet: Packet) {
        let wait_ns = self.free_at.since(self.now);
        if wait_ns > self.link.queue_ns || self.random.below(100) < self.link.lost_percent {
            return;
        }
        self.queue_max_ns = self.queue_max_ns.max(wait_ns);
        self.free_at = self.now.plus(wait_ns + self.packet_ns());
        let has_detour = self.random.below(100) < self.link.detour_percent;
        let detour_ns = u64::from(has_detour) * self.link.detour_ns;
        let passed_at = match self.link.is_policed {
            true => self.now,
            false => self.free_at,
        };
        self.depart(passed_at.plus(detour_ns), at, packet);
    }

    fn depart(&mut self, time: Time, at: usize, packet: Packet) {
        self.departures += 1;
        let arrival = (time.plus(self.link.round_trip_ns / 2), self.departures);
        self.under_way.insert(arrival, (at, packet));
    }

    fn step_ns(&self) -> u64 {
        STEP_NS_MAX.min(self.link.round_trip_ns / 10)
    }

    fn packet_ns(&self) -> u64 {
        u64::from(self.link.packet_bytes) * 8_000 / self.link.mbit_per_s
    }
}

impl Sender {
    fn new(link: Link) -> Sender {
        let discovery = Discovery {
            mtu_first: link.packet_bytes,
            ..Discovery::confirm(link.packet_bytes)
        };
        let size = PacketSize::new(discovery, u16::MAX);
        let (round_trip, delay_ns) = (
            RoundTrip::guessed(link.round_trip_ns),
            ACK_FREQUENCY.delay_max_us * 1_000,
        );
        let mut acks = Acks::new(delay_ns);
        acks.set_frequency(Time(0), &ACK_FREQUENCY);
        Sender {
            recovery: Recovery::new(round_trip, size, delay_ns, u64::MAX),
            acks,
            next_number: 0,
            bytes_max: u16::MAX,
            packets: Packets::default(),
        }
    }

    fn send(&mut self, now: Time) -> Option<Packet> {
        let (recovery, packets) = (&mut self.recovery, &mut self.packets);
        if recovery.loss_deadline().is_some_and(|at| at <= now) {
            recovery.expire(now, |_, fate| packets.settle(fate));
        }
        let is_probe = recovery.take_probe();
        if !is_probe && packets.waiting == 0 {
            recovery.rest();
            return None;
        }
        // A real sender sleeps until the time that the pacer has named.
        let is_asleep = recovery.paced_until().is_some_and(|until| now < until);
        if !is_probe && (is_asleep || !recovery.may_send(now)) {
            return None;
        }
        let is_watched = packets.waiting == 1 && recovery.is_lossy(now);
        let (number, needs_ack) = (
            self.next_number,
            is_probe || is_watched || recovery.needs_ack(self.next_number),
        );
        self.next_number += 1;
        packets.waiting = packets.waiting.saturating_sub(1);
        recovery.sent(Sent {
            number,
            at: now,
            bytes: self.bytes_max.min(recovery.size.packet_bytes()),
            is_size_probe: false,
            is_acked: false,
            contents: Contents::default(),
        });
        Some(Packet::Data { number, needs_ack })
    }

    fn receive(&mut self, now: Time, packet: &Packet) {
        match packet {
            Packet::Data { number, needs_ack } => {
                if !self.acks.insert(now, *number, None) {
                    return;
                }
                self.packets.arrived += 1;
                self.acks.owe(now, *number);
                if *needs_ack {
                    self.acks.hurry(now);
                }
            }
            Packet::Ack(frame) => {
                let Some(Frame::Ack(ack)) = Frame::take(&mut &frame[..]) else {
                    panic!("{frame:?}");
                };
                let settle = |_: &Contents, fate| self.packets.settle(fate);
                (self.recovery).acknowledge(now, (&ack, ack.delay * 8_000), settle);
            }
        }
    }

    fn ack(&mut self, now: Time) -> Option<Packet> {
        self.acks.due().filter(|due| *due <= now)?;
        let mut frame = Vec::new();
        self.acks.write(now, 0, &mut frame);
        (!frame.is_empty()).then_some(Packet::Ack(frame))
    }
}

impl Packets {
    fn settle(&mut self, fate: Fate) {
        match fate {
            Fate::Acked => self.acked += 1,
            Fate::Lost => (self.lost, self.waiting) = (self.lost + 1, self.waiting + 1),
        }
    }
}
