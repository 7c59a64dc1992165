//! A gateway whose cluster has no place or no leader for it.

use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Signal, kill_process};

use super::{Gateway, start_all};
use crate::common::{Files, SMALL_SEGMENTS, directory, free_port, synod, wait_for, wait_until};

/// Starts a gateway that won't be ready for now.
fn start_waiting(files: &Files, address: &str, log: &Path) -> Gateway {
    let child = synod()
        .args(["gateway", "--exit-with-parent", "--listen", address])
        .arg("--config")
        .arg(files.client_config())
        .stdin(Stdio::piped())
        .stderr(std::fs::File::create(log).expect("a file"))
        .spawn();
    let child = child.expect("it starts");
    Gateway { child, port: 0 }
}

fn attempts(log: &Path) -> u64 {
    let said = std::fs::read_to_string(log).expect("its log");
    said.matches("waiting for the cluster").count() as u64
}

#[test]
fn a_gateway_that_finds_no_place_pauses_between_its_attempts() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    files.configure("[limits]\nclients_max = 1\n");
    let _replicas = start_all(&files);
    let _first = Gateway::start(&files, &[]);
    let (log, started) = (directory.path().join("second.log"), Instant::now());
    let _second = start_waiting(&files, "127.0.0.1:0", &log);
    wait_until("it does not try again", || attempts(&log) >= 2);
    assert!(attempts(&log) <= 1 + started.elapsed().as_secs());
}

/// What a client sent now would be executed whenever a leader appears.
#[test]
fn nobody_can_connect_to_a_gateway_that_waits_for_its_cluster() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let toml = files.client_toml().replace("= 20000", "= 300");
    std::fs::write(files.client_config(), toml).expect("written");
    let (log, port) = (directory.path().join("gateway.log"), free_port());
    let address = format!("127.0.0.1:{port}");
    let _gateway = start_waiting(&files, &address, &log);
    wait_until("it does not look for the cluster", || attempts(&log) > 0);
    TcpStream::connect(&address).expect_err("nobody listens");
    let _replicas = start_all(&files);
    wait_until("it does not listen", || {
        TcpStream::connect(&address).is_ok()
    });
}

/// Its client would have given up by then.
#[test]
fn a_write_that_has_waited_for_a_session_is_not_sent_after_its_deadline() {
    const DEADLINE: Duration = Duration::from_secs(3);
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replicas = start_all(&files);
    let toml = files.client_toml().replace("= 20000", "= 3000");
    std::fs::write(files.client_config(), toml).expect("written");
    let gateway = Gateway::start(&files, &[]);
    // The first and the ninth connection share a session, which is not open yet.
    let mut clients: Vec<_> = (0..9).map(|_| gateway.client()).collect();
    replicas[&1].stand_still();
    let set = redis::cmd("SET").arg("a").arg(1).get_packed_command();
    for at in [0, 8] {
        clients[at].send_packed_command(&set).expect("sent");
        std::thread::sleep(DEADLINE / 20);
    }
    let mut code_of = |at: usize| {
        let reply = clients[at].recv_response().expect("a reply");
        let error = reply.extract_error().err();
        error.and_then(|error| error.code().map(str::to_owned))
    };
    assert_eq!(code_of(0).as_deref(), Some("CLUSTERDOWN"));
    std::thread::sleep(DEADLINE / 2);
    kill_process(replicas[&1].id(), Signal::CONT).expect("our child");
    assert_eq!(code_of(8).as_deref(), Some("CLUSTERDOWN"));
}

#[test]
fn a_write_that_finds_its_session_full_of_unanswered_ones_is_not_called_uncertain() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replicas = start_all(&files);
    let toml = files.client_toml().replace("= 20000", "= 1000");
    std::fs::write(files.client_config(), toml).expect("written");
    let gateway = Gateway::start(&files, &[]);
    // Every eighth connection has the same session.
    let all: Vec<_> = (0..8 * 64).map(|_| gateway.client()).collect();
    let mut clients: Vec<_> = all.into_iter().step_by(8).collect();
    let mut set = redis::cmd("SET");
    let set = set.arg("a").arg(vec![0_u8; 250_000]).get_packed_command();
    let mut codes = || -> Vec<String> {
        for client in &mut clients {
            client.send_packed_command(&set).expect("sent");
        }
        let replies = clients.iter_mut().map(|client| client.recv_response());
        let errors = replies.filter_map(|reply| reply.expect("a reply").extract_error().err());
        let codes = errors.filter_map(|error| error.code().map(str::to_owned));
        codes.collect()
    };
    wait_until("the session does not open", || codes().len() < 64);
    replicas[&1].stand_still();
    // Five rounds have more than the 64 MiB that a session holds.
    (0..5).for_each(|_| drop(codes()));
    let last = codes();
    kill_process(replicas[&1].id(), Signal::CONT).expect("our child");
    assert_eq!(last, ["CLUSTERDOWN"; 64]);
}

/// After a power cut, the first process to answer may be a stranger at the old address of a replica.
#[test]
fn a_gateway_gives_up_only_if_every_replica_refuses_it() {
    let [directory, elsewhere] = [directory(), directory()];
    let files = Files::make(directory.path(), 3);
    let toml = files.client_toml().replace("= 20000", "= 300");
    std::fs::write(files.client_config(), toml).expect("written");
    let mut strangers = Files::make(elsewhere.path(), 1);
    strangers.ports[0] = files.ports[0];
    strangers.configure(SMALL_SEGMENTS);
    let _stranger = strangers.start(1, true);

    let (log, port) = (directory.path().join("gateway.log"), free_port());
    let address = format!("127.0.0.1:{port}");
    let mut gateway = start_waiting(&files, &address, &log);
    wait_until("it is not refused", || {
        let said = std::fs::read_to_string(&log).expect("its log");
        said.contains("refuses this client")
    });
    let _majority = [2, 3].map(|id| files.start(id, true));
    wait_until("it does not listen", || {
        assert_eq!(gateway.child.try_wait().expect("a status"), None);
        TcpStream::connect(&address).is_ok()
    });

    let alone = files.client_toml();
    let is_other = |line: &&str| line.starts_with("2 = ") || line.starts_with("3 = ");
    let alone: Vec<&str> = alone.lines().filter(|line| !is_other(line)).collect();
    std::fs::write(files.client_config(), alone.join("\n")).expect("written");
    let mut refused = start_waiting(&files, "127.0.0.1:0", &log);
    assert_eq!(wait_for(&mut refused.child, "the gateway"), Some(2));
}
