//! The figures of one run at the top of its page.

use maud::{Markup, html};
use synod_records::experiment::Experiment;
use synod_records::history::HistoryResult;
use synod_records::load_result::KindLatencies;
use synod_records::run_folder::RunFolder;

use crate::figure::Figure;
use crate::report::format;

pub fn of_run(run: &RunFolder) -> Markup {
    let tiles = [
        verdict_tile(run),
        speed_tiles(run),
        kind_tiles(run),
        offer_tiles(run),
        generator_tiles(run),
        cost_tiles(run),
        check_tiles(run),
    ];
    html! {
        dl.tiles {
            @for tile in tiles.iter().flatten() { (tile) }
        }
    }
}

fn tile(name: &str, value: &str, note: &str) -> Markup {
    draw(None, name, value, note)
}

/// In red: whoever sees the page sees that something is wrong.
fn bad_tile(name: &str, value: &str, note: &str) -> Markup {
    draw(Some("bad"), name, value, note)
}

fn draw(class: Option<&str>, name: &str, value: &str, note: &str) -> Markup {
    html! {
        div class=[class] {
            dt { (name) }
            dd { (value) small { (note) } }
        }
    }
}

fn speed_tiles(run: &RunFolder) -> Vec<Markup> {
    let result = &run.result;
    let latency = &result.latency_us;
    vec![
        tile(
            "Throughput",
            &format::figure(Figure::Throughput, result.throughput_per_s),
            &format!(
                "{} acknowledged in {} s",
                format::thousands(result.acknowledged),
                result.seconds
            ),
        ),
        tile(
            "p50 latency",
            &format::micros(latency.p50),
            &format!("p90 {}", format::micros(latency.p90)),
        ),
        tile(
            "p99 latency",
            &format::micros(latency.p99),
            &format!("p99.9 {}", format::micros(latency.p999)),
        ),
        tile(
            "Longest gap",
            &format::micros(result.longest_gap_ms * 1e3),
            &format!("max latency {}", format::micros(latency.max)),
        ),
    ]
}

/// Of reads and writes, if the load had both.
fn kind_tiles(run: &RunFolder) -> Vec<Markup> {
    let kinds = run.result.kinds.iter().flat_map(KindLatencies::named);
    let kinds = kinds.map(|(name, latency)| {
        tile(
            &format!("p50 latency of {name}"),
            &format::micros(latency.p50),
            &format!(
                "p99 {}, {} of them",
                format::micros(latency.p99),
                format::thousands(latency.count)
            ),
        )
    });
    kinds.collect()
}

/// What an open loop offered, and what a surge did.
fn offer_tiles(run: &RunFolder) -> Vec<Markup> {
    let offer = run.result.offer.as_ref().map(|offer| {
        tile(
            "Offered",
            &format::figure(Figure::Throughput, offer.offered_per_s),
            &format!(
                "{} admitted, {} refused",
                format::thousands(offer.commands.admitted),
                format::thousands(offer.commands.refused)
            ),
        )
    });
    let surge = run.result.surge.as_ref().map(|surge| {
        tile(
            "Goodput in the surge",
            &format::figure(Figure::Throughput, surge.goodput_per_s),
            &format!(
                "p99 {}, {}",
                format::micros(surge.p99_us),
                match surge.normal_after_ms {
                    Some(ms) => format!("back to normal within {ms} ms"),
                    None => "did not return to normal".to_owned(),
                }
            ),
        )
    });
    offer.into_iter().chain(surge).collect()
}

/// Whether the figures are the system's and not those of the load process.
fn generator_tiles(run: &RunFolder) -> Vec<Markup> {
    let generator = run.result.generator.as_ref().map(|generator| {
        let late = generator.lateness_us.map_or_else(String::new, |late| {
            format!(", commands late by p99 {}", format::micros(late.p99))
        });
        tile(
            "Longest pause of the load process",
            &format::micros(generator.longest_pause_ms * 1e3),
            &format!(
                "busy for {:.0} % of its one thread{late}",
                generator.busy_share * 100.0
            ),
        )
    });
    generator.into_iter().collect()
}

/// Of a system that was there before, only the clients are known.
fn is_load(run: &RunFolder) -> bool {
    run.result.experiment.is(Experiment::Load)
}

fn cost_tiles(run: &RunFolder) -> Vec<Markup> {
    let result = &run.result;
    if is_load(run) {
        let clients = format::micros(result.client_cpu_us_per_command);
        return vec![tile("Client CPU / command", &clients, "")];
    }
    let unattributed = result.unattributed_cpu_us_per_command;
    let unattributed = unattributed.map(|us| format!(", unattributed {}", format::micros(us)));
    let plural = if result.elections == 1 { "" } else { "s" };
    let replicas = Figure::ReplicaCpu.of_run(result);
    let replicas = replicas.map_or("not measured".to_owned(), format::micros);
    let clients = format::micros(result.client_cpu_us_per_command);
    let others = format!("clients {clients}{}", unattributed.unwrap_or_default());
    let mut tiles = vec![tile("Replica CPU / command", &replicas, &others)];
    if result.has_counters() {
        let commands = format::count(result.commands_per_sync);
        let elections = format!("{} election{plural}", result.elections);
        tiles.push(tile("Commands / sync", &commands, &elections));
    }
    tiles
}

fn history_tile(history: &HistoryResult) -> Markup {
    let Some(problem) = history.problem() else {
        let operations = format::thousands(history.operations);
        let checked = format!("{operations} operations{}", history.part());
        return tile("Linearizable", "yes", &checked);
    };
    let verdict = if history.is_wrong() {
        "no"
    } else {
        "not decided"
    };
    bad_tile("Linearizable", verdict, &problem)
}

fn check_tiles(run: &RunFolder) -> Vec<Markup> {
    let result = &run.result;
    let mut tiles = vec![count_tile("Failed commands", result.failed, "")];
    tiles.extend(result.history.as_ref().map(history_tile));
    if result.has_unchecked_reads() {
        tiles.push(tile(
            "Answers to reads",
            "not checked",
            "see --check-history",
        ));
    }
    if is_load(run) || result.is_external() {
        tiles.extend(result.verification.as_ref().map(|check| {
            let read_back = format!("{} read back", format::thousands(check.commands_executed));
            count_tile("Lost writes", result.lost, &read_back)
        }));
        return tiles;
    }
    let Some(check) = &result.verification else {
        // Zeros that nobody checked are no zeros.
        tiles.insert(0, bad_tile("Lost, repeated, disordered", "not checked", ""));
        return tiles;
    };
    let commands = result.lost + result.duplicated + result.disordered;
    let what = format!(
        "{} lost, {} repeated, {} out of order; {}",
        format::thousands(result.lost),
        format::thousands(result.duplicated),
        format::thousands(result.disordered),
        check.commands()
    );
    tiles.insert(0, count_tile("Wrong commands", commands, &what));
    let slots = check.range();
    tiles.insert(1, count_tile("Slots that differ", result.diverged, &slots));
    tiles
}

fn verdict_tile(run: &RunFolder) -> Vec<Markup> {
    let problem = run.result.problems.first();
    vec![match run.result.has_failed() {
        true => bad_tile("Verdict", "FAILED", problem.map_or("", String::as_str)),
        false => tile("Verdict", "passed", "all checks"),
    }]
}

/// Something of which there should be nothing.
fn count_tile(name: &str, count: u64, note: &str) -> Markup {
    match count {
        0 => tile(name, "0", note),
        some => bad_tile(name, &format::thousands(some), note),
    }
}
