//! Redis: one server, a log of commands, its own text protocol.

use std::path::Path;

use super::{
    BATCHING, CLIENT_PATH, Cluster, Condition, DURABILITY, Found, Port, STATE_MACHINE, Site,
    TRANSPORT,
};
use crate::program;
use crate::system::System;

pub const SETTINGS: &str = "one server, no replication; appendonly yes, appendfsync always, no snapshots; else defaults, by which it rewrites its log when that has doubled";
pub const EQUALITY: &[Condition] = &[
    (
        DURABILITY,
        "one server, no replication: synced to its only disk before the acknowledgement",
        false,
    ),
    (
        TRANSPORT,
        "TCP, plaintext, to clients; there is nobody else",
        false,
    ),
    (
        CLIENT_PATH,
        "a pipeline for each client, no sessions: a repeated SET may run twice",
        false,
    ),
    (
        BATCHING,
        "Redis' own: all commands that a turn of its loop reads share a write and a sync",
        false,
    ),
    (
        STATE_MACHINE,
        "strings in memory, 100,000 keys that are written again and again",
        false,
    ),
];

pub fn find(given: Option<&Path>) -> anyhow::Result<Found> {
    let program = program::executable("redis-server", given, System::Redis.package())?;
    let version = program::version(System::Redis, &program)?;
    Ok(Found { program, version })
}

/// However many servers others have.
pub fn plan(found: &Found, site: &Site) -> Cluster {
    let address = site.address(1, Port::Client);
    let arguments = [
        ("bind", address.ip().to_string()),
        ("port", address.port().to_string()),
        // Nothing else is on this machine to be protected.
        ("protected-mode", "no".to_owned()),
        ("dir", site.data(1).display().to_string()),
        ("save", String::new()),
        ("appendonly", "yes".to_owned()),
        ("appendfsync", "always".to_owned()),
    ];
    let arguments = arguments.into_iter();
    let arguments = arguments.flat_map(|(name, value)| [format!("--{name}"), value]);
    Cluster {
        system: System::Redis,
        version: found.version,
        members: vec![site.member(1, &found.program, arguments.collect())],
    }
}
