//! The flags that say what the operations of a load are, and what such a load needs.

use clap::Args;
use synod_load::keys::KEYS_MAX;
use synod_node::choices::{Consistency, MachineChoice};
use synod_process::failure::usage;
use synod_process::memory_limit::MemoryLimit;
use synod_process::progress::{counted, thousands};
use synod_records::mix::{Keys, Mix};

use super::Experiment;

#[derive(Args, Clone, Copy, Debug)]
pub struct MixArguments {
    /// The share of the operations that read, from 0 to 1; the others write. Needs a key-value store, of which each of 100,000
    /// keys gets a value before the load begins
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub reads: Option<f64>,
    /// How they read [default: quorum]
    #[arg(long, value_enum, requires = "reads")]
    pub consistency: Option<Consistency>,
    /// Which keys are read and written [default: uniform]
    #[arg(long, value_enum)]
    pub keys: Option<Keys>,
}

impl MixArguments {
    pub fn mix(&self) -> Option<Mix> {
        Mix::asked_for(self.reads, self.consistency, self.keys)
    }
}

fn share(text: &str) -> Result<f64, String> {
    let share = text.parse().ok();
    let share = share.filter(|share| (0.0..=1.0).contains(share));
    share.ok_or_else(|| "expected a share from 0 to 1, such as 0.95".to_owned())
}

impl Experiment {
    /// Only a store can be read, and not every library can be read past its log.
    pub(super) fn check_mix(&self) -> anyhow::Result<()> {
        let Some(mix) = self.mix else {
            return Ok(());
        };
        let reads = self.written_in.name("--reads", "reads =");
        if !(0.0..=1.0).contains(&mix.reads) {
            let given = mix.reads;
            return Err(usage(format!(
                "{reads} {given}: expected a share from 0 to 1, such as 0.95"
            )));
        }
        let is_external = self.system.is_external();
        if is_external && (mix.keys != Keys::Uniform || !self.system.answers(mix.consistency)) {
            let system = self.system.name();
            return Err(usage(format!(
                "{reads} and keys: the clients of {system} cannot do that; etcd and Redis have uniform keys and quorum reads"
            )));
        }
        if !is_external && self.state_machine != MachineChoice::Kv {
            return Err(usage(format!(
                "{reads} and keys: the state machine `log` has neither; add {}",
                self.written_in
                    .name("--state-machine kv", "state_machine = \"kv\"")
            )));
        }
        if mix.reads > 0.0 && !self.system.answers(mix.consistency) {
            let (system, consistency) = (self.system.name(), mix.consistency.name());
            return Err(usage(format!(
                "{reads} {}: {system} has no {consistency} reads; add {}",
                mix.reads,
                self.written_in
                    .name("--consistency log", "consistency = \"log\"")
            )));
        }
        if self.check_history && mix.consistency == Consistency::Stale {
            return Err(usage(
                "--check-history: stale reads may miss what was written before, so there is nothing to check; read in another way",
            ));
        }
        if self.check_history && mix.reads >= 1.0 {
            return Err(usage(format!(
                "--check-history: with {reads} {} nobody writes what could be read",
                mix.reads
            )));
        }
        Ok(())
    }

    /// Every key gets a value before the load. If those can't fit, the kernel would kill something, and perhaps nothing of ours.
    pub(super) fn check_store(&self, memory: Option<MemoryLimit>) -> anyhow::Result<()> {
        let is_here = self.inventory.is_none() && !self.system.is_external();
        let Some(memory) = memory.filter(|_| is_here && self.mix.is_some()) else {
            return Ok(());
        };
        let replicas = u64::from(self.replicas);
        let bytes = KEYS_MAX * u64::from(self.payload_bytes) * replicas;
        if bytes <= memory.bytes {
            return Ok(());
        }
        Err(usage(format!(
            "{} {}: the values of {} keys take {:.1} GB on {}, and the memory limit of {} is {:.1} GB; lower the payload",
            self.written_in.name("--payload", "payload_bytes ="),
            self.payload_bytes,
            thousands(KEYS_MAX),
            bytes as f64 / 1e9,
            counted(replicas, "replica"),
            memory.of,
            memory.bytes as f64 / 1e9
        )))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_not_filled_beyond_the_memory_of_the_machine() {
        let experiment = Experiment {
            mix: Mix::asked_for(Some(0.5), None, None),
            payload_bytes: 10_000,
            replicas: 3,
            ..Experiment::default()
        };
        let of = || "this machine".to_owned();
        let check = |bytes| experiment.check_store(Some(MemoryLimit { bytes, of: of() }));
        check(3_000_000_000).unwrap();
        let error = check(2_000_000_000).unwrap_err();
        assert!(
            error
                .to_string()
                .contains("3.0 GB on 3 replicas, and the memory limit of this machine"),
            "{error}"
        );
    }
}
