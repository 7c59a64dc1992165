//! What the replicas counted during the measured window, over restarts, and where they stood at its end.

use std::collections::BTreeMap;
use std::ops::Range;

use synod_engine::ids::ReplicaId;
use synod_engine::metrics::{Kind, Metric, Readings};
use synod_engine::wire::client::ReplicaStatus;
use synod_node::metrics;
use synod_process::usage::Usage;
use synod_records::host_stalls::HostStalls;
use synod_records::machine_use::MachineUse;
use synod_records::quota_pauses::QuotaPauses;

/// What one replica reports. Servers of other projects have only the metrics of [`of_process`].
pub type Status = ReplicaStatus;

/// A counter starts again from zero with its process: what a killed process counted is carried.
#[derive(Default)]
pub struct WindowCounters {
    /// Each living process's values when its part of the window began.
    base: BTreeMap<ReplicaId, Readings>,
    carried: BTreeMap<String, u64>,
    /// What a process reported before it was to be killed.
    last: BTreeMap<ReplicaId, Readings>,
}

/// The metrics of all replicas over the window, combined as their kinds demand.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct WindowMetrics {
    /// What was counted inside the window, summed over all replicas.
    pub counters: BTreeMap<String, u64>,
    /// Gauges and watermarks at the end of the window, by replica.
    pub gauges: BTreeMap<u8, BTreeMap<String, u64>>,
    /// When the window began and ended, by the monotonic clock of this machine.
    pub window_ns: Range<u64>,
    /// What the whole machine did meanwhile, if there is only one.
    pub machine_use: Option<MachineUse>,
    /// How often a quota stopped it.
    pub quota_pauses: Option<QuotaPauses>,
    /// How often its host held up the cluster.
    pub host_stalls: Option<HostStalls>,
}

/// What the kernel counts for a process, whatever it is.
pub fn of_process(usage: &Usage) -> Status {
    let mut status = Status::default();
    status.metrics.set(metrics::PROCESS_CPU_US, usage.cpu_us);
    usage.note_written(&mut status.metrics);
    status
}

impl WindowCounters {
    pub fn begin(&mut self, statuses: &BTreeMap<ReplicaId, Status>) {
        let metrics = statuses.iter().map(|(id, status)| (*id, &status.metrics));
        self.base = metrics.map(|(id, metrics)| (id, metrics.clone())).collect();
    }

    /// The process of `replica` is about to be killed, and last reported `status`.
    pub fn killed(&mut self, replica: ReplicaId, status: &Status) {
        let base = self.base.remove(&replica).unwrap_or_default();
        add_difference(&mut self.carried, &base, &status.metrics);
        self.last.insert(replica, status.metrics.clone());
    }

    /// The fault has not ended that process after all.
    pub fn survived(&mut self, replica: ReplicaId) {
        self.base.extend(self.last.remove_entry(&replica));
    }

    pub fn end(mut self, statuses: &BTreeMap<ReplicaId, Status>) -> WindowMetrics {
        let nothing = Readings::default();
        let mut gauges = BTreeMap::new();
        for (replica, status) in statuses {
            let base = self.base.get(replica).unwrap_or(&nothing);
            add_difference(&mut self.carried, base, &status.metrics);
            let metrics = status.metrics.iter();
            let last = metrics.filter(|(_, reading)| reading.kind != Kind::Counter);
            let last = last.map(|(name, reading)| (name.to_owned(), reading.value));
            gauges.insert(replica.0, last.collect());
        }
        gauges.retain(|_, gauges: &mut BTreeMap<_, _>| !gauges.is_empty());
        WindowMetrics {
            counters: self.carried,
            gauges,
            ..WindowMetrics::default()
        }
    }
}

impl WindowMetrics {
    /// The sum of a counter; 0 if no replica has it, as with servers of other projects.
    pub fn counter(&self, metric: &Metric) -> u64 {
        self.counters.get(metric.name).copied().unwrap_or(0)
    }
}

fn add_difference(sum: &mut BTreeMap<String, u64>, base: &Readings, now: &Readings) {
    let before: BTreeMap<&str, u64> = base
        .iter()
        .map(|(name, reading)| (name, reading.value))
        .collect();
    let counters = now.iter().filter(|(_, now)| now.kind == Kind::Counter);
    for (name, now) in counters {
        let before = before.get(name).copied().unwrap_or(0);
        let counted = sum.entry(name.to_owned()).or_insert(0);
        *counted = counted.saturating_add(now.value.saturating_sub(before));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(syncs: u64, sessions: u64, longest_turn_us: u64) -> Status {
        Status {
            metrics: Readings::of(|report| {
                report(metrics::WAL_SYNCS, syncs);
                report(metrics::SESSIONS, sessions);
                report(metrics::LONGEST_TURN_US, longest_turn_us);
            }),
            ..Status::default()
        }
    }

    #[test]
    fn counters_are_subtracted_and_summed_and_the_rest_is_kept_for_each_replica() {
        let mut window = WindowCounters::default();
        let (one, two) = (ReplicaId(1), ReplicaId(2));
        window.begin(&BTreeMap::from([
            (one, status(10, 7, 70)),
            (two, status(100, 7, 90)),
        ]));
        let end = BTreeMap::from([(one, status(15, 3, 70)), (two, status(140, 4, 95))]);
        let found = window.end(&end);
        assert_eq!(found.counter(metrics::WAL_SYNCS), 5 + 40);
        assert_eq!(found.counters.len(), 1, "{found:?}");
        let gauges = |sessions, longest| {
            let values = [("sessions", sessions), ("longest_turn_us", longest)];
            BTreeMap::from(values.map(|(name, value)| (name.to_owned(), value)))
        };
        assert_eq!(
            found.gauges,
            BTreeMap::from([(1, gauges(3, 70)), (2, gauges(4, 95))])
        );
    }

    #[test]
    fn a_process_that_survives_its_fault_is_counted_once() {
        let (mut window, one) = (WindowCounters::default(), ReplicaId(1));
        window.begin(&BTreeMap::from([(one, status(10, 0, 0))]));
        window.killed(one, &status(15, 0, 0));
        window.survived(one);
        let end = BTreeMap::from([(one, status(17, 0, 0))]);
        assert_eq!(window.end(&end).counter(metrics::WAL_SYNCS), 7);
    }

    #[test]
    fn a_restart_within_the_window_is_counted_once() {
        let mut window = WindowCounters::default();
        let (one, two) = (ReplicaId(1), ReplicaId(2));
        window.begin(&BTreeMap::from([
            (one, status(10, 0, 0)),
            (two, status(100, 0, 0)),
        ]));
        window.killed(one, &status(15, 0, 0));
        let end = BTreeMap::from([(one, status(3, 0, 0)), (two, status(140, 0, 0))]);
        assert_eq!(window.end(&end).counter(metrics::WAL_SYNCS), 5 + 3 + 40);
    }
}
