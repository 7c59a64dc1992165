//! The output of a sweep for people: progress, summary and failures. Shared by `synod simulate` and the example.

mod json;
mod markdown;
mod partitions;
mod progress;
mod text;

use std::io::{self, BufWriter, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::distribution::{Distribution, QUANTILES};
use crate::faults::FaultSet;
use crate::isolation::isolated;
use crate::run::{CONVERGED_WITHIN_TIMEOUTS, LEADER_WITHIN_TIMEOUTS, simulate};
use crate::seams::Honest;
use crate::shrink::{Shrinker, Shrunk};
use crate::swarm::{Bounds, Plan};
use crate::sweep::{FIRST_SEED, FailedSeed, Summary, Sweep, sweep};
use crate::trace::Trace;

use progress::Progress;

/// What to run, according to the command line.
#[derive(Clone, Debug)]
pub struct Request {
    pub seeds: u64,
    pub first_seed: u64,
    /// Run only this seed, and print its whole trace if `trace` is set.
    pub seed: Option<u64>,
    pub trace: bool,
    pub replicas: Vec<u8>,
    pub virtual_seconds: u64,
    pub faults: FaultSet,
    pub jobs: usize,
    /// Continue after a failure, and report all of them.
    pub keep_going: bool,
    /// Run only seeds whose links carry datagrams.
    pub only_datagrams: bool,
    pub json: bool,
    /// Print a page for `docs/`, without anything that depends on the machine.
    pub markdown: bool,
    /// The version from which the simulator was built.
    pub commit: String,
    /// Instead of a sweep, measure how long each partial partition prevents progress.
    pub partial_partitions: bool,
}

impl Default for Request {
    fn default() -> Request {
        Request {
            seeds: 1_000,
            first_seed: FIRST_SEED,
            seed: None,
            trace: false,
            replicas: vec![3, 5, 7],
            virtual_seconds: 60,
            faults: FaultSet::ALL,
            jobs: 2,
            keep_going: false,
            only_datagrams: false,
            json: false,
            markdown: false,
            commit: "unknown".to_string(),
            partial_partitions: false,
        }
    }
}

impl Request {
    /// Parses `--name value` arguments, for the example, which does not use a library for that.
    pub fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Request, String> {
        let mut request = Request::default();
        while let Some(name) = arguments.next() {
            let mut number = || {
                let value = arguments.next().unwrap_or_default();
                value
                    .parse::<u64>()
                    .map_err(|_| format!("{name} needs a number, not `{value}`"))
            };
            match name.as_str() {
                "--seeds" => request.seeds = number()?,
                "--first-seed" => request.first_seed = number()?,
                "--seed" => request.seed = Some(number()?),
                "--virtual-seconds" => request.virtual_seconds = number()?,
                "--jobs" => request.jobs = number()?.max(1) as usize,
                "--trace" => request.trace = true,
                "--keep-going" => request.keep_going = true,
                "--only-datagrams" => request.only_datagrams = true,
                "--markdown" => request.markdown = true,
                "--json" => request.json = true,
                "--partial-partitions" => request.partial_partitions = true,
                "--faults" => {
                    let list = arguments.next().unwrap_or_default();
                    request.faults = FaultSet::parse(&list).map_err(|error| error.to_string())?;
                }
                "--commit" => request.commit = arguments.next().unwrap_or_default(),
                "--replicas" => {
                    let list = arguments.next().unwrap_or_default();
                    request.replicas = parse_replicas(&list)?;
                }
                _ => return Err(format!("unknown argument `{name}`")),
            }
        }
        Ok(request)
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            replicas: self.replicas.clone(),
            faults: self.faults,
            virtual_ns: self.virtual_seconds * 1_000_000_000,
        }
    }

    /// The command that repeats one seed of this request with its trace.
    fn repeat(&self, seed: u64, faults: FaultSet) -> String {
        format!("synod simulate --seed {seed} --trace{}", self.shape(faults))
    }

    /// The command for the whole sweep. The number of threads and the output format are left out, since they do not
    /// affect the result.
    fn command(&self) -> String {
        let mut command = match self.seed {
            Some(seed) => format!("synod simulate --seed {seed}"),
            None => format!("synod simulate --seeds {}", self.seeds),
        };
        if self.seed.is_none() && self.first_seed != FIRST_SEED {
            command.push_str(&format!(" --first-seed {}", self.first_seed));
        }
        if self.keep_going {
            command.push_str(" --keep-going");
        }
        if self.only_datagrams {
            command.push_str(" --only-datagrams");
        }
        command + &self.shape(self.faults)
    }

    /// Everything besides the seed that determines its plan, if it is not the default.
    fn shape(&self, faults: FaultSet) -> String {
        let defaults = Request::default();
        let mut shape = String::new();
        if self.replicas != defaults.replicas {
            let sizes: Vec<String> = self.replicas.iter().map(u8::to_string).collect();
            shape.push_str(&format!(" --replicas {}", sizes.join(",")));
        }
        if self.virtual_seconds != defaults.virtual_seconds {
            shape.push_str(&format!(" --virtual-seconds {}", self.virtual_seconds));
        }
        if faults != FaultSet::ALL {
            shape.push_str(&format!(" --faults {faults}"));
        }
        shape
    }
}

/// A long simulation may fail with forty faults, each of which is left out once.
const SHRINK_MAX: Duration = Duration::from_secs(60);

/// Cluster sizes, separated by commas.
pub fn parse_replicas(list: &str) -> Result<Vec<u8>, String> {
    let size = |text: &str| {
        let size = text.trim().parse::<u8>().ok();
        size.filter(|size| (1..=15).contains(size)).ok_or_else(|| {
            format!("`{text}` is no cluster size; sizes are 1 to 15, separated by commas")
        })
    };
    list.split(',').map(size).collect()
}

/// The result of a sweep.
struct Report<'a> {
    request: &'a Request,
    summary: &'a Summary,
    failed: &'a [FailedSeed],
    /// The first failure, reduced to the necessary faults.
    shrunk: Option<Shrunk>,
}

/// How long something took after a quorum was healed, in election timeouts.
struct Healing {
    until: &'static str,
    /// In the order of [`QUANTILES`]; `None` where too few seeds lie above.
    quantiles: [Option<f64>; QUANTILES.len()],
    longest: f64,
    /// The seed that took longest.
    seed: u64,
    allowed: u64,
}

/// What people are told of a healing, in any form; nothing if no seed passed.
fn healings(summary: &Summary) -> Vec<Healing> {
    let all = LEADER_WITHIN_TIMEOUTS + CONVERGED_WITHIN_TIMEOUTS;
    let equal = "every client is done and all states are equal";
    let rows = [
        ("a leader serves", &summary.leader, LEADER_WITHIN_TIMEOUTS),
        (equal, &summary.converged, all),
    ];
    let healing = |(until, distribution, allowed): (_, &Distribution, _)| {
        let found = distribution.quantiles()?;
        Some(Healing {
            until,
            quantiles: found.values.map(|value| value.map(timeouts)),
            longest: timeouts(found.longest),
            seed: found.longest_seed,
            allowed,
        })
    };
    rows.into_iter().filter_map(healing).collect()
}

/// Formats thousandths of an election timeout.
fn timeouts(millitimeouts: u64) -> f64 {
    millitimeouts as f64 / 1_000.0
}

/// Runs the request, writes the result to `out`, reports progress through `note`, and returns the exit code. Fails
/// only if `out` fails.
pub fn run(request: &Request, out: &mut dyn Write, note: &dyn Fn(&str)) -> io::Result<u8> {
    if request.partial_partitions {
        return partitions::run(request, out);
    }
    match request.seed {
        Some(seed) if request.trace => Ok(run_traced(request, seed, note)),
        Some(seed) => {
            let request = Request {
                seeds: 1,
                first_seed: seed,
                jobs: 1,
                ..request.clone()
            };
            run_sweep(&request, out, note)
        }
        None => run_sweep(request, out, note),
    }
}

fn run_traced(request: &Request, seed: u64, note: &dyn Fn(&str)) -> u8 {
    let bounds = request.bounds();
    // A thread that has panicked never flushes, and its last lines matter most.
    let out = Arc::new(Mutex::new(BufWriter::new(io::stdout())));
    let shared = Arc::clone(&out);
    let outcome = isolated(move || {
        // A reader that has gone away (`| head`) ends the trace, but not the simulation.
        let sink = move |line: &str| {
            if let Ok(mut out) = shared.lock() {
                writeln!(out, "{line}").unwrap_or_default();
            }
        };
        simulate(Plan::draw(seed, &bounds), Honest, Trace::to(Box::new(sink)))
    });
    if let Ok(mut out) = out.lock() {
        out.flush().unwrap_or_default();
    }
    match outcome {
        Ok(_) => 0,
        Err(violation) => {
            note(&format!("seed {seed} fails: {violation}\n"));
            1
        }
    }
}

fn run_sweep(request: &Request, out: &mut dyn Write, note: &dyn Fn(&str)) -> io::Result<u8> {
    let search = Sweep {
        first_seed: request.first_seed,
        seeds: request.seeds,
        bounds: request.bounds(),
        jobs: request.jobs,
        keep_going: request.keep_going,
        only_datagrams: request.only_datagrams,
    };
    let mut progress = Progress::new(request.seeds, note);
    let (summary, failed) = sweep(&search, Honest, |summary, failed| {
        progress.show(summary, failed);
    });
    progress.end();
    let shrunk = failed.first().and_then(|failed| {
        let seed = failed.seed;
        let longest = SHRINK_MAX;
        note(&format!(
            "looking for the faults that seed {seed} needs, for up to {} s\n",
            longest.as_secs()
        ));
        let shrinker = Shrinker {
            seed,
            bounds: &search.bounds,
            seams: &Honest,
            longest,
            note: &|left| progress.say(&format!("seed {seed} fails with {left} faults")),
        };
        let shrunk = shrinker.shrink();
        progress.end();
        shrunk
    });
    let report = Report {
        request,
        summary: &summary,
        failed: &failed,
        shrunk,
    };
    if request.json {
        writeln!(out, "{}", json::text(&report))?;
    } else if request.markdown {
        markdown::write(&report, out)?;
    } else {
        text::write(&report, out)?;
    }
    Ok(u8::from(!failed.is_empty()))
}
