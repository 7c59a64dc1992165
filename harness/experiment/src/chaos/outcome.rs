//! Puts together what a chaos run found, and what decides its exit code.

use std::collections::BTreeMap;

use synod_linearizability::{CheckError, Checked};
use synod_node::choices::Acknowledgement;
use synod_process::command_line;
use synod_process::environment::Environment;
use synod_records::chaos_result::{ChaosResult, DrawnFault, SCHEMA_VERSION, Schedule};
use synod_records::experiment::Experiment;
use synod_records::fault_report::FaultReport;
use synod_records::history::HistoryResult;
use synod_records::system::{System, Transport};
use synod_records::verdict::Verdict;
use synod_records::verification::Verification;
use synod_records::word::Word;

use super::client::ClientTotals;
use super::plan::ChaosPlan;
use super::schedule;
use super::timeline::Timeline;
use crate::experiment::Plan;
use crate::fault::FAULTS_MAX;

/// The parts that an outcome is put together from.
pub struct Measured {
    pub backend: String,
    pub faults: Vec<FaultReport>,
    pub leader_changes: u64,
    pub clients: Vec<ClientTotals>,
    /// In the history, with or without a reply.
    pub operations: u64,
    pub keys: u64,
    pub checked: Result<Checked, CheckError>,
    pub check_seconds: f64,
    pub verdict: Verdict,
    pub verify_seconds: f64,
    pub complaints: Vec<String>,
}

pub fn result(
    chaos: &ChaosPlan,
    machine: Environment,
    timeline: &Timeline,
    measured: Measured,
) -> ChaosResult {
    let plan = &chaos.plan;
    let occurred = occurred(chaos, &measured.faults);
    let problems = problems(chaos, &occurred, &measured);
    let latency_us = timeline.latency();
    let sessions = measured.clients.iter().map(|end| end.accounts.len() as u64);
    let linearizability = linearizability(&measured, latency_us.count);
    let verdict = measured.verdict;
    ChaosResult {
        schema_version: SCHEMA_VERSION,
        experiment: Word::of(Experiment::Chaos),
        system: Word::of(System::Synod),
        name: plan.name.clone(),
        unix_time_s: synod_process::utc::unix_seconds_now(),
        commit: machine.commit.clone(),
        ok: problems.is_empty(),
        problems,
        lost: verdict.lost,
        duplicated: verdict.duplicated,
        disordered: verdict.disordered,
        diverged: verdict.diverged,
        acknowledged: latency_us.count,
        unknown: linearizability.unknown,
        linearizability,
        sessions: sessions.sum(),
        throughput_per_s: (latency_us.count as f64 / f64::from(plan.seconds)).round(),
        latency_us,
        longest_gap_ms: timeline.longest_gap_ms(0, u64::from(plan.seconds) * 1_000),
        leader_changes: measured.leader_changes,
        occurred,
        replay: replay(plan, &measured.faults),
        verification: Verification::of(verdict, measured.verify_seconds, &measured.faults),
        faults: measured.faults,
        timeline: timeline.summary(),
        seconds: plan.seconds,
        replicas: plan.replicas,
        clients: plan.load.clients(),
        seed: plan.seed,
        schedule: recorded(&chaos.schedule),
        backend: measured.backend,
        durability: Word::of(Acknowledgement::Sync),
        transport: Word::of(Transport::Quic),
        network_faults: match plan.inventory {
            None => format!("network {}", plan.network_label()),
            Some(_) => "faults by the packet filters of the hosts".to_owned(),
        },
        machine,
        hosts: Vec::new(),
        command_line: plan.command_line.clone(),
        client_counters: counters(&measured.clients),
    }
}

fn recorded(schedule: &schedule::Schedule) -> Schedule {
    let faults = schedule.faults.iter().map(|drawn| DrawnFault {
        family: drawn.family.name(),
        fault: drawn.fault.to_string(),
    });
    Schedule {
        calm_from_ms: schedule.calm_from_ms,
        faults: faults.collect(),
    }
}

/// A family that never took effect counts zero.
fn occurred(chaos: &ChaosPlan, faults: &[FaultReport]) -> BTreeMap<String, u64> {
    let families = chaos.families.iter();
    let mut occurred: BTreeMap<String, u64> = families.map(|family| (family.name(), 0)).collect();
    for report in faults
        .iter()
        .filter(|report| report.took_effect == Some(true))
    {
        let family = chaos.family_of(&report.fault);
        if let Some(count) = family.and_then(|family| occurred.get_mut(&family.name())) {
            *count += 1;
        }
    }
    occurred
}

/// Does the same faults again at the times that were drawn for them; of a long run, the first that one run takes.
fn replay(plan: &Plan, faults: &[FaultReport]) -> String {
    let mut words = vec!["synod".to_owned(), "run".to_owned()];
    let mut flag = |name: &str, value: String| words.extend([name.to_owned(), value]);
    flag("--replicas", plan.replicas.to_string());
    flag("--seconds", plan.seconds.to_string());
    flag("--seed", plan.seed.to_string());
    flag("--state-machine", plan.machine_name());
    let distance = plan.snapshot_distance_bytes;
    flag(
        "--snapshot-distance",
        distance.unwrap_or_default().to_string(),
    );
    if let Some(network) = &plan.network {
        flag("--network", network.name.clone());
    }
    if let Some(inventory) = &plan.inventory {
        flag("--inventory", inventory.display().to_string());
    }
    if let Some(bytes) = plan.tuning.segment_bytes {
        flag("--segment-mib", (bytes >> 20).to_string());
    }
    for fault in faults.iter().take(FAULTS_MAX) {
        flag("--fault", fault.fault.clone());
    }
    if plan.tuning.relay_queue_us == Some(0) {
        words.push("--always-relay".to_owned());
    }
    command_line::quoted(words.into_iter())
}

fn linearizability(measured: &Measured, answered: u64) -> HistoryResult {
    let linearizable = match measured.checked {
        Ok(_) => Some(true),
        Err(CheckError::NotLinearizable(_)) => Some(false),
        Err(CheckError::TooHard { .. }) => None,
    };
    HistoryResult {
        operations: measured.operations,
        keys: measured.keys,
        unknown: measured.operations.saturating_sub(answered),
        recorded_ms: None,
        linearizable,
        finding: measured.checked.as_ref().err().map(ToString::to_string),
        seconds: measured.check_seconds,
    }
}

/// Everything that makes a run fail, in words.
fn problems(
    chaos: &ChaosPlan,
    occurred: &BTreeMap<String, u64>,
    measured: &Measured,
) -> Vec<String> {
    let mut problems = measured.complaints.clone();
    match &measured.checked {
        Ok(_) => {}
        Err(CheckError::NotLinearizable(_)) => {
            problems.push("the history is not linearizable".to_owned());
        }
        Err(error @ CheckError::TooHard { .. }) => problems.push(error.to_string()),
    }
    problems.extend(measured.verdict.problems());
    let missing = occurred.iter().filter(|(_, count)| **count == 0);
    problems.extend(missing.map(|(family, _)| {
        let is_one = |report: &&FaultReport| {
            let of = chaos.family_of(&report.fault);
            of.is_some_and(|of| of.name() == *family)
        };
        let why = match measured.faults.iter().find(is_one) {
            Some(report) => &report.evidence,
            None => "the others took longer than planned",
        };
        format!("fault {family} never took effect: {why}; use a larger --seconds")
    }));
    // The second half of the calm: the first is for elections and reconnecting.
    let calm_from_ms = chaos.schedule.calm_from_ms;
    let served_from_ms = (calm_from_ms + u64::from(chaos.plan.seconds) * 1_000) / 2;
    for (end, index) in measured.clients.iter().zip(1..) {
        if end.last_reply_ns / 1_000_000 < served_from_ms {
            problems.push(format!(
                "client {index} got no reply after all faults had ended at {calm_from_ms} ms"
            ));
        }
    }
    problems
}

fn counters(clients: &[ClientTotals]) -> BTreeMap<String, u64> {
    let mut sums = BTreeMap::new();
    for end in clients {
        end.counters.report_metrics(&mut |metric, value| {
            *sums.entry(metric.name.to_owned()).or_insert(0) += value;
        });
    }
    sums
}
