//! What a chaos run is going to do: an experiment whose faults are drawn from its seed.

use serde::Serialize;
use synod_network::presets::{ETHERNET, LOOPBACK};
use synod_network::privileges;
use synod_node::choices::MachineChoice;
use synod_process::failure::usage;
use synod_process::progress::Progress;
use synod_process::random::random_u64;
use synod_records::load_file::Load;

use super::arguments::ChaosArguments;
use super::family::Family;
use super::schedule::{Drawn, Schedule};
use crate::experiment::{Experiment, Plan, RequestedFault, Tuning, WrittenIn};
use crate::fault::Fault;
use crate::layout::free_name;

/// Small, so that a run goes through many segments and recycles none of the effort.
const SEGMENT_BYTES: u64 = 4 << 20;
/// 64 syncs of one block each while the state is small: a replica that is away for a second is beyond the trim floor, and for some seconds on a
/// machine that does little else.
const SNAPSHOT_DISTANCE_BYTES: u64 = 1 << 20;
/// Less than the commands of that distance: what it lacks is no longer in memory either.
const CACHE_BYTES_MAX: usize = 8 << 10;

#[derive(Clone, Debug, Serialize)]
pub struct ChaosPlan {
    pub plan: Plan,
    /// Each occurs at least once.
    pub families: Vec<Family>,
    pub schedule: Schedule,
}

impl ChaosPlan {
    pub fn new(arguments: &ChaosArguments, progress: &Progress) -> anyhow::Result<ChaosPlan> {
        let seed = match arguments.seed {
            Some(seed) => seed,
            // Short enough to be typed again, and to be an integer in every JSON reader.
            None => random_u64()? % 1_000_000_000,
        };
        let mut experiment = Experiment {
            replicas: arguments.replicas,
            state_machine: MachineChoice::Kv,
            network: network(arguments),
            snapshot_distance_bytes: Some(SNAPSHOT_DISTANCE_BYTES),
            tuning: Tuning {
                segment_bytes: Some(SEGMENT_BYTES),
                cache_bytes_max: Some(CACHE_BYTES_MAX),
                // The cores are needed for everything else.
                idle_spin_us: Some(0),
                ..Tuning::relaying(arguments.always_relay)
            },
            // Each client has one operation at a time.
            load: Load::closed(arguments.clients, arguments.clients),
            warmup_s: 0,
            seconds: arguments.seconds,
            seed,
            out: arguments.out.clone(),
            name: Some(free_name(
                "chaos",
                &arguments.out,
                arguments.name.as_deref(),
            )?),
            data: arguments.data.clone(),
            keep_data: arguments.keep_data,
            inventory: arguments.inventory.clone(),
            written_in: WrittenIn::Seed,
            ..Experiment::default()
        };
        let mut left_out = Vec::new();
        let families = families(arguments, &experiment, &mut left_out)?;
        let schedule = Schedule::new(seed, arguments.seconds, arguments.replicas, &families)?;
        let faults = schedule.faults.iter().map(|drawn| RequestedFault {
            fault: drawn.fault.clone(),
            request: format!("--faults {}", drawn.family.name()),
        });
        experiment.faults = faults.collect();
        for family in left_out {
            progress.step(&format!("left out: {family}"));
        }
        Ok(ChaosPlan {
            plan: Plan::find(&experiment, progress)?,
            families,
            schedule,
        })
    }

    /// The family that a fault was drawn from, by the fault's words.
    pub fn family_of(&self, fault: &str) -> Option<Family> {
        let mut drawn = self.schedule.faults.iter();
        let found = drawn.find(|Drawn { fault: one, .. }| one.to_string() == fault);
        found.map(|drawn| drawn.family)
    }
}

/// What was asked for, or what can be made here.
fn network(arguments: &ChaosArguments) -> Option<String> {
    let usual = match privileges::obstacle() {
        None => ETHERNET,
        Some(_) => LOOPBACK,
    };
    let usual = arguments.inventory.is_none().then(|| usual.to_owned());
    arguments.network.clone().or(usual)
}

/// Those that were asked for, or all that are possible here; the others go to `left_out`, with the reason.
fn families(
    arguments: &ChaosArguments,
    experiment: &Experiment,
    left_out: &mut Vec<String>,
) -> anyhow::Result<Vec<Family>> {
    let obstacle = |family: Family| {
        let fault = Fault {
            action: family.example(),
            at_ms: 0,
            for_ms: None,
        };
        experiment.obstacle(&fault)
    };
    let mut families = arguments.faults.clone();
    if families.is_empty() {
        for family in Family::all() {
            match obstacle(family) {
                None => families.push(family),
                Some(why) => left_out.push(format!("{}: {why}", family.name())),
            }
        }
    }
    if let Some((refused, why)) = families
        .iter()
        .find_map(|family| Some((family, obstacle(*family)?)))
    {
        let possible = Family::all().filter(|family| obstacle(*family).is_none());
        let possible: Vec<String> = possible.map(Family::name).collect();
        return Err(usage(format!(
            "--faults {}: {why}; possible here: {}",
            refused.name(),
            possible.join(", ")
        )));
    }
    families.sort_unstable();
    families.dedup();
    Ok(families)
}
