//! Three processes of a baseline, each ended by its own handle.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};

use synod_engine::ids::{ClusterId, ReplicaId};
use synod_engine::wire::client::{ReadMode, ReplicaStatus};
use synod_load::security::Security;
use synod_load::stream_client::{StreamClient, StreamClientConfig};
use synod_process::log::last_line;
use synod_process::ports::{self, Claim};
use synod_transport::client::Arrived;
use synod_transport::{AuthorityKey, Client, ClientConfig, Identity, Role, make_certificates};
use tokio::task::LocalSet;

const CLUSTER: ClusterId = ClusterId(0x5e7);
const REPLICAS: u8 = 3;
/// Neither the lowest nor the highest id, which libraries favour.
const FIRST_LEADER: u8 = 2;
/// Far beyond what anything here takes, also on a loaded machine.
const HANG_GUARD: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// Whether a baseline reads without its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reads {
    Commands,
    Queries,
}

pub struct Cluster {
    binary: PathBuf,
    flags: Vec<String>,
    directory: tempfile::TempDir,
    addresses: Vec<(ReplicaId, SocketAddr)>,
    replicas: BTreeMap<ReplicaId, Process>,
    _claims: Vec<Claim>,
}

struct Process {
    child: Child,
    /// Kept open: nobody reads it after the ready line, and nothing more is printed.
    _stdout: BufReader<ChildStdout>,
}

impl Cluster {
    pub fn start(binary: &Path, flags: &[&str], scratch: &Path) -> Cluster {
        let directory = tempfile::tempdir_in(scratch).expect("the scratch directory takes files");
        let claims = ports::claim(REPLICAS.into()).expect("free ports");
        let sockets = claims
            .iter()
            .map(|claim| SocketAddr::from(([127, 0, 0, 1], claim.port)));
        let addresses: Vec<_> = (1..=REPLICAS).map(ReplicaId).zip(sockets).collect();
        let ids: Vec<ReplicaId> = addresses.iter().map(|(id, _)| *id).collect();
        let certificates = directory.path().join("certificates");
        make_certificates(&certificates, CLUSTER, &ids, AuthorityKey::Discarded)
            .expect("certificates");
        let mut cluster = Cluster {
            binary: binary.to_owned(),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            directory,
            addresses,
            replicas: BTreeMap::new(),
            _claims: claims,
        };
        for id in ids {
            std::fs::write(cluster.config(id), cluster.file(id)).expect("a configuration");
            cluster.launch(id, true);
        }
        cluster
    }

    pub async fn connect(&self) -> Client {
        let config = ClientConfig {
            cluster: CLUSTER,
            replicas: self
                .addresses
                .iter()
                .map(|(id, at)| (*id, (*at).into()))
                .collect(),
            resolver: synod_transport::Resolver::default(),
            identity: self.identity(),
            deadline: HANG_GUARD,
            reads: ReadMode::default(),
            outstanding_max: 64,
            request_bytes_max: synod_transport::client::REQUEST_BYTES_MAX,
            mtu_max: 8_952,
            seed: 7,
        };
        Client::connect(config).await.expect("a session")
    }

    /// Waits until the replica leads that the files name.
    pub async fn first_leader(&self, client: &Client) -> ReplicaId {
        let (started, id) = (Instant::now(), ReplicaId(FIRST_LEADER));
        while !client.status(id).await.is_ok_and(|status| status.leading) {
            assert!(started.elapsed() < HANG_GUARD, "{id} never takes over");
            tokio::time::sleep(POLL).await;
        }
        id
    }

    /// What protects TCP, if the replicas use it.
    pub fn security(&self) -> Option<Security> {
        match self.flags.last().map(String::as_str) {
            Some("tcp") => Some(Security::Plaintext),
            Some("tls") => Some(Security::tls(&self.identity(), Role::Client).expect("TLS")),
            _ => None,
        }
    }

    /// As the clients of a load do it. Returns how many commands were answered, beside as many queries if there are `reads`.
    pub async fn call_over_tcp(&self, security: Security, reads: Reads) -> u64 {
        const COMMANDS: u32 = 100;
        let config = StreamClientConfig {
            cluster: CLUSTER,
            replicas: self.addresses.clone(),
            security,
            deadline: HANG_GUARD,
            outstanding_max: COMMANDS,
            request_bytes_max: synod_transport::client::REQUEST_BYTES_MAX,
            token: 7,
            reads: ReadMode::default(),
        };
        let calls = async {
            let client = StreamClient::connect(config).await.expect("a session");
            let run = [5, 0, 0, 0, b'a', b'b', b'c', b'd', b'e'].repeat(COMMANDS as usize);
            let mut queries = 0;
            if reads == Reads::Queries {
                let run = run.clone().into();
                client.submit_queries(run, COMMANDS).expect("it is open");
                queries = COMMANDS;
            }
            client.submit(run.into(), COMMANDS).expect("it is open");
            let mut answered = 0;
            while answered < u64::from(COMMANDS) || queries > 0 {
                match client.arrived().await.expect("replies") {
                    Arrived::Replies(replies) => answered += u64::from(replies.count),
                    Arrived::Answers(answers) => queries -= answers.count,
                    Arrived::Held { .. } => {}
                }
            }
            client.close().await;
            answered
        };
        LocalSet::new().run_until(calls).await
    }

    fn identity(&self) -> Identity {
        let certificates = self.directory.path().join("certificates");
        let file = |name: &str| certificates.join(name);
        let identity = Identity::load(&file("ca.pem"), &file("client.pem"), &file("client.key"));
        identity.expect("the client's certificate")
    }

    /// SIGKILL.
    pub fn kill(&mut self, id: ReplicaId) {
        let mut process = self.replicas.remove(&id).expect("it runs");
        process.child.kill().expect("killed");
        process.child.wait().expect("reaped");
    }

    pub fn restart(&mut self, id: ReplicaId) {
        self.launch(id, false);
    }

    /// Every replica's status, once all have applied the same slots.
    pub async fn settle(&self, client: &Client) -> Vec<ReplicaStatus> {
        let started = Instant::now();
        loop {
            let mut statuses: Vec<ReplicaStatus> = Vec::new();
            for (id, _) in &self.addresses {
                statuses.extend(client.status(*id).await);
            }
            let first = statuses.first().map(|status| status.applied);
            let equal = statuses.iter().all(|status| Some(status.applied) == first);
            if equal && statuses.len() == self.addresses.len() {
                return statuses;
            }
            assert!(
                started.elapsed() < HANG_GUARD,
                "the replicas never applied the same: {statuses:?}"
            );
            tokio::time::sleep(POLL).await;
        }
    }

    pub fn stop(mut self) {
        let ids: Vec<ReplicaId> = self.replicas.keys().copied().collect();
        ids.into_iter().for_each(|id| self.kill(id));
    }

    fn launch(&mut self, id: ReplicaId, init: bool) {
        let path = self.directory.path().join(format!("replica-{}.log", id.0));
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(&path)
            .expect("a log");
        let mut child = Command::new(&self.binary)
            .arg("--config")
            .arg(self.config(id))
            .arg("--exit-with-parent")
            .args(init.then_some("--init"))
            .args(&self.flags)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .expect("the baseline starts");
        let mut stdout = BufReader::new(child.stdout.take().expect("piped"));
        let mut line = String::new();
        stdout.read_line(&mut line).expect("a line");
        assert!(line.starts_with("ready "), "{id}: {}", last_line(&path));
        let process = Process {
            child,
            _stdout: stdout,
        };
        self.replicas.insert(id, process);
    }

    fn config(&self, id: ReplicaId) -> PathBuf {
        self.directory.path().join(format!("replica-{}.toml", id.0))
    }

    fn file(&self, id: ReplicaId) -> String {
        let n = id.0;
        let (_, listen) = self.addresses[usize::from(n) - 1];
        let peers: String = self
            .addresses
            .iter()
            .map(|(id, address)| format!("{} = \"{address}\"\n", id.0))
            .collect();
        format!(
            "cluster = \"{CLUSTER}\"\nreplica = {n}\nlisten = \"{listen}\"\ndata = \"replica-{n}\"\nseed = {n}\n\
             preferred_leader = {FIRST_LEADER}\n[peers]\n{peers}\
             [certificates]\nca = \"certificates/ca.pem\"\ncert = \"certificates/replica-{n}.pem\"\n\
             key = \"certificates/replica-{n}.key\"\n"
        )
    }
}

/// Whatever panics, no process stays.
impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
