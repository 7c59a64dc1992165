//! `synod gateway`: the key-value store of a cluster for Redis clients.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use synod_gateway::{CONNECTIONS_MAX, Options, TlsFiles};
use synod_node::choices::Consistency;
use synod_node::stop::stop_requested;
use synod_process::log::Format;
use synod_process::numbers::count;

use crate::connection::{self, ConnectionArguments};

#[derive(Args)]
#[command(
    after_help = GATEWAY_EXAMPLES
)]
pub struct GatewayArguments {
    #[command(flatten)]
    connection: ConnectionArguments,
    /// Where Redis clients connect to
    #[arg(long, default_value = "127.0.0.1:6379", value_name = "ADDR")]
    listen: SocketAddr,
    /// How to read; except with `stale`, everything that was written before is seen
    #[arg(long, value_enum, default_value_t = Consistency::Quorum)]
    consistency: Consistency,
    /// A file whose first line is the password that clients have to give
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Speak TLS with this certificate, and those between it and its CA
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Let only clients in that have a certificate of this CA
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_client_ca: Option<PathBuf>,
    /// Listen beyond this machine without a password and without certificates
    #[arg(long)]
    open: bool,
    /// Clients at the same time; more are refused
    #[arg(long, default_value_t = 10_000, value_name = "N", value_parser = count::<usize>(1..=CONNECTIONS_MAX as u64))]
    connections_max: usize,
    /// How the log on stderr is written
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t = Format::Text)]
    pub log_format: Format,
    /// End when stdin closes, for tests
    #[arg(long, hide = true)]
    exit_with_parent: bool,
}

pub fn run(arguments: GatewayArguments) -> anyhow::Result<()> {
    let (cluster, certificates) = connection::resolve_with_files(&arguments.connection)?;
    let files = arguments.tls_cert.zip(arguments.tls_key);
    let options = Options {
        cluster,
        certificates,
        reads: arguments.consistency,
        listen: arguments.listen,
        tls: files.map(|(cert, key)| TlsFiles {
            cert,
            key,
            client_ca: arguments.tls_client_ca,
        }),
        password_file: arguments.password_file,
        open: arguments.open,
        connections_max: arguments.connections_max,
    };
    connection::block_on(async {
        let stop = stop_requested(arguments.exit_with_parent)?;
        synod_gateway::run(options, stop).await
    })
}

const GATEWAY_EXAMPLES: &str = "\
Examples:\n\
\x20 synod gateway --config client.toml\n\
\x20 redis-cli set colour blue\n\
\x20 synod gateway --config client.toml --listen 0.0.0.0:6380 --password-file password \\\n\
\x20     --tls-cert server.pem --tls-key server.key\n\
\n\
Any number of gateways can serve the same cluster, also one beside each application. Clients notice nothing of a new\n\
leader but a pause. Once it has found one, a gateway prints one line to stdout: ready gateway listen=… tls=…\n\
The certificate for the cluster is read again when its files change, and at SIGHUP; that of --tls-cert only at a start.\n\
`redis-cli info` shows its limits and what has met them; docs/redis.md lists the commands and what differs from Redis.\n\
Exit codes: 0 stopped by SIGTERM or SIGINT, 1 failed, 2 wrong usage, configuration or certificate.";
