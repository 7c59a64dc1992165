//! `load.toml`: the configuration of the load process.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use synod_node::certificates::Certificates;
use synod_node::choices::MachineChoice;
use synod_process::progress::{counted, thousands};
use synod_transport::Address;

use crate::mix::Mix;
use crate::surge::Surge;
use crate::system::Transport;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadFile {
    pub state_machine: MachineChoice,
    pub clients: u32,
    pub payload_bytes: u32,
    pub warmup_s: u32,
    pub seconds: u32,
    pub seed: u64,
    /// A command without a reply for this long has failed.
    pub deadline_ms: u64,
    /// Whether the target was there before this load, and may hold what others wrote.
    #[serde(default)]
    pub standing: bool,
    /// Whether an earlier load has given every key of a mix a value.
    #[serde(default)]
    pub filled: bool,
    /// The surge of an open loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub surge: Option<Surge>,
    /// Whether commands are written down for a check of linearizability.
    #[serde(default)]
    pub check_history: bool,
    /// Whether a command counts as acknowledged as soon as every replica holds it.
    #[serde(default)]
    pub replicated: bool,
    /// What the operations are, if they are not all writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mix: Option<Mix>,
    /// Where `latency.hlog` and `timeline.csv` go.
    pub out: PathBuf,
    pub load: Load,
    /// One of several processes that play the clients together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<LoadPart>,
    pub target: Target,
}

/// Who gets the commands.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// Replicas of Synod, or of a library inside its replica process.
    Cluster(ClusterTarget),
    /// A server that speaks the protocol of Redis.
    Redis(RedisTarget),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterTarget {
    pub cluster: String,
    /// How the replicas talk to each other, and so the clients to them; QUIC if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transport: Option<Transport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu_max: Option<u16>,
    pub replicas: BTreeMap<String, Address>,
    pub certificates: Certificates,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RedisTarget {
    pub address: Address,
    /// The user of its access control list; `default` if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The first line is the password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_file: Option<PathBuf>,
}

/// Which of the clients a process plays. It begins when it is told to, by a line on stdin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadPart {
    pub first_client: u32,
    pub clients: u32,
}

impl LoadPart {
    /// The `nth` of so many equal parts of all clients, from 0. It may be empty.
    pub fn of(clients: u32, nth: u32, parts: u32) -> LoadPart {
        let [first_client, end] = [nth, nth + 1].map(|nth| (nth * clients).div_ceil(parts));
        LoadPart {
            first_client,
            clients: end - first_client,
        }
    }
}

/// How commands are offered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
pub enum Load {
    /// A new command for each reply: the system sets the pace.
    Closed {
        /// Commands of all clients together that are under way at any time.
        outstanding: u32,
        /// How many clients there are, each with a session of its own.
        clients: u32,
        /// The connections to each replica that they share. If absent, each client has its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connections: Option<u32>,
        /// The commands under way of one client more, with a connection of its own. Its latency is not counted: what it does
        /// to the others shows in theirs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        greedy: Option<u32>,
    },
    /// Commands on a fixed schedule, whatever the system does.
    Open {
        /// Commands per second of all clients together.
        rate: u64,
        /// How many clients there are, each with a session of its own.
        clients: u32,
        /// The connections to each replica that they share. If absent, each client has its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        connections: Option<u32>,
    },
}

/// One command at a time.
impl Default for Load {
    fn default() -> Load {
        Load::closed(1, 1)
    }
}

impl Load {
    /// A client without a command would only be in the way.
    pub fn closed(outstanding: u32, clients: u32) -> Load {
        Load::Closed {
            outstanding,
            clients: clients.min(outstanding),
            connections: None,
            greedy: None,
        }
    }

    pub fn open(rate: u64, clients: u32) -> Load {
        Load::Open {
            rate,
            clients,
            connections: None,
        }
    }

    /// The same load, whose clients share this many connections to each replica.
    #[must_use]
    pub fn sharing(mut self, shared: u32) -> Load {
        let (Load::Closed {
            clients,
            connections,
            ..
        }
        | Load::Open {
            clients,
            connections,
            ..
        }) = &mut self;
        *connections = (shared < *clients).then_some(shared);
        self
    }

    /// The same load beside one client more that has `outstanding` commands under way, or none.
    #[must_use]
    pub fn beside(mut self, outstanding: Option<u32>) -> Load {
        if let Load::Closed { greedy, .. } = &mut self {
            *greedy = outstanding.filter(|commands| *commands > 0);
        }
        self
    }

    /// The commands under way of a greedy client, if there is one.
    pub fn greedy(&self) -> Option<u32> {
        match self {
            Load::Closed { greedy, .. } => *greedy,
            Load::Open { .. } => None,
        }
    }

    /// Whether the same is offered by as many clients, no matter over how many connections.
    pub fn is_like(&self, other: &Load) -> bool {
        self.sharing(u32::MAX) == other.sharing(u32::MAX)
    }

    /// The connections to each replica.
    pub fn connections(&self) -> u32 {
        let (Load::Closed { connections, .. } | Load::Open { connections, .. }) = self;
        connections.unwrap_or(self.clients())
    }

    pub fn clients(&self) -> u32 {
        let (Load::Closed { clients, .. } | Load::Open { clients, .. }) = self;
        *clients
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Load::Closed { .. } => "closed loop",
            Load::Open { .. } => "open loop",
        }
    }

    /// As tables and reports show it.
    pub fn label(&self) -> String {
        let offered = match self {
            Load::Closed { outstanding, .. } => {
                format!(
                    "closed loop, {} outstanding",
                    thousands(u64::from(*outstanding))
                )
            }
            Load::Open { rate, .. } => format!("open loop, {}/s", thousands(*rate)),
        };
        format!("{offered}, {}", self.clients_label())
    }

    fn greedy_label(&self) -> String {
        self.greedy().map_or_else(String::new, |commands| {
            let commands = thousands(u64::from(commands));
            format!(" beside a greedy one with {commands}")
        })
    }

    /// The clients, and the connections if they share them.
    pub fn clients_label(&self) -> String {
        let clients = counted(u64::from(self.clients()), "client");
        let clients = match self.connections() {
            connections if connections == self.clients() => clients,
            connections => {
                let connections = counted(u64::from(connections), "connection");
                format!("{clients} over {connections}")
            }
        };
        clients + &self.greedy_label()
    }
}
