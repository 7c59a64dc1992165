//! Which connections have yet to hear that a port refuses packets.
//!
//! Each connection to a replica that has died draws such reports. If each report led to a look at all of them, a process with thousands
//! would spend its time on that, just when it has to connect to the next leader.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use crate::address::same;

/// The connections to a port are all told at most once in this time.
const INTERVAL: Duration = Duration::from_millis(100);

#[derive(Default)]
pub struct ClosedPorts(Vec<Port>);

struct Port {
    address: SocketAddr,
    until: Instant,
    /// The connections that have begun since the last report.
    calls: Vec<usize>,
}

impl ClosedPorts {
    /// Returns the connections that a report is news to. `all` finds those to this address. Some may have ended, and others may have their numbers.
    pub fn report(
        &mut self,
        now: Instant,
        address: SocketAddr,
        all: impl FnOnce() -> Vec<usize>,
    ) -> Vec<usize> {
        if let Some(port) = self.find(now, address) {
            return std::mem::take(&mut port.calls);
        }
        let all = all();
        // Anybody can forge reports about other addresses.
        if !all.is_empty() {
            self.0.push(Port {
                address,
                until: now + INTERVAL,
                calls: Vec::new(),
            });
        }
        all
    }

    pub fn note_call(&mut self, now: Instant, address: SocketAddr, connection: usize) {
        if let Some(port) = self.find(now, address) {
            port.calls.push(connection);
        }
    }

    fn find(&mut self, now: Instant, address: SocketAddr) -> Option<&mut Port> {
        self.0.retain(|port| now < port.until);
        self.0.iter_mut().find(|port| same(port.address, address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_report_is_news_only_to_later_calls() {
        let (mut ports, now) = (ClosedPorts::default(), Instant::now());
        let [one, other] = [1, 2].map(|port| SocketAddr::from(([10, 0, 0, 1], port)));
        assert_eq!(ports.report(now, one, || vec![1, 2]), [1, 2]);
        ports.note_call(now, one, 3);
        ports.note_call(now, other, 4);
        let told = [now, now, now + INTERVAL].map(|now| ports.report(now, one, || vec![1, 2, 3]));
        assert_eq!(told, [vec![3], vec![], vec![1, 2, 3]]);
    }
}
