//! etcd: Raft, gRPC, a B+tree on disk.

use std::path::Path;

use super::{
    BATCHING, CLIENT_PATH, Cluster, Condition, DURABILITY, Found, Port, STATE_MACHINE, Site,
    TRANSPORT,
};
use crate::program;
use crate::system::{SERVER_NAME, System, TRANSACTION_PUTS_MAX};

pub const SETTINGS: &str =
    "defaults (heartbeat 100 ms, election 1 s, snapshot every 100,000 entries), space quota 8 GiB";
pub const SETTINGS_TUNED: &str = "heartbeat 25 ms, election 250 to 500 ms, space quota 8 GiB";
pub const SETTINGS_BATCHED: &str =
    "default timers, up to 256 puts in a transaction, space quota 8 GiB";
pub const EQUALITY: &[Condition] = &[
    (
        DURABILITY,
        "a quorum has synced before the acknowledgement",
        true,
    ),
    (
        TRANSPORT,
        "HTTP/2 over TCP, plaintext, between servers and to clients",
        false,
    ),
    (
        CLIENT_PATH,
        "etcd-client (gRPC), any server takes writes and forwards them, no sessions: a retried put may run twice",
        false,
    ),
    (
        BATCHING,
        "etcd's own: the entries of a Raft turn share a sync",
        false,
    ),
    (
        STATE_MACHINE,
        "multi-version key-value store, every put a new key, B+tree written every 100 ms",
        false,
    ),
];

/// Bytes that the store may grow to: the default of 2 GiB would stop a long load by an alarm.
const SPACE_QUOTA_BYTES: u64 = 8 << 30;

pub fn find(given: Option<&Path>) -> anyhow::Result<Found> {
    let program = program::executable("etcd", given, System::Etcd.package())?;
    let version = program::version(System::Etcd, &program)?;
    Ok(Found { program, version })
}

/// What a variant sets beyond the others.
fn tuning(system: System) -> Vec<(&'static str, String)> {
    match system {
        // etcd draws between one timeout and two. The first of two followers then acts after 333 ms on average, as Synod's does.
        System::EtcdTuned => vec![
            ("heartbeat-interval", "25".to_owned()),
            ("election-timeout", "250".to_owned()),
        ],
        System::EtcdBatched => vec![("max-txn-ops", TRANSACTION_PUTS_MAX.to_string())],
        _ => Vec::new(),
    }
}

pub fn plan(system: System, found: &Found, site: &Site) -> Cluster {
    let url = |id, port| format!("http://{}", site.address(id, port));
    let cluster: Vec<String> = site
        .ids()
        .map(|id| format!("{SERVER_NAME}{id}={}", url(id, Port::Peer)))
        .collect();
    let cluster = cluster.join(",");
    let members = site
        .ids()
        .map(|id| {
            let data = site.data(id).display().to_string();
            let arguments = [
                ("name", format!("{SERVER_NAME}{id}")),
                ("data-dir", data),
                ("listen-client-urls", url(id, Port::Client)),
                ("advertise-client-urls", url(id, Port::Client)),
                ("listen-peer-urls", url(id, Port::Peer)),
                ("initial-advertise-peer-urls", url(id, Port::Peer)),
                ("initial-cluster", cluster.clone()),
                ("initial-cluster-state", "new".to_owned()),
                ("initial-cluster-token", "synod-compare".to_owned()),
                ("quota-backend-bytes", SPACE_QUOTA_BYTES.to_string()),
                ("logger", "zap".to_owned()),
                ("log-level", "warn".to_owned()),
            ];
            let arguments = arguments
                .into_iter()
                .chain(tuning(system))
                .map(|(name, value)| format!("--{name}={value}"))
                .collect();
            site.member(id, &found.program, arguments)
        })
        .collect();
    Cluster {
        system,
        version: found.version,
        members,
    }
}
