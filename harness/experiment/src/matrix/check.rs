//! What a matrix must not say. It is found before the first run.

use std::ops::RangeInclusive;
use std::path::Path;

use synod_process::failure::usage;
use synod_process::progress::thousands;

use super::Matrix;
use crate::experiment::ranges;
use crate::experiment::validation::check_inventory;

/// Nobody waits for more; a mistyped list ends here and not after a week.
const RUNS_MAX: usize = 4_096;

impl Matrix {
    /// Fails now rather than in every run.
    pub fn check(&self, inventory: Option<&Path>) -> anyhow::Result<()> {
        for (empty, what) in [
            (self.systems.is_empty(), "systems"),
            (self.transports.is_empty(), "transports"),
            (self.replicas.is_empty(), "replicas"),
            (self.payload_bytes.is_empty(), "payload_bytes"),
            (self.clients.is_empty(), "clients"),
            (
                self.outstanding.is_empty() && self.rates.is_empty(),
                "outstanding or rates",
            ),
        ] {
            if empty {
                return Err(usage(format!("{what}: at least one value is needed")));
            }
        }
        self.check_ranges()?;
        let points = self.points();
        let runs = points.len() * self.repeat as usize;
        if runs > RUNS_MAX {
            return Err(usage(format!(
                "this makes {} runs, and the limit is {}",
                thousands(runs as u64),
                thousands(RUNS_MAX as u64)
            )));
        }
        for point in &points {
            let mut experiment = self.experiment(point, 0);
            experiment.inventory = inventory.map(Path::to_owned);
            experiment.check()?;
        }
        let most = self.replicas.iter().max().copied();
        check_inventory(inventory, most.unwrap_or_default())
    }

    /// A file has the limits of the flags.
    fn check_ranges(&self) -> anyhow::Result<()> {
        within("replicas", &self.replicas, ranges::REPLICAS)?;
        within("outstanding", &self.outstanding, ranges::OUTSTANDING)?;
        within("rates", &self.rates, ranges::RATE)?;
        within("clients", &self.clients, ranges::CLIENTS)?;
        within("connections", self.connections.as_slice(), ranges::CLIENTS)?;
        let processes = self.load_processes.as_slice();
        within("load_processes", processes, ranges::LOAD_PROCESSES)?;
        within("repeat", &[self.repeat], ranges::REPEAT)?;
        within("seconds", &[self.seconds], ranges::WINDOW_S)?;
        within("warmup_s", &[self.warmup_s], ranges::WARMUP_S)
    }
}

fn within<T: Copy + Into<u64>>(
    key: &str,
    values: &[T],
    range: RangeInclusive<u64>,
) -> anyhow::Result<()> {
    let mut values = values.iter().map(|value| (*value).into());
    match values.find(|value| !range.contains(value)) {
        Some(value) => Err(usage(format!(
            "{key} = {value}: expected a number from {} to {}",
            range.start(),
            thousands(*range.end())
        ))),
        None => Ok(()),
    }
}
