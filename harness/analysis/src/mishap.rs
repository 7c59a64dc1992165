//! What a cluster should only go through if it is given a fault. Otherwise it tells of an overload, or of an adapter that handicaps its system.

use synod_node::metrics::LINK_DROPPED_FRAMES;
use synod_node::metrics::client::{RESENT, RETRIES};
use synod_records::run_result::RunResult;
use synod_records::tcp_metrics::TCP_DROPPED_FRAMES;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mishap {
    Election,
    DroppedFrames,
    Timeouts,
}

impl Mishap {
    pub const ALL: [Mishap; 3] = [Mishap::Election, Mishap::DroppedFrames, Mishap::Timeouts];

    /// How a cell is flagged for it.
    pub fn flag(self) -> &'static str {
        match self {
            Mishap::Election => "had an election",
            Mishap::DroppedFrames => "replicas dropped frames",
            Mishap::Timeouts => "requests timed out",
        }
    }

    /// Whether it has happened in a run without faults.
    pub fn is_in(self, run: &RunResult) -> bool {
        let of_replicas = |name| run.replica_counters.get(name).is_some_and(|n| *n > 0);
        let of_clients = |name| run.client_counters.get(name).is_some_and(|n| *n > 0);
        let has_happened = match self {
            Mishap::Election => run.elections > 0,
            Mishap::DroppedFrames => {
                of_replicas(LINK_DROPPED_FRAMES.name) || of_replicas(TCP_DROPPED_FRAMES.name)
            }
            // On a long path, our client may time out while it opens its session, which costs the load nothing.
            Mishap::Timeouts => {
                of_clients(RETRIES.name) && (run.is_external() || of_clients(RESENT.name))
            }
        };
        has_happened && run.faults.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_what_no_fault_explains_is_a_mishap() {
        use Mishap::{DroppedFrames, Election, Timeouts};
        let cases = [
            ("synod", 0, vec![], vec![]),
            ("synod", 1, vec![], vec![Election]),
            ("synod", 0, vec![LINK_DROPPED_FRAMES], vec![DroppedFrames]),
            ("openraft", 0, vec![TCP_DROPPED_FRAMES], vec![DroppedFrames]),
            ("synod", 0, vec![RETRIES], vec![]),
            // A busy leader has refused them.
            ("synod", 0, vec![RESENT], vec![]),
            ("synod", 0, vec![RETRIES, RESENT], vec![Timeouts]),
            ("etcd", 0, vec![RETRIES], vec![Timeouts]),
        ];
        for (system, elections, counted, expected) in cases {
            let mut run = RunResult {
                system: system.into(),
                elections,
                ..RunResult::default()
            };
            for metric in [LINK_DROPPED_FRAMES, TCP_DROPPED_FRAMES] {
                let count = counted.contains(&metric).into();
                run.replica_counters.insert(metric.name.into(), count);
            }
            for metric in [RETRIES, RESENT] {
                let count = counted.contains(&metric).into();
                run.client_counters.insert(metric.name.into(), count);
            }
            let found = |run: &RunResult| -> Vec<Mishap> {
                Mishap::ALL.into_iter().filter(|it| it.is_in(run)).collect()
            };
            assert_eq!(found(&run), expected, "{system}: {counted:?}");
            let fault = json!({"kind": "kill-leader", "began_at_ms": 0});
            run.faults.push(serde_json::from_value(fault).unwrap());
            assert_eq!(found(&run), []);
        }
    }
}
