//! Links between the hosts of a network on this machine. Its router does to their packets what faults ask for, on top of what
//! the network does anyway.

use std::rc::Rc;

use synod_engine::ids::ReplicaId;
use synod_network::host::Host;
use synod_network::hosts::Hosts;
use synod_network::router::link::Counts;
use synod_network::router::messages::RouterReport;
use synod_records::links_report::{LinksReport, PacketLateness, Passed};

use super::{Affected, Impairments, LinkId};

/// What an interface carries that has fallen back to the lowest speed of Ethernet.
const NARROW_MBIT_PER_S: f64 = 10.0;

pub struct RoutedLinks {
    hosts: Rc<Hosts>,
    replicas: Vec<ReplicaId>,
}

impl RoutedLinks {
    pub fn new(hosts: Rc<Hosts>, replicas: Vec<ReplicaId>) -> RoutedLinks {
        RoutedLinks { hosts, replicas }
    }

    /// From now on exactly these links are impaired.
    pub fn apply(&self, impairments: &Impairments) -> anyhow::Result<()> {
        let network = self.hosts.network();
        let worse = impairments.iter().map(|(link, fault)| {
            let (from, to) = ends(link);
            let mut usual = network.between(from, to);
            if fault.narrow {
                usual = usual.narrowed(NARROW_MBIT_PER_S);
            }
            let worse = usual.worsened(
                fault.cut,
                fault.loss_percent,
                fault.duplicate_percent,
                fault.delay_ms,
            );
            ((from, to), worse)
        });
        self.hosts.impair(&worse.collect())?;
        let held = impairments.iter().filter(|(_, fault)| fault.held);
        self.hosts.hold(&held.map(|(link, _)| ends(link)).collect())
    }

    pub fn affected(&self) -> anyhow::Result<Affected> {
        let mut affected = Affected::default();
        for (_, counts) in self.between_replicas(&self.hosts.report()?) {
            affected.arrived += counts.packets;
            affected.cut += counts.cut;
            affected.lost += counts.lost;
            affected.duplicated += counts.duplicated;
            affected.held += counts.held;
            // Whoever delays packets delays all that are left.
            let gone = counts.cut + counts.lost + counts.dropped + counts.refused;
            affected.delayed += counts.packets - gone;
        }
        Ok(affected)
    }

    /// `None` if no packet passed the router.
    pub fn report(&self) -> anyhow::Result<Option<LinksReport>> {
        let report = self.hosts.report()?;
        let network = self.hosts.network();
        let passed = |(link, counts): (LinkId, Counts)| {
            let (from, to) = ends(&link);
            Passed {
                from: link.0.0,
                to: link.1.0,
                count: counts.packets,
                delay_us: (network.between(from, to).delay_ms.get() * 1e3) as u64,
                lost: counts.lost,
                dropped: counts.dropped,
                cut: counts.cut,
                refused: counts.refused,
            }
        };
        let links = self.between_replicas(&report).into_iter().map(passed);
        Ok(links_report(links.collect(), &report))
    }

    /// The links between replicas that packets passed.
    fn between_replicas(&self, report: &RouterReport) -> Vec<(LinkId, Counts)> {
        let replica = |address| {
            let mut replicas = self.replicas.iter().copied();
            replicas.find(|id| Host::Replica(id.0).address() == address)
        };
        let links = report.links.iter().filter_map(|link| {
            let ends = replica(link.from).zip(replica(link.to))?;
            Some((ends, link.counts))
        });
        links.collect()
    }
}

/// Only the `links` between replicas are listed, but the emulator spoils a run just as well if it fails a client.
fn links_report(links: Vec<Passed>, report: &RouterReport) -> Option<LinksReport> {
    let refused: u64 = report.links.iter().map(|link| link.counts.refused).sum();
    let listed: u64 = links.iter().map(|link| link.refused).sum();
    (!report.links.is_empty()).then(|| LinksReport {
        links,
        undelivered: Some(refused - listed + report.failed).filter(|packets| *packets > 0),
        cpu_us: report.cpu_us,
        lateness: Some(PacketLateness {
            delayed: report.lateness.delayed,
            late: report.lateness.late,
            mean_us: report.lateness.mean_us,
            max_us: report.lateness.max_us,
        }),
    })
}

fn ends((from, to): &LinkId) -> (Host, Host) {
    (Host::Replica(from.0), Host::Replica(to.0))
}

#[cfg(test)]
mod tests {
    use synod_network::router::messages::LinkReport;

    use super::*;

    #[test]
    fn an_emulator_that_fails_only_clients_has_fallen_short() {
        let shortfall = |refused, failed| {
            let link = LinkReport {
                from: Host::Client(1).address(),
                to: Host::Replica(1).address(),
                counts: Counts {
                    packets: 100,
                    refused,
                    ..Counts::default()
                },
            };
            let report = RouterReport {
                links: vec![link],
                failed,
                ..RouterReport::default()
            };
            let report = links_report(Vec::new(), &report);
            report.expect("packets have passed").shortfall()
        };
        assert_eq!(shortfall(0, 0), None);
        let expected = "the emulator could not deliver 5 packets";
        assert_eq!(shortfall(2, 3).as_deref(), Some(expected));
        assert!(links_report(Vec::new(), &RouterReport::default()).is_none());
    }
}
