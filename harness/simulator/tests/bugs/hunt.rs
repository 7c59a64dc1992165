//! One bug after the other is switched on, until what must notice it does.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use crate::build;
use crate::catalogue::{Bug, Catcher};
use crate::copy::{Workspace, limited, limited_test};
use crate::reached::Reached;
use crate::results::{Control, Verdict};

/// When it is time to believe that only another property than the expected one fails, which did so in seed `first`.
pub fn enough_after(first: u64) -> u64 {
    first + 50
}

/// CPU time in which a seed ends that ends at all: it takes a fraction of a second.
const PATIENCE: Duration = Duration::from_secs(60);

/// Of one simulator, or one program of tests.
const CPU_SECONDS_MAX: u64 = 3_600;

const NO_END: &str = "the simulation does not end";

/// What is built of the copy.
pub struct Programs {
    workspace: Workspace,
    simulator: PathBuf,
    /// Programs of tests by the names of their targets, built once a bug needs them.
    test_programs: OnceLock<BTreeMap<String, PathBuf>>,
    /// Test targets of each package.
    tests: BTreeMap<&'static str, &'static [&'static str]>,
    /// Of each package the tests that fail without any bug, once somebody asked.
    failing: Mutex<BTreeMap<&'static str, BTreeSet<String>>>,
    /// Of each seed of the control.
    reached: Reached,
}

/// The simulator at work; it ends with this.
struct Seeds {
    child: Child,
    lines: Receiver<String>,
}

impl Seeds {
    fn start(program: &Path, switches: &str, seeds: &[u64]) -> Seeds {
        let mut command = limited(program, switches, CPU_SECONDS_MAX);
        let mut child = command
            .args(seeds.iter().map(u64::to_string))
            .spawn()
            .expect("the simulator starts");
        let out = BufReader::new(child.stdout.take().expect("it is piped"));
        let (sender, lines) = sync_channel(1_000);
        std::thread::spawn(move || {
            for line in out.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Seeds { child, lines }
    }

    /// What the simulator has used so far: however busy the machine is, a seed takes the same.
    fn cpu_time(&self) -> Duration {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id()));
        let stat = stat.unwrap_or_default();
        let fields = stat.rsplit(')').next().unwrap_or_default();
        let ticks = fields.split_whitespace().skip(11).take(2);
        let ticks: u64 = ticks.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
        Duration::from_millis(10 * ticks)
    }

    /// The next seed's number and what it broke, if anything; `None` when it went on for ever or took all memory.
    fn next(&self) -> Option<(u64, Option<String>)> {
        let begun = self.cpu_time();
        let line = loop {
            match self.lines.recv_timeout(Duration::from_secs(1)) {
                Ok(line) => break line,
                Err(RecvTimeoutError::Timeout) if self.cpu_time() < begun + PATIENCE => {}
                Err(_) => return None,
            }
        };
        verdict(&line)
    }
}

impl Drop for Seeds {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A seed and what it broke, if anything, from a line of the simulator.
fn verdict(line: &str) -> Option<(u64, Option<String>)> {
    let (seed, verdict) = line.split_once(' ')?;
    let broken = (verdict != "ok").then(|| verdict.to_string());
    Some((seed.parse().ok()?, broken))
}

/// What the record of a seed is called.
fn run_of(seed: u64) -> String {
    format!("seed-{seed}")
}

fn pop(due: &Mutex<VecDeque<u64>>) -> Option<u64> {
    due.lock().expect("no hunter panics").pop_front()
}

fn property(violation: &str) -> &str {
    violation.split(": ").next().unwrap_or(violation)
}

impl Programs {
    pub fn new(
        workspace: Workspace,
        tests: &[(&'static str, &'static [&'static str])],
    ) -> Programs {
        let package = ["-p", "synod-simulator", "--example", "verdicts"];
        let built = build(
            &workspace,
            &[&["build", "--release"], &package[..]].concat(),
        );
        let simulator = built["verdicts"].clone();
        Programs {
            reached: Reached::of(&simulator),
            workspace,
            simulator,
            test_programs: OnceLock::new(),
            tests: tests.iter().copied().collect(),
            failing: Mutex::default(),
        }
    }

    fn simulator(&self) -> &Path {
        &self.simulator
    }

    fn test_program(&self, target: &str) -> &Path {
        let programs = self.test_programs.get_or_init(|| {
            println!("building the tests of that copy, which takes many minutes the first time");
            // The tests within the crates, which bear their names, and these beside them.
            let mut arguments = vec!["test", "--release", "--no-run", "--lib"];
            for (package, targets) in &self.tests {
                arguments.extend(["-p", package]);
                let beside = targets
                    .iter()
                    .filter(|target| **target != package.replace('-', "_"));
                arguments.extend(beside.flat_map(|target| ["--test", target]));
            }
            build(&self.workspace, &arguments)
        });
        &programs[target]
    }

    /// Runs seeds up to `last` with no bug: notes which fail, and by which places the others come.
    pub fn control(&self, control: &mut Control, last: u64, jobs: u64) {
        let unknown =
            |seed: &u64| *seed > control.seeds || !self.reached.is_recorded(&run_of(*seed));
        let due: VecDeque<u64> = (1..=last).filter(unknown).collect();
        let (due, failing) = (Mutex::new(due), Mutex::new(&mut control.failing));
        let work = || {
            while let Some(seed) = pop(&due) {
                let mut command = limited(self.simulator(), "", PATIENCE.as_secs());
                command.arg(seed.to_string());
                let output = self.reached.record(&run_of(seed), command);
                let text = String::from_utf8_lossy(&output.stdout);
                let broken =
                    verdict(text.trim_end()).map_or(Some(NO_END.to_string()), |(_, broken)| broken);
                if let Some(broken) = broken {
                    let failing = &mut *failing.lock().expect("no hunter panics");
                    failing.insert(seed, property(&broken).to_string());
                }
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(work);
            }
        });
        control.seeds = control.seeds.max(last);
    }

    /// Goes on where the verdict so far was given.
    pub fn hunt(
        &self,
        number: usize,
        bug: &Bug,
        known: Option<Verdict>,
        control: &Control,
    ) -> Verdict {
        match bug.caught_by {
            Catcher::Property(expected) => self.by_seeds(number, expected, known, control),
            Catcher::Test { package, name } => self.by_tests(number, package, name),
        }
    }

    fn by_seeds(
        &self,
        number: usize,
        expected: &str,
        known: Option<Verdict>,
        control: &Control,
    ) -> Verdict {
        let (tried, mut other) = match known {
            Some(Verdict::FoundOtherwise { by, seed, seeds }) => {
                (seeds, seed.map(|seed| (seed, by)))
            }
            Some(Verdict::Missed { seeds, .. }) => (seeds, None),
            _ => (0, None),
        };
        let fails = |seed: &u64| control.failing.contains_key(seed);
        let seeds: Vec<u64> = (1..=control.seeds)
            .filter(|seed| !fails(seed) && self.reached.comes_by(&run_of(*seed), number))
            .collect();
        let (reached, first) = (
            seeds.len() as u64,
            seeds.partition_point(|seed| *seed <= tried),
        );
        let running = Seeds::start(self.simulator(), &number.to_string(), &seeds[first..]);
        let mut before = control.seeds;
        for seed in seeds[first..].iter().copied() {
            let ended = running.next();
            let is_endless = ended.is_none();
            let broken = ended.map_or(Some(NO_END.to_string()), |(_, broken)| broken);
            if let Some(broken) = broken {
                if property(&broken) == expected {
                    return Verdict::Found { seed };
                }
                other.get_or_insert((seed, property(&broken).to_string()));
            }
            let enough = |(first, _): &(u64, String)| seed >= enough_after(*first);
            if is_endless || other.as_ref().is_some_and(enough) {
                // More seeds of a kind that does not end would only take time.
                before = if is_endless { enough_after(seed) } else { seed };
                break;
            }
        }
        match other {
            Some((seed, by)) => Verdict::FoundOtherwise {
                by,
                seed: Some(seed),
                seeds: before,
            },
            None => Verdict::Missed {
                seeds: control.seeds,
                reached: Some(reached),
            },
        }
    }

    /// The tests of a package that match `filter` and fail with these switches, by their last names. No further program runs once one `suffices`, for
    /// it may hang.
    fn failing(
        &self,
        (package, filter): (&str, &str),
        switches: &str,
        suffices: impl Fn(&str) -> bool,
    ) -> BTreeSet<String> {
        let mut failing = BTreeSet::new();
        // A program that only just ends in time without a bug must not count as a find.
        let cpu_seconds = PATIENCE.as_secs() * if switches.is_empty() { 1 } else { 2 };
        for target in self.tests[package] {
            let program = self.test_program(target);
            let mut command = limited_test(program, switches, cpu_seconds);
            let output = command.arg(filter).output().expect("a test program starts");
            let text = String::from_utf8_lossy(&output.stdout);
            let names = text.lines().filter_map(|line| {
                let name = line.strip_prefix("test ")?.strip_suffix(" ... FAILED")?;
                Some(name.split(' ').next()?.rsplit("::").next()?.to_string())
            });
            let before = failing.len();
            failing.extend(names);
            if !output.status.success() && failing.len() == before {
                failing.insert(format!("{target} does not end"));
            }
            if failing.iter().any(|name| suffices(name)) {
                break;
            }
        }
        failing
    }

    /// Tests of a package that fail with this bug and pass without it, from the first program that has any.
    fn noticed_by(&self, number: usize, package: &'static str) -> BTreeSet<String> {
        let control = {
            let mut known = self.failing.lock().expect("no hunter panics");
            let control = known.entry(package);
            control
                .or_insert_with(|| self.failing((package, ""), "", |_| false))
                .clone()
        };
        let suffices = |name: &str| !control.contains(name);
        let mut failing = self.failing((package, ""), &number.to_string(), suffices);
        failing.retain(|name| !control.contains(name));
        failing
    }

    /// A bug that no seed found: whether a test of the package that has it does.
    pub fn ask_tests(&self, number: usize, bug: &Bug, verdict: &Verdict) -> Option<Verdict> {
        let &Verdict::Missed {
            seeds,
            reached: Some(_),
        } = verdict
        else {
            return None;
        };
        let file = bug.edits.first()?.file;
        let package = *self.tests.keys().find(|package| {
            let folder = package.trim_start_matches("synod-");
            file.starts_with(&format!("{folder}/"))
        })?;
        let test = self.noticed_by(number, package).pop_first()?;
        Some(Verdict::FoundOtherwise {
            by: format!("`{test}`"),
            seed: None,
            seeds,
        })
    }

    fn by_tests(&self, number: usize, package: &'static str, expected: &str) -> Verdict {
        let fails = |switches: &str| {
            let failing = self.failing((package, expected), switches, |_| true);
            failing.contains(expected)
        };
        if fails(&number.to_string()) && !fails("") {
            return Verdict::FoundByTest;
        }
        match self.noticed_by(number, package).pop_first() {
            Some(by) => Verdict::FoundOtherwise {
                by: format!("`{by}`"),
                seed: None,
                seeds: 0,
            },
            None => Verdict::Missed {
                seeds: 0,
                reached: None,
            },
        }
    }
}
