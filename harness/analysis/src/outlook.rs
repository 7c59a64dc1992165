//! What runs can show on a machine, by its calibration.

use synod_process::environment::Environment;
use synod_statistics::Family;

/// What a comparison with so many runs of each system will find at best.
pub fn of_runs(machine: &Environment, runs: u32) -> String {
    let Some(calibrated) = &machine.calibration else {
        return "`synod calibrate` would tell how small a difference can be seen on this machine"
            .into();
    };
    if runs < 2 {
        let percent = calibrated.throughput_scatter * 100.0;
        return format!(
            "equal runs scatter by {percent:.0} % on this machine: single runs show no difference"
        );
    }
    let smallest = |scatter| Family::of(1).smallest_change(runs, scatter) * 100.0;
    format!(
        "by the calibration of this machine, {runs} runs each show a difference of {:.0} % in throughput, {:.0} % in p50 and {:.0} % in p99, \
         and no smaller one",
        smallest(calibrated.throughput_scatter),
        smallest(calibrated.p50_scatter),
        smallest(calibrated.p99_scatter)
    )
}

/// How many runs it takes to find a change of this share. `None` without a calibration.
pub fn of_change(machine: &Environment, change: f64) -> Option<String> {
    let scatter = machine.calibration.as_ref()?.throughput_scatter;
    let runs = match Family::of(1).runs_to_find(change, scatter) {
        Some(runs) => format!("{runs} runs on each side"),
        None => "more runs than are worth making".into(),
    };
    Some(format!(
        "by its calibration, the throughput of equal runs scatters by {:.1} % on the machine of B: finding {:.0} % takes {runs}",
        scatter * 100.0,
        change * 100.0
    ))
}

#[cfg(test)]
mod tests {
    use synod_process::environment::Calibrated;

    use super::*;

    #[test]
    fn a_calibration_says_what_runs_can_show() {
        let mut machine = Environment::default();
        assert!(of_runs(&machine, 5).contains("synod calibrate"));
        assert_eq!(of_change(&machine, 0.05), None);
        machine.calibration = Some(Calibrated {
            throughput_scatter: 0.05,
            ..Calibrated::default()
        });
        // (2.365 + 1.415) × 5 % × √(2/5), on the scale of logarithms.
        assert!(of_runs(&machine, 5).contains("13 % in throughput"));
        assert!(of_change(&machine, 0.13).unwrap().contains("takes 5 runs"));
    }
}
