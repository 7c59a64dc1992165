//! The promises of `diff`, simulated: how often it is wrong about noise, and how often it finds what is there.

use serde_json::json;
use synod_engine::random::SplitMix64;
use synod_records::comparison::{Cell, Summary};
use synod_records::load_file::Load;
use synod_records::run_folder::RunFolder;
use synod_statistics::Spread;

use super::*;
use crate::collection::Source;
use crate::report::dimension::Dimension;
use crate::report::plots::growth;
use crate::report::summary::differences;
use crate::report::view::View;

const TRIALS: u64 = 100;
const THRESHOLD: f64 = 0.05;

/// Close to a standard normal variable.
fn normal(random: &mut SplitMix64) -> f64 {
    let sum: f64 = (0..12)
        .map(|_| (random.next_u64() >> 44) as f64 / f64::from(1 << 20))
        .sum();
    sum - 6.0
}

/// What a run scatters by: mostly a little, now and then a stall of the host.
#[derive(Clone, Copy)]
struct Noise {
    deviation: f64,
    stalls: bool,
}

/// A run whose build is slower by `factor`. Its figures scatter together, and each by itself.
fn run(factor: f64, noise: Noise, random: &mut SplitMix64) -> RunFolder {
    let common = normal(random);
    let mut scattered = |value: f64| {
        let own = normal(random);
        // Together they have a deviation of 1.
        let log = noise.deviation * (common * 0.8 + own * 0.6);
        value * log.exp()
    };
    let (mut throughput, mut p50, mut p99, mut p999, cpu, commands) = (
        scattered(600e3 / factor),
        scattered(1_400.0 * factor),
        scattered(4_200.0 * factor),
        scattered(7_800.0 * factor),
        scattered(1.6 * factor),
        scattered(520.0),
    );
    if noise.stalls && random.fraction() < 0.1 {
        (throughput, p50, p99, p999) = (throughput * 0.8, p50 * 1.1, p99 * 3.0, p999 * 9.0);
    }
    folder(throughput, [p50, p99, p999], cpu, commands)
}

fn folder(throughput: f64, [p50, p99, p999]: [f64; 3], cpu: f64, commands: f64) -> RunFolder {
    let machine = json!({
        "kernel": "6", "architecture": "x", "cpu": "c", "cores": 2, "memory_bytes": 1, "governor": "g",
        "data": {"mount_point": "/", "filesystem": "f", "device": "d", "mount_options": "o", "scheduler": "s"},
        "rustc": "r", "build_profile": "release", "commit": "c"
    });
    let result = json!({
        "system": "synod", "throughput_per_s": throughput,
        "latency_us": {"p50": p50, "p99": p99, "p999": p999},
        "replica_cpu_us_per_command": cpu, "commands_per_sync": commands,
        "load": {"kind": "closed", "outstanding": 1024, "clients": 4},
        "replicas": 3, "payload_bytes": 128, "seconds": 10, "machine": machine
    });
    RunFolder {
        path: "run".into(),
        result: serde_json::from_value(result).unwrap(),
        timeline: None,
        latencies: None,
    }
}

/// The summary is not looked at where there are runs.
fn cell(runs: Vec<RunFolder>) -> LoadedCell {
    let spread = Spread {
        median: 1.0,
        low: 1.0,
        high: 1.0,
        coverage: 0.0,
        min: 1.0,
        max: 1.0,
        n: 1,
    };
    let result = &runs[0].result;
    let cell = Cell {
        system: result.system.clone(),
        version: String::new(),
        transport: "quic".into(),
        replicas: result.replicas,
        network: None,
        payload_bytes: result.payload_bytes,
        load: result.load,
        seconds: result.seconds,
        warmup_s: 2,
        durability: "sync".into(),
        state_machine: "log".into(),
        equality: Vec::new(),
        settings: String::new(),
        runs: Vec::new(),
        summary: Summary {
            throughput_per_s: spread,
            p50_us: spread,
            p99_us: spread,
            p999_us: spread,
            replica_cpu_us_per_command: Some(spread),
            commands_per_sync: Some(spread),
            gap_ms: None,
            unattributed_cpu_us_per_command: None,
            gap_by_detection: None,
        },
        ratio: None,
        flags: Vec::new(),
    };
    LoadedCell { cell, runs }
}

fn repeats(count: usize, factor: f64, noise: Noise, random: &mut SplitMix64) -> LoadedCell {
    cell((0..count).map(|_| run(factor, noise, random)).collect())
}

fn judged(before: &LoadedCell, after: &LoadedCell) -> Vec<FigureDiff> {
    judge_together(&[(before, after)], THRESHOLD)
        .1
        .pop()
        .unwrap()
}

/// The share of trials in which `trial` holds, with what repeats those in which it does not.
fn share(mut trial: impl FnMut(&mut SplitMix64) -> bool) -> (f64, String) {
    let seeds = (0..TRIALS).map(|index| 0xd1ff + index);
    let failed: Vec<u64> = seeds
        .filter(|seed| !trial(&mut SplitMix64::new(*seed)))
        .collect();
    let held = 1.0 - failed.len() as f64 / TRIALS as f64;
    (
        held,
        format!("not with the seeds {failed:?} (SplitMix64::new)"),
    )
}

fn is_calm(figures: &[FigureDiff]) -> bool {
    figures
        .iter()
        .all(|figure| figure.verdict == Verdict::NoChange)
}

fn verdict(figures: &[FigureDiff], of: Figure) -> Verdict {
    figures
        .iter()
        .find(|figure| figure.of == of)
        .unwrap()
        .verdict
}

#[test]
fn the_same_build_has_no_change_in_any_figure() {
    for (count, deviation, stalls) in [
        (5, 0.05, false),
        (5, 0.05, true),
        (3, 0.05, false),
        (8, 0.15, false),
    ] {
        let noise = Noise { deviation, stalls };
        let (calm, seeds) = share(|random| {
            let before = repeats(count, 1.0, noise, random);
            is_calm(&judged(&before, &repeats(count, 1.0, noise, random)))
        });
        assert!(
            calm >= 0.95,
            "{count} repeats, noise {deviation}, stalls {stalls}: {calm}, {seeds}"
        );
    }
}

#[test]
fn a_slowdown_of_20_percent_is_found() {
    let noise = Noise {
        deviation: 0.05,
        stalls: false,
    };
    for (count, least) in [(6, 0.98), (5, 0.9)] {
        let (found, seeds) = share(|random| {
            let before = repeats(count, 1.0, noise, random);
            let after = judged(&before, &repeats(count, 1.0 / 0.8, noise, random));
            verdict(&after, Figure::Throughput) == Verdict::Worse
        });
        assert!(found >= least, "{count} repeats: {found}, {seeds}");
    }
}

#[test]
fn small_changes_do_not_matter_however_certain() {
    let exact = Noise {
        deviation: 0.001,
        stalls: false,
    };
    let mut random = SplitMix64::new(1);
    let before = repeats(5, 1.0, exact, &mut random);
    let figures = judged(&before, &repeats(5, 1.02, exact, &mut random));
    assert_eq!(verdict(&figures, Figure::Throughput), Verdict::NoChange);
    assert!(figures[0].words.contains("certain"), "{}", figures[0].words);
    let figures = judged(&before, &repeats(5, 1.25, exact, &mut random));
    assert_eq!(verdict(&figures, Figure::Throughput), Verdict::Worse);
    assert_eq!(figures[0].words, "slower by 20 % (20…20 %), certain");
    let back = judged(&repeats(5, 1.25, exact, &mut random), &before);
    assert_eq!(verdict(&back, Figure::P99), Verdict::Better);
    assert!(
        back[2].words.starts_with("faster by 20 %"),
        "{}",
        back[2].words
    );
}

/// Neither passes nor fails: who has one run does not know what it is worth.
#[test]
fn a_single_run_on_a_side_tells_nothing() {
    let noise = Noise {
        deviation: 0.05,
        stalls: false,
    };
    let mut random = SplitMix64::new(1);
    let one = repeats(1, 1.0, noise, &mut random);
    let five = repeats(5, 1.25, noise, &mut random);
    for (before, after) in [(&one, &one), (&one, &five), (&five, &one)] {
        let figures = judged(before, after);
        for figure in &figures {
            assert_eq!(figure.verdict, Verdict::CannotTell, "{}", figure.words);
            assert!(figure.words.contains("repeat it"), "{}", figure.words);
        }
    }
}

/// Where nothing was found, the line says what would find it; the verdict and the interval beside it are one.
#[test]
fn what_was_not_seen_says_how_many_runs_would_see_it() {
    let noise = Noise {
        deviation: 0.15,
        stalls: false,
    };
    let mut random = SplitMix64::new(2);
    let before = repeats(5, 1.0, noise, &mut random);
    let figures = judged(&before, &repeats(5, 1.05, noise, &mut random));
    let throughput = &figures[0];
    assert_eq!(throughput.verdict, Verdict::NoChange);
    assert!(throughput.low.unwrap() < 0.0 && throughput.high.unwrap() > 0.0);
    assert!(
        throughput
            .words
            .contains("runs on each side would find 5.0 %"),
        "{}",
        throughput.words
    );
}

/// Runs of this throughput that differ from the usual one in these keys.
fn collection_of(runs: &[(f64, serde_json::Value)]) -> Collection {
    let changed = |(throughput, changes): &(f64, serde_json::Value)| {
        let mut run = folder(*throughput, [1.0, 2.0, 3.0], 1.0, 1.0);
        let mut result = serde_json::to_value(&run.result).unwrap();
        result
            .as_object_mut()
            .unwrap()
            .extend(changes.as_object().unwrap().clone());
        run.result = serde_json::from_value(result).unwrap();
        run
    };
    let runs = runs.iter().map(changed).collect();
    Collection::of_runs("runs".as_ref(), Source::Runs, runs, Vec::new())
}

/// The usual machine, with another value at this place.
fn machine_with(pointer: &str, value: &str) -> serde_json::Value {
    let usual = folder(1.0, [1.0; 3], 1.0, 1.0).result.machine;
    let mut machine = serde_json::to_value(usual).unwrap();
    *machine.pointer_mut(pointer).unwrap() = json!(value);
    machine
}

#[test]
fn a_ratio_across_machines_says_so_and_is_the_last_choice() {
    let in_memory = json!({"machine": machine_with("/data/filesystem", "tmpfs")});
    let mut runs = vec![(50.0, json!({"system": "raft-rs"})), (900.0, in_memory)];
    let compared = |runs: &[_]| {
        let cell = collection_of(runs).cells.pop().unwrap().cell;
        let machine = cell.equality.iter().find(|row| row.what == "machine");
        let ratio = cell.ratio.unwrap().throughput.ratio.round();
        (ratio, machine.map(|row| row.equal))
    };
    assert_eq!(compared(&runs), (18.0, Some(false)));
    runs.insert(0, (100.0, json!({})));
    assert_eq!(compared(&runs), (2.0, None));
}

#[test]
fn runs_with_other_settings_are_no_repeats() {
    for change in [
        json!({"settings": "linger_us = 9"}),
        json!({"backend": "blocking"}),
        json!({"machine": machine_with("/cpu", "another")}),
        json!({"machine": machine_with("/data/filesystem", "tmpfs")}),
        json!({"machine": machine_with("/build_profile", "debug")}),
    ] {
        let runs = [(1.0, json!({})), (2.0, json!({})), (3.0, change)];
        assert_eq!(collection_of(&runs).cells.len(), 2);
    }
}

#[test]
fn a_system_is_compared_with_the_runs_of_synod_that_are_most_like_its_own() {
    let collection = collection_of(&[
        (100.0, json!({"transport": "quic", "state_machine": "kv"})),
        (200.0, json!({"transport": "quic", "state_machine": "log"})),
        (400.0, json!({"transport": "tcp", "state_machine": "kv"})),
        (
            50.0,
            json!({"system": "etcd", "transport": "own", "state_machine": "kv"}),
        ),
    ]);
    let to_etcd = serde_json::to_value(collection.cells[3].cell.ratio).unwrap();
    let ratio = to_etcd["throughput"]["ratio"].as_f64().map(f64::round);
    assert_eq!(ratio, Some(2.0));
}

#[test]
fn no_curve_over_round_trips_joins_reads_with_writes() {
    let reads = json!({"reads": 0.9, "consistency": "lease", "keys": "uniform"});
    let counts = [json!(null), reads].map(|mix| {
        let far = json!({"network": "far", "round_trip_ms": 80, "mix": mix});
        let collection = collection_of(&[
            (2.0, json!({"network": "near", "round_trip_ms": 2})),
            (1.0, far),
        ]);
        growth::plots(
            &View::new(&collection),
            Dimension::RoundTrip,
            &[Figure::Throughput],
        )
        .len()
    });
    assert_eq!(counts, [1, 0]);
}

#[test]
fn a_greedy_client_is_a_condition() {
    let load = json!({"kind": "closed", "outstanding": 1024, "clients": 4, "greedy": 4096});
    let collection = collection_of(&[(1.0, json!({})), (2.0, json!({"load": load}))]);
    let view = View::new(&collection);
    assert_eq!((view.by_point().len(), view.by_size().len()), (2, 2));
}

#[test]
fn a_setting_that_was_asked_for_names_its_curve() {
    let with = |settings: &str| json!({"settings": settings, "backend": "io_uring"});
    let collection = collection_of(&[(1.0, with("usual")), (2.0, with("usual, linger_us = 9"))]);
    let name = View::new(&collection).entries[1].series.name.clone();
    assert!(name.contains("linger_us = 9"), "{name}");
}

#[test]
fn the_baseline_has_the_same_faults_and_build_and_no_tuning() {
    let fault = |words: &str| json!([{"kind": "stop-leader", "fault": words, "began_at_ms": 0}]);
    let collection = collection_of(&[
        (100.0, json!({"faults": fault("short")})),
        (
            200.0,
            json!({"faults": fault("short"), "settings": "linger_us = 9"}),
        ),
        (300.0, json!({"faults": fault("short"), "commit": "other"})),
        (400.0, json!({"faults": fault("long")})),
        (50.0, json!({"faults": fault("short"), "system": "raft-rs"})),
    ]);
    let ratios = collection.cells.iter().find_map(|it| it.cell.ratio);
    assert_eq!(ratios.unwrap().throughput.ratio.round(), 2.0);
}

#[test]
fn what_differs_only_under_a_later_load_is_told() {
    let (few, many) = (Load::closed(1, 1), Load::closed(1024, 64));
    let collection = collection_of(&[
        (1.0, json!({"load": few})),
        (2.0, json!({"load": many.sharing(4)})),
        (3.0, json!({"load": few, "system": "raft-rs"})),
        (4.0, json!({"load": many, "system": "raft-rs"})),
    ]);
    let told = differences(&View::new(&collection)).into_string();
    assert!(told.contains("over 4 connections"), "{told}");
}

#[test]
fn another_build_packet_size_or_warm_up_is_noted() {
    let usual = collection_of(&[(1.0, json!({}))]);
    for change in [
        json!({"machine": machine_with("/build_profile", "debug")}),
        json!({"mtu_max": 1200}),
        json!({"warmup_s": 9}),
    ] {
        let other = collection_of(&[(2.0, change)]);
        assert_eq!(differing_conditions(&usual, &other).len(), 1);
    }
}
