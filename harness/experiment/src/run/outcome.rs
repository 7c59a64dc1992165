//! Puts together what a run found, and what decides its exit code.

use synod_records::experiment::Experiment;
use synod_records::fault_report::FaultReport;
use synod_records::full_disk::FullDisk;
use synod_records::links_report::LinksReport;
use synod_records::minute::Minute;
use synod_records::run_result::{RATE_PROBLEM, RunResult};
use synod_records::system::System;
use synod_records::verification::Verification;
use synod_records::word::Word;

use synod_node::choices::Acknowledgement;
use synod_node::metrics;
use synod_process::environment::Environment;
use synod_process::failure::DiskFailed;
use synod_process::numbers::ratio;
use synod_process::progress::{counted, thousands};
use synod_process::usage::DISK_WRITTEN_BYTES;
use synod_records::history::HistoryResult;
use synod_records::load_file::Load;
use synod_records::load_result::LoadResult;
use synod_records::offer::log_reused;

use crate::cluster::conclusion::Conclusion;
use crate::cluster::counters::WindowMetrics;
use crate::experiment::Plan;
use crate::run::{outages, punctuality};

/// An open loop must have had at least this share of the offered rate acknowledged.
const RATE_HELD_MIN: f64 = 0.99;

/// What a run found, and what decides its exit code.
#[derive(Debug)]
pub struct Outcome {
    pub result: RunResult,
    disk_failed: bool,
    /// The check of the disks found a broken promise.
    broken: bool,
}

/// The parts that an outcome is put together from.
pub struct Measured {
    pub backend: String,
    pub load: LoadResult,
    pub minutes: Vec<Minute>,
    pub metrics: WindowMetrics,
    pub faults: Vec<FaultReport>,
    pub conclusion: Conclusion,
    /// What impaired links did, if there were any.
    pub links: Option<LinksReport>,
    /// A replica ended because its disk failed.
    pub disk_failed: bool,
}

impl Outcome {
    pub fn new(plan: &Plan, machine: Environment, measured: Measured) -> Outcome {
        let problems = problems(plan, &measured);
        let Measured {
            backend,
            load,
            minutes,
            metrics: window,
            faults,
            conclusion,
            links,
            disk_failed,
        } = measured;
        let syncs = syncs(plan, &window);
        let commands = load.acknowledged as f64;
        let syncs_of_one = syncs as f64 / f64::from(plan.replicas);
        let verdict = &conclusion.verdict;
        let verification = Verification::of(verdict.clone(), conclusion.verify_seconds, &faults);
        let broken = !verdict.is_clean();
        let result = RunResult {
            experiment: Word::of(Experiment::Run),
            system: Word::of(plan.subject.system),
            version: plan.subject.version.clone(),
            settings: plan.settings(),
            name: plan.name.clone(),
            unix_time_s: synod_process::utc::unix_seconds_now(),
            commit: machine.commit.clone(),
            ok: problems.is_empty(),
            problems,
            lost: verdict.lost,
            at_risk: verdict.at_risk,
            duplicated: verdict.duplicated,
            disordered: verdict.disordered,
            diverged: verdict.diverged,
            full_disks: conclusion.full_disks,
            replica_cpu_us_per_command: ratio(
                window.counter(metrics::PROCESS_CPU_US) as f64,
                commands,
                3,
            ),
            unattributed_cpu_us_per_command: window.machine_use.map(|used| {
                let seconds = load.measured_seconds(plan.seconds);
                ratio(used.unattributed_cores * seconds * 1e6, commands, 3)
            }),
            machine_use: window.machine_use,
            quota_pauses: window.quota_pauses,
            host_stalls: window.host_stalls,
            syncs,
            commands_per_sync: ratio(commands, syncs_of_one, 2),
            elections: window.counter(metrics::ELECTIONS),
            disk_bytes_per_command: ratio(window.counter(DISK_WRITTEN_BYTES) as f64, commands, 1),
            log_reused: log_reused(&window.counters),
            mix: plan.mix,
            replicas: plan.replicas,
            payload_bytes: plan.payload_bytes,
            state_machine: plan.machine_name(),
            equality: plan.subject.equality(),
            durability: Word::of(plan.durability),
            backend,
            transport: Word::of(plan.subject.transport),
            client_path: plan.subject.client_path.clone(),
            mtu_max: plan.mtu_max,
            seed: plan.seed,
            warmup_s: plan.warmup_s,
            faults,
            detection_ms: plan.detection_ms(),
            round_trip_ms: Some(plan.round_trip_ms()).filter(|ms| *ms > 0),
            network: Some(plan.network_label()),
            link_report: links,
            minutes,
            verification: load.incomplete.is_none().then_some(verification),
            machine,
            command_line: plan.command_line.clone(),
            replica_counters: window.counters,
            replica_gauges: window.gauges,
            ..RunResult::of_load(load, plan.load, plan.seconds)
        };
        Outcome {
            result,
            disk_failed,
            broken,
        }
    }
}

impl Outcome {
    /// Fails with the problems of the run, and with the exit code that they have.
    pub fn expect_ok(&self) -> anyhow::Result<()> {
        let problems = self.result.problems.join("; ");
        match (self.result.ok, self.is_of_disks()) {
            (true, _) => Ok(()),
            (false, true) => Err(DiskFailed(problems).into()),
            (false, false) => Err(anyhow::anyhow!(problems)),
        }
    }

    /// Whether disks alone made the run fail.
    fn is_of_disks(&self) -> bool {
        let wrong = self
            .result
            .history
            .as_ref()
            .is_some_and(HistoryResult::is_wrong);
        (self.disk_failed || !self.result.full_disks.is_empty()) && !self.broken && !wrong
    }
}

/// Summed over all replicas.
fn syncs(plan: &Plan, window: &WindowMetrics) -> u64 {
    match plan.durability {
        Acknowledgement::Sync | Acknowledgement::Replicated => window.counter(metrics::WAL_SYNCS),
        Acknowledgement::None => 0, // Writes into the page cache, at most.
    }
}

/// Everything that makes a run fail, in words.
fn problems(plan: &Plan, measured: &Measured) -> Vec<String> {
    let verdict = &measured.conclusion.verdict;
    let load = &measured.load;
    let full = &measured.conclusion.full_disks;
    let mut problems: Vec<String> = full.iter().map(FullDisk::to_string).collect();
    if let Some(reason) = &load.incomplete {
        problems.push(format!("incomplete: {reason}"));
    }
    problems.extend(measured.conclusion.complaints.iter().cloned());
    problems.extend(verdict.problems());
    problems.extend(load.history.as_ref().and_then(HistoryResult::problem));
    if !full.is_empty() {
        // The rest follows from that.
        return problems;
    }
    problems.extend(unanswered(load, plan.load, !plan.faults.is_empty()));
    if plan.faults.is_empty() && load.failed > 0 {
        problems.push(format!(
            "{} failed although there was no fault",
            counted(load.failed, "command")
        ));
    }
    if let Some(id) = plan.leader.filter(|_| plan.faults.is_empty())
        && let Some(gauges) = measured.metrics.gauges.get(&id)
        && gauges.get(metrics::LEADING.name) == Some(&0)
        && measured.metrics.counter(metrics::ELECTIONS) == 0
    {
        problems.push(format!(
            "replica {id} lost its leadership before the measured window"
        ));
    }
    // No fault excuses a wrong answer, and a client that has given up is missing from the figures.
    problems.extend(load.first_errors());
    if plan.subject.system == System::Synod {
        let window_ms = u64::from(plan.seconds) * 1_000;
        problems.extend(outages::lasting(&measured.faults, window_ms, plan.surge));
    }
    problems.extend(punctuality::problem(
        load,
        load.measured_seconds(plan.seconds),
    ));
    if plan.surge.is_none() {
        problems.extend(rate_not_held(load, plan.load, plan.seconds));
    }
    problems
}

/// Why there is nothing to report. An open loop is judged by its rate, and a fault may cover the whole window.
pub fn unanswered(load: &LoadResult, offered: Load, has_faults: bool) -> Option<String> {
    if load.acknowledged_total == 0 {
        return Some("nothing was acknowledged".into());
    }
    let is_closed = matches!(offered, Load::Closed { .. });
    (load.acknowledged == 0 && is_closed && !has_faults && load.incomplete.is_none())
        .then(|| "nothing was acknowledged in the measured window".into())
}

/// Why an open loop did not get what it offered.
pub fn rate_not_held(load: &LoadResult, offered: Load, seconds: u32) -> Option<String> {
    let (Load::Open { rate, .. }, None) = (offered, &load.incomplete) else {
        return None;
    };
    let held = load.acknowledged as f64 / (rate * u64::from(seconds)) as f64;
    let mut why = Vec::new();
    if held < RATE_HELD_MIN {
        let (percent, rate) = (held * 100.0, thousands(rate));
        why.push(format!(
            "{percent:.1} % of {rate}/s was acknowledged in the measured window"
        ));
    }
    if load.backlog_max > 0 {
        let waited = counted(load.backlog_max, "command");
        why.push(format!("{waited} or more waited for room at the same time"));
    }
    (!why.is_empty()).then(|| format!("{RATE_PROBLEM}: {}", why.join(", and ")))
}

#[cfg(test)]
mod tests {
    use synod_load::publish;
    use synod_load::recorder::Recorder;

    use super::*;

    #[test]
    fn a_closed_loop_that_was_answered_only_outside_its_window_fails() {
        let recorder = Recorder::new(0, 1_000_000_000).unwrap();
        let mut load = publish::result(&recorder, 0, Vec::new());
        let closed = Load::closed(8, 1);
        assert!(unanswered(&load, closed, true).is_some());
        load.acknowledged_total = 100;
        assert!(unanswered(&load, closed, false).is_some());
        assert_eq!(unanswered(&load, closed, true), None);
        load.acknowledged = 1;
        assert_eq!(unanswered(&load, closed, false), None);
    }
}
