//! The result of a chaos run for people.

use synod_process::numbers::time;
use synod_process::progress::{counted, thousands};
use synod_process::table::Rows;
use synod_records::chaos_result::ChaosResult;

use crate::run::table::fault_line;

pub fn table(outcome: &ChaosResult) -> String {
    let mut rows = Rows::default();
    load_rows(&mut rows, outcome);
    fault_rows(&mut rows, outcome);
    check_rows(&mut rows, outcome);
    rows.text
}

fn load_rows(rows: &mut Rows, outcome: &ChaosResult) {
    rows.blank();
    rows.row(
        "cluster",
        &format!(
            "{}, durable, WAL by {}, {}, {}",
            counted(u64::from(outcome.replicas), "replica"),
            outcome.backend,
            outcome.transport.describe(),
            outcome.network_faults
        ),
    );
    rows.row(
        "load",
        &format!(
            "{}, {} s, seed {}",
            counted(u64::from(outcome.clients), "client"),
            outcome.seconds,
            outcome.seed
        ),
    );
    rows.row("machine", &outcome.machine.summary());
    rows.row(
        "build",
        &format!("{}, {}", outcome.commit, outcome.machine.build_profile),
    );
    rows.blank();
    rows.row(
        "operations",
        &format!(
            "{} answered ({}/s), {} of unknown outcome, {}",
            thousands(outcome.acknowledged),
            thousands(outcome.throughput_per_s as u64),
            thousands(outcome.unknown),
            counted(outcome.sessions, "session")
        ),
    );
    rows.row("latency", &outcome.latency_us.summary());
    rows.row(
        "longest gap",
        &format!(
            "{}, {}",
            time(outcome.longest_gap_ms * 1e3),
            counted(outcome.leader_changes, "leader change")
        ),
    );
    rows.blank();
}

fn fault_rows(rows: &mut Rows, outcome: &ChaosResult) {
    for fault in &outcome.faults {
        rows.row("fault", &fault_line(fault));
    }
    let occurred = outcome.occurred.iter();
    let occurred: Vec<String> = occurred
        .map(|(family, count)| format!("{family} {count}×"))
        .collect();
    rows.row("occurred", &occurred.join(", "));
    rows.blank();
}

fn check_rows(rows: &mut Rows, outcome: &ChaosResult) {
    let checked = &outcome.linearizability;
    let verdict = match checked.linearizable {
        Some(true) => format!(
            "yes ({} on {}, checked in {:.2} s)",
            counted(checked.operations, "operation"),
            counted(checked.keys, "key"),
            checked.seconds
        ),
        Some(false) => "NO".to_owned(),
        None => "NOT DECIDED".to_owned(),
    };
    rows.row("linearizable", &verdict);
    rows.row(
        "checked",
        &format!(
            "lost {}, duplicated {}, disordered {}, diverged {} ({} WALs in {:.1} s)",
            outcome.lost,
            outcome.duplicated,
            outcome.disordered,
            outcome.diverged,
            outcome.replicas,
            outcome.verification.seconds
        ),
    );
    outcome.verification.add_rows(rows);
    for finding in &outcome.verification.findings {
        rows.row("finding", finding);
    }
    if let Some(finding) = &checked.finding {
        for line in finding.lines() {
            rows.row("finding", line);
        }
    }
    for problem in &outcome.problems {
        rows.row("PROBLEM", problem);
    }
}
