//! Clients return to a replica that was away. A ticket spares them the signatures, but gets nobody in whose certificate would not.

use std::time::Duration;

use synod_transport::{Cipher, Client, ClientConfig, Life, Limits, TransportConfig, metrics};

use crate::certificates::{Hands, fingerprint, holder, now, open, revoked};
use crate::common::{Cluster, Inbox, QuicNetwork, counter, guard, identity, start, until};

/// Long enough for more attempts than a client has tickets.
const ABSENCE: Duration = Duration::from_millis(500);

/// A client connects to a replica, which then ends, and starts again with what `meanwhile` returns.
async fn returned(
    client: ClientConfig,
    before: TransportConfig,
    meanwhile: impl FnOnce() -> TransportConfig,
) -> (Client, QuicNetwork, Inbox) {
    let (network, inbox) = start(before).expect("it starts");
    let client = Client::observe(client).expect("a client");
    until("the client is in", || accepted(&network) == 1).await;
    assert_eq!(counter(&network, metrics::HANDSHAKES_RESUMED), 0);
    // The tickets have left before the Hello, and are on their way.
    tokio::time::sleep(Duration::from_millis(50)).await;
    drop(inbox);
    network.close().await;
    tokio::time::sleep(ABSENCE).await;
    let after = meanwhile();
    let restarting = async {
        loop {
            match start(after.clone()) {
                Ok((network, inbox)) => return (client, network, inbox),
                Err(_in_use) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    guard("the port is free", restarting).await
}

fn accepted(network: &QuicNetwork) -> u64 {
    counter(network, metrics::GATEWAY_ACCEPTED)
}

/// Waits for more attempts than a client has tickets, none of which may get in. Returns how many showed a valid ticket.
async fn kept_out(network: &QuicNetwork) -> u64 {
    until("the client tries again and again", || {
        counter(network, metrics::HANDSHAKES_BEGUN) >= 4 || accepted(network) > 0
    })
    .await;
    assert_eq!(accepted(network), 0);
    counter(network, metrics::HANDSHAKES_RESUMED)
}

/// The certificate of this holder now expires in a minute.
fn shorten(cluster: &Cluster, who: &str) {
    let (now, seconds) = (now(), 60);
    let renewed = open(cluster.directory.path()).renew(&holder(who), Life { now, seconds });
    renewed.expect("renewed");
}

#[tokio::test]
async fn a_ticket_outlasts_the_absence_of_its_replica() {
    let cluster = Cluster::new(1);
    let config = || cluster.config(1, Limits::default());
    let (_client, network, _inbox) = returned(cluster.client(1), config(), config).await;
    until("the client is back", || accepted(&network) == 1).await;
    let handshakes = [metrics::HANDSHAKES_BEGUN, metrics::HANDSHAKES_RESUMED];
    let [begun, resumed] = handshakes.map(|metric| counter(&network, metric));
    assert!(resumed >= 1, "none of {begun} handshakes had a ticket");
}

#[tokio::test]
async fn a_client_returns_with_its_certificate_to_a_replica_with_another_cipher() {
    let cluster = Cluster::new(1);
    let with = |cipher| {
        let mut config = cluster.config(1, Limits::default());
        config.identity = config.identity.with_cipher(cipher);
        config
    };
    let (before, after) = (with(Cipher::Aegis), || with(Cipher::AesGcm));
    let (_client, network, _inbox) = returned(cluster.client(1), before, after).await;
    until("the client is back", || accepted(&network) == 1).await;
    if Cipher::Aegis.available() == Cipher::Aegis {
        assert_eq!(counter(&network, metrics::HANDSHAKES_RESUMED), 0);
    }
}

#[tokio::test]
async fn a_ticket_is_void_when_a_certificate_was_revoked() {
    let cluster = Cluster::new(1);
    let directory = cluster.directory.path();
    let config = || cluster.config(1, Limits::default());
    let (_client, network, _inbox) = returned(cluster.client(1), config(), || {
        let list = revoked(directory, &[fingerprint(directory, "client")]);
        let identity = identity(directory, "replica-1").with_revoked(list);
        TransportConfig {
            identity,
            ..config()
        }
    })
    .await;
    assert_eq!(kept_out(&network).await, 0);
}

#[tokio::test]
async fn a_ticket_does_not_outlast_the_certificate_of_the_client() {
    let cluster = Cluster::new(1);
    shorten(&cluster, "client");
    let config = || cluster.config(1, Limits::default());
    let (_client, network, _inbox) = returned(cluster.client(1), config(), || {
        let identity = config().identity.with_clock(Hands::at(now() + 120).clock());
        TransportConfig {
            identity,
            ..config()
        }
    })
    .await;
    assert!(kept_out(&network).await > 0, "no ticket was tried");
}

#[tokio::test]
async fn a_ticket_does_not_outlast_the_certificate_of_the_replica() {
    let cluster = Cluster::new(1);
    shorten(&cluster, "replica:1");
    // The replica's clock stands, and the client's goes on.
    let (stands, hands) = (Hands::at(now()), Hands::at(now()));
    let mut replica = cluster.config(1, Limits::default());
    replica.identity = replica.identity.with_clock(stands.clock());
    let mut client = cluster.client(1);
    client.identity = client.identity.with_clock(hands.clock());
    let (_client, network, _inbox) = returned(client, replica.clone(), || {
        hands.set(now() + 120);
        replica
    })
    .await;
    assert!(kept_out(&network).await > 0, "no ticket was tried");
}
