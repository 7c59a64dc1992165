//! Runs a seed in two phases: first with random faults, then with a healed quorum that must converge.

use synod_engine::config::SNAPSHOT_PARTS_AHEAD;
use synod_engine::ids::{ReplicaId, ReplicaSet};
use synod_engine::metrics;
use tracing::subscriber::{NoSubscriber, with_default};

use crate::checker::{LIVENESS, Violation};
use crate::faults::{Fault, Strikes};
use crate::milestones::Milestones;
use crate::seams::Seams;
use crate::swarm::Plan;
use crate::trace::Trace;
use crate::world::World;

/// The number of election timeouts within which a healed quorum must have a leader, in addition to the time that its
/// slowest member needs to catch up. Failed candidacies during the first phase have increased patience and back-off,
/// both of which may pass before the first successful candidacy.
pub const LEADER_WITHIN_TIMEOUTS: u64 = 30;

/// The number of further election timeouts until all clients must be finished and all healed replicas equal.
pub const CONVERGED_WITHIN_TIMEOUTS: u64 = 200;

/// Then it keeps its leader for at least so many: whoever is still broken must not disturb it.
pub const KEPT_FOR_TIMEOUTS: u64 = 20;

/// The number of commands that each client submits after the healing.
const SUBMIT_AFTER_HEALING: u64 = 5;

/// The time in which a client connects if it is the only one.
const CONNECT_MS: u64 = 50;

const STEP_NS: u64 = 5_000_000;

/// The result of a seed without violations.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    pub virtual_ns: u64,
    /// The number of replies received by clients and checked.
    pub operations: u64,
    pub strikes: Strikes,
    pub milestones: Milestones,
    /// The time from the healing until a leader served, in thousandths of an election timeout.
    pub leader_millitimeouts: u64,
    /// The time from the healing until all states were equal and all clients finished.
    pub converged_millitimeouts: u64,
}

/// Runs a plan from beginning to end.
pub fn simulate<S: Seams>(plan: Plan, seams: S, trace: Trace) -> Result<Outcome, Violation> {
    // The log of simulated transports would drown what a search has to say. The trace has what they did.
    with_default(NoSubscriber::default(), || run_plan(plan, seams, trace))
}

fn run_plan<S: Seams>(plan: Plan, seams: S, trace: Trace) -> Result<Outcome, Violation> {
    let mut world = World::with(plan, seams, trace);
    let storm_ns = world.plan.storm_ns;
    world.run_to(storm_ns)?;
    let mut outcome = Outcome::default();
    let working = world.heal(SUBMIT_AFTER_HEALING);
    // A stalled link delays everything sent before and after. From now on the links work.
    // Who hears nobody any more still answers what was under way, and may depose a leader with that.
    for _way in 0..2 {
        let clear = world.links.last_arrival().max(world.now);
        // What has arrived is read in the next turn.
        world.run_to(clear + world.plan.timers.heartbeat_ns)?;
    }
    converge(&mut world, working, &mut outcome)?;
    keep_leader(&mut world, working)?;
    if world.plan.faults.contains(Fault::ClientRetry) {
        let retries = world.clients.iter().map(|client| client.retries()).sum();
        world.strikes.add(Fault::ClientRetry, retries);
    }
    outcome.virtual_ns = world.now;
    outcome.operations = world.operations;
    outcome.strikes = world.strikes.clone();
    outcome.milestones = world.milestones();
    Ok(outcome)
}

fn converge<S: Seams>(
    world: &mut World<S>,
    working: ReplicaSet,
    outcome: &mut Outcome,
) -> Result<(), Violation> {
    let healed_at = world.now;
    let timeout = world.plan.timers.election_timeout_ns;
    let mut fetching = fetching_ns(world, working);
    if world.plan.leases {
        fetching += crate::leases::WAIT_NS_MAX;
    }
    wait_for_leader(world, working, fetching)?;
    outcome.leader_millitimeouts = (world.now - healed_at) * 1_000 / timeout;
    wait(
        world,
        CONVERGED_WITHIN_TIMEOUTS * timeout + fetching,
        |world| {
            if let Some(client) = world.clients.iter().find(|client| !client.done()) {
                let (index, left) = (client.index, client.left);
                let outstanding = client.outstanding();
                let reading = client.reading();
                return Err(format!(
                    "client {index} waits for {outstanding} replies, has {left} to send, and reads: {reading}"
                ));
            }
            let through = world.committed_through();
            let behind = working.iter().find(|replica| {
                world
                    .driver(*replica)
                    .is_none_or(|driver| driver.state().applied() < through)
            });
            match behind {
                None => all_follow(world, working),
                Some(replica) => Err(format!(
                    "{replica} has not applied everything up to {through}"
                )),
            }
        },
    )?;
    outcome.converged_millitimeouts = (world.now - healed_at) * 1_000 / timeout;
    Ok(())
}

fn wait_for_leader<S: Seams>(
    world: &mut World<S>,
    working: ReplicaSet,
    fetching_ns: u64,
) -> Result<(), Violation> {
    let within = LEADER_WITHIN_TIMEOUTS * world.plan.timers.election_timeout_ns + fetching_ns;
    wait(world, within, |world| match world.serving() {
        Some(leader) if working.contains(leader) => Ok(()),
        Some(_) | None => Err("no leader serves".to_string()),
    })
}

/// A replica that promised a higher ballot in the storm cannot follow a leader that it was not needed for. That leader has to
/// stand once more, as soon as it hears of it. That may be one that stays broken in another way.
fn all_follow<S: Seams>(world: &World<S>, working: ReplicaSet) -> Result<(), String> {
    let promised = |replica| world.driver(replica).map(|d| d.replica().promised());
    let ballot = world.serving().and_then(promised);
    let leader = world.serving();
    let voters = world.agreement.voters();
    // One that has caught up from others may still lack its link to the leader, whose quorum then rests on a replica that is gone.
    let followed = |replica| world.driver(replica).and_then(|d| d.replica().leader());
    let is_apart = |replica: &ReplicaId| voters.contains(*replica) && followed(*replica) != leader;
    if let Some(replica) = working.iter().find(is_apart) {
        return Err(format!("{replica} does not follow the leader"));
    }
    let heard = |replica: &ReplicaId| {
        let follows = working.contains(*replica) && voters.contains(*replica);
        follows || leader.is_some_and(|leader| world.rejects(*replica, leader))
    };
    let mut heard = world.replicas().filter(heard);
    match heard.find(|replica| promised(*replica) > ballot) {
        None => Ok(()),
        Some(replica) => Err(format!("{replica} has promised more than its leader")),
    }
}

/// Nothing strikes any more and nobody has anything to write. What is still broken stands for leader in vain, and who leads
/// without being heard notices that. The leader only changes if another one is preferred. That costs an election, or two if
/// the preferred one is still broken in some way.
fn keep_leader<S: Seams>(world: &mut World<S>, working: ReplicaSet) -> Result<(), Violation> {
    let count = |world: &World<S>, metric| -> u64 {
        let each = working.iter();
        each.map(|replica| world.counter(replica, metric)).sum()
    };
    let unasked = |world: &World<S>| {
        let handovers = match world.plan.preferred_leader {
            Some(_) => count(world, metrics::TRANSFERS),
            // The last of the storm may still make a leader give way.
            None => count(world, metrics::DISK_HANDOVERS) + count(world, metrics::LINK_HANDOVERS),
        };
        let asked = 2 * handovers;
        count(world, metrics::LEADERSHIPS) as i64 - asked as i64
    };
    let (before, from) = (unasked(world), world.now);
    let kept_ns = KEPT_FOR_TIMEOUTS * world.plan.timers.election_timeout_ns;
    let_callers_in(world, working)?;
    world.run_to(world.plan.virtual_ns.max(from + kept_ns))?;
    // A leader that is lost and never replaced causes no election.
    wait_for_leader(world, working, 0)?;
    let more = unasked(world) - before;
    if more > 0 {
        let within = world.now - from;
        let what =
            format!("{working} elect a leader {more} times within {within} ns, and have one");
        return Err(Violation::new(LIVENESS, what));
    }
    match world.leads_in_vain() {
        None => Ok(()),
        Some(replica) => {
            let what = format!("{replica} leads and has heard no quorum for {kept_ns} ns");
            Err(Violation::new(LIVENESS, what))
        }
    }
}

/// All clients that were away return at once. A replica begins one handshake after the other, and nobody calls in vain.
fn let_callers_in<S: Seams>(world: &mut World<S>, working: ReplicaSet) -> Result<(), Violation> {
    let leader = world.serving().filter(|leader| working.contains(*leader));
    let (Some(plan), Some(leader)) = (world.plan.callers, leader) else {
        return Ok(());
    };
    world.call(plan.clients, leader);
    let handshakes_ms = plan.clients as u64 * plan.handshake_ns / 1_000_000;
    // A peer that is still cut off may keep calling, and has every second turn.
    let is_whole = world.replicas().all(|replica| working.contains(replica));
    let of_peers_ms = if is_whole { 0 } else { handshakes_ms };
    let longest_ms = handshakes_ms * 3 / 2 + of_peers_ms + CONNECT_MS;
    world.run_until(longest_ms, "connection for each client", |world| {
        world.callers_waiting() == 0
    })
}

/// The time that the slowest healed replica may need to catch up, slot by slot or part by part of a snapshot. A leader is
/// only established when its acceptors hold everything that is chosen.
fn fetching_ns<S: Seams>(world: &World<S>, working: ReplicaSet) -> u64 {
    let plan = &world.plan;
    let through = world.committed_through().0;
    let held = working
        .iter()
        .filter_map(|replica| world.driver(replica))
        .map(|driver| driver.replica().commit_index().0)
        .min();
    let links = 2 * (plan.links.delay_min_ns + 2 * plan.links.jitter_ns);
    let slot = links + 2 * plan.turn_ns + plan.disk_min_ns + 2 * plan.disk_jitter_ns;
    let held = held.unwrap_or(0);
    (through - held) * slot + downloading_ns(world, working, held, slot)
}

/// The time to download the longest snapshot, if a replica that holds everything up to `held` may need one. `round_ns` is that
/// of a request and its answer.
fn downloading_ns<S: Seams>(
    world: &World<S>,
    working: ReplicaSet,
    held: u64,
    round_ns: u64,
) -> u64 {
    let floors = working.iter().filter_map(|replica| world.driver(replica));
    let floor = floors.map(|driver| driver.replica().trim_floor().0).max();
    if floor <= Some(held + 1) {
        return 0;
    }
    let limits = &world.plan.limits;
    let lengths = working.iter().map(|replica| world.snapshot_bytes(replica));
    let bytes = lengths.max().unwrap_or(0);
    let rounds = bytes / (SNAPSHOT_PARTS_AHEAD * u64::from(limits.snapshot_part_bytes)) + 1;
    // All others may ask the same replica.
    let paced_ns = working.len() as u64 * bytes * 1_000_000_000 / limits.snapshot_bytes_per_s;
    rounds * round_ns + paced_ns
}

/// Runs until `what_is_missing` returns nothing, for a limited number of nanoseconds.
fn wait<S: Seams>(
    world: &mut World<S>,
    longest_ns: u64,
    what_is_missing: impl Fn(&World<S>) -> Result<(), String>,
) -> Result<(), Violation> {
    let end = world.now + longest_ns;
    while let Err(missing) = what_is_missing(world) {
        if world.now >= end {
            let what = format!("{missing}, {longest_ns} ns after a quorum was healed");
            return Err(Violation::new(LIVENESS, what));
        }
        let next = world.now + STEP_NS;
        world.run_to(next)?;
    }
    Ok(())
}
