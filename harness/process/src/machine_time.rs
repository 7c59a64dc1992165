//! Where the CPU time of the whole machine goes: to this process and those that it started, to others, and to nobody's account.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::control_groups::ControlGroups;
use crate::proc_fs::{Stat, all_processes, descends_from};

/// The kernel's accounts at one moment.
#[derive(Clone, Copy, Debug)]
pub struct MachineTime {
    at: Instant,
    cores: u32,
    idle: Duration,
    stolen: Duration,
    own: Duration,
    others: Duration,
    kernel_threads: Duration,
    throttled: Duration,
    /// The kernel has counted time in interrupts apart from that of the processes that they interrupted.
    pub counts_interrupts: bool,
}

/// What the cores did between two moments, each as a number of cores.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Cores {
    /// This process and its descendants.
    pub own: f64,
    /// All other processes.
    pub others: f64,
    /// Neither idle nor any process: threads of the kernel and interrupts. Within a container, whatever is outside of it as well.
    pub unattributed: f64,
    /// A hypervisor ran something else.
    pub stolen: f64,
    /// A quota of a control group held this process or its neighbours back.
    pub throttled: f64,
}

impl MachineTime {
    /// `None` if the kernel does not say.
    pub fn now() -> Option<MachineTime> {
        let stat = std::fs::read_to_string("/proc/stat").ok()?;
        let throttled = Duration::from_micros(ControlGroups::own().throttled_us());
        let own = std::process::id().cast_signed();
        MachineTime::of(Instant::now(), &stat, (&all_processes(), own), throttled)
    }

    fn of(
        at: Instant,
        stat: &str,
        (processes, own_id): (&BTreeMap<i32, Stat>, i32),
        throttled: Duration,
    ) -> Option<MachineTime> {
        let all = stat.lines().next()?.split_whitespace().skip(1);
        let all: Vec<u64> = all.filter_map(|ticks| ticks.parse().ok()).collect();
        let [
            _user,
            _nice,
            _system,
            idle,
            waiting,
            interrupts,
            _soft,
            stolen,
            ..,
        ] = all[..]
        else {
            return None;
        };
        let (mut own, mut others, mut kernel_threads) = (0, 0, 0);
        for (id, process) in processes {
            // What a process used stays in the sum when it ends, as a part of its parent's account.
            let ticks = process.cpu_ticks + process.children_ticks;
            match process.is_of_kernel {
                true => kernel_threads += ticks,
                false if descends_from(processes, *id, own_id) => own += ticks,
                false => others += ticks,
            }
        }
        let per_second = rustix::param::clock_ticks_per_second() as f64;
        let time = |ticks: u64| Duration::from_secs_f64(ticks as f64 / per_second);
        let lines = stat.lines().skip(1);
        Some(MachineTime {
            at,
            cores: lines.filter(|line| line.starts_with("cpu")).count() as u32,
            idle: time(idle + waiting),
            stolen: time(stolen),
            own: time(own),
            others: time(others),
            kernel_threads: time(kernel_threads),
            throttled,
            counts_interrupts: interrupts > 0,
        })
    }

    /// Busy time is what remains without idle time: the kernel measures that exactly, and only samples the rest at its ticks. But what a
    /// hypervisor takes from a core that is waking up counts as idle and as stolen. Then too little remains, and the kernel's own threads are
    /// the least that there was.
    pub fn since(&self, before: &MachineTime) -> Cores {
        let seconds = (self.at - before.at).as_secs_f64().max(f64::MIN_POSITIVE);
        let cores = |of: fn(&MachineTime) -> Duration| {
            of(self).saturating_sub(of(before)).as_secs_f64() / seconds
        };
        let (own, others) = (cores(|time| time.own), cores(|time| time.others));
        let stolen = cores(|time| time.stolen);
        let busy = f64::from(self.cores) - cores(|time| time.idle) - stolen;
        Cores {
            own,
            others,
            unattributed: (busy - own - others).max(cores(|time| time.kernel_threads)),
            stolen,
            throttled: cores(|time| time.throttled),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(parent: i32, cpu_ticks: u64, children_ticks: u64) -> Stat {
        Stat {
            state: 'S',
            parent,
            is_of_kernel: parent == 2,
            cpu_ticks,
            children_ticks,
            started_ticks: 0,
        }
    }

    #[test]
    fn what_no_process_pays_for_is_the_rest() {
        let second = rustix::param::clock_ticks_per_second();
        let began = Instant::now();
        let at = |seconds: u64, (idle, stolen): (u64, u64), processes: &[(i32, Stat)]| {
            let (idle, stolen) = (idle * second, stolen * second);
            let stat = format!("cpu  1 1 1 {idle} 0 0 1 {stolen} 0 0\ncpu0 1\ncpu1 1\nintr 5\n");
            let processes = BTreeMap::from_iter(processes.iter().copied());
            let at = began + Duration::from_secs(seconds);
            MachineTime::of(at, &stat, (&processes, 10), Duration::ZERO).expect("complete")
        };
        let before = [
            (3, process(2, 0, 0)),
            (7, process(1, second, 0)),
            (10, process(7, 0, 0)),
            (11, process(10, 5 * second, 0)),
        ];
        // Process 11 has worked for four more seconds and ended, and a grandchild has begun.
        let after = [
            (3, process(2, 2 * second, 0)),
            (7, process(1, 2 * second, 0)),
            (10, process(7, 0, 9 * second)),
            (12, process(10, 0, 0)),
            (13, process(12, 6 * second, 0)),
        ];
        let cores = at(10, (104, 1), &after).since(&at(0, (100, 0), &before));
        let found = [cores.own, cores.others, cores.stolen, cores.unattributed];
        assert_eq!(found.map(|cores| (cores * 10.0).round()), [10., 1., 1., 4.]);
        let counted_twice = at(10, (107, 3), &after).since(&at(0, (100, 0), &before));
        assert_eq!(counted_twice.unattributed, 0.2);
        assert!(MachineTime::now().is_some());
    }
}
