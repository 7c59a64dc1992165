//! A gateway whose certificate is replaced while it runs.

use redis::{Commands, RedisResult};
use rustix::process::{Pid, Signal, kill_process};
use synod_transport::{Certificate, metrics};

use super::{Gateway, start_all};
use crate::common::{Files, directory, run, wait_until};

#[test]
fn a_gateway_that_was_turned_away_comes_back_with_its_new_key() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    let replicas = start_all(&files);
    let gateway = Gateway::start(&files, &["--deadline-ms", "1000"]);
    let set = || -> RedisResult<()> { gateway.client().set("colour", "blue") };
    wait_until("it does not serve", || set().is_ok());

    let certs = directory.path().join("certs");
    let old = Certificate::read_all(&certs.join("client.pem")).expect("a certificate");
    let list = directory.path().join("certs/revoked.txt");
    std::fs::write(list, old[0].key_fingerprint.to_string()).expect("written");
    kill_process(replicas[&1].id(), Signal::HUP).expect("our child");
    wait_until("it is not turned away", || set().is_err());

    let out = certs.to_str().expect("utf-8");
    let renewed = run(&[
        "certs",
        "--out",
        out,
        "--renew",
        "--only",
        "client",
        "--new-keys",
    ]);
    assert_eq!(renewed.code, Some(0), "{}", renewed.stderr);
    kill_process(Pid::from_child(&gateway.child), Signal::HUP).expect("our child");
    wait_until("it does not come back", || set().is_ok());
    assert!(files.counter(1, metrics::REVOKED_CONNECTIONS) > Some(0));
}
