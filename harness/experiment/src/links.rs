//! The links between the replicas of a run, as faults see them, whoever impairs them: the router of a network on this machine,
//! or the packet filters of hosts.

mod routed;

use std::collections::BTreeMap;
use std::time::Duration;

use synod_cluster::link_filter::{self, Filter};
use synod_engine::ids::ReplicaId;
use synod_records::links_report::LinksReport;

pub use routed::RoutedLinks;

/// One direction between two replicas: from the first to the second.
pub type LinkId = (ReplicaId, ReplicaId);

/// The links of a cluster.
pub enum Links {
    /// Faults cannot touch them.
    Plain,
    Routed(RoutedLinks),
    /// Between hosts, whose kernels drop packets.
    Filtered(Filter),
}

/// What is wrong with a link, beside what it is like anyway. The default is nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Impairment {
    /// Nothing arrives.
    pub cut: bool,
    pub loss_percent: u8,
    pub duplicate_percent: u8,
    /// And up to a fifth more.
    pub delay_ms: u64,
    /// Everything waits until this is over.
    pub held: bool,
    /// It carries as little as the slowest Ethernet.
    pub narrow: bool,
}

/// By link; the others are as they are without faults.
pub type Impairments = BTreeMap<LinkId, Impairment>;

/// Packets that faults met, since the links were made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Affected {
    pub arrived: u64,
    pub cut: u64,
    pub lost: u64,
    pub duplicated: u64,
    pub delayed: u64,
    pub held: u64,
}

impl Impairment {
    /// What two faults do together.
    #[must_use]
    pub fn and(self, other: Impairment) -> Impairment {
        Impairment {
            cut: self.cut || other.cut,
            loss_percent: self.loss_percent.max(other.loss_percent),
            duplicate_percent: self.duplicate_percent.max(other.duplicate_percent),
            delay_ms: self.delay_ms.max(other.delay_ms),
            held: self.held || other.held,
            narrow: self.narrow || other.narrow,
        }
    }

    /// A packet filter can drop all packets or a tenth of them.
    fn as_filter(self) -> anyhow::Result<link_filter::Dropped> {
        let loss_ppm = u32::from(self.loss_percent) * 10_000;
        let other = Impairment {
            cut: false,
            loss_percent: 0,
            ..self
        };
        match (self.cut, loss_ppm) {
            _ if other != Impairment::default() => {}
            (true, _) => return Ok(link_filter::Dropped::All),
            (false, link_filter::LOSS_PPM) => return Ok(link_filter::Dropped::Some),
            (false, _) => {}
        }
        anyhow::bail!(
            "the packet filter of a host can cut a link or lose 10 % of its packets, and nothing else"
        )
    }
}

impl Links {
    /// From now on exactly these links are impaired. Where somebody else has to heal them, it is done after `max` in any case.
    pub async fn apply(&mut self, impairments: &Impairments, max: Duration) -> anyhow::Result<()> {
        match self {
            Links::Plain => anyhow::bail!("the links of this run pass nothing that could do this"),
            Links::Routed(routed) => routed.apply(impairments),
            Links::Filtered(filter) => {
                let dropped = impairments.iter();
                let dropped = dropped.map(|(link, one)| Ok((*link, one.as_filter()?)));
                filter
                    .apply(&dropped.collect::<anyhow::Result<Vec<_>>>()?, max)
                    .await
            }
        }
    }

    /// Every link is as it is without faults.
    pub async fn heal(&mut self) -> anyhow::Result<()> {
        self.apply(&Impairments::new(), Duration::ZERO).await
    }

    pub async fn affected(&mut self) -> anyhow::Result<Affected> {
        match self {
            Links::Plain => Ok(Affected::default()),
            Links::Routed(routed) => routed.affected(),
            Links::Filtered(filter) => {
                let dropped = filter.dropped().await?;
                Ok(Affected {
                    arrived: dropped,
                    cut: dropped,
                    lost: dropped,
                    ..Affected::default()
                })
            }
        }
    }

    /// What the router did in all, if packets passed it.
    pub fn report(&self) -> anyhow::Result<Option<LinksReport>> {
        match self {
            Links::Routed(routed) => routed.report(),
            Links::Plain | Links::Filtered(_) => Ok(None),
        }
    }
}
