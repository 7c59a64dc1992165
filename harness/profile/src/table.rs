//! CPU per command by stage, from samples and the kernel's account.

use std::collections::BTreeMap;

use synod_engine::metrics::{Metric, Readings};
use synod_node::metrics;
use synod_records::profile::{EventRate, ProcessProfile, Stage, StageShare, Unknown};

use crate::stacks::Stacks;
use crate::stage;

/// Functions without a stage that are named.
const UNKNOWN_MAX: usize = 12;

/// What costs a replica time however much is done at once.
const EVENTS: [&Metric; 9] = [
    metrics::TURNS,
    metrics::PROCESS_SLEEPS,
    metrics::UDP_SYSTEM_CALLS,
    metrics::UDP_SENDS,
    metrics::UDP_SENT_PACKETS,
    metrics::UDP_RECEIVES,
    metrics::UDP_RECEIVED_PACKETS,
    metrics::WAL_RING_CALLS,
    metrics::WAL_SYNCS,
];

/// Parts of the names of the functions with which the C library and the kernel copy memory.
const COPYING: [&str; 8] = [
    "memmove",
    "memcpy",
    "rep_movs",
    "copy_user",
    "copy_to_user",
    "copy_from_user",
    "copy_to_iter",
    "copy_from_iter",
];

/// What was found out about one process while it was recorded.
#[derive(Clone, Copy, Debug)]
pub struct Spent {
    pub pid: i32,
    pub cpu_us: u64,
    pub wait_us: u64,
    pub commands: u64,
    pub samples_per_s: u32,
    /// Whether its time in the kernel was sampled too.
    pub has_kernel: bool,
}

/// What the samples of a process say about its CPU time.
pub fn process_profile(role: &str, stacks: &Stacks, spent: Spent) -> ProcessProfile {
    let samples = stacks.samples();
    let mut by_stage: BTreeMap<Stage, u64> = BTreeMap::new();
    for (frames, count) in stacks.iter() {
        *by_stage.entry(stage::of(&frames)).or_insert(0) += count;
    }
    let cpu_us_per_command = ratio(spent.cpu_us as f64, spent.commands as f64);
    let sampled_cpu_us = samples * 1_000_000 / u64::from(spent.samples_per_s);
    // The account includes the kernel, whose time must not be shared out among the stages of user space.
    let all_stages_us = match spent.has_kernel {
        true => cpu_us_per_command,
        false => ratio(sampled_cpu_us as f64, spent.commands as f64),
    };
    let stages = Stage::ALL.iter().filter_map(|stage| {
        let of_stage = *by_stage.get(stage)?;
        let share = ratio(of_stage as f64, samples as f64);
        Some(StageShare {
            stage: *stage,
            samples: of_stage,
            percent: 100.0 * share,
            cpu_us_per_command: share * all_stages_us,
        })
    });
    let difference = sampled_cpu_us as f64 - spent.cpu_us as f64;
    ProcessProfile {
        role: role.to_owned(),
        pid: spent.pid,
        samples,
        measured_cpu_us: spent.cpu_us,
        sampled_cpu_us,
        residual_percent: 100.0 * ratio(difference, spent.cpu_us as f64),
        cpu_us_per_command,
        wait_us_per_command: ratio(spent.wait_us as f64, spent.commands as f64),
        copy_us_per_command: Some(copying_share(stacks) * all_stages_us),
        stages: stages.collect(),
        events: Vec::new(),
        unknown: unknown(stacks),
    }
}

/// How often a replica did something between two reports, while the cluster answered so many commands.
pub fn events(before: &Readings, after: &Readings, commands: u64) -> Vec<EventRate> {
    let since = |metric| {
        let [before, after] = [before, after].map(|readings| readings.get(metric).unwrap_or(0));
        after.saturating_sub(before) as f64
    };
    let (commands, slots) = (commands as f64, since(metrics::APPLIED));
    // A replica over TCP has no counter for the calls of a UDP socket, for example.
    let counted = EVENTS.iter().filter(|metric| after.get(metric).is_some());
    let rates = counted.map(|metric| EventRate {
        metric: metric.name.to_owned(),
        per_command: ratio(since(metric), commands),
        per_slot: ratio(since(metric), slots),
    });
    rates.collect()
}

fn copying_share(stacks: &Stacks) -> f64 {
    let copies = |leaf: &&str| COPYING.iter().any(|part| leaf.contains(part));
    let copying = stacks
        .iter()
        .filter(|(frames, _)| frames.last().is_some_and(copies));
    let samples: u64 = copying.map(|(_, count)| count).sum();
    ratio(samples as f64, stacks.samples() as f64)
}

fn ratio(part: f64, whole: f64) -> f64 {
    if whole > 0.0 { part / whole } else { 0.0 }
}

fn unknown(stacks: &Stacks) -> Vec<Unknown> {
    let mut by_leaf: BTreeMap<&str, u64> = BTreeMap::new();
    for (frames, count) in stacks.iter() {
        let leaf = frames.last().copied().unwrap_or("");
        if stage::of(&frames).catches_all() && !stage::knows(leaf) {
            *by_leaf.entry(leaf).or_insert(0) += count;
        }
    }
    let mut leaves: Vec<(&str, u64)> = by_leaf.into_iter().collect();
    leaves.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let leaves = leaves.into_iter().take(UNKNOWN_MAX);
    let named = leaves.map(|(function, count)| Unknown {
        function: function.to_owned(),
        percent: 100.0 * ratio(count as f64, stacks.samples() as f64),
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Of a recorded leader: its most frequent stacks, one for each leaf, with the counts they had.
    const LEADER: &str = include_str!("leader.collapsed");

    fn profile() -> ProcessProfile {
        profile_with(true)
    }

    fn profile_with(has_kernel: bool) -> ProcessProfile {
        let stacks = Stacks::parse(LEADER).expect("stored stacks are sound");
        let spent = Spent {
            pid: 1,
            cpu_us: 9_810_000,
            wait_us: 20_000,
            commands: 1_000,
            samples_per_s: 100,
            has_kernel,
        };
        process_profile("leader", &stacks, spent)
    }

    #[test]
    fn without_samples_of_the_kernel_no_stage_gets_its_time() {
        let stages = profile_with(false).stages;
        let sum: f64 = stages.iter().map(|share| share.cpu_us_per_command).sum();
        assert!((sum - 9_310.0).abs() < 1e-6, "{sum}");
    }

    #[test]
    fn stages_add_up_to_the_measured_cpu_and_the_residual_is_said() {
        let profile = profile();
        assert_eq!(profile.samples, 931);
        let sum: f64 = profile
            .stages
            .iter()
            .map(|share| share.cpu_us_per_command)
            .sum();
        assert!((sum - 9_810.0).abs() < 1e-6, "{sum}");
        assert_eq!(profile.sampled_cpu_us, 9_310_000);
        let residual = -100.0 * 500.0 / 9_810.0;
        assert!((profile.residual_percent - residual).abs() < 1e-6);
        assert_eq!(profile.wait_us_per_command, 20.0);
    }

    #[test]
    fn what_happened_between_two_reports_is_told_for_each_command_and_slot() {
        let report = |turns, slots| {
            let mut readings = Readings::default();
            readings.set(metrics::TURNS, turns);
            readings.set(metrics::APPLIED, slots);
            readings
        };
        let rates = events(&report(10, 7), &report(40, 17), 4_000);
        assert_eq!(rates[0].metric, "turns");
        assert_eq!((rates[0].per_command, rates[0].per_slot), (0.0075, 3.0));
        assert!(rates[1..].iter().all(|rate| rate.per_slot == 0.0));
    }

    #[test]
    fn stored_stacks_fall_to_their_stages_and_the_rest_is_named() {
        let profile = profile();
        let samples = |stage| profile.of(stage).map_or(0, |share| share.samples);
        let found: Vec<u64> = Stage::ALL.into_iter().map(samples).collect();
        let expected = [
            0, 11, 0, 0, 100, 0, 0, 15, 58, 0, 44, 153, 9, 337, 94, 83, 16, 11, 0,
        ];
        assert_eq!(found, expected);
        let unknown: Vec<&str> = profile
            .unknown
            .iter()
            .map(|leaf| leaf.function.as_str())
            .collect();
        assert_eq!(unknown, ["do_syscall_64_[k]"]);
    }

    #[test]
    fn copies_count_in_whichever_stage_they_are_made() {
        let stacks = "a;__memmove_avx_unaligned_erms 2\nb;_copy_to_iter_[k] 1\nmemcpy;clear_page_erms_[k] 5\n";
        assert_eq!(copying_share(&Stacks::parse(stacks).unwrap()), 0.375);
    }
}
