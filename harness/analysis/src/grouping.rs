//! Makes a comparison out of runs that nobody compared: cells by conditions, with summaries and ratios.

use std::cmp::Reverse;
use std::path::Path;

use synod_records::comparison::{Cell, Comparison, Kind, Ratios, SCHEMA_VERSION, Summary};
use synod_records::load_file::Load;
use synod_records::machine_use::{MachineUse, Spoiler};
use synod_records::run_folder::RunFolder;
use synod_records::run_result::RunResult;
use synod_records::system::{System, Transport};
use synod_records::word::Word;
use synod_statistics::{Difference, Family, Spread};

use crate::cell::LoadedCell;
use crate::equality::equality;
use crate::figure::Figure;
use crate::mishap::Mishap;
use crate::steadiness;

/// An interval of the throughput beyond this share of its median to either side decides little.
const HALF_WIDTH_MAX: f64 = 0.1;
/// A quantile with fewer samples than this beyond it moves by several percent with each of them.
const SAMPLES_BEYOND_MIN: u64 = 50;
/// The replies of a closed loop may come in bursts, so a window may count one too many or too few. All repeats may err alike.
const ROUNDS_MIN: u64 = 50;

/// `runs` is not empty.
pub fn group(directory: &Path, runs: Vec<RunFolder>) -> (Comparison, Vec<LoadedCell>) {
    let newest = runs.iter().max_by_key(|run| run.result.unix_time_s);
    let newest = newest.expect("at least one run").result.clone();
    let mut command_lines: Vec<String> = runs
        .iter()
        .map(|run| run.result.command_line.clone())
        .collect();
    command_lines.dedup();
    let mut groups: Vec<Vec<RunFolder>> = Vec::new();
    for run in runs {
        let same = |group: &&mut Vec<RunFolder>| key(&group[0].result) == key(&run.result);
        match groups.iter_mut().find(same) {
            Some(group) => group.push(run),
            None => groups.push(vec![run]),
        }
    }
    let mut cells: Vec<LoadedCell> = groups
        .into_iter()
        .map(|runs| cell(directory, runs))
        .collect();
    cells.sort_by_key(|loaded| order(&loaded.cell));
    set_ratios(&mut cells, &Word::of(System::Synod));
    let comparison = Comparison {
        schema_version: SCHEMA_VERSION,
        kind: Kind::Comparison,
        command_line: command_lines.join("\n"),
        commit: newest.commit,
        unix_time_s: newest.unix_time_s,
        machine: newest.machine,
        baseline_system: Word::of(System::Synod),
        cells: Vec::new(),
        skipped: Vec::new(),
        unfinished: Vec::new(),
    };
    (comparison, cells)
}

/// Runs with the same key are repeats of each other.
fn key(run: &RunResult) -> impl PartialEq + use<> {
    (
        (
            run.system.clone(),
            run.version.clone(),
            run.transport.clone(),
        ),
        (run.replicas, run.payload_bytes, run.load, run.seconds),
        (
            run.durability.clone(),
            run.state_machine.clone(),
            run.surroundings(),
        ),
        (run.commit.clone(), run.machine.conditions()),
        (
            run.settings.clone(),
            run.log_method(),
            run.mtu_max,
            run.warmup_s,
        ),
        // The surroundings only name their kinds.
        run.fault_labels(),
    )
}

/// The baseline first, then by name, size and load.
fn order(cell: &Cell) -> impl Ord + use<> {
    let load = match cell.load {
        Load::Closed { outstanding, .. } => (0, u64::from(outstanding)),
        Load::Open { rate, .. } => (1, rate),
    };
    (
        !cell.system.is(System::Synod),
        cell.series(),
        (cell.replicas, cell.payload_bytes, load),
    )
}

/// `runs` is not empty.
fn cell(directory: &Path, runs: Vec<RunFolder>) -> LoadedCell {
    let first = &runs[0].result;
    let relative = |run: &RunFolder| {
        let path = run.path.strip_prefix(directory).unwrap_or(&run.path);
        match path.to_string_lossy().into_owned() {
            own if own.is_empty() => ".".to_owned(),
            below => below,
        }
    };
    let summary = summary(&runs).expect("every result has a throughput and latencies");
    let version = match first.version.as_str() {
        "" => first.commit.clone(),
        version => version.to_owned(),
    };
    let cell = Cell {
        system: first.system.clone(),
        version,
        transport: first.transport.clone(),
        replicas: first.replicas,
        network: first.network.clone(),
        payload_bytes: first.payload_bytes,
        load: first.load,
        seconds: first.seconds,
        warmup_s: first.warmup_s,
        durability: first.durability.clone(),
        state_machine: first.state_machine.clone(),
        equality: Vec::new(),
        settings: settings(first),
        runs: runs.iter().map(relative).collect(),
        flags: flags(&runs, &summary),
        summary,
        ratio: None,
    };
    LoadedCell { cell, runs }
}

/// In the settings of a cell, it stands before the way of writing the log.
pub(crate) const LOG_BY: &str = "; log by ";

/// How a system is set up, and how it writes its log.
fn settings(run: &RunResult) -> String {
    let known = [run.settings.as_str(), run.backend.as_str()];
    let known: Vec<&str> = known.into_iter().filter(|text| !text.is_empty()).collect();
    known.join(LOG_BY)
}

/// `None` without runs.
fn summary(runs: &[RunFolder]) -> Option<Summary> {
    let spread = |figure: Figure| {
        let told: Vec<f64> = runs
            .iter()
            .filter_map(|run| figure.of_run(&run.result))
            .collect();
        Spread::of(&told)
    };
    // A run in which nothing was acknowledged has figures of 0, which count.
    let always = |of: fn(&RunResult) -> f64| {
        let figures: Vec<f64> = runs.iter().map(|run| of(&run.result)).collect();
        Spread::of(&figures)
    };
    Some(Summary {
        throughput_per_s: always(|run| run.throughput_per_s)?,
        p50_us: always(|run| run.latency_us.p50)?,
        p99_us: always(|run| run.latency_us.p99)?,
        p999_us: always(|run| run.latency_us.p999)?,
        replica_cpu_us_per_command: spread(Figure::ReplicaCpu),
        unattributed_cpu_us_per_command: spread(Figure::UnattributedCpu),
        commands_per_sync: spread(Figure::CommandsPerSync),
        gap_ms: spread(Figure::Gap),
        gap_by_detection: spread(Figure::GapByDetection),
    })
}

/// Summaries, flags and ratios of a comparison's cells again from their runs, so that an older comparison is judged by
/// the same rule as a new one. A cell of which a run is missing keeps what was written.
pub fn judge_again(cells: &mut [LoadedCell], baseline: &Word<System>) {
    for loaded in cells.iter_mut() {
        let complete = !loaded.runs.is_empty() && loaded.runs.len() == loaded.cell.runs.len();
        if complete && let Some(summary) = summary(&loaded.runs) {
            loaded.cell.flags = flags(&loaded.runs, &summary);
            loaded.cell.summary = summary;
        }
    }
    set_ratios(cells, baseline);
}

fn flags(runs: &[RunFolder], summary: &Summary) -> Vec<String> {
    let mut flags = Vec::new();
    let mut flag = |what: &str, is_so: &dyn Fn(&RunFolder) -> bool| {
        let count = runs.iter().filter(|run| is_so(run)).count();
        if count > 0 {
            flags.push(format!("{what} ({count} of {} runs)", runs.len()));
        }
    };
    flag("failed", &|run| !run.result.problems.is_empty());
    flag("a fault had no effect", &|run| {
        run.result
            .faults
            .iter()
            .any(|fault| fault.took_effect == Some(false))
    });
    for mishap in Mishap::ALL {
        flag(mishap.flag(), &|run| mishap.is_in(&run.result));
    }
    flag("not steady", &|run| !steadiness::is_steady(run));
    flag("emulator fell short", &|run| {
        let report = run.result.link_report.as_ref();
        report.is_some_and(|report| report.shortfall().is_some())
    });
    for spoiler in Spoiler::ALL {
        flag(&format!("disturbed by {}", spoiler.name()), &|run| {
            let mut found = run.result.machine_use.iter().flat_map(MachineUse::spoilers);
            found.any(|(found, _)| found == spoiler)
        });
    }
    flag("stalled by the host", &|run| {
        run.result.host_stalls.is_some()
    });
    flag("at the disk's limit", &|run| {
        run.result.is_at_limit_of_disk()
    });
    flag("made new log files", &|run| run.result.had_new_log_files());
    let half_width = summary.throughput_per_s.relative_half_width();
    if half_width.is_some_and(|half| half > HALF_WIDTH_MAX) {
        flags.push("interval too wide".into());
    }
    let fewest = runs.iter().map(|run| run.result.acknowledged).min();
    let mut samples = fewest;
    if let Load::Closed {
        outstanding,
        greedy,
        ..
    } = runs[0].result.load
    {
        if greedy.is_some() {
            // Its commands count for the throughput alone.
            samples = runs.iter().map(|run| run.result.latency_us.count).min();
        }
        let rounds = fewest.unwrap_or(0) / u64::from(outstanding.max(1) + greedy.unwrap_or(0));
        if rounds < ROUNDS_MIN {
            flags.push(format!("throughput rests on {rounds} rounds of the loop"));
        }
    }
    for (name, one_in) in [("p99", 100), ("p99.9", 1_000)] {
        let beyond = samples.unwrap_or(0) / one_in;
        if beyond < SAMPLES_BEYOND_MIN {
            flags.push(format!("{name} rests on {beyond} samples beyond it"));
        }
    }
    flags
}

/// Fills in what the baseline is compared with: the cell of the same conditions, over the same transport if it has it.
/// All ratios of the comparison are one family: each interval is as wide as that demands.
fn set_ratios(cells: &mut [LoadedCell], baseline: &Word<System>) {
    let pairs: Vec<(usize, usize)> = (0..cells.len())
        .filter(|index| cells[*index].cell.system != *baseline)
        .filter_map(|index| Some((index, counterpart(cells, index, baseline)?)))
        .collect();
    let known: &[LoadedCell] = cells;
    let told = pairs.iter().flat_map(|(index, other)| {
        RATIOS.map(|figure| {
            let (over, under) = (
                figures(known, *other, figure),
                figures(known, *index, figure),
            );
            Difference::between(&under, &over)
        })
    });
    let family = Family::of(told.flatten().count());
    for (index, other) in pairs {
        let of = |figure| {
            let (over, under) = (figures(cells, other, figure), figures(cells, index, figure));
            family.ratio_or_estimate(&over, &under)
        };
        let ratios = of(Figure::Throughput).zip(of(Figure::P99));
        let ratios = ratios.map(|(throughput, p99)| Ratios {
            throughput,
            p99,
            cpu: of(Figure::ReplicaCpu),
        });
        if cells[index].runs.is_empty() || cells[other].runs.is_empty() {
            continue;
        }
        let equality = equality(&cells[other].runs[0].result, &cells[index].runs[0].result);
        cells[index].cell.ratio = ratios;
        cells[index].cell.equality = equality;
    }
}

const RATIOS: [Figure; 3] = [Figure::Throughput, Figure::P99, Figure::ReplicaCpu];

fn counterpart(cells: &[LoadedCell], index: usize, baseline: &Word<System>) -> Option<usize> {
    let this = &cells[index];
    let alike = |other: &usize| {
        let other = &cells[*other];
        let (a, b) = (&this.cell, &other.cell);
        let is_alone = a
            .system
            .known()
            .is_some_and(|system| system.servers(2) == 1);
        b.system == *baseline
            && (a.replicas == b.replicas || is_alone)
            && a.payload_bytes == b.payload_bytes
            && a.load.is_like(&b.load)
            && this.surroundings() == other.surroundings()
    };
    let found = (0..cells.len()).filter(alike);
    let seconds = |loaded: &LoadedCell| loaded.runs.first().map(|run| run.result.seconds);
    let machine = |loaded: &LoadedCell| Some(loaded.runs.first()?.result.machine.conditions());
    let faults = |loaded: &LoadedCell| Some(loaded.runs.first()?.result.fault_labels());
    let commit = |loaded: &LoadedCell| Some(loaded.runs.first()?.result.commit.clone());
    found.max_by_key(|other| {
        let other = &cells[*other];
        let (a, b) = (&this.cell, &other.cell);
        (
            // A single server stands beside the smallest cluster.
            (machine(this) == machine(other), Reverse(b.replicas)),
            faults(this) == faults(other),
            (
                a.durability == b.durability,
                a.state_machine == b.state_machine,
            ),
            // A system with a transport of its own is compared with the product.
            (a.transport == b.transport, b.transport.is(Transport::Quic)),
            (a.load == b.load, seconds(this) == seconds(other)),
            // Settings that were asked for follow the usual ones.
            (commit(this) == commit(other), Reverse(b.settings.len())),
        )
    })
}

fn figures(cells: &[LoadedCell], index: usize, figure: Figure) -> Vec<f64> {
    let runs = cells[index].runs.iter();
    runs.filter_map(|run| figure.of_run(&run.result)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(result: RunResult) -> RunFolder {
        RunFolder {
            path: "run".into(),
            result,
            timeline: None,
            latencies: None,
        }
    }

    #[test]
    fn a_closed_loop_with_few_rounds_is_flagged() {
        let is_flagged = |acknowledged| {
            let result = RunResult {
                load: Load::closed(64, 4),
                acknowledged,
                ..RunResult::default()
            };
            let runs = [folder(result)];
            let flags = flags(&runs, &summary(&runs).unwrap());
            flags.iter().any(|flag| flag.contains("rounds of the loop"))
        };
        assert_eq!([576, 64 * ROUNDS_MIN].map(is_flagged), [true, false]);
    }

    #[test]
    fn the_commands_of_a_greedy_client_are_no_samples_of_latency() {
        let mut result = RunResult {
            load: Load::closed(1, 1),
            acknowledged: 10_000_000,
            ..RunResult::default()
        };
        if let Load::Closed { greedy, .. } = &mut result.load {
            *greedy = Some(4_096);
        }
        result.latency_us.count = 2_500;
        let runs = [folder(result)];
        let flags = flags(&runs, &summary(&runs).unwrap()).concat();
        assert!(flags.contains("p99.9 rests on 2 samples"), "{flags}");
    }

    #[test]
    fn a_single_server_is_compared_with_the_smallest_cluster() {
        let cells = [(System::Synod, 1), (System::Synod, 5), (System::Redis, 1)];
        let cells = cells.map(|(system, replicas)| {
            let result = RunResult {
                system: Word::of(system),
                replicas,
                ..RunResult::default()
            };
            cell(Path::new(""), vec![folder(result)])
        });
        assert_eq!(counterpart(&cells, 2, &Word::of(System::Synod)), Some(0));
    }

    #[test]
    fn small_socket_buffers_set_runs_apart_and_the_race_for_locked_memory_does_not() {
        let [first, mut second] = ["registered buffers, ", ""].map(|buffers| RunResult {
            backend: format!("io_uring (direct, {buffers}a sync with each write)"),
            ..RunResult::default()
        });
        assert!(key(&first) == key(&second));
        second.machine.udp_buffer_limit_bytes = Some(212_992);
        assert!(key(&first) != key(&second));
        assert!(second.machine.caveats().concat().contains("208 KiB"));
    }
}
