//! A mistake of one caller does not concern the others who share its connections.

use super::*;

#[tokio::test]
async fn a_run_that_is_empty_or_malformed_is_refused_and_the_client_goes_on() {
    let cluster = Cluster::new(1);
    Echo::spawn(cluster.start(1), leader(1, 1));
    let client = connect(&cluster, 1).await;
    for (run, count) in [(Bytes::new(), 0), (run_of(1, 2, 0), 3)] {
        for refused in [
            client.submit(run.clone(), count),
            client.submit_replicated(run.clone(), count),
            client.submit_queries(run, count),
        ] {
            let said = refused.expect_err("it is no run").to_string();
            assert!(said.contains("a run of"), "{said}");
        }
    }
    client.submit(run_of(1, 2, 0), 2).expect("a run");
    take_all(&client, 2).await;
}

#[tokio::test]
async fn a_client_without_room_for_a_command_is_an_error_and_no_panic() {
    let mut config = Cluster::new(1).client(1);
    config.outstanding_max = 0;
    let refused = Client::connect(config).await.err().expect("it is useless");
    assert!(refused.to_string().contains("outstanding_max"), "{refused}");
}

#[tokio::test]
async fn a_client_that_outlives_its_runtime_fails_instead_of_waiting_for_ever() {
    let cluster = Cluster::new(1);
    Echo::spawn(cluster.start(1), leader(1, 1));
    let config = cluster.client(1);
    let elsewhere = tokio::task::spawn_blocking(move || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().expect("a runtime");
        runtime.block_on(Client::connect(config))
    });
    let client = elsewhere.await.expect("no panic").expect("a session");
    let called = guard("it ends", client.call(Bytes::from_static(b"late"))).await;
    let asked = guard("it ends", client.query(Bytes::from_static(b"late"))).await;
    for failed in [called, asked] {
        let said = failed.expect_err("nothing carries it").to_string();
        assert!(said.contains("its runtime has ended"), "{said}");
    }
}
