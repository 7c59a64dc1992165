//! The command line of `synod run`.

use std::path::PathBuf;

use clap::Args;
use synod_node::choices::{
    Acknowledgement, BackendChoice, CipherChoice, DriverChoice, MachineChoice,
};
use synod_process::failure::usage;
use synod_process::numbers::{count, percent, seconds};
use synod_process::progress::counted;
use synod_records::load_file::Load;
use synod_records::surge::Surge;
use synod_records::system::{Family, System, Transport};
use synod_storage::config::SEGMENT_BYTES_MAX;

use crate::experiment::{
    CONNECTIONS_DEFAULT, Experiment, MixArguments, OUTSTANDING_DEFAULT, RequestedFault, Tuning,
    WrittenIn, ranges,
};
use crate::fault::Fault;
use crate::power::Skipped;

/// A file of this size still takes the longest value.
const SEGMENT_MIB_MIN: u64 = 4;

#[derive(Args)]
#[command(
    after_help = RUN_EXAMPLES
)]
pub struct RunArguments {
    /// Run on the machines listed in this file instead of on this one (see `synod cluster --help`)
    #[arg(long, value_name = "FILE", conflicts_with_all = ["data", "keep_data"])]
    pub inventory: Option<PathBuf>,
    /// How many replicas to start, each as a process of its own
    #[arg(long, default_value_t = Experiment::default().replicas, value_name = "N", value_parser = count::<u8>(ranges::REPLICAS))]
    pub replicas: u8,
    /// Closed loop: commands in flight, summed over all clients [default: 1024]
    #[arg(long, value_name = "N", conflicts_with = "rate", value_parser = count::<u32>(ranges::OUTSTANDING))]
    pub outstanding: Option<u32>,
    /// Open loop: commands per second on a fixed schedule. A command that finds no room within 100 ms is refused and
    /// counted; the run fails if the rate is not held
    #[arg(long, value_name = "PER_S", value_parser = count::<u64>(ranges::RATE))]
    pub rate: Option<u64>,
    /// Overload in the middle of an open loop: 5x@3s+2s offers five times the rate for 2 s, from second 3 of the measured
    /// window on. The rate need not be held then
    #[arg(long, value_name = "Fx@S+S", requires = "rate")]
    pub surge: Option<Surge>,
    /// Client sessions
    #[arg(long, default_value_t = Experiment::default().clients(), value_name = "N", value_parser = count::<u32>(ranges::CLIENTS))]
    pub clients: u32,
    /// Connections to each replica that the clients share, as in a service with many users. With as many as there are clients,
    /// each has its own, as if all were processes of their own [default: 4, or fewer for fewer clients]
    #[arg(long, value_name = "N", value_parser = count::<u32>(ranges::CLIENTS))]
    pub connections: Option<u32>,
    /// Processes on this machine that share the clients and their connections, for a load that one core can't make [default: 1]
    #[arg(long, value_name = "N", value_parser = count::<u32>(ranges::LOAD_PROCESSES))]
    pub load_processes: Option<u32>,
    /// Closed loop: adds a client with this many commands in flight, whose latency is not counted. The throughput includes it,
    /// and the latency shows what it does to the others
    #[arg(long, value_name = "N", conflicts_with = "rate", value_parser = count::<u32>(ranges::OUTSTANDING))]
    pub greedy: Option<u32>,
    /// Bytes per command: 16 to 1048576 for log, 40 to 262144 for kv; each carries a stamp
    #[arg(long, default_value_t = Experiment::default().payload_bytes, value_name = "BYTES", value_parser = count::<u32>(0..=u64::from(u32::MAX)))]
    pub payload: u32,
    #[command(flatten)]
    pub mix: MixArguments,
    /// Length of the measured window, in seconds or as 5m
    #[arg(long, default_value_t = Experiment::default().seconds, value_name = "S", value_parser = seconds::<u32>(ranges::WINDOW_S))]
    pub seconds: u32,
    /// Seconds of load before the measured window
    #[arg(long, default_value_t = Experiment::default().warmup_s, value_name = "S", value_parser = seconds::<u32>(ranges::WARMUP_S))]
    pub warmup: u32,
    /// What the replicas apply the commands to
    #[arg(long, value_enum, default_value_t = Experiment::default().state_machine)]
    pub state_machine: MachineChoice,
    /// Write down when some commands began and ended and what they were answered, and check that this is linearizable:
    /// one of each client at a time, which costs nothing that could be measured. Needs --state-machine kv
    #[arg(long, conflicts_with = "inventory")]
    pub check_history: bool,
    /// A fault to inject, such as `kill leader at 5s` or `partition 1,2|3 at 10s for 5s` (see below); may be repeated
    #[arg(long, value_name = "FAULT")]
    pub fault: Vec<Fault>,
    /// The control for `power-cut`: the disks answer these syncs without doing them: `all`, `directories`, or those of files
    /// whose names begin so, such as `wal-`. The run has to fail
    #[arg(long, value_name = "WHICH", requires = "fault")]
    pub skip_syncs: Option<Skipped>,
    /// Give each process a host of its own in a network: a preset or a file (see `synod network --help`) [default: loopback,
    /// or ethernet if links are to be impaired]
    #[arg(
        long,
        alias = "links",
        value_name = "NAME|FILE",
        conflicts_with = "inventory"
    )]
    pub network: Option<String>,
    /// Packet loss on every link between replicas
    #[arg(long, value_name = "PERCENT", conflicts_with = "inventory", value_parser = percent(100.0))]
    pub loss: Option<f64>,
    /// The replica that leads when the load begins. Between regions, latencies depend on that [default: whichever is elected]
    #[arg(long, value_name = "ID", value_parser = count::<u8>(ranges::REPLICAS))]
    pub leader: Option<u8>,
    /// Same as --fault 'kill leader at Ss': SIGKILL, and a restart one second later
    #[arg(long, value_name = "S", conflicts_with = "crash_all_after", value_parser = seconds::<u32>(ranges::MOMENT_S))]
    pub kill_leader_after: Option<u32>,
    /// Same as --fault 'kill all at Ss': SIGKILL to all replicas at once, and a restart
    #[arg(long, value_name = "S", value_parser = seconds::<u32>(ranges::MOMENT_S))]
    pub crash_all_after: Option<u32>,
    /// When a command counts as acknowledged
    #[arg(long, value_enum, default_value_t = Experiment::default().durability)]
    pub durability: Acknowledgement,
    /// How the disk is written
    #[arg(long, value_enum, default_value_t = Experiment::default().backend)]
    pub backend: BackendChoice,
    /// Who sends and receives the datagrams of a replica [default: uring]
    #[arg(long, value_enum)]
    pub driver: Option<DriverChoice>,
    /// What encrypts the connections of the replicas, over QUIC and over TLS [default: aegis]
    #[arg(long, value_enum)]
    pub cipher: Option<CipherChoice>,
    /// Keep all packets as small as the network carries, instead of sending large ones in fragments under load
    #[arg(long)]
    pub no_fragments: bool,
    /// Let replicas give the kernel one packet at a time, as on a machine without segmentation offload for UDP
    #[arg(long)]
    pub no_gso: bool,
    /// Let replicas receive one packet at a time, as from a network card that combines none
    #[arg(long)]
    pub no_gro: bool,
    /// Send each slot to every follower at once, instead of several together to those that no quorum needs
    #[arg(long)]
    pub no_thrift: bool,
    /// Let the leader send every copy of a slot itself. Otherwise, when its interface is full, followers pass slots on to those that no quorum needs
    #[arg(long)]
    pub no_relays: bool,
    /// Let followers pass slots on under any load. That spares the leader's core, but lowers the throughput where replicas share cores
    #[arg(long, conflicts_with_all = ["no_relays", "no_thrift"])]
    pub always_relay: bool,
    /// Propose requests at once. Otherwise, under a heavy load, they wait up to 750 microseconds for others, which saves CPU time
    #[arg(long)]
    pub no_gathering: bool,
    /// Keep full speed even if a replica that was away does not catch up then, instead of halving it until it has
    #[arg(long)]
    pub no_throttling: bool,
    /// Let replicas poll instead of sleeping while commands keep coming. Each takes up to a whole core, so this lowers latency only
    /// where cores are to spare
    #[arg(long)]
    pub busy_poll: bool,
    /// Let so many microseconds pass between slots that are not full: fewer syncs and less CPU time in an open loop, while commands
    /// wait for half of that time on average [default: 0]
    #[arg(long, value_name = "US", value_parser = count::<u64>(0..=30_000))]
    pub linger: Option<u64>,
    /// Largest UDP payload that path discovery may reach [default: what the interfaces to the replicas carry, which is
    /// 65000 on a loopback interface of 65536 bytes, 8972 with jumbo frames and 1472 without]
    #[arg(long, value_name = "BYTES", value_parser = count::<u16>(1_200..=65_535))]
    pub mtu: Option<u16>,
    /// Bytes of WAL from one snapshot to the next, at least 65536 [default: 268435456]
    #[arg(long, value_name = "BYTES", value_parser = count::<u64>(65_536..=u64::MAX))]
    pub snapshot_distance: Option<u64>,
    /// Size of one file of the WAL, in MiB. A run with small files begins sooner and needs less room, but makes more of them
    /// beside the load [default: 64, with as many files prepared as the run needs]
    #[arg(long, value_name = "MIB", value_parser = count::<u64>(SEGMENT_MIB_MIN..=SEGMENT_BYTES_MAX >> 20))]
    pub segment_mib: Option<u64>,
    /// Seed of all randomness
    #[arg(long, default_value_t = Experiment::default().seed, value_name = "N", value_parser = count::<u64>(0..=u64::MAX))]
    pub seed: u64,
    /// Folder for results; each run makes one of its own in it
    #[arg(long, default_value_os_t = Experiment::default().out, value_name = "DIR")]
    pub out: PathBuf,
    /// Folder for the data of the replicas, on a real disk [default: inside the results]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// Name of the folder of this run [default: run-DATE-TIME]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// The system under test; all but synod are there for comparison
    #[arg(long, value_enum, default_value_t = Experiment::default().system)]
    pub system: System,
    /// How the replicas talk to each other [default: quic; etcd, zookeeper and nats bring their own]
    #[arg(long, value_enum)]
    pub transport: Option<Transport>,
    /// Folder with the programs of other systems [default: they are built]
    #[arg(long, value_name = "DIR")]
    pub programs: Option<PathBuf>,
    /// Keep the data of the replicas after the run
    #[arg(long)]
    pub keep_data: bool,
    /// Print one JSON object to stdout instead of a table
    #[arg(long)]
    pub json: bool,
}

impl RunArguments {
    /// What no experiment can say any more.
    pub fn check(&self) -> anyhow::Result<()> {
        let (connections, clients) = (self.connections.unwrap_or(0), self.clients);
        if connections > clients {
            return Err(usage(format!(
                "--connections {connections}: {} can't use more than {clients}; add --clients {connections}",
                counted(u64::from(clients), "client")
            )));
        }
        let transport = self.transport.unwrap_or(Transport::Quic);
        let external = format!("{} has a network and a log of its own", self.system.name());
        let offload = first_given(&[("--no-gso", self.no_gso), ("--no-gro", self.no_gro)]);
        let is_quinn = self.driver == Some(DriverChoice::Quinn);
        let driver = first_given(&[("--driver", self.driver.is_some() && !is_quinn)]);
        let is_baseline = self.system.family(transport) == Family::Baseline;
        // A flag that would be ignored, the reason, and the flags that give the reason.
        let refusals = [
            (
                (self.flag_for_our_protocol()).filter(|_| self.system != System::Synod),
                "only Synod's protocol has this rule",
                "--system",
            ),
            (
                offload.filter(|_| is_quinn),
                "--driver quinn uses all offloads that the kernel has",
                "--driver",
            ),
            (
                offload.or(driver).filter(|_| is_baseline),
                "only Synod over QUIC has this choice",
                "--system and --transport",
            ),
            (
                self.flag_for_another_transport(transport),
                "this transport has no such setting",
                "--transport",
            ),
            (
                (self.flag_for_our_replicas()).filter(|_| self.system.is_external()),
                &external,
                "--system",
            ),
        ];
        for (flag, why, others) in refusals {
            if let Some(flag) = flag {
                return Err(usage(format!(
                    "{flag}: {why}; leave out this flag, or {others}"
                )));
            }
        }
        Ok(())
    }

    /// One of the given flags that change a rule of Synod's protocol. A library would ignore it without a word.
    fn flag_for_our_protocol(&self) -> Option<&'static str> {
        first_given(&[
            ("--linger", self.linger.is_some()),
            ("--no-thrift", self.no_thrift),
            ("--no-relays", self.no_relays),
            ("--always-relay", self.always_relay),
            ("--no-gathering", self.no_gathering),
            ("--no-throttling", self.no_throttling),
            ("--snapshot-distance", self.snapshot_distance.is_some()),
        ])
    }

    /// One of the given flags that TCP would ignore.
    fn flag_for_another_transport(&self, transport: Transport) -> Option<&'static str> {
        let is_tcp = matches!(transport, Transport::Tcp | Transport::Tls);
        first_given(&[
            ("--no-fragments", self.no_fragments && is_tcp),
            ("--mtu", self.mtu.is_some() && is_tcp),
            (
                "--cipher",
                self.cipher.is_some() && transport == Transport::Tcp,
            ),
        ])
    }

    /// One of the given flags that only a replica of ours, or a library inside of one, can follow.
    fn flag_for_our_replicas(&self) -> Option<&'static str> {
        first_given(&[
            ("--driver", self.driver.is_some()),
            ("--cipher", self.cipher.is_some()),
            ("--no-fragments", self.no_fragments),
            ("--no-gso", self.no_gso),
            ("--no-gro", self.no_gro),
            ("--busy-poll", self.busy_poll),
            ("--mtu", self.mtu.is_some()),
            ("--segment-mib", self.segment_mib.is_some()),
        ])
    }

    pub fn experiment(&self) -> Experiment {
        let written_in = WrittenIn::Flags;
        let faults = self.fault.iter().cloned();
        let mut faults: Vec<RequestedFault> = faults
            .map(|fault| RequestedFault::new(fault, written_in))
            .collect();
        let kill = self.kill_leader_after;
        faults.extend(kill.map(|seconds| RequestedFault::kill_leader(seconds, written_in)));
        faults.extend(self.crash_all_after.map(RequestedFault::kill_all));
        Experiment {
            system: self.system,
            transport: self.transport,
            programs: self.programs.clone(),
            replicas: self.replicas,
            leader: self.leader,
            state_machine: self.state_machine,
            durability: self.durability,
            backend: self.backend,
            mtu_max: self.mtu,
            tuning: self.tuning(),
            snapshot_distance_bytes: self.snapshot_distance,
            load: self.load(),
            load_processes: self.load_processes.unwrap_or(1),
            payload_bytes: self.payload,
            mix: self.mix.mix(),
            surge: self.surge,
            warmup_s: self.warmup,
            seconds: self.seconds,
            check_history: self.check_history,
            network: self.network.clone(),
            loss_percent: self.loss,
            faults,
            skip_syncs: self.skip_syncs.clone(),
            seed: self.seed,
            out: self.out.clone(),
            name: self.name.clone(),
            data: self.data.clone(),
            keep_data: self.keep_data,
            inventory: self.inventory.clone(),
            written_in,
        }
    }

    fn tuning(&self) -> Tuning {
        let relaying = Tuning::relaying(self.always_relay);
        Tuning {
            segment_bytes: self.segment_mib.map(|mib| mib << 20),
            driver: self.driver,
            cipher: self.cipher,
            fragments: self.no_fragments.then_some(false),
            gso: self.no_gso.then_some(false),
            gro: self.no_gro.then_some(false),
            thrift_us: self.no_thrift.then_some(0),
            relay_bytes_per_s_min: (self.no_relays.then_some(0)).or(relaying.relay_bytes_per_s_min),
            gather_us: self.no_gathering.then_some(0),
            linger_us: self.linger,
            throttle_percent: self.no_throttling.then_some(0),
            busy_poll: self.busy_poll.then_some(true),
            ..relaying
        }
    }

    fn load(&self) -> Load {
        let clients = self.clients;
        let load = match self.rate {
            Some(rate) => Load::open(rate, clients),
            None => Load::closed(self.outstanding.unwrap_or(OUTSTANDING_DEFAULT), clients),
        };
        load.sharing(self.connections.unwrap_or(CONNECTIONS_DEFAULT))
            .beside(self.greedy)
    }
}

fn first_given(flags: &[(&'static str, bool)]) -> Option<&'static str> {
    let given = flags.iter().find(|(_, is_given)| *is_given);
    given.map(|(flag, _)| *flag)
}

const RUN_EXAMPLES: &str = "\
Examples:\n\
\x20 synod run                                        3 durable replicas, 1024 commands outstanding, 10 s\n\
\x20 synod run --outstanding 1                        the latency of a single command\n\
\x20 synod run --rate 50000                           open loop: latency from the intended start of each command\n\
\x20 synod run --rate 400000 --surge 5x@3s+3s         five times the rate for 3 s: goodput, and the time to recover\n\
\x20 synod run --kill-leader-after 3                  SIGKILL of the leader, and its restart\n\
\x20 synod run --fault 'stop leader at 2s for 1s' --fault 'partition 1,2|3 at 5s for 2s'\n\
\x20 synod run --fault 'power-cut all at 5s'            every machine loses its power, and what it had not synced\n\
\x20 synod run --network ethernet                     packets of 1500 bytes between hosts, as in most clusters\n\
\x20 synod run --replicas 5 --payload 1024 --json     one JSON object on stdout\n\
\x20 synod run --durability replicated --rate 10000   latency without the disks: every replica has the command in memory\n\
\x20 synod run --state-machine kv --check-history     is what the clients saw linearizable?\n\
\x20 synod run --state-machine kv --reads 0.95 --keys zipfian   mostly reads, as in YCSB B\n\
\n\
A fault is ACTION at TIME [for TIME]; times count from the start of the measured window:\n\
\x20 kill WHO            SIGKILL, and a restart on the same disk after a second, or after `for`\n\
\x20 terminate WHO       SIGTERM, and a restart as after `kill`: a leader hands over before it ends\n\
\x20 transfer WHO        the leader hands over to this replica, or with `follower` to one that it chooses\n\
\x20 power-cut WHO       SIGKILL, and its disk loses, tears or reorders what was not synced; restarted as after `kill`\n\
\x20 stop WHO            SIGSTOP, and SIGCONT after `for`\n\
\x20 freeze WHO          its disk takes nothing for that long; needs root, for a file system on a loop device\n\
\x20 slow-disk WHO       its disk stands still for 60 ms, again and again; needs root as well\n\
\x20 block-log WHO       nobody reads its log, whose pipe is full\n\
\x20 fill-disk WHO       its writes fail with `File too large`: it has to stop with exit code 3\n\
\x20 corrupt WHO         bytes flip in its WAL while it is stopped: it has to repair them from its peers\n\
\x20 outdate WHO         it stays away until the others have trimmed what it lacks: it needs a snapshot\n\
\x20 wipe WHO            it loses its data, and is restarted with --readmit\n\
\x20 reinit WHO          the same, but it is restarted with --init first: its peers have to refuse it\n\
\x20 remove WHO          the cluster removes it, and adds it again with an empty disk\n\
\x20 isolate WHO         cuts all links between it and the other replicas\n\
\x20 deafen|mute WHO     nothing arrives at it, or nothing that it sends arrives\n\
\x20 hold WHO            its packets wait, and arrive all at once\n\
\x20 narrow WHO          its links to the other replicas carry 10 Mbit/s\n\
\x20 flood WHO           5,000 handshakes a second begin at its port, and none is completed\n\
\x20 connect-storm WHO   a hundred clients connect to it at the same moment and leave, twice a second\n\
\x20 slow-clients WHO    eight clients ask it again and again, and never read an answer\n\
\x20 partition 1,2|3     cuts the links between the sides; a replica on neither side keeps all of its links\n\
\x20 partition chained   or quorum-loss or constrained: some links are cut, but no majority is cut off\n\
\x20 cut 1>2             nothing from replica 1 arrives at replica 2\n\
\x20 loss 10%, duplicate 10%, delay 50ms   on all links between replicas\n\
WHO is leader, follower, all, or replicas such as 1,2. TIME is 500ms, 1.5s or 2m. Faults may overlap, but `corrupt`,\n\
`outdate`, `wipe`, `reinit` and `remove` begin and end only while the other replicas run. For each fault, the result says\n\
how long no command was answered and when throughput and p99 were back to normal. What a killed process wrote is still in\n\
the kernel: only `power-cut` tests the syncs.\n\
\n\
Every run is checked from the disks: each acknowledged command was executed exactly once, with the answer that its client\n\
got, and all replicas hold the same state. What the logs have trimmed is known from a snapshot only, and is counted apart.\n\
Exit codes: 0 all is well, 1 a check or the run failed, 2 wrong usage, 3 a disk is full or failed.";
