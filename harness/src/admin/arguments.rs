//! The command line of `synod admin`.

use clap::{Args, Subcommand};
use synod_engine::ids::REPLICAS_MAX;
use synod_process::numbers::count;

use crate::connection::ConnectionArguments;

#[derive(Args)]
#[command(after_help = ADMIN_EXAMPLES)]
pub struct AdminArguments {
    #[command(flatten)]
    pub connection: ConnectionArguments,
    #[command(subcommand)]
    pub command: AdminCommand,
}

#[derive(Subcommand)]
pub enum AdminCommand {
    /// Print the state of every replica; exit code 4 if one does not answer
    Status {
        /// Print every metric instead, one per line: replica ID NAME VALUE UNIT
        #[arg(long, alias = "counters")]
        metrics: bool,
        /// Print one JSON object with the state and all metrics of every replica
        #[arg(long, conflicts_with = "metrics")]
        json: bool,
    },
    /// Move leadership to another replica; clients are redirected, and nothing is lost
    #[command(after_help = TRANSFER_NOTES)]
    Transfer(TransferArguments),
    /// Give a replica a vote that was not there when the cluster began
    #[command(after_help = ADD_NOTES)]
    Add(MemberArguments),
    /// Take the vote of a replica away, whose process then ends by itself
    #[command(after_help = REMOVE_NOTES)]
    Remove(MemberArguments),
    /// Give a new replica a vote, and take that of an old one away then
    #[command(after_help = REMOVE_NOTES)]
    Replace {
        /// The id of the replica that leaves
        #[arg(value_name = "OLD", value_parser = count::<u8>(1..=u64::from(REPLICAS_MAX)))]
        old: u8,
        /// The id of the replica that comes
        #[arg(value_name = "NEW", value_parser = count::<u8>(1..=u64::from(REPLICAS_MAX)))]
        new: u8,
        #[command(flatten)]
        how: ChangeArguments,
    },
    /// Have replicas take a snapshot now, so that their next start has little to read
    Snapshot(SnapshotArguments),
    /// Print how many sessions and connections of clients each replica has
    Sessions {
        /// Print one JSON object
        #[arg(long)]
        json: bool,
    },
}

#[derive(Args)]
pub struct TransferArguments {
    /// The replica that is to lead [default: the fastest of those that keep up]
    #[arg(long, value_name = "ID", value_parser = count::<u8>(1..=u64::from(REPLICAS_MAX)))]
    pub to: Option<u8>,
    /// Only say who would lead, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct SnapshotArguments {
    /// Only these replicas
    #[arg(value_name = "ID", value_parser = count::<u8>(1..=u64::from(REPLICAS_MAX)))]
    pub ids: Vec<u8>,
    /// Wait at most this many seconds for a replica to catch up with the leader, and as long for its snapshot
    #[arg(long, value_name = "S", default_value_t = 600, value_parser = count::<u64>(1..=86_400))]
    pub wait: u64,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Args)]
pub struct MemberArguments {
    /// The id of the replica
    #[arg(value_name = "ID", value_parser = count::<u8>(1..=u64::from(REPLICAS_MAX)))]
    pub replica: u8,
    #[command(flatten)]
    pub how: ChangeArguments,
}

#[derive(Args, Clone, Copy)]
pub struct ChangeArguments {
    /// Only say whether it could be done now, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Wait at most this many seconds, for instance until the replica has caught up
    #[arg(long, value_name = "S", default_value_t = 60, value_parser = count::<u64>(1..=86_400))]
    pub wait: u64,
    /// Print one JSON object
    #[arg(long)]
    pub json: bool,
}

const ADMIN_EXAMPLES: &str = "\
Examples:\n\
\x20 synod admin --config client.toml status              who leads, and how far each replica is\n\
\x20 synod admin --config client.toml status --metrics    everything that the replicas count\n\
\x20 synod admin --config client.toml transfer            before the leader's machine is restarted, for instance\n\
\x20 synod admin --config client.toml transfer --to 2\n\
\x20 synod admin --config client.toml add 4               a replica that runs already gets a vote\n\
\x20 synod admin --config client.toml replace 1 4         the same, and replica 1 loses its own\n\
\x20 synod admin --config client.toml snapshot 2          before replica 2 is restarted, for instance\n\
\n\
`synod client` reads and writes what the cluster stores. `synod cluster` works on machines, by ssh.\n\
Exit codes: 0 done, 1 leadership did not move, 2 wrong usage, configuration or certificate, 4 the cluster did not answer.";

const ADD_NOTES: &str = "\
The replica has to run, with an id that no other one has:\n\
\x20 synod certs --out certs --add replica:4\n\
\x20 replica-4.toml: as the others, with replica = 4, founders = 3 and itself in [peers]\n\
\x20 synod replica --config replica-4.toml --init\n\
Its [peers] list every member. With an id that a founder had before, it takes --readmit instead of --init.\n\
It fetches what the others have, and has no vote until this command adds it. The others learn of it by themselves, and tell the\n\
clients. List it in client.toml as well, so that a client finds the cluster when none of the first replicas is left.";

const REMOVE_NOTES: &str = "\
To replace a machine, add the new replica first and remove the old one then. The leader hands over before it is removed. A\n\
replica is only removed if enough of the others are connected and can write. What is done already is skipped, so\n\
`replace` can be repeated, and only removes OLD if NEW is a member.";

const TRANSFER_NOTES: &str = "\
The leader stops taking in commands, finishes those that it has, and lets the other replica take over, which takes some\n\
milliseconds. If that one does not lead within an election timeout, the leader goes on. A leader that is ended by SIGTERM hands\n\
over by itself. To keep leadership at one replica, set preferred_leader in every replica.toml.";
