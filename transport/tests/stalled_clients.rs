//! Which client goes when the replies for all of them take too much memory. Only our own driver knows what a reply keeps.

use bytes::Bytes;
use synod_engine::ids::{ClientId, ReplicaId};
use synod_engine::seams::{Arrival, Network};
use synod_engine::wire::client::ClientMessage;
use synod_transport::{Limits, RawClient, metrics};

use crate::common::{Cluster, Inbox, counter, guard, receive};

/// More than QUIC takes for a client that does not read.
const LONG_BYTES: usize = 24 << 20;
const SHORT_BYTES: usize = 4 << 10;

async fn connect(cluster: &Cluster, inbox: &mut Inbox) -> (RawClient, ClientId) {
    let config = cluster.client(1);
    let (who, address) = (&config.identity, cluster.address(1));
    let connecting = RawClient::connect(who, config.cluster, address, ReplicaId(1));
    let mut raw = guard("connects", connecting).await.expect("connected");
    raw.write(&ClientMessage::Open { token: 1 }.encode()).await;
    let sender = |arrival: &Arrival| match arrival {
        Arrival::Client { client, .. } => Some(*client),
        _ => None,
    };
    let arrivals = receive(inbox, |all| all.iter().any(|it| sender(it).is_some())).await;
    (raw, arrivals.iter().find_map(sender).expect("it has come"))
}

#[tokio::test]
async fn the_client_that_keeps_the_most_goes_although_more_waits_for_another() {
    let cluster = Cluster::new(1);
    let limits = Limits {
        clients_queue_bytes_max: 2 * LONG_BYTES - 2 * SHORT_BYTES,
        ..Limits::default()
    };
    let (mut network, mut inbox) = cluster.start_with(1, limits).expect("it starts");
    let (mut reader, stalled) = connect(&cluster, &mut inbox).await;
    let (_silent, other) = connect(&cluster, &mut inbox).await;
    let frame = |bytes: usize| {
        let mut frame = vec![0; bytes];
        frame[..4].copy_from_slice(&(bytes as u32 - 4).to_le_bytes());
        Bytes::from(frame)
    };
    // A turn passes on both frames, so the beginning of the long one has left when the short one is read.
    network.reply(stalled, frame(SHORT_BYTES));
    network.reply(stalled, frame(LONG_BYTES));
    guard("a reply", reader.read()).await.expect("a frame");

    let short = frame(SHORT_BYTES);
    for _ in 1..LONG_BYTES / SHORT_BYTES {
        network.reply(other, short.clone());
    }
    assert_eq!(counter(&network, metrics::GATEWAY_SLOW_CLIENTS), 1);
    let is_gone = |arrival: &Arrival| matches!(arrival, Arrival::ClientGone { .. });
    let arrivals = receive(&mut inbox, |all| all.iter().any(is_gone)).await;
    assert!(arrivals.contains(&Arrival::ClientGone { client: stalled }));
}
