//! Replicas whose limits are far below the defaults.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;

use synod_node::ClientFile;
use synod_transport::client::SessionError;
use synod_transport::{Client, ClientError};

use crate::common::{Files, directory, synod};

const SEGMENTS: &str = "[storage]\nsegment_bytes = 4194304\n";
const LIMITS: &str = "[limits]\nbatch_bytes_max = 16384\nrequest_bytes_max = 16384\ncommand_bytes_max = 8192\n\
                      window_bytes_max = 32768\nwindow_slots_max = 16\nunsynced_bytes_max = 65536\n";

#[test]
fn it_starts_and_tells_a_client_whose_request_is_too_long() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    files.configure(&format!("{SEGMENTS}{LIMITS}"));
    let replica = files.start(1, true);
    let said = files.client(&["put", "key", &"v".repeat(50_000)]).stderr;
    assert!(said.contains("exceeds a limit of 16384"), "{said}");
    assert_eq!(files.client(&["put", "key", "value"]).code, Some(0));
    assert_eq!(replica.stop(), Some(0));
}

#[tokio::test]
async fn a_client_is_told_however_far_its_own_limit_is_above_that_of_the_replicas() {
    let directory = directory();
    let files = Files::make(directory.path(), 1);
    files.configure(SEGMENTS);
    let _replica = files.start(1, true);
    let config = ClientFile::read(files.client_config()).and_then(|file| file.config());
    let mut config = config.expect("it was written");
    config.request_bytes_max = usize::MAX;
    let client = Client::connect(config).await.expect("it runs");
    let never = client.call(vec![0; 2 << 20].into()).await;
    assert!(matches!(never, Err(ClientError::Submit(_))), "{never:?}");
    let called = tokio::join!(
        client.call("a".into()),
        client.call(vec![0; 1 << 20].into())
    );
    let Err(ClientError::Session(SessionError::OverLimit { limit, .. })) = called.1 else {
        panic!("{called:?}");
    };
    assert_eq!(limit, 512 << 10);
    // Its reply may not have come by then.
    assert!(
        matches!(called.0, Ok(_) | Err(ClientError::Timeout { .. })),
        "{:?}",
        called.0
    );
}

#[test]
fn a_long_value_that_was_open_when_the_limits_were_lowered_is_chosen() {
    let directory = directory();
    let files = Files::make(directory.path(), 3);
    files.configure(SEGMENTS);
    let replicas = [1, 2, 3].map(|id| files.start(id, true));
    let mut client = synod();
    client
        .args(["client", "repl", "--config"])
        .arg(files.client_config());
    let client = client.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
    let mut client = client.expect("it starts");
    let input = client.stdin.as_mut().expect("piped");
    writeln!(input, "put key {}", "v".repeat(250_000)).expect("it reads");
    let mut output = BufReader::new(client.stdout.take().expect("piped")).lines();
    assert_eq!(output.next().expect("a line").expect("text"), "ok");
    // The session is not closed, so no later record says that this value is chosen.
    client.kill().expect("our child");
    client.wait().expect("our child");
    drop(replicas);

    files.configure(&format!("{SEGMENTS}{LIMITS}"));
    let _replicas = [1, 2, 3].map(|id| files.start(id, false));
    let got = files.client(&["get", "key"]);
    assert_eq!(got.stdout.trim().len(), 250_000, "{}", got.stderr);
}
