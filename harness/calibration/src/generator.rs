//! How fast and how punctual the load process can be.

use anyhow::Context;
use synod_records::calibration::GeneratorLimits;
use synod_records::run_result::RunResult;

use crate::instrument::Instrument;
use crate::stub::Behaviour;

const WINDOW: &str = "--warmup 0 --seconds 2";

pub fn measure(instrument: &mut Instrument<'_>) -> anyhow::Result<GeneratorLimits> {
    let flags = format!("{WINDOW} --outstanding 4096");
    let closed = instrument.load("immediate-closed", Behaviour::Immediate, &flags)?;
    // Far enough from the limits of both sides, which share the machine.
    let rate_per_s = (closed.throughput_per_s as u64 / 4).max(1);
    let flags = format!("{WINDOW} --rate {rate_per_s}");
    let open = instrument.load("immediate-open", Behaviour::Immediate, &flags)?;
    let lateness_us = open.generator.and_then(|generator| generator.lateness_us);
    Ok(GeneratorLimits {
        ceiling_per_s: ceiling(&closed),
        synod_ceiling_per_s: None,
        rate_per_s,
        lateness_us: lateness_us.context("the load did not say how late it was")?,
    })
}

/// What the one thread of a load would send if it never had to wait.
pub fn ceiling(result: &RunResult) -> u64 {
    (1e6 / result.client_cpu_us_per_command.max(1e-3)) as u64
}
