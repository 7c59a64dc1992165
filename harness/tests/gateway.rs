//! Redis clients in front of a cluster.

mod renewal;
mod tools;
mod waiting;

use std::collections::BTreeMap;
use std::io::Read;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use redis::{Connection, RedisResult};
use synod_linearizability::{Action, Operation, Reply, Returned, check};

use crate::common::{Files, Replica, directory, start_until_ready, synod, wait_until};
use crate::open_files::below_limit;

/// A gateway in front of a cluster; killed when dropped.
struct Gateway {
    child: Child,
    port: u16,
}

impl Gateway {
    fn start(files: &Files, options: &[&str]) -> Gateway {
        Gateway::start_as(synod(), files, options)
    }

    fn start_as(mut command: Command, files: &Files, options: &[&str]) -> Gateway {
        command.args(["gateway", "--exit-with-parent", "--listen", "127.0.0.1:0"]);
        command.arg("--config").arg(files.client_config());
        command.args(options);
        let log = std::fs::File::create(files.directory.join("gateway.log")).expect("a file");
        let (child, line) = start_until_ready(command, log);
        let address = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix("listen="));
        let address: std::net::SocketAddr = address.expect("it is told").parse().expect("one");
        let port = address.port();
        Gateway { child, port }
    }

    fn client(&self) -> Connection {
        let client = redis::Client::open(format!("redis://127.0.0.1:{}/", self.port));
        client
            .expect("an address")
            .get_connection()
            .expect("a gateway")
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn start_all(files: &Files) -> BTreeMap<u8, Replica> {
    let ids = (1..).zip(&files.ports).map(|(id, _)| id);
    ids.map(|id| (id, files.start(id, true))).collect()
}

#[test]
fn a_gateway_refuses_clients_before_they_have_all_its_file_handles() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    let gateway = Gateway::start_as(below_limit("-n 64"), &files, &[]);
    let connect = |_| TcpStream::connect(("127.0.0.1", gateway.port)).expect("it listens");
    let idle: Vec<_> = (0..64).map(connect).collect();
    let (mut last, mut said) = (&idle[63], String::new());
    let patience = Some(Duration::from_secs(60));
    last.set_read_timeout(patience).expect("a socket");
    last.read_to_string(&mut said).expect("it is turned away");
    assert!(said.contains("max number of clients"), "{said}");
}

/// Clients that share few keys, so that their operations meet.
struct Load<'a> {
    gateway: &'a Gateway,
    started: Instant,
    answered: AtomicU64,
    is_over: AtomicBool,
}

impl Load<'_> {
    fn now_ns(&self) -> u64 {
        self.started.elapsed().as_nanos() as u64
    }

    /// One operation after the other over one connection. An error leaves open what has happened.
    fn run(&self, client: u64) -> Vec<Operation> {
        let (mut connection, mut history) = (self.gateway.client(), Vec::new());
        for nth in 0.. {
            if self.is_over.load(Ordering::Relaxed) {
                break;
            }
            let key = format!("key {}", (nth / 3 + client) % 3).into_bytes();
            let value = format!("{client}.{nth}").into_bytes();
            let action = match (nth * 7 + client) % 5 {
                0 | 1 => Action::Get,
                2 => Action::Put { value },
                3 => Action::Delete,
                _ => Action::Cas {
                    expected: last_value(&history, &key),
                    value,
                },
            };
            let invoked_ns = self.now_ns();
            let reply = ask(&mut connection, &key, &action);
            let at_ns = self.now_ns();
            self.answered
                .fetch_add(u64::from(reply.is_ok()), Ordering::Relaxed);
            let is_broken = reply.as_ref().is_err_and(|error| error.is_io_error());
            history.push(Operation {
                client,
                key,
                action,
                invoked_ns,
                returned: reply.ok().map(|reply| Returned { at_ns, reply }),
            });
            if is_broken {
                break;
            }
        }
        history
    }
}

/// What this client knows of a key, so that some of its comparisons hold.
fn last_value(history: &[Operation], key: &[u8]) -> Option<Vec<u8>> {
    let operation = history
        .iter()
        .rev()
        .find(|operation| operation.key == key)?;
    match (&operation.action, &operation.returned.as_ref()?.reply) {
        (_, Reply::Value(value)) => Some(value.clone()),
        (_, Reply::Mismatch(value)) => value.clone(),
        (Action::Put { value } | Action::Cas { value, .. }, Reply::Done) => Some(value.clone()),
        _ => None,
    }
}

fn ask(connection: &mut Connection, key: &[u8], action: &Action) -> RedisResult<Reply> {
    type Found = Option<Vec<u8>>;
    Ok(match action {
        Action::Get => match redis::cmd("GET").arg(key).query::<Found>(connection)? {
            Some(value) => Reply::Value(value),
            None => Reply::NotFound,
        },
        Action::Put { value } => {
            redis::cmd("SET")
                .arg(key)
                .arg(value)
                .query::<()>(connection)?;
            Reply::Done
        }
        Action::Delete => match redis::cmd("DEL").arg(key).query(connection)? {
            0 => Reply::NotFound,
            _ => Reply::Done,
        },
        Action::Cas { expected, value } => {
            let mut command = redis::cmd("SET");
            command.arg(key).arg(value).arg("GET");
            match expected {
                Some(expected) => command.arg("IFEQ").arg(expected),
                None => command.arg("NX"),
            };
            match command.query::<Found>(connection)? {
                found if found == *expected => Reply::Done,
                found => Reply::Mismatch(found),
            }
        }
    })
}

#[test]
fn redis_clients_see_one_store_although_its_leader_is_killed() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let mut replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let load = Load {
        gateway: &gateway,
        started: Instant::now(),
        answered: AtomicU64::new(0),
        is_over: AtomicBool::new(false),
    };
    let answered = || load.answered.load(Ordering::Relaxed);
    let history: Vec<Operation> = std::thread::scope(|scope| {
        let load = &load;
        let clients: Vec<_> = (0..4).map(|id| scope.spawn(move || load.run(id))).collect();
        wait_until("no client gets answers", || answered() > 300);
        drop(replicas.remove(&files.leader()));
        let before = answered();
        wait_until("nobody leads instead", || answered() > before + 300);
        load.is_over.store(true, Ordering::Relaxed);
        let histories = clients.into_iter().map(|client| client.join());
        histories
            .flat_map(|history| history.expect("a history"))
            .collect()
    });
    let verdict = check(&history);
    let checked = verdict.unwrap_or_else(|error| panic!("{error:?}"));
    assert!(checked.operations > 600, "{checked:?}");

    // Counting shows whether anything was executed twice. This connection lives through the next change as well.
    let mut client = gateway.client();
    let count = |client: &mut Connection| redis::cmd("INCR").arg("n").query::<u64>(client);
    for expected in 1..=50 {
        assert_eq!(count(&mut client).expect("a sum"), expected);
        if expected == 25 {
            let moved = files.admin(&["transfer"]);
            assert!(matches!(moved.code, Some(0 | 1)), "{}", moved.stderr);
        }
    }
    let (old, sum): (String, u64) = redis::pipe()
        .atomic()
        .cmd("GETSET")
        .arg("n")
        .arg(7)
        .cmd("INCRBY")
        .arg("n")
        .arg(3)
        .query(&mut client)
        .expect("a transaction");
    assert_eq!((&old[..], sum), ("50", 10));
}

/// An answer that is too long for one query is put together from several.
#[test]
fn a_transaction_is_not_read_in_parts() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let mut client = gateway.client();
    let (mut set, long) = (redis::cmd("SET"), vec![7_u8; 250_000]);
    set.arg("k").arg(&long).exec(&mut client).expect("set");
    let mut gets = redis::pipe();
    for _ in 0..20 {
        gets.cmd("GET").arg("k");
    }
    let values: Vec<Vec<u8>> = gets.query(&mut client).expect("a pipeline");
    assert!(values == vec![long; 20]);
    gets.atomic().exec(&mut client).expect_err("too long");
}

/// Such reads go through the log, where a reply that is too long is dropped.
#[test]
fn a_long_read_is_answered_in_parts_also_if_one_of_its_keys_has_just_ended() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    for consistency in ["quorum", "log", "stale"] {
        let gateway = Gateway::start(&files, &["--consistency", consistency]);
        let (mut client, long) = (gateway.client(), vec![7_u8; 250_000]);
        // After this, stale reads go through the log in any case.
        redis::cmd("WATCH").arg("w").exec(&mut client).expect("OK");
        let mut sets = redis::pipe();
        sets.cmd("SET").arg("k").arg(&long);
        sets.cmd("SET").arg(&["brief", "x", "PX", "1"]);
        sets.exec(&mut client).expect("set");
        std::thread::sleep(std::time::Duration::from_millis(20));
        let mut get = redis::cmd("MGET");
        let values = get.arg(&["k"; 20]).arg("brief").query(&mut client);
        let values: Vec<Option<Vec<u8>>> = values.expect(consistency);
        assert!(values == [vec![Some(long); 20], vec![None]].concat());
    }
}

#[test]
fn a_gateway_refuses_what_would_be_open_to_everybody() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let config = files.client_config();
    let config = config.to_str().expect("utf-8");
    let refused = |options: &[&str]| {
        let arguments = [&["gateway", "--config", config], options].concat();
        let finished = crate::common::run(&arguments);
        assert_eq!(finished.code, Some(2), "{}", finished.stderr);
        finished.complaint().to_owned()
    };
    let complaint = refused(&["--listen", "0.0.0.0:0"]);
    assert!(complaint.contains("--password-file"), "{complaint}");
    let empty = write(&files, "empty", "\n");
    let complaint = refused(&["--password-file", &empty]);
    assert!(complaint.contains("its first line is empty"), "{complaint}");
    let complaint = refused(&["--tls-cert", &empty, "--tls-key", &empty]);
    assert!(complaint.contains("cannot be used for TLS"), "{complaint}");

    // The state machine of this one is a hash.
    let log = files.replica_toml(1).replace("\"kv\"", "\"log\"");
    std::fs::write(files.config(1), log).expect("written");
    let _replica = files.start(1, true);
    let complaint = refused(&["--listen", "127.0.0.1:0"]);
    assert!(
        complaint.contains("is not a key-value store"),
        "{complaint}"
    );
}

fn write(files: &Files, name: &str, text: &str) -> String {
    let path: &Path = &files.directory.join(name);
    std::fs::write(path, text).expect("written");
    path.to_str().expect("utf-8").to_owned()
}
