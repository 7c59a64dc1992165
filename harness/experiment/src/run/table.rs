//! The result of a run for people.

use std::collections::BTreeMap;

use synod_analysis::figure::Figure;
use synod_engine::metrics::{
    LONGEST_PERSIST_US, Metric, QUERIES_DEFERRED, QUERIES_EARLY, THROTTLES,
};
use synod_node::choices::Acknowledgement;
use synod_node::metrics::LONGEST_TURN_US;
use synod_node::metrics::client::RESENT;
use synod_node::turn_watch::longest_part;
use synod_process::numbers::time;
use synod_process::progress::{counted, thousands};
use synod_process::table::Rows;
use synod_records::fault_report::FaultReport;
use synod_records::generator::Generator;
use synod_records::links_report::{LinksReport, Passed};
use synod_records::load_result::KindLatencies;
use synod_records::machine_use::MachineUse;
use synod_records::minute::Taken;
use synod_records::system::System;

use crate::experiment::Plan;
use crate::run::punctuality::BUSY_SHARE_MAX;
use synod_records::run_result::RunResult;
use synod_records::verification::Verification;

/// What "lost 0" does not say.
pub const NO_POWER_CUT: &str =
    "without a power cut: a crashed process leaves what it wrote to the kernel, synced or not";

pub fn table(plan: &Plan, result: &RunResult) -> String {
    let mut rows = Rows::default();
    load_rows(&mut rows, plan, result);
    cost_rows(&mut rows, result);
    minute_rows(&mut rows, result);
    check_rows(&mut rows, result);
    rows.text
}

fn load_rows(rows: &mut Rows, plan: &Plan, result: &RunResult) {
    let durability = match plan.durability {
        Acknowledgement::Sync => "durable",
        Acknowledgement::Replicated => "acknowledged when all replicas have it in memory",
        Acknowledgement::None => "NOT DURABLE",
    };
    // Some say so themselves.
    let backend = result.backend.split(", NOT DURABLE").next();
    rows.blank();
    rows.row(
        "cluster",
        &format!(
            "{} of {}, {durability}, WAL by {}, {}, MTU up to {}",
            counted(u64::from(result.replicas), "replica"),
            result.system,
            backend.unwrap_or_default(),
            result.transport.describe(),
            result
                .mtu_max
                .map_or_else(|| "the interface's".to_owned(), |mtu| mtu.to_string())
        ),
    );
    rows.row(
        "load",
        &format!(
            "{}{}{}, {} B, {} s after {} s of warm-up",
            plan.load.label(),
            plan.surge
                .map_or_else(String::new, |surge| format!(", surge {surge}")),
            plan.mix.map_or_else(String::new, |mix| format!(", {mix}")),
            result.payload_bytes,
            result.seconds,
            result.warmup_s
        ),
    );
    if let Some(skipped) = &plan.skip_syncs {
        rows.row(
            "CONTROL",
            &format!("the disks answer syncs and don't do them: {skipped}"),
        );
    }
    rows.row("network", &network(plan));
    speed_rows(rows, result);
}

/// What clients saw, and where.
pub fn speed_rows(rows: &mut Rows, result: &RunResult) {
    rows.row("machine", &result.machine.summary());
    let build = [&*result.commit, &*result.machine.build_profile];
    rows.row("build", &build.join(", "));
    rows.blank();
    rows.row(
        "throughput",
        &format!(
            "{} commands/s",
            thousands(result.throughput_per_s.round() as u64)
        ),
    );
    offer_rows(rows, result);
    rows.row("latency", &result.latency_us.summary());
    for (name, latency) in result.kinds.iter().flat_map(KindLatencies::named) {
        // A load that was stopped has not had all its seconds.
        let per_second =
            latency.count as f64 * result.throughput_per_s / result.acknowledged.max(1) as f64;
        let per_second = thousands(per_second.round() as u64);
        rows.row(name, &format!("{per_second}/s  {}", latency.summary()));
    }
    rows.row("longest gap", &time(result.longest_gap_ms * 1e3));
    if let Some(generator) = &result.generator {
        rows.row("load process", &punctual(generator));
    }
}

/// What a reader needs to trust the figures above: that they are not the generator's.
pub fn punctual(generator: &Generator) -> String {
    let mut text = format!(
        "its thread was busy for {:.0} % of the time{}, longest pause {}",
        generator.busy_share * 100.0,
        generator
            .waited_share
            .map_or_else(String::new, |share| format!(
                " and without a CPU for {:.0} %",
                share * 100.0
            )),
        time(generator.longest_pause_ms * 1e3),
    );
    if let Some(late) = &generator.lateness_us {
        let (p99, max) = (time(late.p99), time(late.max));
        text.push_str(&format!(", commands left late by p99 {p99}, max {max}"));
    }
    if generator.busy_share >= BUSY_SHARE_MAX {
        text.push_str("; BUSY ALL THE TIME: the throughput may be limited by the load process, not by the system (see --load-processes)");
    }
    text
}

fn offer_rows(rows: &mut Rows, result: &RunResult) {
    if let Some(offer) = &result.offer {
        rows.row(
            "offered",
            &format!(
                "{} commands/s: {} commands, {} admitted, {} refused; {} requests were asked to retry",
                thousands(offer.offered_per_s.round() as u64),
                thousands(offer.commands.offered),
                thousands(offer.commands.admitted),
                thousands(offer.commands.refused),
                thousands(offer.busy_replies)
            ),
        );
    }
    if let Some(surge) = &result.surge {
        rows.row(
            "surge",
            &format!(
                "goodput {} commands/s ({} before)  p50 {}  p99 {}  max {}; {}",
                thousands(surge.goodput_per_s.round() as u64),
                thousands(surge.goodput_before_per_s.round() as u64),
                time(surge.p50_us),
                time(surge.p99_us),
                time(surge.max_us),
                match surge.normal_after_ms {
                    Some(ms) => format!("back to normal within {ms} ms of its end"),
                    None => "did not get back to normal".into(),
                }
            ),
        );
    }
}

/// What the commands cost in processor time and syncs.
pub fn spent_rows(rows: &mut Rows, result: &RunResult) {
    let unattributed = result.unattributed_cpu_us_per_command;
    let unattributed =
        unattributed.map(|us| format!(", and about {us} µs in no process's account"));
    let replicas = Figure::ReplicaCpu.of_run(result);
    let replicas = replicas.map_or("not measured".to_owned(), |us| format!("{us} µs"));
    rows.row(
        "CPU",
        &format!(
            "replicas {replicas}, clients {} µs per command{}",
            result.client_cpu_us_per_command,
            unattributed.unwrap_or_default()
        ),
    );
    if result.has_counters() {
        let (syncs, commands) = (thousands(result.syncs), result.commands_per_sync);
        let text = format!("{syncs} over all replicas, with {commands} commands each on average");
        rows.row("syncs", &text);
    }
}

fn cost_rows(rows: &mut Rows, result: &RunResult) {
    spent_rows(rows, result);
    for complaint in result.machine_use.iter().flat_map(MachineUse::complaints) {
        rows.row("DISTURBED", &complaint);
    }
    if let Some(pauses) = &result.quota_pauses {
        rows.row("DISTURBED", &pauses.complaint());
    }
    if let Some(stalls) = &result.host_stalls {
        rows.row("DISTURBED", &stalls.complaint());
    }
    if result.is_at_limit_of_disk() {
        rows.row(
            "disk",
            "near the limit that the calibration found: throughput and tails are partly the disk's",
        );
    }
    if result.had_new_log_files() {
        let why = match result.system.is(System::Synod) {
            true => "after a longer --warmup, it uses old ones again",
            false => "it is never trimmed, and outgrows those that are prepared",
        };
        rows.row(
            "log",
            &format!("made new files, which slowed it down: {why}"),
        );
    }
    if let Some(report) = &result.link_report {
        rows.row("links", &links(report));
    }
    for fault in &result.faults {
        let line = [fault_line(fault), fault.recovery()];
        rows.row("fault", line.join("; ").trim_end_matches("; "));
    }
    if let Some(ms) = result.detection_ms {
        let times = result.longest_gap_ms / ms;
        let text = format!(
            "{ms} ms for a silent leader, by the timers; the longest gap is {times:.2} times that"
        );
        rows.row("detection", &text);
    }
    if result.has_counters() {
        rows.row("elections", &result.elections.to_string());
    }
    early_row(rows, result);
    throttle_row(rows, &result.replica_counters);
    rows.blank();
}

/// Without it, the throughput would seem to have dropped for no reason.
fn throttle_row(rows: &mut Rows, counters: &BTreeMap<String, u64>) {
    if let Some(&times @ 1..) = counters.get(THROTTLES.name) {
        let times = counted(times, "time");
        let text = format!("{times}, so that a replica could catch up; see --no-throttling");
        rows.row("throttled", &text);
    }
}

/// What became of reads that came to a new leader while the one before it could have a lease.
fn early_row(rows: &mut Rows, result: &RunResult) {
    let count = |metric: &Metric| result.replica_counters.get(metric.name).copied();
    let early = count(QUERIES_EARLY).unwrap_or(0);
    let deferred = count(QUERIES_DEFERRED).unwrap_or(0);
    if early + deferred > 0 {
        let share = 100.0 * early as f64 / (early + deferred) as f64;
        let (early, deferred) = (counted(early, "read"), thousands(deferred));
        let text = format!(
            "answered {early} ({share:.1} %) before it took commands in, {deferred} afterwards"
        );
        rows.row("new leader", &text);
    }
}

/// As every command prints what a fault did.
pub fn fault_line(fault: &FaultReport) -> String {
    let gap = fault.gap_ms;
    let gap = gap.map_or("below 5 ms".into(), |ms| time(ms * 1e3));
    let line = format!(
        "{} ({}): from {} to {} ms, gap {gap}",
        fault.fault,
        fault.who(),
        fault.began_at_ms,
        fault.ended_at_ms
    );
    let seen = [line, fault.effect()];
    seen.join("; ").trim_end_matches("; ").to_owned()
}

/// What is between the processes, which decides what the figures are worth elsewhere.
fn network(plan: &Plan) -> String {
    let label = plan.network_label();
    match (&plan.network, &plan.inventory) {
        (Some(network), _) => format!(
            "{label}, MTU {}, a host for each process",
            network.mtu.get()
        ),
        (None, None) => format!("{label}, whose large packets flatter; see --network"),
        (None, Some(_)) => label,
    }
}

/// What was done to packets, and how exactly.
fn links(report: &LinksReport) -> String {
    let sum = |of: fn(&Passed) -> u64| thousands(report.links.iter().map(of).sum());
    let mut text = format!(
        "{} packets on impaired links between replicas: {} lost, {} dropped by full queues, {} cut off; the emulator took {} of CPU time",
        sum(|link| link.count),
        sum(|link| link.lost),
        sum(|link| link.dropped),
        sum(|link| link.cut),
        time(report.cpu_us as f64)
    );
    if let Some(shortfall) = report.shortfall() {
        text.push_str("; FELL SHORT: ");
        text.push_str(&shortfall);
    }
    text
}

/// Only a run of several minutes can show whether anything grows.
fn minute_rows(rows: &mut Rows, result: &RunResult) {
    if result.minutes.len() < 2 {
        return;
    }
    for (minute, number) in result.minutes.iter().zip(1..) {
        let most = |of: fn(&Taken) -> u64| minute.replicas.iter().map(of).max();
        let taken = most(|taken| taken.memory_bytes).zip(most(|taken| taken.disk_bytes));
        // Other machines are not looked at, and neither are the servers of other projects.
        let taken = taken.filter(|taken| *taken != (0, 0));
        let taken = taken.map_or_else(String::new, |(memory, disk)| {
            let (memory, disk) = (memory >> 20, disk >> 20);
            format!("  largest replica: memory {memory:>6} MiB  disk {disk:>6} MiB")
        });
        rows.row(
            &format!("minute {number}"),
            &format!(
                "{:>11} commands/s  p99 {:>9}{taken}",
                thousands(minute.load.throughput_per_s.round() as u64),
                time(minute.load.p99_us)
            ),
        );
    }
    rows.blank();
}

pub fn acknowledged_rows(rows: &mut Rows, result: &RunResult) {
    rows.row(
        "acknowledged",
        &format!(
            "{} ({} with warm-up), {} failed",
            thousands(result.acknowledged),
            thousands(result.acknowledged_total),
            thousands(result.failed)
        ),
    );
    // The others have sessions, so what their clients send again is executed once.
    let lacks_sessions = result.system.known().is_some_and(System::is_external);
    let resent = result.client_counters.get(RESENT.name);
    if let Some(resent) = resent.filter(|resent| lacks_sessions && **resent > 0) {
        let commands = counted(*resent, "command");
        rows.row(
            "sent again",
            &format!("{commands} after an error or a silence; each may have been executed twice"),
        );
    }
}

fn check_rows(rows: &mut Rows, result: &RunResult) {
    acknowledged_rows(rows, result);
    if let Some(check) = &result.verification {
        rows.row("checked", &checked(result, check));
        if check.power_cuts == 0 {
            rows.row("", NO_POWER_CUT);
        }
        check.add_rows(rows);
        if result.has_unchecked_reads() {
            rows.row(
                "reads",
                "their answers were not checked; see --check-history",
            );
        }
    }
    if let Some(history) = &result.history {
        rows.row("linearizable", &history.summary(result.acknowledged_total));
    }
    turn_row(rows, &result.replica_gauges);
    persist_row(rows, &result.replica_gauges);
    let findings = result.verification.iter().flat_map(|check| &check.findings);
    for finding in findings {
        rows.row("finding", finding);
    }
    for problem in &result.problems {
        rows.row("PROBLEM", problem);
    }
}

/// Only what was looked for gets a zero.
fn checked(result: &RunResult, check: &Verification) -> String {
    let lost = thousands(result.lost);
    if result.is_external() {
        let writes = counted(check.commands_executed, "write");
        return format!("lost {lost} of {writes} read back; no disk was read");
    }
    let answers = match check.reply_blocks {
        0 => "answers not compared".to_owned(),
        _ => format!("wrong answers {}", thousands(check.reply_blocks_wrong)),
    };
    format!(
        "lost {lost}, at risk {}, duplicated {}, disordered {}, diverged {}, {answers} ({} in {:.1} s)",
        thousands(result.at_risk),
        thousands(result.duplicated),
        thousands(result.disordered),
        thousands(result.diverged),
        counted(u64::from(result.replicas), "disk"),
        check.seconds
    )
}

/// Tells a disk that stood still from a replica that did.
fn persist_row(rows: &mut Rows, gauges: &BTreeMap<u8, BTreeMap<String, u64>>) {
    let of_replicas = gauges.values();
    let longest = of_replicas.filter_map(|gauges| gauges.get(LONGEST_PERSIST_US.name));
    let times: Vec<String> = longest.map(|micros| time(*micros as f64)).collect();
    if !times.is_empty() {
        rows.row("longest persist", &times.join(", "));
    }
}

/// The longest that anything else had to wait in a replica, heartbeats too.
fn turn_row(rows: &mut Rows, gauges: &BTreeMap<u8, BTreeMap<String, u64>>) {
    let whole = |gauges: &&BTreeMap<String, u64>| gauges.get(LONGEST_TURN_US.name).copied();
    let Some(gauges) = gauges.values().max_by_key(whole) else {
        return;
    };
    let part = longest_part(|metric| gauges.get(metric.name).copied());
    if let (Some(whole), Some((part, micros))) = (whole(&gauges), part) {
        let (whole, micros) = (time(whole as f64), time(micros as f64));
        let text = format!("{whole}, of which {micros} for `{part}`");
        rows.row("longest turn", &text);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttling_is_mentioned_only_if_it_has_happened() {
        let [never, twice] = [0, 2].map(|times| {
            let mut rows = Rows::default();
            throttle_row(&mut rows, &[(THROTTLES.name.to_owned(), times)].into());
            rows.text
        });
        assert_eq!(never, "");
        assert!(twice.contains("2 times, so that a replica"), "{twice}");
    }

    #[test]
    fn only_systems_without_sessions_may_execute_a_command_twice() {
        let is_told = |system| {
            let result = RunResult {
                system: synod_records::word::Word::of(system),
                client_counters: [(RESENT.name.to_owned(), 3)].into(),
                ..RunResult::default()
            };
            let mut rows = Rows::default();
            acknowledged_rows(&mut rows, &result);
            rows.text.contains("executed twice")
        };
        assert_eq!(
            [System::Synod, System::Etcd, System::Redis].map(is_told),
            [false, true, true]
        );
    }
}
