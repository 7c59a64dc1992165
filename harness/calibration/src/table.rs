//! A calibration for people.

use synod_analysis::report::format::{count, micros};
use synod_process::progress::thousands;
use synod_process::table::{Rows, Table};
use synod_records::calibration::{Answer, Calibration, DiskLimits, Scatter};
use synod_records::generator::Lateness;

use crate::scatter::RUNS;
use crate::verdict::is_right;

pub fn table(found: &Calibration) -> String {
    let mut rows = Rows::default();
    rows.blank();
    rows.row("machine", &found.machine.summary());
    let build = [&*found.machine.commit, &*found.machine.build_profile];
    rows.row("build", &build.join(", "));
    rows.blank();
    machine_rows(&mut rows, found);
    if let Some(disk) = &found.disk {
        block(&mut rows, "disk", &steps(disk));
        let megabytes = thousands(disk.bytes_per_s / 1_000_000);
        rows.row("", &format!("{megabytes} MB/s in synced writes of 1 MiB"));
    }
    if !found.answers.is_empty() {
        block(&mut rows, "known answers", &answers(&found.answers));
    }
    generator_rows(&mut rows, found);
    if !found.scatter.is_empty() {
        block(&mut rows, "equal runs", &scatter(&found.scatter));
    }
    rows.blank();
    for caution in &found.cautions {
        rows.row("keep in mind", caution);
    }
    for problem in &found.problems {
        rows.row("PROBLEM", problem);
    }
    rows.text
}

fn machine_rows(rows: &mut Rows, found: &Calibration) {
    if let Some(cores) = &found.cores {
        let used = cores.used;
        let text = format!(
            "taken by other work {:.2}, by the hypervisor {:.2}, by a quota {:.2}; slow moments have {:.0} % of the speed of fast ones",
            used.other_cores,
            used.stolen_cores,
            used.throttled_cores,
            cores.steadiness * 100.0
        );
        rows.row("cores", &text);
    }
    if let Some(clock) = &found.clock {
        let (source, ns, late) = (&clock.source, clock.read_ns, times(clock.oversleep_us));
        rows.row(
            "clock",
            &format!("{source}, {ns} ns to read; a sleep ends late by {late}"),
        );
    }
    for trip in &found.round_trips {
        rows.row(
            "round trip",
            &format!("{}: {}", trip.path, times(trip.time_us)),
        );
    }
}

fn generator_rows(rows: &mut Rows, found: &Calibration) {
    let Some(generator) = &found.generator else {
        return;
    };
    let ours = generator.synod_ceiling_per_s;
    let ours = ours.map(|per_s| format!(", {}/s to Synod", count(per_s as f64)));
    let (ours, redis) = (
        ours.unwrap_or_default(),
        count(generator.ceiling_per_s as f64),
    );
    rows.blank();
    rows.row(
        "load process",
        &format!("sends at most {redis}/s to a Redis{ours}"),
    );
    let (rate, late) = (
        count(generator.rate_per_s as f64),
        times(generator.lateness_us),
    );
    rows.row(
        "",
        &format!("at {rate}/s its commands leave late by {late}"),
    );
}

fn steps(disk: &DiskLimits) -> Table {
    let mut table = Table::new(&["syncs/s", "done", "time of one", "stalled"]);
    for step in &disk.steps {
        table.row(&[
            &thousands(step.asked_per_s),
            &thousands(step.done_per_s),
            &times(step.time_us),
            &format!("{:.0} %", step.stalled_share * 100.0),
        ]);
    }
    table
}

fn answers(answers: &[Answer]) -> Table {
    let mut table = Table::new(&["server", "load", "figure", "asked", "found", "error"]);
    for answer in answers {
        let (figure, show) = unit(&answer.figure);
        let mark = if is_right(answer) { "" } else { "  WRONG" };
        table.row(&[
            &answer.server,
            &answer.loop_kind,
            figure,
            &show(answer.asked),
            &show(answer.found),
            &format!("{:+.1} %{mark}", answer.error() * 100.0),
        ]);
    }
    table
}

fn scatter(figures: &[Scatter]) -> Table {
    let runs = RUNS.map(|runs| format!("{runs} runs show"));
    let mut names = vec!["figure", "scatter"];
    names.extend(runs.iter().map(String::as_str));
    let mut table = Table::new(&names);
    for figure in figures {
        let changes = figure.smallest_changes.iter().map(|(_, change)| *change);
        let shares = std::iter::once(figure.scatter).chain(changes);
        let shares: Vec<String> = shares.map(|it| format!("{:.1} %", it * 100.0)).collect();
        let mut cells = vec![unit(&figure.figure).0];
        cells.extend(shares.iter().map(String::as_str));
        table.row(&cells);
    }
    table
}

/// A figure without its unit, and how to show a value with it.
fn unit(figure: &str) -> (&str, fn(f64) -> String) {
    match figure.strip_suffix("_us") {
        Some(time) => (time, micros),
        None => (figure.trim_end_matches("_per_s"), |value| {
            format!("{}/s", count(value))
        }),
    }
}

fn times(us: Lateness) -> String {
    let [p50, p99, max] = [us.p50, us.p99, us.max].map(micros);
    format!("p50 {p50}  p99 {p99}  max {max}")
}

fn block(rows: &mut Rows, name: &str, table: &Table) {
    rows.blank();
    for (line, nth) in table.text().lines().zip(0..) {
        rows.row(if nth == 0 { name } else { "" }, line);
    }
}
