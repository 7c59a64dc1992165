//! The result of a load, in the record of a run.

use synod_process::environment::Environment;
use synod_process::numbers::time;
use synod_process::progress::{counted, thousands};
use synod_process::table::Rows;
use synod_process::utc;
use synod_records::experiment::Experiment;
use synod_records::history::HistoryResult;
use synod_records::load_result::LoadResult;
use synod_records::run_result::RunResult;
use synod_records::verification::Verification;
use synod_records::word::Word;

use super::found::Found;
use super::plan::Plan;
use crate::run::outcome::{rate_not_held, unanswered};
use crate::run::punctuality;
use crate::run::table::{acknowledged_rows, speed_rows};

/// What the clients saw of a system of which nothing else is known.
pub fn result(plan: &Plan, found: &Found, machine: Environment, load: LoadResult) -> RunResult {
    let problems = problems(plan, &load);
    // Only some clients read back what they wrote.
    let read_back = load.read_back;
    RunResult {
        experiment: Word::of(Experiment::Load),
        system: Word::of(found.subject.system),
        version: found.subject.version.clone(),
        settings: found.subject.settings.clone(),
        name: plan.name.clone(),
        unix_time_s: utc::unix_seconds_now(),
        commit: machine.commit.clone(),
        ok: problems.is_empty(),
        problems,
        lost: read_back.map_or(0, |read_back| read_back.lost),
        verification: read_back.map(|read_back| Verification {
            commands_executed: read_back.checked,
            ..Verification::default()
        }),
        mix: plan.mix,
        replicas: found.replicas,
        payload_bytes: plan.payload_bytes,
        state_machine: found.state_machine.clone(),
        durability: found.durability.clone(),
        transport: Word::of(found.subject.transport),
        client_path: found.subject.client_path.clone(),
        seed: plan.seed,
        warmup_s: plan.warmup_s,
        network: Some(plan.target.to_string()),
        machine,
        command_line: plan.command_line.clone(),
        ..RunResult::of_load(load, plan.load, plan.seconds)
    }
}

fn problems(plan: &Plan, load: &LoadResult) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some(reason) = &load.incomplete {
        problems.push(format!("incomplete: {reason}"));
    }
    problems.extend(unanswered(load, plan.load, false));
    if load.failed > 0 {
        let failed = counted(load.failed, "command");
        problems.push(format!("{failed} got no reply"));
    }
    if let Some(lost) = load
        .read_back
        .map(|read_back| read_back.lost)
        .filter(|lost| *lost > 0)
    {
        let lost = counted(lost, "acknowledged write");
        problems.push(format!("{lost} could not be read back"));
    }
    problems.extend(load.first_errors());
    problems.extend(load.history.as_ref().and_then(HistoryResult::problem));
    let seconds = load.measured_seconds(plan.seconds);
    problems.extend(punctuality::problem(load, seconds));
    problems.extend(rate_not_held(load, plan.load, plan.seconds));
    problems
}

/// For people.
pub fn table(plan: &Plan, result: &RunResult) -> String {
    let mut rows = Rows::default();
    rows.blank();
    let system = format!(
        "{} {} at {}; {}",
        result.system, result.version, plan.target, result.settings
    );
    rows.row("system", &system);
    let promise = match result.durability.as_str() {
        "sync" => "synced before it is acknowledged",
        "replicated" => "acknowledged when all replicas have it in memory",
        "none" => "NOT DURABLE: acknowledged before it is synced",
        _ => "the system does not tell whether it syncs before it acknowledges",
    };
    rows.row("promise", promise);
    let mix = plan.mix.map_or_else(String::new, |mix| format!(", {mix}"));
    let load = format!(
        "{}{mix}, {} B, {} s after {} s of warm-up",
        plan.load.label(),
        result.payload_bytes,
        result.seconds,
        result.warmup_s
    );
    rows.row("load", &load);
    speed_rows(&mut rows, result);
    rows.row(
        "CPU",
        &format!(
            "clients {} µs per command",
            result.client_cpu_us_per_command
        ),
    );
    rows.blank();
    acknowledged_rows(&mut rows, result);
    if let Some(history) = &result.history {
        rows.row("linearizable", &history.summary(result.acknowledged_total));
        if let Some(finding) = &history.finding {
            rows.row("finding", finding);
        }
    }
    if let Some(check) = &result.verification {
        let (checked, lost) = (thousands(check.commands_executed), thousands(result.lost));
        rows.row(
            "read back",
            &format!("{checked} acknowledged writes, {lost} lost"),
        );
    }
    for problem in &result.problems {
        rows.row("PROBLEM", problem);
    }
    rows.text
}

/// In a line, for the steps of a search.
pub fn line(result: &RunResult) -> String {
    format!(
        "{}/s  p50 {}  p99 {}",
        thousands(result.throughput_per_s.round() as u64),
        time(result.latency_us.p50),
        time(result.latency_us.p99)
    )
}
