//! Measures a network before it is used to measure something else: probes of ours find out what its links really do.

mod finding;
mod probe;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use synod_process::progress::{Progress, thousands};
use synod_process::table::Table;

use crate::host::Host;
use crate::hosts::Hosts;
use crate::impairment::Impairment;
use crate::network::Network;
use crate::quantities::MegabitsPerSecond;
use crate::router::messages::RouterReport;
use finding::{Finding, Quantity};
use probe::{HEADER_BYTES, Outcome, PACKET_BYTES_MIN, Probe, Trial};

/// Enough to know a delay and a jitter.
const DELAY_PACKETS: u64 = 600;
/// So many losses make their share known to a third of the tolerance.
const LOSSES: f64 = 3_600.0;
const LOSS_PACKETS_MAX: f64 = 2e7;
/// A narrow link carries fewer in this time; then chance is allowed for.
const LOSS_S_MAX: f64 = 15.0;
/// A train this often leaves the receiver time to read it.
const TRAIN_EVERY: Duration = Duration::from_micros(200);
/// How much more than its rate a narrow link is offered.
const OVERLOAD: f64 = 2.0;
const CEILING_S: f64 = 1.0;
/// The loopback interface carries the largest packets that IP has.
const LOOPBACK_MTU: u16 = u16::MAX;

/// Both are results of `synod network check`.
#[derive(Debug, Serialize)]
pub struct Report {
    pub network: String,
    pub replicas: u8,
    pub ok: bool,
    pub findings: Vec<Finding>,
    /// Through the switch, or the loopback interface.
    pub direct: Ceiling,
    /// Through the router, if the network needs it.
    pub routed: Option<Ceiling>,
    pub router: Option<RouterReport>,
}

/// What passes one link at most, with sender, receiver and router on this machine.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Ceiling {
    /// Small packets, each sent alone.
    pub packets_per_s: f64,
    /// Packets of the largest size, sent in trains.
    pub train_packets_per_s: f64,
    pub train_mbit_per_s: f64,
    /// Of the router, for each packet of those trains.
    pub router_us_per_packet: f64,
}

/// One of the links that are equal.
struct Link {
    name: String,
    from: Host,
    to: Host,
    impairment: Impairment,
}

/// Without a network: of the loopback interface.
pub fn run(network: Option<&Network>, replicas: u8, seed: u64) -> anyhow::Result<Report> {
    let progress = Progress::new();
    let hosts = network
        .map(|network| Hosts::start(network, replicas, 0, seed))
        .transpose()?;
    let links = different_links(network, replicas);
    let mtu = network.map_or(LOOPBACK_MTU, |network| network.mtu.get());
    let interface = network.and_then(|network| network.interface_rate);
    let second_interface = network.and_then(|network| network.second_interface_rate);
    progress.step(&format!("probing {} different links", links.len()));
    let mut findings = Vec::new();
    let probes = links
        .iter()
        .map(|link| Probe::open(hosts.as_ref(), link.from, link.to));
    let probes = probes.collect::<anyhow::Result<Vec<Probe>>>()?;
    findings.extend(delays(&links, &probes)?);
    for (link, probe) in links.iter().zip(&probes) {
        let (asked, found) = (mtu.into(), probe.mtu()?.into());
        findings.push(Finding::new(&link.name, Quantity::MtuBytes, asked, found));
        if !link.impairment.cut {
            findings.extend(shares(link, probe)?);
            findings.extend(rate(link, probe, mtu, second_interface.or(interface))?);
        }
    }
    drop(probes);
    progress.step("looking for the most that passes");
    let router = hosts.as_ref().map(Hosts::report).transpose()?;
    let (one, other) = (Host::Replica(1), Host::Replica(2));
    let emulated = links.iter().any(|link| !link.impairment.is_none());
    if let Some(hosts) = &hosts {
        // If interfaces have a rate, any impaired link would lead all packets through the router.
        let free = hosts.directions().map(|link| (link, Impairment::default()));
        hosts.impair(&BTreeMap::from_iter(free))?;
    }
    let direct = Ceiling::find(hosts.as_ref(), mtu)?;
    if let Some(rate) = interface {
        let (asked, found) = (rate.get(), direct.train_mbit_per_s);
        findings.push(Finding::new("interface", Quantity::MbitPerS, asked, found));
    }
    let routed = match &hosts {
        Some(hosts) if emulated => {
            hosts.route(one, other)?;
            Some(Ceiling::find(Some(hosts), mtu)?)
        }
        Some(_) | None => None,
    };
    Ok(Report {
        network: network
            .map_or("loopback", |network| &network.name)
            .to_owned(),
        replicas,
        ok: findings.iter().all(|finding| finding.ok),
        findings,
        direct,
        routed,
        router: router.filter(|_| emulated),
    })
}

/// One link between replicas for each kind that there is.
fn different_links(network: Option<&Network>, replicas: u8) -> Vec<Link> {
    let mut links: Vec<Link> = Vec::new();
    for (from, to) in (1..=replicas).flat_map(|from| (1..=replicas).map(move |to| (from, to))) {
        let (one, other) = (Host::Replica(from), Host::Replica(to));
        let impairment =
            network.map_or_else(Impairment::default, |network| network.between(one, other));
        if from != to && links.iter().all(|link| link.impairment != impairment) {
            links.push(Link {
                name: format!("{from}>{to}"),
                from: one,
                to: other,
                impairment,
            });
        }
    }
    links
}

impl Link {
    /// Nothing is longer on its way.
    fn patience(&self) -> Duration {
        let impairment = &self.impairment;
        let ms = impairment.delay_ms.get() + impairment.jitter_ms.get();
        Duration::from_secs_f64(0.2 + ms / 1e3) + impairment.queue().unwrap_or_default()
    }

    /// How long so many bytes take at the rate of the link.
    fn wire_ms(&self, bytes: usize) -> f64 {
        let rate = self.impairment.mbit_per_s;
        rate.map_or(0.0, |rate| bytes as f64 / (rate.get() * 125.0))
    }
}

/// Of all links at once, with single packets that do not disturb each other.
fn delays(links: &[Link], probes: &[Probe]) -> anyhow::Result<Vec<Finding>> {
    let outcomes = std::thread::scope(|scope| {
        let trials: Vec<_> = links
            .iter()
            .zip(probes)
            .map(|(link, probe)| {
                let jitter_ms = link.impairment.jitter_ms.get();
                let trial = Trial {
                    packet_bytes: PACKET_BYTES_MIN,
                    train: 1,
                    // Packets keep their order: one that is near the next would wait for it.
                    every: Duration::from_secs_f64(2f64.max(jitter_ms * 1.2) / 1e3),
                    trains: DELAY_PACKETS,
                    ahead_max: None,
                    patience: link.patience(),
                };
                scope.spawn(move || probe.play(&trial))
            })
            .collect();
        let join = |trial: std::thread::ScopedJoinHandle<'_, anyhow::Result<Outcome>>| {
            trial.join().expect("a probe does not panic")
        };
        trials
            .into_iter()
            .map(join)
            .collect::<anyhow::Result<Vec<_>>>()
    })?;
    let each = links.iter().zip(&outcomes);
    Ok(each
        .flat_map(|(link, outcome)| judge_delays(link, outcome))
        .collect())
}

fn judge_delays(link: &Link, outcome: &Outcome) -> Vec<Finding> {
    let impairment = &link.impairment;
    let finding = |quantity, asked, found| Finding::new(&link.name, quantity, asked, found);
    if impairment.cut {
        return vec![finding(
            Quantity::LossPercent,
            100.0,
            outcome.lost_percent(),
        )];
    }
    let (delay_ms, jitter_ms) = (impairment.delay_ms.get(), impairment.jitter_ms.get());
    let (arrived, wire_ms) = (
        outcome.arrived.max(1) as f64,
        link.wire_ms(PACKET_BYTES_MIN),
    );
    let reorder_percent = impairment.reorder_percent.get();
    // Packets that overtake the others are the first ones, and say nothing about the delay.
    let is_early = |delay: &&f64| reorder_percent > 0.0 && **delay - wire_ms < delay_ms / 2.0;
    let early = outcome.delays_ms.iter().filter(is_early).count() as f64 / arrived;
    let quantile_ms = |share: f64| outcome.delay_ms(early + share * (1.0 - early));
    // Three standard errors of the median of an even spread.
    let chance_ms = 1.5 * jitter_ms / (arrived * (1.0 - early)).max(1.0).sqrt();
    let found_ms = quantile_ms(0.5) - jitter_ms / 2.0 - wire_ms;
    let mut findings = vec![finding(Quantity::DelayMs, delay_ms, found_ms).allowing(chance_ms)];
    if jitter_ms > 0.0 {
        let spread_ms = (quantile_ms(0.9) - quantile_ms(0.1)) / 0.8;
        findings.push(finding(Quantity::JitterMs, jitter_ms, spread_ms).allowing(chance_ms));
    }
    if impairment.loss_percent.get() == 0.0 {
        findings.push(finding(Quantity::LossPercent, 0.0, outcome.lost_percent()));
    }
    if reorder_percent > 0.0 {
        let share = finding(Quantity::ReorderPercent, reorder_percent, 100.0 * early);
        findings.push(share.seen(arrived * reorder_percent / 100.0));
    }
    findings
}

/// What happens to some packets only: it takes many to see how often.
fn shares(link: &Link, probe: &Probe) -> anyhow::Result<Vec<Finding>> {
    let impairment = &link.impairment;
    let (loss, twice) = (
        impairment.loss_percent.get(),
        impairment.duplicate_percent.get(),
    );
    let rarest = [loss, twice].into_iter().filter(|share| *share > 0.0);
    let Some(rarest) = rarest.min_by(f64::total_cmp) else {
        return Ok(Vec::new());
    };
    // Losses in bursts tell less, each.
    let burst = impairment.loss_burst.map_or(1.0, |burst| 2.0 * burst.get());
    let packets = (LOSSES * burst / (rarest / 100.0)).min(LOSS_PACKETS_MAX);
    let train = probe.train_max(PACKET_BYTES_MIN);
    // The queue of a narrow link must not lose any.
    let rate = impairment
        .mbit_per_s
        .map_or(f64::INFINITY, |rate| rate.get() * 125_000.0);
    let takes = Duration::from_secs_f64(2.0 * (train * PACKET_BYTES_MIN) as f64 / rate);
    let every = TRAIN_EVERY.max(takes);
    let trains = (packets / train as f64).min(LOSS_S_MAX / every.as_secs_f64());
    let outcome = probe.play(&Trial {
        packet_bytes: PACKET_BYTES_MIN,
        train,
        every,
        trains: trains.ceil() as u64,
        ahead_max: None,
        patience: link.patience(),
    })?;
    let seen = |share: f64| outcome.sent as f64 * share / 100.0 / burst;
    let mut findings = Vec::new();
    if loss > 0.0 {
        let finding = Finding::new(
            &link.name,
            Quantity::LossPercent,
            loss,
            outcome.lost_percent(),
        );
        findings.push(finding.seen(seen(loss)));
    }
    if twice > 0.0 {
        let share = 100.0 * outcome.duplicates as f64 / outcome.arrived.max(1) as f64;
        let finding = Finding::new(&link.name, Quantity::DuplicatePercent, twice, share);
        findings.push(finding.seen(seen(twice)));
    }
    Ok(findings)
}

/// Offers a narrow link more than it takes: what arrives is its rate, and how late it arrives is its queue.
fn rate(
    link: &Link,
    probe: &Probe,
    mtu: u16,
    interface: Option<MegabitsPerSecond>,
) -> anyhow::Result<Vec<Finding>> {
    let impairment = &link.impairment;
    let (Some(rate), Some(queue)) = (impairment.mbit_per_s, impairment.queue()) else {
        return Ok(Vec::new());
    };
    if interface.is_some_and(|interface| interface.get() < OVERLOAD * rate.get()) {
        // The link can't be offered enough.
        return Ok(Vec::new());
    }
    let packet_bytes = usize::from(mtu);
    let packet_s = packet_bytes as f64 / (rate.get() * 125_000.0);
    let train = probe
        .train_max(packet_bytes)
        .min((1e-3 / packet_s) as usize)
        .max(1);
    let every = packet_s * train as f64 / OVERLOAD;
    let seconds = 1.0 + 4.0 * queue.as_secs_f64();
    let outcome = probe.play(&Trial {
        packet_bytes,
        train,
        every: Duration::from_secs_f64(every),
        trains: (seconds / every) as u64,
        ahead_max: None,
        patience: link.patience(),
    })?;
    let arriving = 1.0 - impairment.loss_percent.get() / 100.0;
    let mbit_per_s = outcome.packets_per_s() * packet_bytes as f64 / 125_000.0 / arriving;
    // The queue is full in the second half.
    let full = Outcome {
        delays_ms: outcome.delays_ms[outcome.delays_ms.len() / 2..].to_vec(),
        ..Outcome::default()
    };
    let way_ms = impairment.delay_ms.get() + impairment.jitter_ms.get() / 2.0;
    let wire_ms = link.wire_ms(packet_bytes);
    let queue_ms = full.delay_ms(0.5) - way_ms - wire_ms;
    let asked_ms = queue.as_secs_f64() * 1e3;
    Ok(vec![
        Finding::new(&link.name, Quantity::MbitPerS, rate.get(), mbit_per_s),
        Finding::new(&link.name, Quantity::QueueMs, asked_ms, queue_ms).allowing(wire_ms),
    ])
}

impl Ceiling {
    fn find(hosts: Option<&Hosts>, mtu: u16) -> anyhow::Result<Ceiling> {
        let probe = Probe::open(hosts, Host::Replica(1), Host::Replica(2))?;
        let flood = |packet_bytes: usize, train: usize, packets: u64| {
            probe.play(&Trial {
                packet_bytes,
                train,
                every: Duration::ZERO,
                trains: (packets / train as u64).max(1),
                ahead_max: Some(probe.window(packet_bytes, train)),
                patience: Duration::from_millis(100),
            })
        };
        let cpu_us = || -> anyhow::Result<u64> {
            let report = hosts.map(Hosts::report).transpose()?;
            Ok(report.map_or(0, |report| report.cpu_us))
        };
        // A short flood says how long one of a second is.
        let second = |packet_bytes, train| {
            let short = flood(packet_bytes, train, 20_000)?;
            flood(
                packet_bytes,
                train,
                (short.packets_per_s() * CEILING_S) as u64,
            )
        };
        let alone = second(PACKET_BYTES_MIN, 1)?;
        let packet_bytes = usize::from(mtu).min(HEADER_BYTES + 65_507);
        let before_us = cpu_us()?;
        let trains = second(packet_bytes, probe.train_max(packet_bytes))?;
        let spent_us = cpu_us()? - before_us;
        Ok(Ceiling {
            packets_per_s: alone.packets_per_s(),
            train_packets_per_s: trains.packets_per_s(),
            train_mbit_per_s: trains.packets_per_s() * packet_bytes as f64 / 125_000.0,
            router_us_per_packet: spent_us as f64 / trains.arrived.max(1) as f64,
        })
    }

    fn text(&self) -> String {
        format!(
            "{} small packets/s; {} large packets/s in trains, {} Mbit/s",
            thousands(self.packets_per_s as u64),
            thousands(self.train_packets_per_s as u64),
            thousands(self.train_mbit_per_s as u64),
        )
    }
}

impl Report {
    /// For people.
    pub fn table(&self) -> String {
        let mut table = Table::new(&["link", "", "asked", "found", ""]);
        for finding in &self.findings {
            let (name, unit) = finding.quantity.words();
            let value = |value: f64| format!("{} {unit}", (value * 1e3).round() / 1e3);
            table.row(&[
                &finding.link,
                name,
                &value(finding.asked),
                &value(finding.found),
                if finding.ok { "" } else { "fell short" },
            ]);
        }
        let mut text = format!("{}\n\nmost through the ", table.text());
        text += if self.network == "loopback" {
            "loopback interface: "
        } else {
            "switch: "
        };
        text += &self.direct.text();
        if let Some(routed) = &self.routed {
            let cpu = routed.router_us_per_packet;
            text += &format!(
                "\nmost through the router: {}, {cpu:.2} µs of its CPU each",
                routed.text()
            );
        }
        if let Some(router) = &self.router {
            let late = &router.lateness;
            text += &format!(
                "\nthe router took {:.2} s of CPU; {} of {} delayed packets and trains were more than 0.3 ms late, {} ms at most",
                router.cpu_us as f64 / 1e6,
                thousands(late.late),
                thousands(late.delayed),
                late.max_us as f64 / 1e3,
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use synod_process::random::Random;

    use super::*;

    /// A link of 0.5 Mbit/s that does what is asked of it, but for `more_ms`.
    fn passes(seed: u64, more_ms: f64) -> bool {
        let asked = "delay_ms = 20\njitter_ms = 20\nreorder_percent = 5\nmbit_per_s = 0.5";
        let link = Link {
            name: String::new(),
            from: Host::Replica(1),
            to: Host::Replica(2),
            impairment: toml::from_str(asked).expect("valid"),
        };
        let (mut random, wire_ms) = (Random::new(seed, 1), link.wire_ms(PACKET_BYTES_MIN));
        let delays_ms = (0..DELAY_PACKETS).map(|_| match random.below(20) {
            0 => wire_ms,
            _ => wire_ms + 20.0 + more_ms + random.below(20_000) as f64 / 1e3,
        });
        let outcome = Outcome {
            sent: DELAY_PACKETS,
            arrived: DELAY_PACKETS,
            delays_ms: delays_ms.collect(),
            ..Outcome::default()
        };
        judge_delays(&link, &outcome).iter().all(|it| it.ok)
    }

    #[test]
    fn chance_and_the_time_on_the_wire_fail_no_link_that_is_right() {
        let passed = |more_ms| (0..100).filter(|seed| passes(*seed, more_ms)).count();
        assert!(passed(0.0) >= 95, "{} of 100", passed(0.0));
        assert_eq!(passed(3.0), 0);
    }
}
