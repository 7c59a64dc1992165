//! Synced writes at rising rates. Many virtual disks answer quickly up to a rate, and beyond it stand still for a while again and again. That is
//! then in the tail of every system.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use synod_experiment::disk_speed::{FILE_BYTES, ones, prepare_file};
use synod_process::interrupt;
use synod_process::progress::{Progress, thousands};
use synod_records::calibration::{DiskLimits, DiskStep};
use synod_storage::buffer::PAGE_BYTES;

/// Each with a file of its own, like the replicas of a run with two writes under way each.
const WRITERS: u64 = 6;
const LARGE_BYTES: usize = 1 << 20;
const STEP: Duration = Duration::from_millis(1_200);
/// The rate doubles from the first until the disk has enough. The last interval is then halved so often.
const RATE_FIRST: u64 = 1_000;
const RATE_MAX: u64 = 256_000;
const HALVINGS: usize = 2;
/// A write stalls if it takes so many times the median at the first rate, and this long at least.
const STALL_TIMES: f64 = 10.0;
const STALL_MIN: Duration = Duration::from_millis(5);
/// The disk has enough if writers spend this share of their time in stalls, or do less than this share of what they should.
const STALLED_SHARE_MAX: f64 = 0.05;
const DONE_SHARE_MIN: f64 = 0.95;

pub fn measure(directory: &Path, progress: &Progress) -> anyhow::Result<DiskLimits> {
    let cannot = || format!("{}: cannot be written", directory.display());
    let folder = tempfile::tempdir_in(directory).with_context(cannot)?;
    let files = (0..WRITERS).map(|nth| prepare_file(&folder.path().join(nth.to_string())));
    let files: Vec<File> = files.collect::<io::Result<_>>().with_context(cannot)?;
    let mut stall = None;
    let mut limits = search(|rate| {
        interrupt::check()?;
        progress.live(&format!("  {} synced writes a second", thousands(rate)));
        let (times, took) = write(&files, PAGE_BYTES, rate).with_context(cannot)?;
        let time_us = crate::quantiles(times.clone());
        let usual = Duration::from_secs_f64(time_us.p50 / 1e6);
        let stall = *stall.get_or_insert(usual.mul_f64(STALL_TIMES).max(STALL_MIN));
        let stalled: Duration = times.iter().filter(|time| **time >= stall).sum();
        Ok(DiskStep {
            asked_per_s: rate,
            done_per_s: (times.len() as f64 / took.as_secs_f64()) as u64,
            time_us,
            stalled_share: stalled.div_duration_f64(took) / WRITERS as f64,
        })
    })?;
    let (times, took) = write(&files, LARGE_BYTES, RATE_MAX).with_context(cannot)?;
    limits.bytes_per_s = ((times.len() * LARGE_BYTES) as f64 / took.as_secs_f64()) as u64;
    Ok(limits)
}

/// Tries rates until it knows between which two the disk has enough.
fn search(mut step: impl FnMut(u64) -> anyhow::Result<DiskStep>) -> anyhow::Result<DiskLimits> {
    let (mut steps, mut calm, mut throttled) = (Vec::new(), None, None);
    let (mut rate, mut halvings) = (RATE_FIRST, 0..HALVINGS);
    while rate <= RATE_MAX {
        let mut found = step(rate)?;
        if !is_calm(&found) {
            // One hiccup of the machine is no limit of its disk.
            found = step(rate)?;
        }
        *(if is_calm(&found) {
            &mut calm
        } else {
            &mut throttled
        }) = Some(rate);
        steps.push(found);
        rate = match (calm, throttled) {
            (_, None) => 2 * rate,
            (Some(low), Some(high)) if halvings.next().is_some() => u64::midpoint(low, high),
            (_, Some(_)) => break,
        };
    }
    steps.sort_by_key(|step| step.asked_per_s);
    Ok(DiskLimits {
        steps,
        calm_syncs_per_s: calm,
        throttled_syncs_per_s: throttled,
        bytes_per_s: 0,
    })
}

fn is_calm(step: &DiskStep) -> bool {
    step.stalled_share < STALLED_SHARE_MAX
        && step.done_per_s as f64 >= DONE_SHARE_MIN * step.asked_per_s as f64
}

/// All files together get `rate` writes a second. Returns how long each write took, and all of them.
fn write(files: &[File], bytes: usize, rate: u64) -> io::Result<(Vec<Duration>, Duration)> {
    let buffer = ones()?;
    let block = &buffer.as_ref()[..bytes];
    let began = Instant::now();
    let writer = |file: &File, turn: u64| {
        let mut times = Vec::new();
        for nth in 0.. {
            let due = Duration::from_secs_f64((nth * WRITERS + turn) as f64 / rate as f64);
            if due.max(began.elapsed()) >= STEP {
                break;
            }
            std::thread::sleep(due.saturating_sub(began.elapsed()));
            let before = Instant::now();
            file.write_all_at(block, nth * bytes as u64 % FILE_BYTES)?;
            times.push(before.elapsed());
        }
        io::Result::Ok(times)
    };
    let times = std::thread::scope(|scope| {
        let turns = files.iter().zip(0..);
        let threads = turns.map(|(file, turn)| scope.spawn(move || writer(file, turn)));
        let threads: Vec<_> = threads.collect();
        let times = threads
            .into_iter()
            .map(|thread| thread.join().expect("no writer panics"));
        times.collect::<io::Result<Vec<_>>>()
    })?;
    Ok((times.concat(), began.elapsed().max(STEP)))
}

#[cfg(test)]
mod tests {
    use synod_records::generator::Lateness;

    use super::*;

    /// The two rates that are found for a disk that stalls beyond one rate, does no more than another, and has a hiccup in one step.
    fn found(stalls_from: u64, done_max: u64, hiccup: usize) -> (Option<u64>, Option<u64>) {
        let mut steps = 0..;
        let limits = search(|rate| {
            let stalls = steps.next() == Some(hiccup) || rate >= stalls_from;
            Ok(DiskStep {
                asked_per_s: rate,
                done_per_s: rate.min(done_max),
                time_us: Lateness::default(),
                stalled_share: if stalls { 0.2 } else { 0.0 },
            })
        });
        let limits = limits.expect("no step fails");
        (limits.calm_syncs_per_s, limits.throttled_syncs_per_s)
    }

    #[test]
    fn the_rate_is_found_at_which_a_disk_stalls_or_falls_behind() {
        assert_eq!(found(11_000, u64::MAX, 1), (Some(10_000), Some(12_000)));
        assert_eq!(found(u64::MAX, 2_600, 99), (Some(2_500), Some(3_000)));
        assert_eq!(found(u64::MAX, 100, 99), (None, Some(1_000)));
        assert_eq!(found(u64::MAX, u64::MAX, 99), (Some(RATE_MAX), None));
    }
}
