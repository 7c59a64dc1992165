//! How many packets the kernel takes at once, for each host.
//!
//! It divides no train on a route through IPsec. Before Linux 6.11, neither did it for a device that computes no checksums, such as that of
//! many a VPN. One client that calls over such a route must not slow down the links to the peers.

use std::net::{IpAddr, SocketAddr};

use crate::gso::PACKETS_MAX;

/// Before Linux 5.16, the headers of IP and UDP counted towards the limit of a train. They are shorter than any three packets.
const OLD_PACKETS_MAX: usize = PACKETS_MAX - 3;
/// If trains are refused for more hosts, they probably are for all.
const HOSTS_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrainLimits {
    packets_max: usize,
    /// These get single packets.
    hosts: Vec<IpAddr>,
}

impl TrainLimits {
    pub fn new(packets_max: usize) -> TrainLimits {
        let hosts = Vec::new();
        TrainLimits { packets_max, hosts }
    }

    /// The number of packets in a train to this address.
    pub fn to(&self, address: SocketAddr) -> usize {
        match self.hosts.contains(&address.ip().to_canonical()) {
            true => 1,
            false => self.packets_max,
        }
    }

    /// The number that suits every address.
    pub fn lowest(&self) -> usize {
        match self.hosts.is_empty() {
            true => self.packets_max,
            false => 1,
        }
    }

    /// Adds what another socket has found out.
    pub fn restrict_to(&mut self, other: &TrainLimits) {
        self.packets_max = self.packets_max.min(other.packets_max);
        self.hosts.extend_from_slice(&other.hosts);
    }

    /// The kernel has refused a train of so many packets, although it takes single ones for that address.
    pub fn note_refusal(&mut self, address: SocketAddr, packets: usize) {
        if (OLD_PACKETS_MAX + 1..=PACKETS_MAX).contains(&packets) {
            self.packets_max = self.packets_max.min(OLD_PACKETS_MAX);
        } else if self.to(address) > 1 {
            let host = address.ip().to_canonical();
            tracing::warn!(
                "the system refuses to send several packets at once to {host}, so they now leave one by one, which is slower"
            );
            match self.hosts.len() < HOSTS_MAX {
                true => self.hosts.push(host),
                false => *self = TrainLimits::new(1),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(nth: usize) -> SocketAddr {
        ([10, 0, 0, nth as u8], 7_000).into()
    }

    #[test]
    fn a_train_that_only_old_kernels_refuse_is_shortened_before_trains_are_given_up() {
        let after = |packets| {
            let mut limits = TrainLimits::new(PACKETS_MAX);
            limits.note_refusal(host(1), packets);
            (limits.to(host(1)), limits.to(host(2)), limits.lowest())
        };
        let expected = [(61, 61, 61), (61, 61, 61), (1, 64, 1), (1, 64, 1)];
        assert_eq!([64, 62, 61, 2].map(after), expected);
    }

    #[test]
    fn trains_end_for_all_only_if_they_are_refused_for_many_hosts() {
        let mut limits = TrainLimits::new(PACKETS_MAX);
        // Several trains may have been waiting for each.
        (0..2 * HOSTS_MAX).for_each(|nth| limits.note_refusal(host(nth / 2), 2));
        assert_eq!(limits.to(host(255)), PACKETS_MAX);
        limits.note_refusal(host(HOSTS_MAX), 2);
        assert_eq!(limits, TrainLimits::new(1));
    }
}
