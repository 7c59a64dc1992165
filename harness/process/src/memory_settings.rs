//! Settings of the C library and of the allocator. Both read them from the environment, once, before `main`.
//!
//! **Copies.** On AMD's Zen 3 and 4, the C library before version 2.39 copies everything beyond 2 KiB with the instruction `rep movsb`.
//! That is twenty times as slow as its other way if the destination lies up to 64 bytes behind the source within their pages
//! (<https://sourceware.org/bugzilla/show_bug.cgi?id=30994>). So it is whenever a buffer's contents are copied behind the header of a packet.
//!
//! **Free memory.** From time to time, mimalloc would return to the kernel whatever is free at that moment. It does so in the thread that
//! happens to free something, which is the event loop, and without a limit on the time. Under load it returns the memory of the next values,
//! and each of its pages then costs a fault. So we keep it (docs/decisions/88-our-own-spikes.md).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt;

use crate::proc_fs::value;

/// With this variable, the settings remain as they are. The second start has it: the C library removes its own from the environment of
/// a program with capabilities, which would otherwise start for ever.
pub const KEEP: (&str, &str) = ("SYNOD_KEEP_MEMORY_SETTINGS", "1");

/// The variable that says how often free memory is returned, and its value for never.
const PURGE_DELAY: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "-1");

const TUNABLES: &str = "GLIBC_TUNABLES";
/// The length from which on the instruction is used.
const THRESHOLD: &str = "glibc.cpu.x86_rep_movsb_threshold";
/// AMD's number for Zen 3 and 4.
const FAMILY: &str = "25";
/// The vendor and the family of a CPU come first.
const FIRST_CPU_BYTES: u64 = 1024;

/// Starts this program again with our settings, unless it has them, or somebody has chosen others. Processes that it starts get them as well.
pub fn apply() {
    if std::env::var_os(KEEP.0).is_some() {
        return;
    }
    let missing = missing(|name| std::env::var(name).ok(), &first_cpu());
    if missing.is_empty() {
        return;
    }
    // If it returns, it has failed, and everything works as before.
    let _ = start_again(missing);
}

/// `Command::exec` is of no use here: if it fails, it leaves SIGPIPE fatal.
fn start_again(settings: Vec<(&str, String)>) -> io::Result<Infallible> {
    let program = CString::new(std::env::current_exe()?.into_os_string().into_vec())?;
    // If the program was started through the dynamic loader, that is its executable, and only the kernel knows its arguments.
    let line = std::fs::read("/proc/self/cmdline")?;
    let arguments = line.strip_suffix(&[0]).ok_or(io::ErrorKind::InvalidData)?;
    let arguments = arguments.split(|byte| *byte == 0).map(CString::new);
    let arguments: Vec<CString> = arguments.collect::<Result<_, _>>()?;
    let mut variables: BTreeMap<OsString, OsString> = std::env::vars_os().collect();
    let settings = settings.into_iter().chain([(KEEP.0, KEEP.1.to_owned())]);
    variables.extend(settings.map(|(name, value)| (name.into(), value.into())));
    let joined =
        |(name, value): (OsString, OsString)| [name.into_vec(), value.into_vec()].join(&b'=');
    let variables = variables.into_iter().map(joined).map(CString::new);
    let variables: Vec<CString> = variables.collect::<Result<_, _>>()?;
    Ok(nix::unistd::execve(&program, &arguments, &variables)?)
}

/// What the kernel says about the first CPU. It may say as much about hundreds of others.
fn first_cpu() -> String {
    let mut about = String::new();
    if let Ok(all) = File::open("/proc/cpuinfo") {
        // Without it, this machine is like any other.
        let _ = all.take(FIRST_CPU_BYTES).read_to_string(&mut about);
    }
    about
}

/// The variables that have to be set or changed.
fn missing(present: impl Fn(&str) -> Option<String>, cpu: &str) -> Vec<(&'static str, String)> {
    let (name, delay) = PURGE_DELAY;
    let purging = present(name).is_none().then(|| (name, delay.to_owned()));
    let copying = tunables(&present(TUNABLES).unwrap_or_default(), cpu);
    let copying = copying.map(|tunables| (TUNABLES, tunables));
    purging.into_iter().chain(copying).collect()
}

/// The settings that the C library should have, if they are others than the present ones.
fn tunables(present: &str, cpu: &str) -> Option<String> {
    let is_known = cfg!(all(target_arch = "x86_64", target_env = "gnu"));
    let is_slow =
        value(cpu, "vendor_id") == Some("AuthenticAMD") && value(cpu, "cpu family") == Some(FAMILY);
    if !is_known || !is_slow || present.contains(THRESHOLD) {
        return None;
    }
    let separator = if present.is_empty() { "" } else { ":" };
    Some(format!("{present}{separator}{THRESHOLD}={}", i64::MAX))
}

#[cfg(test)]
#[cfg(all(target_arch = "x86_64", target_env = "gnu"))]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn only_where_copies_are_slow_and_nobody_has_chosen() {
        let cpu = |vendor, family| format!("vendor_id\t: {vendor}\ncpu family\t: {family}\n");
        let slow = cpu("AuthenticAMD", "25");
        assert_eq!(tunables("", &cpu("GenuineIntel", "6")), None);
        assert_eq!(tunables("", &cpu("AuthenticAMD", "26")), None);
        assert_eq!(tunables("", ""), None);
        let first = tunables("", &slow).expect("it is needed");
        assert!(first.starts_with(THRESHOLD), "{first}");
        assert_eq!(tunables(&first, &slow), None, "once is enough");
        let both = tunables("glibc.malloc.check=1", &slow).expect("it is needed");
        assert_eq!(both, format!("glibc.malloc.check=1:{first}"));
    }

    #[test]
    fn only_what_is_missing_is_set() {
        let cpu = "vendor_id\t: AuthenticAMD\ncpu family\t: 25\n";
        assert_eq!(
            missing(|_| None, ""),
            [(PURGE_DELAY.0, PURGE_DELAY.1.into())]
        );
        let first: HashMap<_, _> = missing(|_| None, cpu).into_iter().collect();
        assert_eq!(first.len(), 2);
        assert_eq!(missing(|name| first.get(name).cloned(), cpu), []);
        assert_eq!(missing(|_| Some("0".into()), ""), [], "a choice remains");
    }

    #[test]
    fn a_start_that_fails_leaves_a_closed_pipe_harmless() {
        let ignored = || {
            let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
            value(&status, "SigIgn").expect("a mask").to_owned()
        };
        let before = ignored();
        // No kernel takes so long a variable.
        let Err(error) = start_again(vec![(TUNABLES, "x".repeat(16 << 20))]);
        assert_eq!(error.kind(), io::ErrorKind::ArgumentListTooLong);
        assert_eq!(ignored(), before);
    }
}
