//! Where a cluster is and who we are: `client.toml` and the flags that go with it.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use synod_engine::ids::ReplicaId;
use synod_node::certificates::{Certificates, parse_cluster};
use synod_node::client_file::{
    ClientFile, DEADLINE_MS_DEFAULT, client_config, replica_id, replicas,
};
use synod_node::leadership::with_added_members;
use synod_process::failure::usage;
use synod_process::numbers::count;
use synod_transport::{Address, ClientConfig};

/// Where the cluster is, and who asks.
#[derive(Args)]
pub struct ConnectionArguments {
    /// The file that says where the cluster is and which certificate to use; the flags below override it
    #[arg(long, global = true, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// The certificate of the CA
    #[arg(long, global = true, value_name = "FILE")]
    pub ca: Option<PathBuf>,
    /// The certificate of this client
    #[arg(long, global = true, value_name = "FILE")]
    pub cert: Option<PathBuf>,
    /// The private key of this client
    // `client get KEY` has a `key` as well.
    #[arg(id = "private_key", long = "key", global = true, value_name = "FILE")]
    pub key: Option<PathBuf>,
    /// The cluster id in hexadecimal
    #[arg(long, global = true, value_name = "HEX")]
    pub cluster: Option<String>,
    /// A replica, as ID=HOST:PORT with an address or a name; once per replica
    #[arg(long = "replica", global = true, value_name = "ID=ADDR")]
    pub replicas: Vec<String>,
    /// Give up on a command after this many milliseconds [default: 10000]
    #[arg(long, global = true, value_name = "MS", value_parser = count::<u64>(1..=86_400_000))]
    pub deadline_ms: Option<u64>,
}

/// Runs what talks to the cluster, on this thread.
pub fn block_on(work: impl Future<Output = anyhow::Result<()>>) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .context("no runtime")?;
    runtime.block_on(work)
}

/// Like [`resolve`], for commands that contact each replica: a file may be older than some members. Flags name exactly those that are meant.
pub async fn resolve_members(arguments: &ConnectionArguments) -> anyhow::Result<ClientConfig> {
    let config = resolve(arguments)?;
    match arguments.replicas.is_empty() {
        true => with_added_members(config).await,
        false => Ok(config),
    }
}

/// Puts file and flags together; a flag wins.
pub fn resolve(arguments: &ConnectionArguments) -> anyhow::Result<ClientConfig> {
    resolve_with_files(arguments).map(|(config, _)| config)
}

/// Like [`resolve`], and tells from which files the certificates were read.
pub fn resolve_with_files(
    arguments: &ConnectionArguments,
) -> anyhow::Result<(ClientConfig, Certificates)> {
    let file = arguments.config.as_deref().map(ClientFile::load);
    let file = file.transpose()?;
    let certificates = certificates_of(arguments, file.as_ref())?;
    let cluster = arguments
        .cluster
        .as_ref()
        .or(file.as_ref().map(|file| &file.cluster))
        .ok_or_else(|| usage("--cluster is missing; give it, or a file with --config"))?;
    let replicas = if arguments.replicas.is_empty() {
        replicas(
            &file
                .as_ref()
                .map(|file| file.replicas.clone())
                .unwrap_or_default(),
        )?
    } else {
        arguments
            .replicas
            .iter()
            .map(|text| replica_flag(text))
            .collect::<anyhow::Result<_>>()?
    };
    if replicas.is_empty() {
        return Err(usage(
            "--replica ID=HOST:PORT is missing; give it, or a file with --config",
        ));
    }
    let of_file = file.as_ref().and_then(|file| file.deadline_ms);
    if arguments.deadline_ms.is_none() && of_file == Some(0) {
        return Err(usage(
            "deadline_ms = 0: must be at least 1, or no command is ever answered in time",
        ));
    }
    let deadline_ms = arguments
        .deadline_ms
        .or(of_file)
        .unwrap_or(DEADLINE_MS_DEFAULT);
    let cluster = parse_cluster(cluster).map_err(usage)?;
    let mut config = client_config(cluster, replicas, certificates.load()?)?;
    config.deadline = Duration::from_millis(deadline_ms);
    Ok((config, certificates))
}

fn certificates_of(
    arguments: &ConnectionArguments,
    file: Option<&ClientFile>,
) -> anyhow::Result<Certificates> {
    let certificates = file.map(|file| &file.certificates);
    let path = |flag: &Option<PathBuf>, name: &str, of_file: Option<&PathBuf>| {
        flag.clone().or_else(|| of_file.cloned()).ok_or_else(|| {
            usage(format!(
                "--{name} is missing; give it, or a file with --config"
            ))
        })
    };
    Ok(Certificates {
        ca: path(&arguments.ca, "ca", certificates.map(|c| &c.ca))?,
        cert: path(&arguments.cert, "cert", certificates.map(|c| &c.cert))?,
        key: path(&arguments.key, "key", certificates.map(|c| &c.key))?,
        revoked: certificates.and_then(|c| c.revoked.clone()),
    })
}

fn replica_flag(text: &str) -> anyhow::Result<(ReplicaId, Address)> {
    let (id, address) = text
        .split_once('=')
        .ok_or_else(|| usage(format!("--replica {text}: expected ID=HOST:PORT")))?;
    let address = address
        .parse()
        .map_err(|error| usage(format!("--replica {text}: {error}")))?;
    Ok((replica_id(id)?, address))
}
