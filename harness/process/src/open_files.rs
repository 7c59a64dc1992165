//! The limit on open files: raised as far as allowed, and compared with what a replica or a gateway needs.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::failure::usage;

/// Files that a replica has open besides segments and sockets: the three standard ones, those of its runtime, signals, events
/// and ring, the lock of its directory, those that the segment allocator and readers open for a moment, and the files of a
/// snapshot that is written, restored or read.
const FILES_BESIDE: u64 = 32;

/// Raises the soft limit to the hard one: the soft one is that low for programs that use `select`, and this is none.
/// Where that fails, what [`check`] compares is the soft limit.
pub fn raise() {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    let _ = setrlimit(Resource::Nofile, raised);
}

/// Refuses to start a replica that would reach the limit later, when it needs another segment.
pub fn check(segments_open: usize, sockets: usize) -> anyhow::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let need = FILES_BESIDE + segments_open as u64 + sockets as u64;
    match limit.current {
        Some(current) if current < need => Err(usage(format!(
            "this process may have {current} files open{}, and a replica needs up to {need}: raise the limit, with \
             `ulimit -n {need}` in its shell, `LimitNOFILE=` of its unit, or nofile in limits.conf",
            hard(limit.maximum)
        ))),
        Some(_) | None => Ok(()),
    }
}

/// How many of `wanted` connections leave a process enough files for everything else. It warns if that is fewer.
pub fn fit_connections(wanted: usize) -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let room = limit.saturating_sub(FILES_BESIDE).max(1);
    if room >= wanted as u64 {
        return wanted;
    }
    tracing::warn!(
        "this process may have {limit} files open, so it accepts {room} connections instead of {wanted}: raise `ulimit -n`, or \
         `LimitNOFILE=` in its unit"
    );
    room as usize
}

fn hard(maximum: Option<u64>) -> String {
    maximum.map_or(String::new(), |maximum| format!(" (hard limit {maximum})"))
}
