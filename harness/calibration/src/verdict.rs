//! What follows from a calibration: reasons not to trust figures, and things to keep in mind.

use synod_process::numbers::time;
use synod_process::progress::thousands;
use synod_records::calibration::{Answer, Calibration};

/// By this share a known answer may be missed.
pub const TOLERANCE: f64 = 0.02;
/// Below this, the speed of the cores changes more than most changes of a program do.
const STEADINESS_MIN: f64 = 0.9;
/// A clock that takes longer is read through the kernel.
const CLOCK_NS_MAX: f64 = 200.0;

pub fn problems(found: &Calibration) -> Vec<String> {
    let cores = found.cores.iter();
    let mut problems: Vec<String> = cores.flat_map(|cores| cores.used.complaints()).collect();
    let wrong: Vec<&Answer> = found.answers.iter().filter(|it| !is_right(it)).collect();
    let by_error = |a: &&&Answer, b: &&&Answer| a.error().abs().total_cmp(&b.error().abs());
    if let Some(worst) = wrong.iter().max_by(by_error) {
        problems.push(format!(
            "{} of {} known answers were missed by more than {:.0} %, most of all {} of the {} server in the {} ({:+.1} %)",
            wrong.len(),
            found.answers.len(),
            TOLERANCE * 100.0,
            worst.figure,
            worst.server,
            worst.loop_kind,
            worst.error() * 100.0
        ));
    }
    problems
}

pub fn is_right(answer: &Answer) -> bool {
    answer.error().abs() <= TOLERANCE
}

pub fn cautions(found: &Calibration) -> Vec<String> {
    let mut cautions = found.machine.caveats();
    if let Some(bytes) = found.machine.memory_limit_bytes {
        cautions.push(format!(
            "a control group allows {} MiB of memory, less than the machine has: that includes the page cache",
            bytes >> 20
        ));
    }
    if let Some(cores) = &found.cores {
        if cores.steadiness < STEADINESS_MIN {
            cautions.push(format!(
                "the cores are up to {:.0} % slower in one moment than in another, by their frequency or their neighbours: compare only runs that took turns",
                (1.0 - cores.steadiness) * 100.0
            ));
        }
        if !cores.counts_interrupts {
            cautions.push("the kernel does not count interrupts apart: their time, and with it much of the network's, goes to whoever runs".into());
        }
    }
    if let Some(clock) = found.clock.as_ref().filter(|it| it.read_ns > CLOCK_NS_MAX) {
        let (source, ns) = (&clock.source, clock.read_ns);
        cautions.push(format!(
            "the clock ({source}) takes {ns:.0} ns to read, which is part of every CPU time"
        ));
    }
    let disk = found.disk.iter();
    let mut steps = disk.flat_map(|disk| disk.steps.iter().map(move |step| (disk, step)));
    if let Some((_, step)) =
        steps.find(|(disk, step)| disk.throttled_syncs_per_s == Some(step.asked_per_s))
    {
        cautions.push(format!(
            "at {} synced writes a second the disk stalls or falls behind (p99 {}): figures of runs that sync so often are the disk's",
            thousands(step.asked_per_s),
            time(step.time_us.p99)
        ));
    }
    cautions
}

#[cfg(test)]
mod tests {
    use synod_records::calibration::BusyCores;
    use synod_records::machine_use::MachineUse;

    use super::*;

    #[test]
    fn three_percent_are_a_problem_and_so_is_a_quota() {
        let answer = |found| Answer {
            server: "constant".into(),
            loop_kind: "open loop".into(),
            figure: "p50_us".into(),
            asked: 100.0,
            found,
        };
        let mut found = Calibration {
            answers: vec![answer(101.9), answer(98.1)],
            ..Calibration::default()
        };
        assert_eq!(problems(&found), [""; 0]);
        found.answers.extend([answer(103.0), answer(97.5)]);
        found.cores = Some(BusyCores {
            used: MachineUse {
                throttled_cores: 0.5,
                ..MachineUse::default()
            },
            steadiness: 1.0,
            counts_interrupts: true,
        });
        let said = problems(&found).join("; ");
        for part in ["control group took 0.50 cores", "2 of 4", "(+3.0 %)"] {
            assert!(said.contains(part), "{said}");
        }
    }
}
