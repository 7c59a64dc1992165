//! Reading chosen values from the WAL that are no longer in memory.

use super::Driver;
use crate::config::READS_WAITING_MAX;
use crate::ids::{ReplicaId, Time};
use crate::message::{Chosen, Message};
use crate::replica::Input;
use crate::seams::{Network, SnapshotStore, StateMachine, Wal, WalError, WalRead};
use crate::wire::peer;

impl<W: Wal, N: Network, M: StateMachine, S: SnapshotStore> Driver<W, N, M, S> {
    /// Passes read requests, from peers and from this replica itself, to the WAL's reader, and delivers the results.
    pub(super) fn serve_reads(&mut self, now: Time) -> Result<(), WalError> {
        let own = self.replica.config().replica;
        for read in self.out.reads.drain(..) {
            let waiting = self
                .to_read
                .iter()
                .map(|read| &read.to)
                .chain(&self.reading);
            if read.to == own {
                self.to_read_back = Some(read);
            } else if waiting.filter(|to| **to == read.to).count() < READS_WAITING_MAX {
                self.to_read.push_back(read);
            } else {
                self.counters.reads_dropped += 1;
            }
        }
        self.begin_reads();
        while let Some(read) = self.wal.take_read()? {
            let to = self.reading.pop_front().expect("a read was asked for");
            if to == own {
                self.read_back = Some(read);
            } else if read.values.is_empty() {
                let from = read.from;
                let input = Input::NothingToRead { to, from };
                self.replica.step(now, input, &mut self.out);
            } else {
                self.send_chosen(to, read);
            }
        }
        // Nothing else may wake this replica for the room that these have left.
        self.begin_reads();
        Ok(())
    }

    fn begin_reads(&mut self) {
        let bytes_max = self.replica.config().limits.fetch_bytes_max;
        while let Some(read) = self.to_read_back.or(self.to_read.front().copied())
            && self.wal.read(read.from, read.through, bytes_max)
        {
            self.to_read_back
                .take()
                .or_else(|| self.to_read.pop_front());
            self.reading.push_back(read.to);
        }
    }

    fn send_chosen(&mut self, to: ReplicaId, read: WalRead) {
        let message = Message::Chosen(Chosen {
            from: read.from,
            values: read.values,
        });
        let frame = peer::encode(&message);
        self.network.send(to, peer::lane(&message), frame);
    }
}
