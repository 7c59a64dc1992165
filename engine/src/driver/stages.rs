//! How long the stages on the path of a command take.
//!
//! What waits is timed by turns: everything that sets out in one turn counts as one. So this costs a few comparisons per
//! turn, however many commands there are.

use std::collections::VecDeque;

use crate::entry::Entry;
use crate::ids::Time;
use crate::metrics::{self, Histogram, HistogramReport, Metric};
use crate::replica::Replica;
use crate::work::Stage;

/// Turns whose results are under way on one part of the path. While there are as many, later ones are not timed.
const UNDER_WAY_MAX: usize = 1_024;
/// A part of a turn that had nothing to do takes less.
const PART_NS_MIN: u64 = 1_000;

/// The parts of a turn that belong to the path of a command.
const PARTS: [(Stage, &Metric); 5] = [
    (Stage::Arrivals, metrics::STAGE_INTAKE_US),
    (Stage::Core, metrics::STAGE_PROPOSE_US),
    (Stage::Replicate, metrics::STAGE_REPLICATE_US),
    (Stage::Apply, metrics::STAGE_APPLY_US),
    (Stage::Flush, metrics::STAGE_REPLY_US),
];

#[derive(Debug, Default)]
pub(super) struct Stages {
    /// Of each stage of a turn.
    parts: [Histogram; Stage::ALL.len()],
    /// Bytes of admitted entries since the start.
    admitted_bytes: u64,
    /// Admitted entries on their way to a slot, by these bytes.
    batch: Passage,
    /// Records on their way to the disk.
    persist: Passage,
    /// Slots on their way to be chosen.
    choose: Passage,
}

impl Stages {
    pub fn admitted(&mut self, entry: &Entry) {
        self.admitted_bytes += entry.encoded_bytes() as u64;
    }

    pub fn note_part(&mut self, stage: Stage, ns: u64) {
        if ns >= PART_NS_MIN {
            self.parts[stage as usize].observe(ns);
        }
    }

    /// Looks at how far everything is. Times count from the beginning of a turn to that of another.
    pub fn end_turn(&mut self, now: Time, replica: &Replica) {
        self.persist.arrive(now, replica.durable().0);
        if replica.durable() < replica.appended() {
            self.persist.set_out(now, replica.appended().0);
        }
        if !replica.leads() {
            self.batch.under_way.clear();
            self.choose.under_way.clear();
            self.choose.last = 0;
            return;
        }
        let (chosen, in_flight) = (replica.commit_index().0, replica.in_flight_slots());
        self.choose.arrive(now, chosen);
        if in_flight > 0 {
            self.choose.set_out(now, chosen + in_flight);
        }
        self.batch.set_out(now, self.admitted_bytes);
        let waiting = replica.intake_bytes() as u64;
        let proposed = self.admitted_bytes.saturating_sub(waiting);
        self.batch.arrive(now, proposed);
    }

    pub fn longest_persist_ns(&self) -> u64 {
        self.persist.longest_ns
    }

    pub fn report(&self, report: &mut HistogramReport<'_>) {
        for (stage, metric) in PARTS {
            report(metric, &self.parts[stage as usize]);
        }
        report(metrics::STAGE_BATCH_US, &self.batch.times);
        report(metrics::STAGE_PERSIST_US, &self.persist.times);
        report(metrics::STAGE_CHOOSE_US, &self.choose.times);
    }
}

/// A part of the path on which nothing overtakes, so that numbers tell how much has set out and how much is there.
#[derive(Debug, Default)]
struct Passage {
    /// Up to which number everything had set out, and when that was reached.
    under_way: VecDeque<(u64, Time)>,
    last: u64,
    times: Histogram,
    longest_ns: u64,
}

impl Passage {
    fn set_out(&mut self, now: Time, through: u64) {
        if through > self.last && self.under_way.len() < UNDER_WAY_MAX {
            self.last = through;
            self.under_way.push_back((through, now));
        }
    }

    fn arrive(&mut self, now: Time, through: u64) {
        while let Some((last, at)) = self.under_way.front().copied()
            && last <= through
        {
            self.under_way.pop_front();
            self.times.observe(now.since(at));
            self.longest_ns = self.longest_ns.max(now.since(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_sets_out_in_one_turn_is_timed_once_when_all_of_it_is_there() {
        let mut passage = Passage::default();
        passage.set_out(Time(1_000), 3);
        passage.set_out(Time(2_000), 3);
        passage.set_out(Time(3_000), 5);
        passage.arrive(Time(4_000), 2);
        assert_eq!(passage.times.count(), 0);
        passage.arrive(Time(9_000), 4);
        assert_eq!((passage.times.count(), passage.times.sum_ns()), (1, 8_000));
        passage.arrive(Time(9_000), 9);
        assert_eq!((passage.times.count(), passage.times.sum_ns()), (2, 14_000));
        assert_eq!(passage.longest_ns, 8_000);
    }

    #[test]
    fn what_hangs_is_held_in_bounded_memory() {
        let mut passage = Passage::default();
        (1..10_000).for_each(|at| passage.set_out(Time(at), at));
        assert_eq!(passage.under_way.len(), UNDER_WAY_MAX);
        passage.arrive(Time(10_000), 10_000);
        assert_eq!(passage.times.count(), UNDER_WAY_MAX as u64);
    }
}
