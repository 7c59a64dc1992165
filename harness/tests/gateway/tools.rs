//! Other people's programs at the gateway. They have to be installed: CONTRIBUTING.md says which.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::{Gateway, start_all, write};
use crate::common::{Files, directory, free_port, one_at_a_time, wait_until};

/// Runs a program that has to succeed, and returns what it said.
fn tool(command: &mut Command) -> String {
    let done = command.stdin(Stdio::null()).output();
    let done = done.unwrap_or_else(|error| panic!("{command:?}: {error}: is it installed?"));
    let (said, complained) = (done.stdout, String::from_utf8_lossy(&done.stderr));
    assert!(done.status.success(), "{command:?}: {complained}");
    String::from_utf8_lossy(&said).into_owned()
}

#[test]
#[ignore = "needs redis-cli"]
fn redis_cli_talks_over_tls_with_a_password() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    let file = |name: &str| files.directory.join("certs").join(name);
    let (ca, cert, key) = (file("ca.pem"), file("replica-1.pem"), file("replica-1.key"));
    let password = write(&files, "password", "secret\n");
    let path = |path: &std::path::Path| path.to_str().expect("utf-8").to_owned();
    let gateway = Gateway::start(
        &files,
        &[
            "--password-file",
            &password,
            "--tls-cert",
            &path(&cert),
            "--tls-key",
            &path(&key),
        ],
    );
    let cli = |password: &str, arguments: &[&str]| {
        let mut command = Command::new("redis-cli");
        command.args([
            "-p",
            &gateway.port.to_string(),
            "--tls",
            "--cacert",
            &path(&ca),
        ]);
        command
            .args(["--no-auth-warning", "-a", password])
            .args(arguments);
        tool(&mut command)
    };
    assert_eq!(cli("secret", &["set", "colour", "blue"]), "OK\n");
    assert_eq!(cli("secret", &["-3", "get", "colour"]), "blue\n");
    assert!(cli("wrong", &["get", "colour"]).contains("NOAUTH"));
    for version in ["-tls1_2", "-tls1_3"] {
        let mut command = Command::new("openssl");
        command.args([
            "s_client",
            "-connect",
            &format!("127.0.0.1:{}", gateway.port),
            version,
        ]);
        command.args(["-noservername", "-CAfile", &path(&ca)]);
        let said = tool(&mut command);
        assert!(said.contains("Verify return code: 0 (ok)"), "{said}");
    }
}

#[test]
#[ignore = "needs redis-benchmark"]
fn redis_benchmark_gets_through() {
    let _turn = one_at_a_time();
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let port = gateway.port.to_string();
    for options in [&["-P", "16"][..], &["-P", "1", "-3"]] {
        let mut command = Command::new("redis-benchmark");
        command.args(["-p", &port, "-c", "16", "-n", "5000", "-r", "1000", "--csv"]);
        command
            .args(["-t", "ping_inline,ping_mbulk,set,get,incr,mset"])
            .args(options);
        let said = tool(&mut command);
        println!("{said}");
        assert_eq!(said.lines().count(), 7, "{said}");
    }
}

#[test]
#[ignore = "needs redis-py"]
fn redis_py_gets_what_it_expects() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let mut command = Command::new("python3");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/gateway/client.py");
    command.args([script, &gateway.port.to_string()]);
    assert_eq!(tool(&mut command), "all as expected\n");
}

#[test]
#[ignore = "needs resp-benchmark"]
fn resp_benchmark_gets_through() {
    let _turn = one_at_a_time();
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let mut command = Command::new("resp-benchmark");
    command.args([
        "-p",
        &gateway.port.to_string(),
        "-c",
        "16",
        "-P",
        "10",
        "-s",
        "3",
    ]);
    let said = tool(command.arg("SET {key uniform 1000} {value 64}"));
    println!("{said}");
    assert!(!said.to_lowercase().contains("error"), "{said}");
}

/// The most memory that a process has had, in megabytes.
fn memory_mb(process: &Child) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", process.id()));
    let status = status.expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kilobytes = line.and_then(|line| line.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kilobytes.expect("a number") >> 10
}

#[test]
#[ignore = "takes up to a gigabyte of memory"]
fn hostile_clients_take_bounded_memory_and_others_are_served() {
    let _turn = one_at_a_time();
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let connect = || TcpStream::connect(("127.0.0.1", gateway.port)).expect("a gateway");
    let mut client = gateway.client();
    let value = "x".repeat(200_000);
    redis::cmd("SET")
        .arg("long")
        .arg(&value)
        .query::<()>(&mut client)
        .expect("it is set");
    let before = memory_mb(&gateway.child);

    // Half commands that announce half a terabyte.
    let announced = [&b"*1048576\r\n$536870912\r\n"[..], &[0; 4_000]].concat();
    let mut idle: Vec<TcpStream> = (0..500).map(|_| connect()).collect();
    for stream in &mut idle {
        stream.write_all(&announced).expect("it reads");
    }
    redis::cmd("PING")
        .query::<()>(&mut client)
        .expect("others are served");
    let half = memory_mb(&gateway.child);
    assert!(half < before + 40, "{half} MB after {before}");

    // Clients that ask for ten gigabytes and read nothing.
    let asked = b"get long\r\n".repeat(200);
    let mut slow: Vec<TcpStream> = (0..250).map(|_| connect()).collect();
    for stream in &mut slow {
        stream.write_all(&asked).expect("it reads");
    }
    wait_until("no reply is refused", || {
        let info: String = redis::cmd("INFO")
            .query(&mut client)
            .expect("others are served");
        !info.contains("replies_refused_for_output_bytes:0\r\n")
    });
    let most = memory_mb(&gateway.child);
    println!("{before} MB, {half} MB with half commands, {most} MB with slow readers");
    assert!(most < 1_000, "{most} MB");
    redis::cmd("INCR")
        .arg("n")
        .query::<u64>(&mut client)
        .expect("others are served");
}

/// A server that is killed when dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// What both answer to a line, in one version of the protocol.
fn answer(stream: &mut TcpStream, line: &str) -> String {
    stream
        .write_all(format!("{line}\r\n").as_bytes())
        .expect("it reads");
    let mut answer = vec![0; 64 << 10];
    let length = stream.read(&mut answer).expect("it answers");
    String::from_utf8_lossy(&answer[..length]).into_owned()
}

/// The dialogue that is the same, byte for byte. Each line changes something for those after it.
const LINES: &str = "\
set a 1;get a;get b;set a 2 nx;set a 2 xx get;set b 1 get;mget a b c;getset a x;incr a;set n 41;incr n;incrby n -2;decrby n x
append a yz;strlen a;strlen c;exists a b c a;type a;type c;getrange a 0 1;getrange a -2 -1;getrange c 0 -1;substr a 0 0
expire a 100;ttl a;expire a 200 nx;expire a 200 xx;ttl a;persist a;persist a;ttl a;ttl c;pttl c;expire c 1;getex a ex 100;ttl a
set a 1 keepttl;ttl a;set a 1;ttl a;set a 1 ex 0;set a 1 ex x;set a 1 ex;set a 1 ex 1 px 1;set a 1 nx xx;setex a -1 b;psetex a 0 b
setnx a 2;setnx d 2;msetnx d 1 e 1;msetnx e 1 f 1;mset a;mset a 1 b;getdel f;getdel f;del a b c d e;unlink a;touch a
multi;set a 1;incr a;get a;exec;exec;discard;multi;multi;foo;exec;multi;get;exec;multi;set a b;incr a;get a;exec;watch a;multi;get a;exec
foo;foo bar 'b c';get;get a b;ping;ping x;ping x y;echo x;echo;select 0;client getname;client setname x;client getname;client nonsense
config get save;config get nothing;command info nothing;auth x;auth a b;hello 9;unwatch;decrby n -9223372036854775808;reset";

#[test]
#[ignore = "needs redis-server"]
fn replies_are_those_of_redis_byte_for_byte() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let _replicas = start_all(&files);
    let gateway = Gateway::start(&files, &[]);
    let port = free_port();
    let mut command = Command::new("redis-server");
    command.args(["--port", &port.to_string(), "--save", "", "--dir"]);
    let server = command.arg(directory.path()).stdout(Stdio::null()).spawn();
    let _server = Server(server.expect("redis-server is installed"));
    let connect = |port: u16| {
        let mut stream = None;
        wait_until("nobody listens", || {
            stream = TcpStream::connect(("127.0.0.1", port)).ok();
            stream.is_some()
        });
        let stream = stream.expect("it was waited for");
        stream
            .set_read_timeout(Some(Duration::from_secs(30)))
            .expect("a socket");
        stream
    };
    for hello in ["hello 2", "hello 3"] {
        let (mut own, mut other) = (connect(gateway.port), connect(port));
        for stream in [&mut own, &mut other] {
            answer(stream, hello);
            answer(stream, "del a b c d e f n");
        }
        for line in LINES.split([';', '\n']) {
            let (expected, found) = (answer(&mut other, line), answer(&mut own, line));
            assert_eq!(found, expected, "{hello}, {line}");
        }
    }
}
