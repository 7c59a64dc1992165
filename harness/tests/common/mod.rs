//! What the tests of the binary share: running it with a guard against hanging, and a small cluster by hand.

pub mod baselines;
pub mod disturb;
pub mod mount;

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError, mpsc};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitOptions, kill_process, waitpid};
use synod_engine::ids::ClusterId;
use synod_engine::metrics::Metric;
use synod_engine::wire::client::ReplicaStatus;
use synod_node::status::StatusRecord;
use synod_process::ports;
use synod_transport::Identity;

/// Far beyond what any command here takes, also on a loaded machine.
const HANG_GUARD: Duration = Duration::from_secs(120);

/// For tests that measure, or that load the machine: one after the other, since at the same time they would only measure each
/// other. All the rest mostly waits for something, and needs no turn.
pub fn one_at_a_time() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs the clients of a test that are no processes of their own.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(work)
}

/// A directory on the disk that the build is on, since /tmp may be in memory.
pub fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("the target directory takes files")
}

/// A port that the kernel gives to no client while it is not bound.
pub fn free_port() -> u16 {
    ports::free(1).expect("a free port")[0]
}

pub struct Finished {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

impl Finished {
    /// The one line that explains a failure.
    pub fn complaint(&self) -> &str {
        let mut lines = self
            .stderr
            .lines()
            .filter(|line| line.starts_with("synod: "));
        let line = lines
            .next()
            .unwrap_or_else(|| panic!("no complaint: {}", self.stderr));
        assert_eq!(
            lines.next(),
            None,
            "more than one complaint: {}",
            self.stderr
        );
        assert!(!self.stderr.contains("panicked"), "{}", self.stderr);
        line
    }

    /// Whether the machine allows no hosts in a network or no router between them, and the one line says so.
    pub fn lacks_hosts(&self) -> bool {
        let reasons = [
            "this machine does not let you make network namespaces",
            "/dev/net/tun cannot be opened",
        ];
        let lacks =
            self.code == Some(2) && reasons.iter().any(|why| self.complaint().contains(why));
        if lacks {
            // What `eprintln!` writes is hidden if the test passes.
            let test = std::thread::current();
            let (test, why) = (test.name().unwrap_or("a test"), self.complaint());
            let _ = writeln!(std::io::stderr(), "left out: {test}: {why}");
        }
        lacks
    }

    /// Whether all that is wrong with a run is that something came late.
    pub fn is_only_late(&self) -> bool {
        let result = self.json();
        let problems = result["problems"].as_array().expect("a list");
        let late = |problem: &serde_json::Value| {
            let problem = problem.as_str().expect("text");
            problem.starts_with("the rate was not held") || problem.starts_with("the load process")
        };
        !problems.is_empty() && problems.iter().all(late)
    }

    /// For a short measurement, which any pause of the machine can spoil.
    pub fn assert_ok_or_late(&self) {
        let expected = i32::from(self.is_only_late());
        assert_eq!(self.code, Some(expected), "{}", self.stderr);
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.stdout)
            .unwrap_or_else(|error| panic!("{error}: {}\n{}", self.stdout, self.stderr))
    }
}

pub fn synod() -> Command {
    Command::new(env!("CARGO_BIN_EXE_synod"))
}

pub fn run(arguments: &[&str]) -> Finished {
    run_with_input(arguments, "")
}

/// Runs to the end with `input` on stdin.
pub fn run_with_input(arguments: &[&str], input: &str) -> Finished {
    let mut child = synod()
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let mut stdin = child.stdin.take().expect("piped");
    let input = input.to_owned();
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let stdout = collect(child.stdout.take().expect("piped"));
    let stderr = collect(child.stderr.take().expect("piped"));
    let code = wait(&mut child, arguments);
    // A process that ends without reading its input is no error.
    let _ = writer.join();
    Finished {
        code,
        stdout: stdout.join().expect("read"),
        stderr: stderr.join().expect("read"),
    }
}

fn collect(mut from: impl Read + Send + 'static) -> std::thread::JoinHandle<String> {
    std::thread::spawn(move || {
        let mut text = String::new();
        let _ = from.read_to_string(&mut text);
        text
    })
}

/// Waits for the end of a process; returns its exit code.
pub fn wait_for(child: &mut Child, what: &str) -> Option<i32> {
    wait(child, &[what])
}

fn wait(child: &mut Child, what: &[&str]) -> Option<i32> {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait().expect("our child") {
            return status.code();
        }
        if started.elapsed() > HANG_GUARD {
            let _ = child.kill();
            panic!("{what:?} hangs");
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// For runs of `synod run` that are not about the files of the log. Those of the usual size keep the disk busy for seconds.
pub const SMALL_FILES: [&str; 2] = ["--segment-mib", "8"];

/// Each replica fills several segments with zeros when it starts: by default that would be 200 MB.
pub const SMALL_SEGMENTS: &str = "[storage]\nsegment_bytes = 4194304\n";

/// Files of a cluster in a directory, ready to start.
pub struct Files {
    pub directory: PathBuf,
    pub cluster: String,
    pub ports: Vec<u16>,
    _claims: Vec<ports::Claim>,
}

impl Files {
    pub fn make(directory: &Path, replicas: u8) -> Files {
        let certificates = directory.join("certs");
        let finished = run(&[
            "certs",
            "--out",
            certificates.to_str().expect("utf-8"),
            "--replicas",
            &replicas.to_string(),
        ]);
        assert_eq!(finished.code, Some(0), "{}", finished.stderr);
        let cluster = finished.stdout.split('"').nth(1).expect("the id is quoted");
        let claims = ports::claim(usize::from(replicas)).expect("free ports");
        let files = Files {
            directory: directory.to_owned(),
            cluster: cluster.to_owned(),
            ports: claims.iter().map(|claim| claim.port).collect(),
            _claims: claims,
        };
        for id in 1..=replicas {
            let toml = format!("{}{SMALL_SEGMENTS}", files.replica_toml(id));
            std::fs::write(files.config(id), toml).expect("written");
        }
        std::fs::write(files.client_config(), files.client_toml()).expect("written");
        files
    }

    pub fn config(&self, id: u8) -> PathBuf {
        self.directory.join(format!("replica-{id}.toml"))
    }

    pub fn client_config(&self) -> PathBuf {
        self.directory.join("client.toml")
    }

    pub fn data(&self, id: u8) -> PathBuf {
        self.directory.join(format!("data-{id}"))
    }

    fn addresses(&self) -> String {
        let each = self.ports.iter().zip(1..);
        each.map(|(port, id)| format!("{id} = \"127.0.0.1:{port}\"\n"))
            .collect()
    }

    /// The variable `SYNOD_TEST_DRIVER` runs the same tests with another driver of the transport, for example `quinn`.
    pub fn replica_toml(&self, id: u8) -> String {
        let driver = std::env::var("SYNOD_TEST_DRIVER");
        let transport = driver.map(|driver| format!("[transport]\ndriver = \"{driver}\"\n"));
        let transport = transport.unwrap_or_default();
        format!(
            "cluster = \"{}\"\nreplica = {id}\nlisten = \"127.0.0.1:{}\"\ndata = \"data-{id}\"\nstate_machine = \"kv\"\n\
             [peers]\n{}[certificates]\nca = \"certs/ca.pem\"\ncert = \"certs/replica-{id}.pem\"\nkey = \"certs/replica-{id}.key\"\n{transport}",
            self.cluster,
            self.ports[usize::from(id) - 1],
            self.addresses()
        )
    }

    pub fn client_toml(&self) -> String {
        format!(
            "cluster = \"{}\"\ndeadline_ms = 20000\n[replicas]\n{}[certificates]\nca = \"certs/ca.pem\"\ncert = \"certs/client.pem\"\nkey = \"certs/client.key\"\n",
            self.cluster,
            self.addresses()
        )
    }

    /// What the last start of a replica said on stderr.
    pub fn log(&self, id: u8) -> PathBuf {
        self.directory.join(format!("replica-{id}.log"))
    }

    /// Replaces the optional tables in the configuration of every replica.
    pub fn configure(&self, tables: &str) {
        for id in (1..).zip(&self.ports).map(|(id, _)| id) {
            let mut toml = self.replica_toml(id);
            // With `SYNOD_TEST_DRIVER` the file ends in this table, and TOML allows it only once.
            let heading = "[transport]\n";
            let keys = tables.strip_prefix(heading);
            toml += keys.filter(|_| toml.contains(heading)).unwrap_or(tables);
            std::fs::write(self.config(id), toml).expect("written");
        }
    }

    pub fn start(&self, id: u8, init: bool) -> Replica {
        let log = std::fs::File::create(self.log(id)).expect("a file");
        self.start_logging_to(id, init, log)
    }

    pub fn start_logging_to(&self, id: u8, init: bool, log: impl Into<Stdio>) -> Replica {
        self.start_with(id, init, log, |_| {})
    }

    /// `adapt` changes how it is started.
    pub fn start_with(
        &self,
        id: u8,
        init: bool,
        log: impl Into<Stdio>,
        adapt: impl FnOnce(&mut Command),
    ) -> Replica {
        self.start_as(synod(), id, init, log, adapt)
    }

    /// `command` runs the binary, maybe below something else.
    pub fn start_as(
        &self,
        mut command: Command,
        id: u8,
        init: bool,
        log: impl Into<Stdio>,
        adapt: impl FnOnce(&mut Command),
    ) -> Replica {
        let config = self.config(id);
        command.args(["replica", "--exit-with-parent", "--config"]);
        command.arg(config);
        if init {
            command.arg("--init");
        }
        adapt(&mut command);
        Replica {
            child: start_until_ready(command, log).0,
        }
    }

    /// Runs `synod client` with commands on its stdin.
    pub fn repl(&self, input: &str) -> Finished {
        let config = self.client_config();
        let config = config.to_str().expect("utf-8");
        run_with_input(&["client", "--config", config, "repl"], input)
    }

    /// A metric of a replica; `None` if it does not answer.
    pub fn counter(&self, id: u8, metric: &Metric) -> Option<u64> {
        self.status_of(id)?.metrics.get(metric)
    }

    /// `None` if it does not answer. It is asked again, because one pause of the machine may take all the time that it is given.
    pub fn status_of(&self, id: u8) -> Option<ReplicaStatus> {
        (0..3).find_map(|_| self.status().0.remove(&id))
    }

    pub fn cluster_id(&self) -> ClusterId {
        ClusterId(u128::from_str_radix(&self.cluster, 16).expect("hexadecimal"))
    }

    /// Of a client that is no process of its own.
    pub fn client_identity(&self) -> Identity {
        let file = |name: &str| self.directory.join("certs").join(name);
        let identity = Identity::load(&file("ca.pem"), &file("client.pem"), &file("client.key"));
        identity.expect("an identity")
    }

    /// What a replica said at its start that it may hold.
    pub fn budget_bytes(&self, id: u8) -> u64 {
        self.budget_line_bytes(id, "engine")
    }

    /// The figure in the line of that budget that begins with `name`.
    pub fn budget_line_bytes(&self, id: u8, name: &str) -> u64 {
        let start = format!("budget: {name} ");
        let log = std::fs::read_to_string(self.log(id)).expect("a log");
        let line = log.lines().find(|line| line.contains(&start));
        let sum = line.and_then(|line| line.split(" = ").nth(1));
        sum.and_then(|sum| sum.split(' ').next()?.parse().ok())
            .expect("a budget")
    }

    /// What all replicas report about themselves; one that is down is waited for only shortly.
    pub fn status(&self) -> Status {
        let answer = self.admin(&["--deadline-ms", "500", "status", "--json"]);
        let mut answer = answer.json();
        let rows = answer["replicas"].as_array_mut().expect("a list");
        let statuses = rows.iter_mut().map(|row| row["status"].take());
        let statuses = statuses.filter(|status| !status.is_null());
        let record = |status| serde_json::from_value::<StatusRecord>(status).expect("a status");
        let statuses = statuses.map(|status| ReplicaStatus::from(record(status)));
        Status(statuses.map(|status| (status.replica.0, status)).collect())
    }

    /// Waits until somebody leads.
    pub fn leader(&self) -> u8 {
        let mut leader = None;
        wait_until("nobody leads", || {
            let status = self.status();
            let leads = |id: &u8| status.of(*id).is_some_and(|status| status.leading);
            leader = (1..).zip(&self.ports).map(|(id, _)| id).find(leads);
            leader.is_some()
        });
        leader.expect("it was waited for")
    }

    /// Runs `synod client` on this cluster.
    pub fn client(&self, arguments: &[&str]) -> Finished {
        self.run("client", arguments)
    }

    /// Runs `synod admin` on this cluster.
    pub fn admin(&self, arguments: &[&str]) -> Finished {
        self.run("admin", arguments)
    }

    fn run(&self, command: &str, arguments: &[&str]) -> Finished {
        let config = self.client_config();
        let mut all = vec![command, "--config", config.to_str().expect("utf-8")];
        all.extend_from_slice(arguments);
        run(&all)
    }
}

/// Starts what serves until its stdin closes; returns the line that says that it is ready.
pub fn start_until_ready(mut command: Command, log: impl Into<Stdio>) -> (Child, String) {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log)
        .spawn()
        .expect("the binary starts");
    let stdout = child.stdout.take().expect("piped");
    let (sender, receiver) = mpsc::sync_channel(1);
    std::thread::spawn(move || {
        let mut line = String::new();
        let _ = BufReader::new(stdout).read_line(&mut line);
        let _ = sender.send(line);
    });
    let line = receiver.recv_timeout(HANG_GUARD).expect("a ready line");
    assert!(line.starts_with("ready "), "{line}");
    (child, line)
}

/// The status of each replica that answered.
pub struct Status(BTreeMap<u8, ReplicaStatus>);

impl Status {
    pub fn of(&self, id: u8) -> Option<&ReplicaStatus> {
        self.0.get(&id)
    }

    pub fn counter(&self, id: u8, metric: &Metric) -> Option<u64> {
        self.of(id)?.metrics.get(metric)
    }
}

/// Waits for what comes in its own time.
pub fn wait_until(what: &str, mut done: impl FnMut() -> bool) {
    let started = Instant::now();
    while !done() {
        assert!(started.elapsed() < HANG_GUARD, "{what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A running replica; killed when dropped.
pub struct Replica {
    child: Child,
}

impl Replica {
    pub fn id(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    /// SIGSTOP; returns when it has taken effect.
    pub fn stand_still(&self) {
        kill_process(self.id(), Signal::STOP).expect("our child");
        // Its other threads run until one of them has taken the signal.
        waitpid(Some(self.id()), WaitOptions::UNTRACED).expect("our child");
    }

    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().expect("our child").is_some()
    }

    /// Waits until it ends by itself; returns the exit code.
    pub fn ended(mut self) -> Option<i32> {
        wait(&mut self.child, &["replica"])
    }

    /// SIGTERM; returns the exit code.
    pub fn stop(mut self) -> Option<i32> {
        kill_process(self.id(), Signal::TERM).expect("our child");
        wait(&mut self.child, &["replica"])
    }
}

impl Drop for Replica {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
