//! Runs of many systems under many conditions, interleaved: what `synod compare` and `synod sweep` have in common.

pub mod arguments;
mod check;
mod hashes;
mod network;
mod point;
mod runner;
mod schedule;
mod table;

use clap::ValueEnum;
use serde::{Deserialize, Deserializer, Serialize};
use synod_node::choices::{Acknowledgement, Consistency, MachineChoice};
use synod_records::load_file::Load;
use synod_records::mix::{Keys, Mix};
use synod_records::system::{System, Transport};

use crate::experiment::{CONNECTIONS_DEFAULT, Experiment, RequestedFault, WrittenIn};
use crate::fault::Fault;

pub use point::{Conditions, Point};
pub use runner::{MatrixRunner, SystemsUnderTest};

/// Closed loops, if nothing is said about the load.
pub const OUTSTANDING_DEFAULT: [u32; 3] = [1, 64, 1_024];

/// What is varied, and what all runs share: a `sweep.toml`, in which everything that is left out has a default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Matrix {
    /// What it shows, for people.
    pub title: String,
    pub systems: Vec<System>,
    pub transports: Vec<Transport>,
    pub replicas: Vec<u8>,
    pub payload_bytes: Vec<u32>,
    /// Closed loops.
    pub outstanding: Vec<u32>,
    /// Open loops, in commands per second.
    pub rates: Vec<u64>,
    pub repeat: u32,
    pub seconds: u32,
    pub warmup_s: u32,
    #[serde(deserialize_with = "one_or_several")]
    pub clients: Vec<u32>,
    /// As `synod run --greedy`, for closed loops; 0 for none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub greedy: Vec<u32>,
    /// As `synod run --connections`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// As `synod run --load-processes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_processes: Option<u32>,
    pub durability: Acknowledgement,
    pub state_machine: MachineChoice,
    /// As `synod run --reads`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<Consistency>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keys: Option<Keys>,
    /// As `synod run --network`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss_percent: Option<f64>,
    /// As `synod run --leader`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u8>,
    /// What is done to the cluster in each run, in the words of `synod run --fault`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<Fault>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kill_leader_after_s: Option<u32>,
    /// So that a mistake is named as it stands there.
    #[serde(skip)]
    pub written_in: WrittenIn,
}

impl Default for Matrix {
    fn default() -> Matrix {
        let one = Experiment::default();
        Matrix {
            title: String::new(),
            systems: bundled_systems(),
            transports: vec![one.transport()],
            replicas: vec![one.replicas],
            payload_bytes: vec![one.payload_bytes],
            outstanding: Vec::new(),
            rates: Vec::new(),
            repeat: 5,
            seconds: one.seconds,
            warmup_s: one.warmup_s,
            clients: vec![one.clients()],
            greedy: Vec::new(),
            connections: None,
            load_processes: None,
            durability: one.durability,
            state_machine: one.state_machine,
            reads: None,
            consistency: None,
            keys: None,
            network: None,
            loss_percent: None,
            leader: None,
            faults: Vec::new(),
            kill_leader_after_s: None,
            written_in: WrittenIn::File,
        }
    }
}

impl Matrix {
    /// Without a load, the usual ones.
    #[must_use]
    pub fn with_load(mut self) -> Matrix {
        if self.outstanding.is_empty() && self.rates.is_empty() {
            self.outstanding = OUTSTANDING_DEFAULT.to_vec();
        }
        self
    }

    /// One run; where its files go is for the caller to say.
    pub fn experiment(&self, point: &Point, repeat: u32) -> Experiment {
        let faults = self.faults.iter().cloned();
        let mut faults: Vec<RequestedFault> = faults
            .map(|fault| RequestedFault::new(fault, self.written_in))
            .collect();
        let kill = self.kill_leader_after_s;
        faults.extend(kill.map(|after_s| RequestedFault::kill_leader(after_s, self.written_in)));
        Experiment {
            system: point.system,
            transport: Some(point.transport),
            replicas: point.conditions.replicas,
            payload_bytes: point.conditions.payload_bytes,
            load: point.conditions.load,
            load_processes: self.load_processes.unwrap_or(1),
            seconds: self.seconds,
            warmup_s: self.warmup_s,
            state_machine: self.state_machine,
            mix: Mix::asked_for(self.reads, self.consistency, self.keys),
            durability: self.durability,
            network: self.network.clone(),
            loss_percent: self.loss_percent,
            leader: self.leader,
            faults,
            seed: u64::from(repeat) + 1,
            written_in: self.written_in,
            ..Experiment::default()
        }
    }

    /// All points, those of the same conditions next to each other.
    pub fn points(&self) -> Vec<Point> {
        self.points_by_conditions().concat()
    }

    /// The points that are compared with each other. A point stands only in the first group that has it.
    fn points_by_conditions(&self) -> Vec<Vec<Point>> {
        let mut groups: Vec<Vec<Point>> = Vec::new();
        for conditions in self.conditions() {
            let mut points = Vec::new();
            for (system, transport) in self.systems_under_test() {
                let point = Point {
                    system,
                    transport,
                    conditions: Conditions {
                        replicas: system.servers(conditions.replicas),
                        ..conditions
                    },
                };
                // One server is the same beside clusters of any size.
                if !groups
                    .iter()
                    .flatten()
                    .chain(&points)
                    .any(|known| *known == point)
                {
                    points.push(point);
                }
            }
            groups.push(points);
        }
        groups
    }

    /// Each system over each transport that it has.
    pub fn systems_under_test(&self) -> Vec<(System, Transport)> {
        let mut systems_under_test = Vec::new();
        for system in &self.systems {
            let transports = match system.is_external() {
                true => &[Transport::Own][..],
                false => &self.transports,
            };
            systems_under_test.extend(transports.iter().map(|transport| (*system, *transport)));
        }
        // Users of Synod get QUIC: a comparison over plaintext alone would not show them what they get.
        let product = (System::Synod, Transport::Quic);
        if self.systems.contains(&System::Synod) && !systems_under_test.contains(&product) {
            systems_under_test.push(product);
        }
        systems_under_test
    }

    fn conditions(&self) -> Vec<Conditions> {
        let connections = self.connections.unwrap_or(CONNECTIONS_DEFAULT);
        let greedy: &[u32] = match self.greedy.as_slice() {
            [] => &[0],
            several => several,
        };
        let mut loads: Vec<Load> = Vec::new();
        for clients in &self.clients {
            let closed = self.outstanding.iter();
            let closed = closed.map(|outstanding| Load::closed(*outstanding, *clients));
            let open = self.rates.iter().map(|rate| Load::open(*rate, *clients));
            let loads_of_clients = closed.chain(open).map(|load| load.sharing(connections));
            let beside = |load: Load| {
                greedy
                    .iter()
                    .map(move |commands| load.beside(Some(*commands)))
            };
            for load in loads_of_clients.flat_map(beside) {
                // With fewer commands than clients, the others would have nothing to do.
                if !loads.contains(&load) {
                    loads.push(load);
                }
            }
        }
        let mut conditions = Vec::new();
        for replicas in &self.replicas {
            for payload_bytes in &self.payload_bytes {
                conditions.extend(loads.iter().map(|load| Conditions {
                    replicas: *replicas,
                    payload_bytes: *payload_bytes,
                    load: *load,
                }));
            }
        }
        conditions
    }
}

/// A number or a list of numbers.
fn one_or_several<'d, D: Deserializer<'d>>(deserializer: D) -> Result<Vec<u32>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a number or a list of numbers")]
    enum Given {
        One(u32),
        Several(Vec<u32>),
    }
    Ok(match Given::deserialize(deserializer)? {
        Given::One(one) => vec![one],
        Given::Several(several) => several,
    })
}

/// The systems that a list without an explicit choice means.
pub fn bundled_systems() -> Vec<System> {
    let all = System::value_variants().iter().copied();
    all.filter(|system| !system.is_external()).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use synod_process::toml_file;

    fn matrix() -> Matrix {
        Matrix {
            systems: vec![System::Synod, System::RaftRs, System::Etcd],
            transports: vec![Transport::Tcp],
            outstanding: vec![1, 64],
            ..Matrix::default()
        }
    }

    #[test]
    fn every_system_runs_over_what_it_has_and_the_product_always_takes_part() {
        let labels: Vec<String> = matrix().points()[..4].iter().map(Point::label).collect();
        assert_eq!(
            labels,
            ["synod (tcp)", "raft-rs (tcp)", "etcd", "synod (quic)"]
        );
        assert_eq!(matrix().points().len(), 8);
    }

    #[test]
    fn a_system_of_one_server_runs_once_beside_clusters_of_any_size() {
        let matrix = Matrix {
            systems: vec![System::Synod, System::Redis],
            replicas: vec![3, 5],
            ..matrix()
        };
        let points = matrix.points();
        let lone = points.iter().filter(|point| point.system == System::Redis);
        let lone: Vec<String> = lone.map(|point| point.folder(0)).collect();
        assert_eq!(lone, ["redis-own-n1-128B-c1-1", "redis-own-n1-128B-c64-1"]);
    }

    #[test]
    fn folders_are_different() {
        let points = matrix().points();
        let mut folders: Vec<String> = points
            .iter()
            .flat_map(|point| [point.folder(0), point.folder(1)])
            .collect();
        assert_eq!(folders[0], "synod-tcp-n3-128B-c1-1");
        folders.sort();
        folders.dedup();
        assert_eq!(folders.len(), 16);
        let text = "systems = [\"synod\"]\noutstanding = [256]\nclients = [1, 4]";
        let points = toml::from_str::<Matrix>(text).expect("a matrix").points();
        assert_ne!(points[0].folder(0), points[1].folder(0));
    }

    #[test]
    fn each_number_of_clients_is_a_row_of_its_own() {
        let text = "systems = [\"synod\"]\noutstanding = [1, 256]\nclients = [1, 64, 256]";
        let matrix: Matrix = toml::from_str(text).expect("a matrix");
        let loads: Vec<String> = matrix
            .points()
            .iter()
            .map(|point| point.conditions.load.label())
            .collect();
        let several = "closed loop, 256 outstanding";
        let expected = [
            "closed loop, 1 outstanding, 1 client".to_owned(),
            format!("{several}, 1 client"),
            format!("{several}, 64 clients over 4 connections"),
            format!("{several}, 256 clients over 4 connections"),
        ];
        assert_eq!(loads, expected);
        let one: Matrix = toml::from_str("clients = 4").expect("a matrix");
        assert_eq!(one.clients, [4]);
    }

    #[test]
    fn a_mistake_is_named_as_it_was_written() {
        let mut matrix = Matrix {
            kill_leader_after_s: Some(10),
            ..matrix()
        };
        for (written_in, name) in [
            (WrittenIn::File, "kill_leader_after_s = 10: "),
            (WrittenIn::Flags, "--kill-leader-after 10: "),
        ] {
            matrix.written_in = written_in;
            let error = matrix.check(None).unwrap_err().to_string();
            assert!(error.starts_with(name), "{error}");
        }
    }

    #[test]
    fn an_empty_or_endless_matrix_is_refused() {
        let mut empty = matrix();
        empty.outstanding.clear();
        assert!(empty.check(None).is_err());
        let mut endless = matrix();
        endless.repeat = 10_000;
        assert!(endless.check(None).is_err());
        assert!(matrix().check(None).is_ok());
    }

    #[test]
    fn what_cannot_be_done_is_refused_before_the_first_run() {
        let checked = |network: Option<&str>, loss_percent, fault: &str| {
            let matrix = Matrix {
                network: network.map(str::to_owned),
                loss_percent,
                faults: vec![fault.parse().unwrap()],
                ..matrix()
            };
            matrix.check(None).map_err(|error| error.to_string())
        };
        let (cut, kill) = ("partition 1|2 at 1s for 1s", "kill leader at 1s");
        // The servers of others have links like everybody else.
        for (network, loss_percent, fault) in [
            (None, None, kill),
            (None, Some(1.0), cut),
            (Some("3-az"), None, cut),
            (Some("loopback"), None, kill),
        ] {
            assert_eq!(checked(network, loss_percent, fault), Ok(()));
        }
        for (network, loss_percent, fault, expected) in [
            (Some("loopback"), None, cut, "partition 1|2"),
            (Some("loopback"), Some(1.0), kill, "loss_percent = 1"),
            (Some("moon"), None, kill, "moon"),
            (None, None, "corrupt 1 at 1s", "known to recover"),
        ] {
            let error = checked(network, loss_percent, fault).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn published_matrices_have_enough_runs_of_each() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/published");
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            let matrix: Matrix = toml_file::read(&path).unwrap();
            let checked = matrix.check(None);
            checked.unwrap_or_else(|error| panic!("{}: {error:#}", path.display()));
            assert!(!matrix.title.is_empty(), "{}", path.display());
            assert!(matrix.repeat >= 3, "{}", path.display());
        }
    }

    #[test]
    fn every_scenario_is_a_matrix_that_says_what_it_shows() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios");
        let table = std::fs::read_to_string(folder.join("README.md")).unwrap();
        let mut names = Vec::new();
        for entry in std::fs::read_dir(&folder).unwrap() {
            let path = entry.unwrap().path();
            if path.extension().is_none_or(|extension| extension != "toml") {
                continue;
            }
            let name = path.file_name().unwrap().to_str().unwrap().to_owned();
            let matrix: Matrix = toml_file::read(&path).unwrap();
            matrix
                .check(None)
                .unwrap_or_else(|error| panic!("{name}: {error:#}"));
            assert!(!matrix.title.is_empty(), "{name} has no title");
            let text = std::fs::read_to_string(&path).unwrap();
            let heading: String = text
                .lines()
                .take_while(|line| line.starts_with('#'))
                .collect();
            assert!(
                heading.contains("minutes."),
                "{name}: how long does it take?"
            );
            let runs = matrix.points().len() * matrix.repeat as usize;
            let row = table
                .lines()
                .find(|line| line.contains(&format!("`{name}`")));
            let is_right = row.is_some_and(|row| row.contains(&format!("| {runs} |")));
            assert!(
                is_right,
                "{name}: README.md does not say its {runs} runs: {row:?}"
            );
            names.push(name);
        }
        assert!(names.len() >= 8, "{names:?}");
    }
}
