//! Whether the server of another project is on this machine: asked before its adapter is built, which takes minutes.

use std::path::PathBuf;

use synod_process::failure::NotInstalled;
use synod_records::system::System;

/// Where Debian puts servers, whatever a user's PATH says.
const FOLDERS: [&str; 4] = ["/usr/sbin", "/usr/local/sbin", "/usr/local/bin", "/usr/bin"];
const ZOOKEEPER_JAR: &str = "zookeeper.jar";
const JAR_FOLDERS: [&str; 3] = [
    "/usr/share/java",
    "/usr/share/zookeeper/lib",
    "/usr/share/zookeeper",
];

/// Fails if there is no such server here.
pub fn expect(system: System) -> anyhow::Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::env::split_paths(&path).chain(FOLDERS.map(PathBuf::from));
    let (file, package, folders): (_, _, Vec<PathBuf>) = match system {
        System::Etcd | System::EtcdTuned | System::EtcdBatched => {
            ("etcd", "etcd-server", folders.collect())
        }
        System::Nats | System::NatsDefault => ("nats-server", "nats-server", folders.collect()),
        System::Redis => ("redis-server", "redis-server", folders.collect()),
        System::Zookeeper => (
            ZOOKEEPER_JAR,
            "zookeeper",
            JAR_FOLDERS.map(PathBuf::from).to_vec(),
        ),
        System::Synod | System::RaftRs | System::Openraft | System::Omnipaxos => return Ok(()),
    };
    if folders.iter().any(|folder| folder.join(file).is_file()) {
        return Ok(());
    }
    let name = system.name();
    Err(NotInstalled(format!(
        "{name} is not installed (Debian: apt-get install {package})"
    ))
    .into())
}
