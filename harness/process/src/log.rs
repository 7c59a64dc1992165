//! What a person reads on stderr: the log, progress, notes, and the line that explains a failure; and the line on
//! stdout by which a replica says that it is ready. None of it can stop or end a process ([`Lines`]).

use std::io::{self, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::MakeWriter;

pub use crate::lines::Format;
use crate::lines::Lines;
use crate::supervisor;

/// How long the end of a process, or an answer on stdout, waits for earlier lines on stderr.
const FLUSH_MAX: Duration = Duration::from_millis(500);

/// Like `eprintln!`, but without waiting for a reader, and without a panic if there is none.
#[macro_export]
macro_rules! note {
    ($($text:tt)*) => {
        $crate::log::line(format_args!($($text)*))
    };
}
pub use note;

/// Created for the first line. `None` if no thread could be started: then each line is written directly, and is lost if that
/// fails.
type Output = OnceLock<Option<Lines>>;

static FORMAT: OnceLock<Format> = OnceLock::new();
static STDERR: Output = OnceLock::new();
static STDOUT: Output = OnceLock::new();

fn stderr() -> Option<&'static Lines> {
    STDERR
        .get_or_init(|| Lines::new(io::stderr(), format()).ok())
        .as_ref()
}

fn format() -> Format {
    FORMAT.get().copied().unwrap_or_default()
}

/// `SYNOD_LOG=debug` shows more; what a command prints as its answer never goes through here.
pub fn start() {
    start_as(Format::Text);
}

pub fn start_as(format: Format) {
    FORMAT.get_or_init(|| format);
    let filter = EnvFilter::try_from_env("SYNOD_LOG").unwrap_or_else(|_| EnvFilter::new("info"));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(Stderr)
        // It would print its own troubles on stderr, and panic if that fails.
        .log_internal_errors(false)
        .with_ansi(false);
    match format {
        Format::Text => log.init(),
        Format::Json => log
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .init(),
    }
    // The standard hook writes by itself, and so waits for a reader that stands still.
    std::panic::set_hook(Box::new(|info| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("?");
        let trace = std::backtrace::Backtrace::capture();
        if trace.status() == std::backtrace::BacktraceStatus::Captured {
            note!("{trace}");
        }
        // Whoever has started this process quotes the last line.
        let what = info.to_string().replace('\n', " ");
        complaint(&format!("thread '{name}' {what}"));
        flush();
    }));
}

/// Text as it stands: lines with their ends, or what a terminal shows for a moment.
pub fn text(text: &str) {
    match stderr() {
        Some(lines) => lines.push(text.as_bytes()),
        None => io::stderr().write_all(text.as_bytes()).unwrap_or_default(),
    }
}

pub fn line(line: std::fmt::Arguments<'_>) {
    match format() {
        Format::Text => text(&format!("{line}\n")),
        Format::Json => tracing::info!("{line}"),
    }
}

/// Why the process fails.
pub(crate) fn complaint(what: &str) {
    match format() {
        Format::Text => text(&format!("synod: {what}\n")),
        Format::Json => tracing::error!("{what}"),
    }
}

/// Waits, within a bound, until the lines are written: before the process ends, and before an answer on stdout.
pub fn flush() {
    for lines in [&STDOUT, &STDERR] {
        if let Some(Some(lines)) = lines.get() {
            lines.flush(FLUSH_MAX);
        }
    }
}

/// Lines that were lost on stderr.
pub fn lost() -> u64 {
    let lines = STDERR.get().and_then(Option::as_ref);
    lines.map_or(0, Lines::lost)
}

/// Says that this process is ready: with a line on stdout, without waiting for a reader, and to systemd if that started it.
pub fn announce(line: &str) {
    supervisor::notify("READY=1");
    match STDOUT.get_or_init(|| Lines::new(io::stdout(), Format::Text).ok()) {
        Some(lines) => lines.push(format!("{line}\n").as_bytes()),
        None => writeln!(io::stdout(), "{line}").unwrap_or_default(),
    }
}

/// The last line of another process's log, which says why a process ended.
pub fn last_line(log: &Path) -> String {
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let line = text.lines().rev().find(|line| !line.trim().is_empty());
    line.map_or_else(|| "its log is empty".into(), |line| line.trim().to_owned())
}

/// Where the log goes.
struct Stderr;

impl<'a> MakeWriter<'a> for Stderr {
    type Writer = Stderr;

    fn make_writer(&'a self) -> Stderr {
        Stderr
    }
}

impl Write for Stderr {
    /// One whole line, as the log formats it.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match stderr() {
            Some(lines) => lines.push(bytes),
            None => io::stderr().write_all(bytes).unwrap_or_default(),
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_of_a_panic_says_what_and_where_even_in_a_quiet_log() {
        const ROLE: &str = "SYNOD_TEST_PANICS";
        if let Some(format) = std::env::var_os(ROLE) {
            start_as(if format == "json" {
                Format::Json
            } else {
                Format::Text
            });
            panic!("one\ntwo");
        }
        for format in ["text", "json"] {
            let log = tempfile::NamedTempFile::new().unwrap();
            std::process::Command::new(std::env::current_exe().unwrap())
                .arg("the_last_line_of_a_panic")
                .envs([
                    (ROLE, format),
                    ("RUST_BACKTRACE", "1"),
                    ("SYNOD_LOG", "warn"),
                ])
                .stderr(log.reopen().unwrap())
                .output()
                .unwrap();
            let line = last_line(log.path());
            assert!(
                line.contains("log.rs:") && line.contains("one two"),
                "{line}"
            );
        }
    }
}
