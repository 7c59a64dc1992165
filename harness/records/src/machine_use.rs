//! What the whole machine did while something was measured on it.

use serde::{Deserialize, Serialize};
use synod_process::machine_time::Cores;
use synod_process::numbers::ratio;

/// More than this takes a visible part of a small machine, and of the caches of a large one.
const DISTURBING_CORES: f64 = 0.1;

/// What the cores of the machine did, each as a number of cores.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MachineUse {
    /// The processes of the experiment: replicas, load, emulator and the harness itself.
    pub own_cores: f64,
    /// All other processes.
    pub other_cores: f64,
    /// Neither idle nor any process: threads of the kernel, such as the journal's, and interrupts.
    pub unattributed_cores: f64,
    /// A hypervisor ran something else.
    pub stolen_cores: f64,
    /// A quota of a control group held processes back.
    pub throttled_cores: f64,
}

impl MachineUse {
    pub fn of(cores: Cores) -> MachineUse {
        let rounded = |cores: f64| ratio(cores, 1.0, 3);
        MachineUse {
            own_cores: rounded(cores.own),
            other_cores: rounded(cores.others),
            unattributed_cores: rounded(cores.unattributed),
            stolen_cores: rounded(cores.stolen),
            throttled_cores: rounded(cores.throttled),
        }
    }

    /// What took CPU time from the experiment.
    pub fn spoilers(&self) -> impl Iterator<Item = (Spoiler, f64)> {
        let all = [
            (Spoiler::OtherWork, self.other_cores),
            (Spoiler::Quota, self.throttled_cores),
            (Spoiler::Hypervisor, self.stolen_cores),
        ];
        all.into_iter()
            .filter(|(_, cores)| *cores > DISTURBING_CORES)
    }

    /// The same in sentences.
    pub fn complaints(&self) -> impl Iterator<Item = String> {
        self.spoilers()
            .map(|(spoiler, cores)| format!("{} took {cores:.2} cores", spoiler.name()))
    }
}

/// Something that takes CPU time from an experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spoiler {
    OtherWork,
    Quota,
    Hypervisor,
}

impl Spoiler {
    pub const ALL: [Spoiler; 3] = [Spoiler::OtherWork, Spoiler::Quota, Spoiler::Hypervisor];

    pub fn name(self) -> &'static str {
        match self {
            Spoiler::OtherWork => "other work",
            Spoiler::Quota => "the quota of a control group",
            Spoiler::Hypervisor => "the hypervisor",
        }
    }
}
