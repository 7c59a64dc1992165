//! Which network an experiment runs on: the one that was asked for, or what its faults need.

use synod_network::network::Network;
use synod_network::presets::{ETHERNET, LOOPBACK};
use synod_network::privileges;
use synod_network::quantities::Percent;
use synod_process::failure::usage;

use super::Experiment;
use crate::fault::Fault;

impl Experiment {
    /// `None` is the loopback interface, or that of other machines.
    pub fn network(&self) -> anyhow::Result<Option<Network>> {
        if self.inventory.is_some() {
            return self.expect_plain_network().map(|()| None);
        }
        let impairs = self.impairs_links();
        if let Some((request, why)) = impairs.as_ref().zip(self.obstacle_of_links()) {
            return Err(usage(format!("{request}: {why}")));
        }
        let name = match (&self.network, &impairs) {
            (Some(name), _) => name,
            (None, Some(_)) => ETHERNET,
            (None, None) => return Ok(None),
        };
        let Some(network) = Network::find(name)? else {
            return Ok(None);
        };
        network.expect(self.replicas)?;
        privileges::expect()?;
        let Some(loss) = self.loss_percent else {
            return Ok(Some(network));
        };
        let loss = Percent::try_from(loss)
            .map_err(|why| usage(format!("{}: {why}", self.loss_setting(loss))))?;
        Ok(Some(network.losing(loss)))
    }

    /// Other machines have the network that they have.
    fn expect_plain_network(&self) -> anyhow::Result<()> {
        let is_plain = |name: &&String| [LOOPBACK, ETHERNET].contains(&name.as_str());
        let network = self.network.iter().find(|name| !is_plain(name));
        let network = network.map(|name| format!("network = \"{name}\""));
        match network.or(self.loss_percent.map(|loss| self.loss_setting(loss))) {
            Some(setting) => Err(usage(format!(
                "{setting}: a network is emulated on one machine only; leave out this or --inventory"
            ))),
            None => Ok(()),
        }
    }

    /// Whether the processes need hosts of their own: then [`privileges::gain`] comes first.
    pub fn needs_hosts(&self) -> bool {
        let named = self.network.as_ref().map(|name| name != LOOPBACK);
        self.inventory.is_none() && named.unwrap_or(self.impairs_links().is_some())
    }

    /// Why nothing can be done to packets between replicas of this machine.
    pub fn obstacle_of_links(&self) -> Option<String> {
        match privileges::obstacle() {
            Some(why) => Some(why.to_owned()),
            None if self.network.as_deref() == Some(LOOPBACK) => Some(format!(
                "nothing can be done to packets on the loopback interface; use --network {ETHERNET}"
            )),
            None => privileges::obstacle_of_router(),
        }
    }

    /// What asks for something to be done to packets, as it was written.
    fn impairs_links(&self) -> Option<String> {
        let loss = self.loss_percent.map(|loss| self.loss_setting(loss));
        let mut faults = self.faults.iter();
        loss.or_else(|| {
            let of_links = faults.find(|asked| Fault::is_of_links(&asked.fault));
            of_links.map(|asked| asked.request.clone())
        })
    }

    fn loss_setting(&self, loss: f64) -> String {
        let name = self.written_in.name("--loss", "loss_percent =");
        format!("{name} {loss}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_and_losses_are_not_dropped_in_silence_on_other_machines() {
        let is_refused = |(network, loss_percent): (&str, _)| {
            let experiment = Experiment {
                inventory: Some("hosts.toml".into()),
                network: Some(network.to_owned()),
                loss_percent,
                ..Experiment::default()
            };
            experiment.network().is_err()
        };
        let asked = [
            ("loopback", None),
            ("5-region", None),
            ("ethernet", Some(1.0)),
        ];
        assert_eq!(asked.map(is_refused), [false, true, true]);
    }
    use crate::experiment::{RequestedFault, WrittenIn};

    fn on(network: Option<&str>, loss_percent: Option<f64>, fault: Option<&str>) -> Experiment {
        let faults = fault.map(|fault| {
            let fault = fault.parse().expect("a fault");
            RequestedFault::new(fault, WrittenIn::Flags)
        });
        Experiment {
            network: network.map(str::to_owned),
            loss_percent,
            faults: faults.into_iter().collect(),
            ..Experiment::default()
        }
    }

    #[test]
    fn what_is_done_to_packets_needs_a_network() {
        let cut = Some("isolate 1 at 1s for 1s");
        for (experiment, expected) in [
            (on(None, None, None), None),
            (on(None, None, Some("kill 1 at 1s")), None),
            (on(Some("loopback"), None, None), None),
            (on(None, None, cut), Some("ethernet")),
            (on(None, Some(0.5), None), Some("ethernet, 0.5 % loss")),
            (on(Some("3-az"), Some(1.0), cut), Some("3-az, 1 % loss")),
        ] {
            let network = experiment.network().expect("it is possible");
            let label = network.as_ref().map(Network::label);
            assert_eq!(label.as_deref(), expected);
            assert_eq!(experiment.needs_hosts(), expected.is_some(), "{expected:?}");
        }
    }

    #[test]
    fn what_cannot_be_done_is_named_as_it_was_written() {
        for (experiment, expected) in [
            (on(Some("loopback"), Some(1.0), None), "--loss 1: "),
            (
                on(Some("loopback"), None, Some("mute 1 at 1s for 1s")),
                "--fault 'mute 1 at 1s for 1s': ",
            ),
            (on(None, Some(101.0), None), "--loss 101: must be from 0"),
            (on(Some("moon"), None, None), "network moon: "),
        ] {
            let error = experiment.network().expect_err(expected).to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
