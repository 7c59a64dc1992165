//! Who else takes the cores, and how steady they are.

use std::hint::black_box;
use std::time::{Duration, Instant};

use synod_process::machine_time::MachineTime;
use synod_process::numbers::ratio;
use synod_records::calibration::BusyCores;
use synod_records::machine_use::MachineUse;

/// Others are seen best while nothing competes with them.
const IDLE: Duration = Duration::from_secs(1);
/// Work is counted in so many slices of this length.
const SLICES: usize = 20;
const SLICE: Duration = Duration::from_millis(100);

/// `None` if the kernel keeps its accounts to itself.
pub fn measure(cores: usize) -> Option<BusyCores> {
    let began = MachineTime::now()?;
    std::thread::sleep(IDLE);
    let idle = MachineTime::now()?;
    let mut done: Vec<u64> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..cores.max(1)).map(|_| scope.spawn(work)).collect();
        let done = threads.into_iter().filter_map(|thread| thread.join().ok());
        done.flatten().collect()
    });
    let ended = MachineTime::now()?;
    done.sort_unstable();
    let (slow, fast) = (done.get(done.len() / 10)?, done.get(done.len() * 9 / 10)?);
    let mut cores = ended.since(&idle);
    cores.others = cores.others.max(idle.since(&began).others);
    Some(BusyCores {
        used: MachineUse::of(cores),
        steadiness: ratio(*slow as f64, *fast as f64, 3),
        counts_interrupts: ended.counts_interrupts,
    })
}

/// How much gets done in each slice. Eight chains of multiplications keep a core's units busy, so that a neighbour on the same core shows as a
/// lower frequency does.
fn work() -> [u64; SLICES] {
    let (began, mut done, mut states) = (Instant::now(), [0; SLICES], [1u64; 8]);
    while let Some(count) = done.get_mut(began.elapsed().div_duration_f64(SLICE) as usize) {
        for _ in 0..1_000 {
            states = black_box(states.map(|state| state.wrapping_mul(state | 3).rotate_left(7)));
        }
        *count += 1;
    }
    done
}
