//! What the kernel says about processes in the files under `/proc`.

use std::collections::BTreeMap;

/// Marks a thread of the kernel among the flags of a process (`PF_KTHREAD`).
const OF_KERNEL: u64 = 0x0020_0000;

/// A process as `/proc/PID/stat` has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stat {
    /// `R` is running, `S` sleeping, `T` stopped, `Z` ended without being waited for.
    pub state: char,
    pub parent: i32,
    /// It is a thread of the kernel, and no program.
    pub is_of_kernel: bool,
    /// User and system time, in the kernel's ticks of (usually) 10 ms.
    pub cpu_ticks: u64,
    /// The same of its children that have ended and were waited for.
    pub children_ticks: u64,
    /// When it began, in ticks since the machine did.
    pub started_ticks: u64,
}

impl Stat {
    /// `None` if there is no such process.
    pub fn of(pid: i32) -> Option<Stat> {
        Stat::parse(&std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    /// The name of the program, in parentheses, may contain anything, so fields are counted behind it.
    pub fn parse(text: &str) -> Option<Stat> {
        let (_, after_name) = text.rsplit_once(')')?;
        let fields: Vec<&str> = after_name.split_whitespace().collect();
        let number = |at: usize| fields.get(at)?.parse::<u64>().ok();
        Some(Stat {
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            is_of_kernel: number(6)? & OF_KERNEL != 0,
            cpu_ticks: number(11)? + number(12)?,
            children_ticks: number(13)? + number(14)?,
            started_ticks: number(19)?,
        })
    }
}

/// All processes that can be seen, by their ids.
pub fn all_processes() -> BTreeMap<i32, Stat> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    ids.filter_map(|id| Some((id, Stat::of(id)?))).collect()
}

/// Whether a process is `ancestor`, or was started by it or by one of its descendants.
pub fn descends_from(processes: &BTreeMap<i32, Stat>, id: i32, ancestor: i32) -> bool {
    let line = std::iter::successors(Some(id), |id| Some(processes.get(id)?.parent));
    // The list was not made at one moment, so an id that is used again may close a circle.
    line.take(processes.len() + 1).any(|id| id == ancestor)
}

/// Our id of the process below this one that knows itself as `own_id`. These differ if it is in another namespace, and then it
/// is preferred to one that has this id in ours.
pub fn descendant_known_as(own_id: u32) -> Option<u32> {
    let (processes, us) = (all_processes(), std::process::id() as i32);
    let ours = processes
        .keys()
        .filter(|id| descends_from(&processes, **id, us));
    let found = ours.filter_map(|id| {
        let status = std::fs::read_to_string(format!("/proc/{id}/status")).ok()?;
        let ids: Vec<&str> = value(&status, "NSpid")?.split_whitespace().collect();
        (ids.last()?.parse() == Ok(own_id)).then_some((ids.len(), *id as u32))
    });
    found.max().map(|(_, id)| id)
}

/// The value of the first line `NAME: VALUE`, as in `/proc/PID/status`, `/proc/PID/io` and `/proc/cpuinfo`.
pub fn value<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| {
        let (key, value) = line.split_once(':')?;
        (key.trim_end() == name).then(|| value.trim())
    })
}

/// The same of a value such as `12 kB`, in bytes.
pub fn kibibytes(text: &str, name: &str) -> Option<u64> {
    let number = value(text, name)?.strip_suffix(" kB")?;
    Some(number.parse::<u64>().ok()? << 10)
}

/// The same of a mask such as `SigIgn`.
pub fn mask(text: &str, name: &str) -> Option<u64> {
    u64::from_str_radix(value(text, name)?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_brackets_and_blanks_does_not_shift_the_fields() {
        let stat = "42 (a) b) S 17 1 1 0 -1 4194304 10 20 30 40 700 50 3 4 20 0 1 0 100 1 1";
        let expected = Stat {
            state: 'S',
            parent: 17,
            is_of_kernel: false,
            cpu_ticks: 750,
            children_ticks: 7,
            started_ticks: 100,
        };
        assert_eq!(Stat::parse(stat), Some(expected));
        assert_eq!(Stat::parse("42"), None);
        let own = Stat::of(std::process::id() as i32).expect("it runs");
        assert_ne!(own.state, 'Z');
    }

    #[test]
    fn values_are_found_by_their_whole_name() {
        let status = "Name:\ta\nVmRSS:\t    12 kB\nSigIgn:\t0000000000001001\n";
        assert_eq!(kibibytes(status, "VmRSS"), Some(12_288));
        assert_eq!(mask(status, "SigIgn"), Some(0x1001));
        // A process that ended and was not waited for has no memory.
        assert_eq!(kibibytes("Name:\ta\nState:\tZ (zombie)\n", "VmRSS"), None);
        let io = "rchar: 1\nwchar: 2\nsyscr: 3\nsyscw: 4\nread_bytes: 5\nwrite_bytes: 4096\n";
        assert_eq!(value(io, "write_bytes"), Some("4096"));
        assert_eq!(value(io, "bytes"), None);
        assert_eq!(value("model name\t: A: b\n", "model name"), Some("A: b"));
    }
}
