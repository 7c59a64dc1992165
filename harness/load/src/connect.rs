//! Opens the sessions of a load, many at a time, over as many connections as were asked for.

use std::ops::Range;

use anyhow::Context;
use synod_records::load_file::LoadFile;
use tokio::task::JoinSet;

use crate::client_loop::ClientLoop;
use crate::load_client::LoadClient;

/// Connections and sessions under way at a time. More would only wait for each other.
const CONNECTING_MAX: usize = 64;
const OPENING_MAX: usize = 1_024;

/// The clients with these indices, which are all of them or those of this process.
pub async fn all(file: &LoadFile, indices: Range<u32>) -> anyhow::Result<Vec<ClientLoop>> {
    let here = indices.end - indices.start;
    // Each process has its share of the connections, and one at least.
    let before =
        |client| u64::from(file.load.connections()) * u64::from(client) / u64::from(file.clients);
    let connections = (before(indices.end) - before(indices.start)).max(1) as u32;
    let (first, second) = (indices.start, indices.start + connections.min(here));
    let mut clients = Vec::new();
    let mut connecting = JoinSet::new();
    let one = LoadClient::connect(file, first).await;
    let one = one.with_context(|| format!("client {} cannot connect", first + 1))?;
    clients.push((first, one));
    for index in first + 1..second {
        let (file, beside) = (file.clone(), clients[0].1.beside());
        let client = async move {
            match beside {
                Some(beside) => beside.await,
                None => LoadClient::connect(&file, index).await,
            }
        };
        add(
            &mut clients,
            &mut connecting,
            (index, client),
            CONNECTING_MAX,
        )
        .await?;
    }
    finish(&mut clients, &mut connecting).await?;
    for index in second..indices.end {
        let shared = &clients[((index - first) % connections) as usize].1;
        let client = shared.another().context("these clients share nothing")?;
        add(&mut clients, &mut connecting, (index, client), OPENING_MAX).await?;
    }
    if file.load.greedy().is_some() {
        // As if it were a process of its own.
        let greedy = match clients[0].1.beside() {
            Some(beside) => beside.await,
            None => LoadClient::connect(file, indices.end).await,
        };
        clients.push((
            indices.end,
            greedy.context("the greedy client cannot connect")?,
        ));
    }
    finish(&mut clients, &mut connecting).await?;
    clients.sort_by_key(|(index, _)| *index);
    let clients = clients.into_iter();
    Ok(clients
        .map(|(index, client)| ClientLoop::new(file, index, client))
        .collect())
}

type Connecting = JoinSet<(u32, anyhow::Result<LoadClient>)>;

/// Begins to connect a client, once fewer than `max` others are doing so.
async fn add(
    clients: &mut Vec<(u32, LoadClient)>,
    connecting: &mut Connecting,
    (index, client): (
        u32,
        impl Future<Output = anyhow::Result<LoadClient>> + 'static,
    ),
    max: usize,
) -> anyhow::Result<()> {
    if connecting.len() >= max {
        take(clients, connecting).await?;
    }
    connecting.spawn_local(async move { (index, client.await) });
    Ok(())
}

async fn finish(
    clients: &mut Vec<(u32, LoadClient)>,
    connecting: &mut Connecting,
) -> anyhow::Result<()> {
    while !connecting.is_empty() {
        take(clients, connecting).await?;
    }
    Ok(())
}

async fn take(
    clients: &mut Vec<(u32, LoadClient)>,
    connecting: &mut Connecting,
) -> anyhow::Result<()> {
    if let Some(connected) = connecting.join_next().await {
        let (index, client) = connected.context("a client panicked while it connected")?;
        let client = client.with_context(|| format!("client {} cannot connect", index + 1))?;
        clients.push((index, client));
    }
    Ok(())
}
