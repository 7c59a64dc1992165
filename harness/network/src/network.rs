//! A network as people ask for it: a preset or a file, with what each direction of each link does.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize, Serializer};
use synod_process::failure::{unread, usage};
use synod_process::toml_file;
use toml::Spanned;

use crate::host::Host;
use crate::impairment::Impairment;
use crate::presets;
use crate::quantities::{MegabitsPerSecond, Mtu, Percent};

#[derive(Clone, Debug)]
pub struct Network {
    /// The preset, or the path of the file.
    pub name: String,
    pub mtu: Mtu,
    /// What a host can send to all others together.
    pub interface_rate: Option<MegabitsPerSecond>,
    /// If its impaired links have an interface of their own, what it can send on those.
    pub second_interface_rate: Option<MegabitsPerSecond>,
    /// The file, for those who want to know, and for errors.
    pub text: String,
    /// What every link between replicas loses, whatever the file says.
    loss: Option<Percent>,
    /// Replicas beyond these begin again with the first place.
    places: Option<u8>,
    /// Between replicas, unless `links` says otherwise.
    all: Impairment,
    /// Between clients and replicas.
    clients: Impairment,
    links: BTreeMap<(u8, u8), Link>,
}

#[derive(Clone, Debug)]
struct Link {
    impairment: Impairment,
    /// Where the file names the pair.
    span: Range<usize>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NetworkFile {
    #[serde(default)]
    mtu: Mtu,
    interface_mbit_per_s: Option<MegabitsPerSecond>,
    second_interface_mbit_per_s: Option<MegabitsPerSecond>,
    places: Option<u8>,
    all: Option<Spanned<Impairment>>,
    clients: Option<Spanned<Impairment>>,
    /// `1-3` for both directions, `1>3` for one.
    #[serde(default)]
    links: BTreeMap<Spanned<String>, Spanned<Impairment>>,
}

/// In results by its label.
impl Serialize for Network {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.label())
    }
}

impl Network {
    /// By the name of a preset or of a file. `None` is the loopback interface, which needs no hosts.
    pub fn find(name: &str) -> anyhow::Result<Option<Network>> {
        if name == presets::LOOPBACK {
            return Ok(None);
        }
        if let Some(text) = presets::find(name) {
            return Network::parse(name, text).map(Some);
        }
        if !Path::new(name).is_file() {
            return Err(usage(format!(
                "network {name}: this is neither a preset ({}) nor a file",
                presets::names()
            )));
        }
        let text =
            std::fs::read_to_string(name).map_err(|error| unread(Path::new(name), &error))?;
        Network::parse(name, &text).map(Some)
    }

    fn parse(name: &str, text: &str) -> anyhow::Result<Network> {
        let file: NetworkFile = toml_file::parse(name, text)?;
        let checked = |impairment: Spanned<Impairment>| {
            let inner = *impairment.get_ref();
            let wrong = |why: String| toml_file::mistake(name, text, &impairment.span(), &why);
            inner.check().map(|()| inner).map_err(wrong)
        };
        let table = |impairment: Option<_>| impairment.map(checked).transpose();
        let mut both = BTreeMap::new();
        let mut single = BTreeMap::new();
        for (pair, impairment) in file.links {
            let span = pair.span();
            let wrong = |why: &str| {
                let why = format!("link \"{}\": {why}", pair.get_ref());
                toml_file::mistake(name, text, &span, &why)
            };
            let (from, to, one_way) = read_pair(pair.get_ref()).map_err(wrong)?;
            let link = Link {
                impairment: checked(impairment)?,
                span: span.clone(),
            };
            let known = match one_way {
                true => single.insert((from, to), link),
                false => both.insert((from.min(to), from.max(to)), link),
            };
            if known.is_some() {
                return Err(wrong("is there twice"));
            }
        }
        let mut links = BTreeMap::new();
        for ((from, to), link) in both {
            links.insert((to, from), link.clone());
            links.insert((from, to), link);
        }
        // What is said of one direction is more exact than what is said of both.
        links.extend(single);
        let network = Network {
            name: name.to_owned(),
            mtu: file.mtu,
            interface_rate: file.interface_mbit_per_s,
            second_interface_rate: file.second_interface_mbit_per_s,
            text: text.to_owned(),
            loss: None,
            places: file.places,
            all: table(file.all)?.unwrap_or_default(),
            clients: table(file.clients)?.unwrap_or_default(),
            links,
        };
        if let Some(places) = file.places {
            network.expect(places)?;
        }
        Ok(network)
    }

    /// The same, but every link between replicas loses this share of its packets, each by itself.
    #[must_use]
    pub fn losing(mut self, loss: Percent) -> Network {
        let links = self.links.values_mut().map(|link| &mut link.impairment);
        for impairment in links.chain([&mut self.all]) {
            impairment.loss_percent = loss;
            impairment.loss_burst = None;
        }
        self.loss = Some(loss);
        self
    }

    /// As results name it, such as `5-region, 1 % loss`.
    pub fn label(&self) -> String {
        match self.loss {
            None => self.name.clone(),
            Some(loss) => format!("{}, {} % loss", self.name, loss.get()),
        }
    }

    /// As many replicas as the network was made for.
    pub fn replicas(&self) -> u8 {
        let named = self.links.keys().map(|(from, _)| *from).max().unwrap_or(0);
        self.places.unwrap_or(named.max(3))
    }

    /// Fails if the file names a replica that does not exist.
    pub fn expect(&self, replicas: u8) -> anyhow::Result<()> {
        let known = self.places.unwrap_or(replicas);
        for ((from, to), link) in &self.links {
            if *from.max(to) > known {
                let why = format!("there is no replica {}, only {known}", from.max(to));
                return Err(toml_file::mistake(&self.name, &self.text, &link.span, &why));
            }
        }
        Ok(())
    }

    /// The longest way there and back between replicas, rounded up.
    pub fn round_trip_ms_max(&self, replicas: u8) -> u64 {
        let links = self.between_replicas(replicas);
        let way_ms = links.map(|link| link.delay_ms.get() + link.jitter_ms.get());
        (2.0 * way_ms.fold(0.0, f64::max)).ceil() as u64
    }

    /// How long a packet can wait on every link between replicas. Zero unless all have a limited rate.
    pub fn queue_ms_min(&self, replicas: u8) -> u64 {
        let queues = self.between_replicas(replicas).map(|link| link.queue());
        queues.min().flatten().unwrap_or_default().as_millis() as u64
    }

    fn between_replicas(&self, replicas: u8) -> impl Iterator<Item = Impairment> {
        (1..=replicas)
            .flat_map(move |from| (1..=replicas).map(move |to| (from, to)))
            .filter(|(from, to)| from != to)
            .map(|(from, to)| self.between(Host::Replica(from), Host::Replica(to)))
    }

    /// What packets from one host to another meet.
    pub fn between(&self, from: Host, to: Host) -> Impairment {
        let place = |id: u8| match self.places {
            Some(places) if places > 0 => (id - 1) % places + 1,
            Some(_) | None => id,
        };
        match (from, to) {
            (Host::Observer, _) | (_, Host::Observer) => Impairment::default(),
            (Host::Replica(from), Host::Replica(to)) => {
                let link = self.links.get(&(place(from), place(to)));
                link.map_or(self.all, |link| link.impairment)
            }
            (Host::Client(_), _) | (_, Host::Client(_)) => self.clients,
        }
    }
}

/// The two replicas, and whether only packets from the first to the second are meant.
fn read_pair(text: &str) -> Result<(u8, u8, bool), &'static str> {
    const FORM: &str = "must be two replicas: \"1-3\" for both directions, \"1>3\" for one";
    let one_way = text.contains('>');
    let (from, to) = text.split_once(['-', '>']).ok_or(FORM)?;
    let id = |text: &str| text.parse::<u8>().ok().filter(|id| *id > 0);
    match (id(from), id(to)) {
        (Some(from), Some(to)) if from != to => Ok((from, to, one_way)),
        _ => Err(FORM),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delay(network: &Network, from: u8, to: u8) -> f64 {
        let impairment = network.between(Host::Replica(from), Host::Replica(to));
        impairment.delay_ms.get()
    }

    #[test]
    fn a_file_says_something_of_all_links_of_some_and_of_one_direction() {
        let text = "mtu = 9000\n[all]\ndelay_ms = 5\n[clients]\nloss_percent = 1\n[links]\n\
                    \"3-1\" = { delay_ms = 20 }\n\"1>3\" = { cut = true }\n";
        let network = Network::parse("x", text).expect("valid");
        assert_eq!(network.mtu.get(), 9_000);
        let delays = [(1, 2), (3, 1), (1, 3)].map(|(from, to)| delay(&network, from, to));
        assert_eq!(delays, [5.0, 20.0, 0.0]);
        assert!(network.between(Host::Replica(1), Host::Replica(3)).cut);
        let client = network.between(Host::Client(1), Host::Replica(3));
        assert_eq!(client.loss_percent.get(), 1.0);
        let losing = network.clone().losing(Percent::near(5.0));
        assert_eq!(losing.label(), "x, 5 % loss");
        let losses = [Host::Replica(1), Host::Client(1)].map(|from| {
            let impairment = losing.between(from, Host::Replica(2));
            impairment.loss_percent.get()
        });
        assert_eq!(losses, [5.0, 1.0]);
        assert!(network.between(Host::Observer, Host::Replica(3)).is_none());
    }

    #[test]
    fn every_preset_is_valid_and_serves_any_number_of_replicas() {
        for (name, text) in presets::PRESETS {
            let network = Network::find(name).expect(name).expect("no loopback");
            network.expect(1).expect(name);
            assert!(!presets::summary(text).is_empty(), "{name}");
            for (from, to) in [(1, 2), (3, 9), (14, 15)] {
                assert_eq!(delay(&network, from, to), delay(&network, to, from));
            }
        }
        let regions = Network::find("5-region").expect("valid").expect("hosts");
        assert_eq!(delay(&regions, 1, 5), 115.0);
        assert_eq!(delay(&regions, 6, 10), 115.0);
        assert_eq!(delay(&regions, 1, 6), 0.5, "in the same region");
        assert!(Network::find("loopback").expect("a preset").is_none());
    }

    #[test]
    fn a_mistake_is_named_with_its_line() {
        for (text, expected) in [
            ("mtu = 100\n", "x:1: mtu = 100: must be from 1280 to 65535"),
            (
                "[all]\nloss_percent = 101\n",
                "x:2: loss_percent = 101: must be from 0 to 100",
            ),
            ("[all]\nlost = 1\n", "x:2: unknown field `lost`"),
            ("[all]\nqueue_ms = 1\n", "x:1: queue_ms needs mbit_per_s"),
            (
                "[links]\n\n\"1-1\" = {}\n",
                "x:3: link \"1-1\": must be two replicas",
            ),
            (
                "[links]\n\"1-2\" = {}\n\"2-1\" = {}\n",
                "x:3: link \"2-1\": is there twice",
            ),
        ] {
            let error = Network::parse("x", text).expect_err(text).to_string();
            assert!(error.starts_with(expected), "{error}");
        }
        let network = Network::parse("x", "[links]\n\"1-5\" = {}\n").expect("five replicas");
        let error = network.expect(3).expect_err("only three").to_string();
        assert_eq!(error, "x:2: there is no replica 5, only 3");
        assert!(Network::find("moon").is_err());
    }
}
