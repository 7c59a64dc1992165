//! The command line of `synod cluster`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::{Deserialize, Serialize};
use synod_node::choices::{BackendChoice, DurabilityChoice, MachineChoice};
use synod_process::numbers::{count, duration};

#[derive(Args)]
#[command(after_help = CLUSTER_EXAMPLES)]
pub struct ClusterArguments {
    /// The file that lists the machines and what each is for
    #[arg(
        long,
        global = true,
        default_value = "cluster.toml",
        value_name = "FILE"
    )]
    pub inventory: PathBuf,
    /// Folder for the state of a started cluster [default: NAME.state beside the inventory]
    #[arg(long, global = true, value_name = "DIR")]
    pub state: Option<PathBuf>,
    /// Print one JSON object to stdout instead of a table
    #[arg(long, global = true)]
    pub json: bool,
    #[command(subcommand)]
    pub command: ClusterCommand,
}

#[derive(Subcommand)]
pub enum ClusterCommand {
    /// Examine every host: ssh, kernel, disk, clock, round trips, ports, limits; exit code 1 if one cannot be used
    Check,
    /// Copy the executable, make and distribute certificates, start the replicas, and wait until one leads
    Up(UpArguments),
    /// Print the state of every replica, as seen by its own host
    Status,
    /// Start one more replica, on a host that the inventory has got since, and give it a vote when it has caught up
    #[command(after_help = ADD_NOTES)]
    Add {
        #[arg(value_name = "HOST")]
        host: String,
        #[command(flatten)]
        change: ChangeArguments,
    },
    /// Take the votes of the replicas of a host away, and remove what the cluster has there
    #[command(after_help = REMOVE_NOTES)]
    Remove {
        #[arg(value_name = "HOST")]
        host: String,
        #[command(flatten)]
        change: ChangeArguments,
    },
    /// Add a replica on one host, and remove those of another one then
    #[command(after_help = REMOVE_NOTES)]
    Replace {
        /// The host that leaves; it may be dead
        #[arg(value_name = "OLD")]
        old: String,
        /// The host that comes
        #[arg(value_name = "NEW")]
        new: String,
        #[command(flatten)]
        change: ChangeArguments,
    },
    /// Kill the replicas of a host with SIGKILL; `leader` stands for the host of the replica that leads
    Kill {
        #[arg(value_name = "HOST")]
        host: String,
    },
    /// Restart the replicas of a host on what its disk holds; running ones are stopped first
    Restart {
        #[arg(value_name = "HOST")]
        host: String,
    },
    /// Drop every packet between two hosts except those of ssh, by nftables on both
    Partition {
        /// One of the two hosts
        #[arg(value_name = "HOST")]
        first: String,
        /// The other one
        #[arg(value_name = "HOST")]
        second: String,
        /// Heal after this time, such as 5s or 500ms, even if this machine is gone by then
        #[arg(long = "for", value_name = "TIME", value_parser = heal_after)]
        duration: Option<Duration>,
    },
    /// Undo every partition
    Heal,
    /// Print the last lines of the replicas' logs
    Logs {
        /// Only those of this host
        #[arg(value_name = "HOST")]
        host: Option<String>,
        /// How many lines of each log
        #[arg(long, default_value_t = 20, value_name = "N", value_parser = count::<u32>(1..=100_000))]
        lines: u32,
    },
    /// Fetch the logs and the configuration of every replica, and the facts about each host
    Collect {
        /// The folder to write to; it must not exist yet
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        /// Fetch the write-ahead logs as well. That of a running replica may end in the middle of a write
        #[arg(long)]
        wal: bool,
    },
    /// Stop every replica and remove from every host what belongs to the cluster, and what killed runs left there
    Down {
        /// Also remove a cluster that was started from elsewhere, or that does not say from where
        #[arg(long)]
        force: bool,
    },
}

#[derive(Args, Clone, Copy)]
pub struct ChangeArguments {
    /// Only say what would be done, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Wait at most this many seconds, for instance until the new replica has caught up
    #[arg(long, value_name = "S", default_value_t = 600, value_parser = count::<u64>(1..=86_400))]
    pub wait: u64,
}

#[derive(Args, Clone, Debug, Serialize, Deserialize)]
pub struct UpArguments {
    /// What the replicas apply the commands to
    #[arg(long, value_enum, default_value = "kv")]
    pub state_machine: MachineChoice,
    /// When a reply may leave
    #[arg(long, value_enum, default_value = "sync")]
    pub durability: DurabilityChoice,
    /// How the disk is written
    #[arg(long, value_enum, default_value = "auto")]
    pub backend: BackendChoice,
    /// Largest UDP payload that path discovery may reach [default: what the interfaces to the other replicas carry]
    #[arg(long, value_name = "BYTES", value_parser = count::<u16>(1_200..=65_535))]
    pub mtu: Option<u16>,
    /// Keep the key of the CA beside the certificates, so that `synod certs` can add and renew some
    #[arg(long)]
    pub keep_ca_key: bool,
}

/// The kernel takes a time of zero for one without an end.
fn heal_after(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        Duration::ZERO => Err("a partition has to last longer than 0s".into()),
        duration => Ok(duration),
    }
}

const ADD_NOTES: &str = "\
The cluster goes on working. Add a [[host]] table with the role \"replica\" at the end of the inventory first. If the command is\n\
interrupted while the replica catches up, repeat it.";

const REMOVE_NOTES: &str = "\
The cluster goes on working, and a leader hands over first. A replica is only removed if enough of the others are connected and\n\
can write. Of a host that cannot be reached only the votes go: delete the cluster's folder there when it is back.\n\
Remove the host from the inventory afterwards.";

const CLUSTER_EXAMPLES: &str = "\
An inventory, cluster.toml:\n\
\x20 port = 7400                                # UDP, one per replica; this is the default. etcd, ZooKeeper and NATS take 3 TCP ports each\n\
\x20 [[host]]\n\
\x20 name = \"a\"\n\
\x20 address = \"10.0.0.1\"                       # where replicas and clients reach it; a name if the address may change\n\
\x20 listen = \"172.17.0.2\"                      # optional: its private address, behind a NAT\n\
\x20 ssh = { user = \"bench\", port = 22, identity = \"~/.ssh/bench\" }   # all of it optional, like address\n\
\x20 roles = [\"replica\", \"client\"]\n\
\x20 data = \"/var/lib/synod\"                    # an existing directory on the disk to use\n\
\x20 cpus = \"0-3\"                               # optional\n\
\x20 interface = \"eth0\"                         # optional\n\
An inventory may consist of this machine alone: connection = \"local\", replicas = 3.\n\
\n\
Examples:\n\
\x20 synod cluster check                        whether every host can be used, and the round trips between them\n\
\x20 synod cluster up                           start it; `synod client` takes cluster.state/client.toml\n\
\x20 synod cluster kill leader                  SIGKILL; `synod cluster restart HOST` brings it back\n\
\x20 synod cluster partition a b --for 5s\n\
\x20 synod cluster replace b d                   host d, new in the inventory, takes the place of b\n\
\x20 synod cluster down                         remove everything from every host\n\
\n\
ssh is that of the system, with your configuration, agent and known hosts. Exit codes: 0 done, 1 a host failed or cannot\n\
be used, 2 wrong usage or inventory.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_lasts_longer_than_no_time() {
        assert_eq!(heal_after("250ms"), Ok(Duration::from_millis(250)));
        for bad in ["", "7", "0s", "-1s"] {
            assert!(heal_after(bad).is_err(), "{bad}");
        }
    }
}
