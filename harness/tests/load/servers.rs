//! Servers that people run. Each is started here, alone, and stopped for a second in the middle of a load.

use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::{number, shows};
use crate::common::{directory, free_port, synod, wait_until};

/// Ends with its handle.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn start(program: &str, arguments: &[&str], port: u16) -> Server {
    let server = Command::new(program)
        .args(arguments)
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn();
    let server = Server(server.unwrap_or_else(|error| panic!("{program}: {error}")));
    wait_until("it does not listen", || {
        TcpStream::connect(("127.0.0.1", port)).is_ok()
    });
    server
}

/// Not limited in time: the adapter may have to be built.
fn load(target: &str, out: &Path, flags: &[&str]) -> Value {
    let output = synod()
        .args(["load", target, "--json", "--out"])
        .arg(out)
        .args(flags)
        .stderr(Stdio::inherit())
        .output()
        .expect("the binary starts");
    serde_json::from_slice(&output.stdout).expect("a result")
}

fn peak_and_stall(server: &Server, target: &str, out: &Path, rate: &str) {
    let peak = load(target, out, &["--find-peak", "10ms"]);
    println!(
        "{target}: {} commands/s within 10 ms",
        number(&peak, "/rate_per_s")
    );
    assert!(number(&peak, "/rate_per_s") >= 100.0, "{peak}");
    let id = Pid::from_child(&server.0);
    let stopping = std::thread::spawn(move || {
        std::thread::sleep(Duration::from_secs(6));
        let began = Instant::now();
        kill_process(id, Signal::STOP).expect("our child");
        std::thread::sleep(Duration::from_secs(1));
        kill_process(id, Signal::CONT).expect("our child");
        began.elapsed()
    });
    let result = load(target, out, &["--rate", rate, "--seconds", "10"]);
    let stood_still = stopping.join().expect("the thread that stops it");
    println!(
        "{target}: stopped for {stood_still:?}, p99.9 {} µs",
        number(&result, "/latency_us/p999")
    );
    shows(&result, stood_still).expect("the standstill is in the percentiles");
}

#[test]
#[ignore = "needs redis-server, a quiet machine and two minutes; see CONTRIBUTING.md"]
fn redis_has_a_peak_and_a_stall_of_it_shows() {
    let data = directory();
    let (port, folder) = (free_port(), data.path().to_str().expect("utf-8"));
    let durable = [
        "--appendonly",
        "yes",
        "--appendfsync",
        "always",
        "--save",
        "",
    ];
    let place = ["--port", &port.to_string(), "--dir", folder];
    let server = start("redis-server", &[&place[..], &durable].concat(), port);
    let target = format!("redis://127.0.0.1:{port}");
    peak_and_stall(&server, &target, data.path(), "2000");
}

#[test]
#[ignore = "needs etcd, a quiet machine and some minutes to build its adapter; see CONTRIBUTING.md"]
fn etcd_has_a_peak_and_a_stall_of_it_shows() {
    let data = directory();
    let (port, peer) = (free_port(), free_port());
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let flags = [
        format!("--data-dir={}", data.path().join("etcd").display()),
        format!("--listen-client-urls={}", url(port)),
        format!("--advertise-client-urls={}", url(port)),
        format!("--listen-peer-urls={}", url(peer)),
        format!("--initial-advertise-peer-urls={}", url(peer)),
        format!("--initial-cluster=default={}", url(peer)),
    ];
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    let server = start("etcd", &flags, port);
    peak_and_stall(
        &server,
        &format!("etcd://127.0.0.1:{port}"),
        data.path(),
        "500",
    );
}
