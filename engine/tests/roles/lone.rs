//! A replica that is a cluster of its own, with everything around the protocol.

use bytes::Bytes;

use synod_engine::config::Config;
use synod_engine::driver::Driver;
use synod_engine::ids::{ClientId, Time};
use synod_engine::machine::KvMachine;
use synod_engine::memory::Outbox;
use synod_engine::metrics::{Metric, Readings};
use synod_engine::recovery::{DiskSummary, Recovery};
use synod_engine::seams::Arrival;
use synod_engine::snapshot::NoSnapshots;
use synod_engine::wire::client::{ClientMessage, ServerMessage};

use super::doubles::disk::DiskHandle;
use super::one::{MS, config};

/// A cluster of one with a key-value store. What a turn writes is durable in the next one, unless the disk hangs.
pub struct Lone {
    pub driver: Driver<DiskHandle, Outbox, KvMachine>,
    pub disk_hangs: bool,
    now: Time,
}

const CLIENT: ClientId = ClientId(1);

impl Lone {
    pub fn new() -> Lone {
        Lone::with(config(1))
    }

    pub fn with(config: Config) -> Lone {
        let recovery = Recovery::new(config, KvMachine::default());
        let driver = recovery.start(
            Time(0),
            DiskHandle::default(),
            Outbox::default(),
            NoSnapshots::default(),
            DiskSummary::default(),
        );
        Lone {
            driver: driver.expect("nothing was trimmed"),
            disk_hangs: false,
            now: Time(0),
        }
    }

    pub fn established() -> Lone {
        Lone::new().until_established()
    }

    pub fn until_established(mut self) -> Lone {
        while !self.driver.replica().serves() {
            self.turn(Vec::new());
        }
        self.turn(Vec::new());
        self
    }

    pub fn turn(&mut self, messages: Vec<ClientMessage>) -> Vec<ServerMessage> {
        let arrival = |message: ClientMessage| Arrival::Client {
            client: CLIENT,
            frame: message.encode().slice(4..),
        };
        self.take(messages.into_iter().map(arrival).collect())
    }

    pub fn take(&mut self, mut arrivals: Vec<Arrival>) -> Vec<ServerMessage> {
        self.now = self.now.plus(MS);
        if !self.disk_hangs {
            let mut disk = self.driver.wal_mut().0.borrow_mut();
            disk.durable = disk.submitted;
        }
        let turn = self.driver.turn(self.now, &mut arrivals);
        turn.expect("the disk does not fail");
        let replies = self.driver.network_mut().replies.drain(..);
        let decode = |frame: Bytes| ServerMessage::decode(frame.slice(4..));
        let messages = replies.map(|(_, frame)| decode(frame).expect("our own frame"));
        messages.collect()
    }

    pub fn count(&self, metric: &Metric) -> u64 {
        let readings = Readings::of(|report| self.driver.report_metrics(report));
        readings.get(metric).expect("it is reported")
    }
}
