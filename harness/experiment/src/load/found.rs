//! What the system to be loaded says about itself. Whatever keeps it from being loaded is found here, before anything is written.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use synod_engine::ids::ReplicaId;
use synod_engine::wire::client::ReplicaStatus;
use synod_load::redis::look::look;
use synod_node::choices::{Acknowledgement, Consistency, MachineChoice};
use synod_node::client_failure::failed;
use synod_node::client_file::ClientFile;
use synod_node::leadership::with_added_members;
use synod_node::metrics;
use synod_node::status::StatusRecord;
use synod_process::failure::{Unanswered, describe, usage};
use synod_process::progress::Progress;
use synod_records::load_file::{ClusterTarget, RedisTarget, Target as Server};
use synod_records::mix::Mix;
use synod_records::system::{System, Transport};
use synod_records::word::Word;
use synod_transport::Client;

use super::plan::Plan;
use super::target::{Target, sockets};
use crate::cluster::observer::leader_of;
use crate::experiment::{Experiment, Subject};
use crate::system::Programs;
use crate::system::adapter::Adapter;

/// A replica that runs answers well within this.
const STATUS_MAX: Duration = Duration::from_secs(2);
/// How long the servers of others may take to answer a write.
const READY_S: u64 = 10;

/// A system that was there before the load.
pub struct Found {
    pub subject: Subject,
    /// As many as it has, or as were named.
    pub replicas: u8,
    pub state_machine: String,
    pub durability: Word<Acknowledgement>,
    pub clients: Clients,
    /// The queries that each of its replicas had answered by a lease, of those that tell.
    leased: BTreeMap<ReplicaId, u64>,
}

/// Who plays the clients.
#[derive(Clone)]
pub enum Clients {
    /// We do.
    Own {
        server: Server,
        machine: MachineChoice,
    },
    Adapter {
        program: PathBuf,
        /// Of the servers, as the adapter takes them.
        addresses: String,
    },
}

/// The adapter of servers that need one: found, or built, which takes minutes the first time.
pub fn adapter(
    target: &Target,
    programs: Option<&Path>,
    progress: &Progress,
) -> anyhow::Result<Option<PathBuf>> {
    let Target::Servers { system, .. } = target else {
        return Ok(None);
    };
    let programs = Programs::new(programs, &[(*system, Transport::Own)])?;
    programs.find(*system, progress).map(Some)
}

impl Found {
    /// Asks the system. `adapter` is there if the system needs one.
    pub async fn find(plan: &Plan, adapter: Option<PathBuf>) -> anyhow::Result<Found> {
        match (&plan.target, adapter) {
            (Target::Synod(path), _) => Found::cluster(path, plan.replicated).await,
            (Target::Redis { address, user }, _) => {
                Found::redis(RedisTarget {
                    address: address.clone(),
                    user: user.clone(),
                    password_file: plan.password_file.clone(),
                })
                .await
            }
            (Target::Servers { system, addresses }, Some(program)) => {
                let count = u8::try_from(addresses.len()).map_err(usage)?;
                Found::servers(*system, count, sockets(addresses)?, program).await
            }
            (Target::Servers { .. }, None) => anyhow::bail!("these servers need an adapter"),
        }
    }

    async fn cluster(path: &Path, replicated: bool) -> anyhow::Result<Found> {
        let file = client_file(path)?;
        let Answers {
            statuses,
            mut silent,
        } = Answers::of(&file).await?;
        let listed = statuses.len() + silent.len();
        let leader = leader_of(&statuses).and_then(|leader: ReplicaId| statuses.get(&leader));
        let Some(leader) = leader else {
            silent.push("check that a majority of the replicas runs".into());
            let why = silent.join("; ");
            return Err(Unanswered(format!("{}: nobody leads: {why}", path.display())).into());
        };
        let name = StatusRecord::from(leader).state_machine;
        let machine = MachineChoice::of_file(Some(&name)).map_err(|_| {
            usage(format!(
                "{}: the replicas have the state machine `{name}`, whose commands are not known here; `kv` and `log` are",
                path.display()
            ))
        })?;
        // The figures of a cluster that lacks a replica are not those of the whole one.
        silent.insert(0, "as it was found".into());
        let voters = leader.metrics.get(metrics::VOTERS);
        let server = Server::Cluster(ClusterTarget {
            cluster: file.cluster,
            transport: None,
            mtu_max: None,
            replicas: file.replicas,
            certificates: file.certificates,
        });
        Ok(Found {
            subject: subject(System::Synod, "", &silent.join("; ")),
            replicas: voters.unwrap_or(listed as u64) as u8,
            state_machine: name,
            durability: match replicated {
                true => Word::of(Acknowledgement::Replicated),
                false => unknown(),
            },
            clients: Clients::Own { server, machine },
            leased: leased(&statuses),
        })
    }

    /// After a load. A leader without a lease asks a quorum instead, and its clients can't tell.
    pub async fn lacked_lease(&self, plan: &Plan) -> Option<String> {
        let is_by_lease = |mix: &Mix| mix.reads > 0.0 && mix.consistency == Consistency::Lease;
        let Target::Synod(path) = &plan.target else {
            return None;
        };
        if !plan.mix.as_ref().is_some_and(is_by_lease) || self.leased.is_empty() {
            return None;
        }
        let unknown = |why| format!("it is not known whether a lease answered these reads: {why}");
        let asked = async { Answers::of(&client_file(path)?).await };
        match asked.await {
            Ok(after) if has_grown(&self.leased, &leased(&after.statuses)) => None,
            Ok(after) if self.leased.keys().all(|id| after.statuses.contains_key(id)) => Some(
                "no read was answered by a lease, so these are quorum reads: set `lease_ms` on the replicas".into(),
            ),
            Ok(after) => Some(unknown(after.silent.join("; "))),
            Err(error) => Some(unknown(describe(&error))),
        }
    }

    async fn redis(target: RedisTarget) -> anyhow::Result<Found> {
        let found = look(&target).await?;
        Ok(Found {
            subject: subject(System::Redis, &found.version, &found.settings),
            replicas: 1,
            state_machine: "strings".into(),
            durability: found.durability.map_or_else(unknown, Word::of),
            clients: Clients::Own {
                server: Server::Redis(target),
                machine: MachineChoice::Kv,
            },
            leased: BTreeMap::new(),
        })
    }

    async fn servers(
        system: System,
        replicas: u8,
        addresses: String,
        program: PathBuf,
    ) -> anyhow::Result<Found> {
        let adapter = Adapter {
            system,
            program: program.display().to_string(),
            host: None,
        };
        let seconds = READY_S.to_string();
        let flags = ["--addresses", &addresses, "--seconds", &seconds];
        let waited = adapter.ask("wait", &flags).await;
        let version = waited.map_err(|error| {
            let name = system.name();
            Unanswered(format!(
                "{error:#}; check that a majority of the servers of {name} runs, and that all of {addresses} are right"
            ))
        })?;
        Ok(Found {
            subject: subject(system, &version, "as it was found"),
            replicas,
            state_machine: "its own store".into(),
            durability: unknown(),
            clients: Clients::Adapter { program, addresses },
            leased: BTreeMap::new(),
        })
    }

    /// Fails if the system can't be loaded like this.
    pub fn check(&self, plan: &Plan) -> anyhow::Result<()> {
        if plan.replicated && self.subject.system != System::Synod {
            return Err(usage(format!(
                "--replicated: {} has no such acknowledgement; leave it out",
                self.subject.system.name()
            )));
        }
        let (target, reads) = (&plan.target, plan.mix.is_some());
        let chooses = plan
            .mix
            .is_some_and(|mix| mix.consistency != Consistency::Quorum);
        if chooses && self.subject.system == System::Redis {
            return Err(usage(format!(
                "--consistency: {target} reads in its own way; leave out this flag"
            )));
        }
        let system = match &self.clients {
            Clients::Own {
                machine: MachineChoice::Log,
                ..
            } if reads || plan.check_history => {
                return Err(usage(format!(
                    "{target}: its state machine is `log`, which keeps no values: leave out --reads, --keys and --check"
                )));
            }
            // Whatever speaks our protocol, or that of Redis, gets the same clients.
            Clients::Own { .. } => System::Synod,
            Clients::Adapter { .. } if plan.check_history => {
                return Err(usage(format!(
                    "--check: the clients of {} don't write down what they see; those of Synod and Redis do",
                    self.subject.system.name()
                )));
            }
            Clients::Adapter { .. } => self.subject.system,
        };
        let machine = match &self.clients {
            Clients::Own { machine, .. } => *machine,
            Clients::Adapter { .. } => MachineChoice::Kv,
        };
        let experiment = Experiment {
            system,
            state_machine: machine,
            load: plan.load,
            payload_bytes: plan.payload_bytes,
            mix: plan.mix,
            check_history: plan.check_history,
            ..Experiment::default()
        };
        experiment.check_settings()
    }
}

/// What the replicas of a cluster say about themselves.
struct Answers {
    statuses: BTreeMap<ReplicaId, ReplicaStatus>,
    /// A sentence for each of the others.
    silent: Vec<String>,
}

impl Answers {
    async fn of(file: &ClientFile) -> anyhow::Result<Answers> {
        let mut config = with_added_members(file.resolve()?).await?;
        config.deadline = STATUS_MAX;
        let replicas = config.replicas.clone();
        let client = Client::observe(config).map_err(failed)?;
        let (mut statuses, mut silent) = (BTreeMap::new(), Vec::new());
        for (id, address) in &replicas {
            match client.status(*id).await {
                Ok(status) => drop(statuses.insert(*id, status)),
                Err(_) => silent.push(format!("replica {} at {address} does not answer", id.0)),
            }
        }
        client.close().await;
        Ok(Answers { statuses, silent })
    }
}

/// With absolute paths, because the load process gets those of the certificates in a file that lies elsewhere.
fn client_file(path: &Path) -> anyhow::Result<ClientFile> {
    ClientFile::load(&std::path::absolute(path)?)
}

fn leased(statuses: &BTreeMap<ReplicaId, ReplicaStatus>) -> BTreeMap<ReplicaId, u64> {
    let count = |status: &ReplicaStatus| status.metrics.get(metrics::QUERIES_LEASED);
    statuses
        .iter()
        .filter_map(|(id, status)| Some((*id, count(status)?)))
        .collect()
}

/// Whether one of the replicas has counted. One whose count has fallen was restarted, and has counted from zero.
fn has_grown(before: &BTreeMap<ReplicaId, u64>, after: &BTreeMap<ReplicaId, u64>) -> bool {
    let differs = |id, count| before.get(id).is_some_and(|before| before != count);
    after
        .iter()
        .any(|(id, count)| *count > 0 && differs(id, count))
}

fn subject(system: System, version: &str, settings: &str) -> Subject {
    let client = match system {
        System::Synod => "Synod's client library, QUIC with mTLS, exactly-once sessions",
        System::Redis => "a pipeline for each client, plaintext TCP",
        _ => "its client library, plaintext TCP",
    };
    Subject {
        system,
        transport: match system {
            System::Synod => Transport::Quic,
            _ => Transport::Own,
        },
        version: match version {
            "" => "unknown".to_owned(),
            known => known.to_owned(),
        },
        settings: settings.to_owned(),
        client_path: client.to_owned(),
        program: None,
        recipe: None,
    }
}

fn unknown() -> Word<Acknowledgement> {
    Word::from("unknown")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_comes_or_goes_has_not_answered_by_a_lease() {
        let grown = |before: &[(u8, u64)], after: &[(u8, u64)]| {
            let by_id = |counts: &[(u8, u64)]| {
                BTreeMap::from_iter(counts.iter().map(|(id, count)| (ReplicaId(*id), *count)))
            };
            has_grown(&by_id(before), &by_id(after))
        };
        assert!(grown(&[(1, 5), (2, 0)], &[(1, 5), (2, 1)]));
        assert!(!grown(&[(1, 5), (2, 0)], &[(2, 0)]), "it is gone");
        assert!(!grown(&[(2, 0)], &[(1, 5), (2, 0)]), "it is back");
        assert!(!grown(&[(1, 5)], &[(1, 0)]), "it was restarted");
        assert!(grown(&[(1, 5)], &[(1, 3)]), "and has answered since");
    }
}
