//! `external load`: the clients of a run. It prints what `synod load-process` prints; the result says what was read back.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, SystemTime};

use anyhow::Context;
use futures_util::stream::FuturesUnordered;
use synod_engine::random::SplitMix64;
use synod_load::coordinator::Coordinator;
use synod_load::keys::KEYS_MAX;
use synod_load::schedule::Schedule;
use synod_load::{begin, play, run_window, tell};
use synod_node::choices::MachineChoice;
use synod_process::failure::usage;
use synod_process::parent;
use synod_records::load_file::{Load, LoadFile, LoadPart};
use synod_records::load_result::{Event, ReadBack};
use synod_records::mix::Mix;
use synod_records::system::ADAPTER_OUTSTANDING_MAX;

use crate::books::Books;
use crate::cli::LoadArguments;
use crate::client_loop::{ClientLoop, Offer, Reads, Tally};
use crate::command::Patience;
use crate::keys::Keys;
use crate::system::System;
#[cfg(feature = "etcd")]
use crate::target::etcd::Etcd;
use crate::target::nats::Nats;
use crate::target::zookeeper::Zookeeper;
use crate::target::{Cluster, KeySpace, Target, redis};
use crate::values::Values;

/// For connecting and for the check: what takes longer hangs.
const STEP_MAX: Duration = Duration::from_secs(120);

pub async fn run(arguments: &LoadArguments) -> anyhow::Result<()> {
    if arguments.cluster.system == System::Redis {
        return play(redis_file(arguments)?).await;
    }
    let load = async {
        match arguments.cluster.system {
            #[cfg(feature = "etcd")]
            System::Etcd | System::EtcdTuned | System::EtcdBatched => load::<Etcd>(arguments).await,
            #[cfg(not(feature = "etcd"))]
            System::Etcd | System::EtcdTuned | System::EtcdBatched => {
                Err(crate::program::without_etcd())
            }
            System::Zookeeper => load::<Zookeeper>(arguments).await,
            System::Nats | System::NatsDefault => load::<Nats>(arguments).await,
            System::Redis => unreachable!("Synod's own clients speak its protocol"),
        }
    };
    if arguments.part.is_some() {
        // The coordinator notices by itself when the run is gone.
        return load.await;
    }
    tokio::select! {
        result = load => result,
        () = parent::gone() => anyhow::bail!("the run that started this load is gone"),
    }
}

/// The load of a Redis that was empty before, by Synod's own clients.
fn redis_file(arguments: &LoadArguments) -> anyhow::Result<LoadFile> {
    let clients = clients(arguments);
    let load = match (arguments.outstanding, arguments.rate) {
        (Some(outstanding), _) => Load::closed(outstanding, clients),
        (None, rate) => Load::open(rate.context("no load")?, clients),
    };
    let mix = arguments.reads.map(|reads| Mix {
        reads,
        ..Mix::default()
    });
    Ok(LoadFile {
        state_machine: MachineChoice::Kv,
        clients,
        payload_bytes: arguments.payload,
        warmup_s: arguments.warmup,
        seconds: arguments.seconds,
        seed: arguments.seed,
        deadline_ms: arguments.deadline_ms,
        standing: false,
        filled: false,
        surge: None,
        check_history: false,
        replicated: false,
        mix,
        out: arguments.out.clone(),
        load,
        part: arguments.part,
        target: synod_records::load_file::Target::Redis(redis(&arguments.cluster.addresses)?),
    })
}

async fn load<T: Target>(arguments: &LoadArguments) -> anyhow::Result<()> {
    if !arguments.out.is_dir() {
        return Err(usage(format!("{} is no folder", arguments.out.display())));
    }
    let clients = clients(arguments);
    let part = arguments.part.unwrap_or(LoadPart {
        first_client: 0,
        clients,
    });
    if part.first_client.saturating_add(part.clients) > clients {
        return Err(usage(format!("--part: there are {clients} clients")));
    }
    let mut coordinator = arguments.part.map(|_| Coordinator::listen());
    let cluster = Cluster {
        system: arguments.cluster.system,
        addresses: arguments.cluster.addresses.clone(),
        run: SystemTime::UNIX_EPOCH.elapsed()?.as_micros() as u64,
        clients,
        first_client: part.first_client,
        payload_bytes: arguments.payload,
    };
    let mut loops = Vec::new();
    let mut books = Vec::new();
    for client in cluster.first_client..cluster.first_client + part.clients {
        let connecting = client_loop::<T>(arguments, &cluster, client);
        let connected = tokio::time::timeout(STEP_MAX, connecting)
            .await
            .unwrap_or_else(|_| Err(anyhow::anyhow!("no answer")))
            .with_context(|| format!("client {} cannot connect", client + 1))?;
        books.push(Rc::clone(&connected.books));
        loops.push(connected);
    }
    if let (Some(_), Some(first)) = (arguments.reads, loops.first_mut())
        && cluster.first_client == 0
    {
        let value = first.values.value(0);
        let filled = first.target.fill(KEYS_MAX, value).await;
        filled.context("the keys to read cannot be written")?;
    }
    let shared = begin(coordinator.as_mut(), arguments.warmup, arguments.seconds).await?;
    if arguments.reads.is_some() {
        shared.recorder.borrow_mut().tell_reads_apart();
    }
    let loops = loops
        .into_iter()
        .map(|client| tokio::task::spawn_local(client.run(Rc::clone(&shared))))
        .collect();
    let mut load = run_window(&shared, loops, &arguments.out, coordinator.as_mut()).await?;
    if arguments.part.is_some() {
        load.stalls = shared.recorder.borrow().stalls();
    }
    let read_back = tokio::time::timeout(STEP_MAX, check::<T>(&cluster, &books))
        .await
        .context("the check takes too long")??;
    load.read_back = Some(read_back);
    tell(&Event::Result(Box::new(load)))
}

/// No more connections than writes in flight.
fn clients(arguments: &LoadArguments) -> u32 {
    let wanted = arguments
        .clients
        .unwrap_or(arguments.cluster.system.clients_default());
    wanted.min(arguments.outstanding.unwrap_or(u32::MAX))
}

async fn client_loop<T: Target>(
    arguments: &LoadArguments,
    cluster: &Cluster,
    index: u32,
) -> anyhow::Result<ClientLoop<T>> {
    let clients = cluster.clients;
    let (keys, books) = match T::key_space(cluster) {
        KeySpace::Unique => (Keys::Unique, Books::unique()),
        KeySpace::Bounded(keys) => (Keys::bounded(keys), Books::latest(keys)),
    };
    let outstanding_max = (ADAPTER_OUTSTANDING_MAX / clients) as usize;
    Ok(ClientLoop {
        target: Rc::new(T::connect(cluster, index).await?),
        tag: u64::from(index) + 1,
        values: Values::new(cluster.tag(index), cluster.payload_bytes, arguments.seed),
        outstanding_max: outstanding_max.min(keys.in_flight_max().unwrap_or(usize::MAX)),
        keys,
        books: Rc::new(RefCell::new(books)),
        offer: match (arguments.outstanding, arguments.rate) {
            (Some(outstanding), _) => Offer::Closed {
                // The first clients take the remainder.
                outstanding: outstanding / clients + u32::from(index < outstanding % clients),
            },
            (None, rate) => Offer::Open {
                schedule: Schedule::new(0, rate.context("no load")?, clients, index),
            },
        },
        deadline: Duration::from_millis(arguments.deadline_ms),
        tally: Tally::default(),
        patience: Patience::default(),
        reads: arguments.reads.map(|share| Reads {
            permille: (share * 1_000.0).round() as u64,
            keys: KEYS_MAX,
            random: SplitMix64::new(arguments.seed ^ !u64::from(index)),
        }),
        in_flight: FuturesUnordered::new(),
    })
}

/// Reads everything back and compares it with what was acknowledged.
async fn check<T: Target>(
    cluster: &Cluster,
    books: &[Rc<RefCell<Books>>],
) -> anyhow::Result<ReadBack> {
    T::read_back(cluster, &mut |key, stamp| {
        // What another machine's clients wrote is theirs to check.
        let client = cluster.client(stamp);
        let nth = client.and_then(|client| client.checked_sub(cluster.first_client));
        if let Some(books) = nth.and_then(|nth| books.get(nth as usize)) {
            books.borrow_mut().found(key, stamp.number);
        }
    })
    .await
    .context("what was written cannot be read back")?;
    let balances = books.iter().map(|books| books.borrow().balance());
    Ok(balances.fold(ReadBack::default(), |sum, balance| ReadBack {
        checked: sum.checked + balance.checked,
        lost: sum.lost + balance.lost,
        repeated: sum.repeated + balance.repeated,
    }))
}
