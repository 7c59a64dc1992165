//! Commands from stdin, one per line: for people and for pipes.

use std::io::IsTerminal;

use anyhow::Context;
use synod_engine::machine::kv::{KvCommand, KvReply};
use synod_process::failure::{describe as describe_error, usage};
use synod_process::output::{answer, say};
use synod_process::progress::counted;
use tokio::sync::mpsc;

use super::{Store, describe};
use crate::admin::status::Reports;

const HELP: &str = "\
put KEY VALUE        set KEY; VALUE is the rest of the line
get KEY              print the value of KEY
delete KEY           remove KEY
cas KEY OLD NEW      set KEY to NEW if its value is OLD
create KEY VALUE     set KEY if it has no value
status               the state of every replica
help, quit";

/// Lines read before they are executed.
const LINES_AHEAD_MAX: usize = 16;

/// Ends at `quit` or at the end of the input. A mistake costs a line, not the session; a script hears of it by the exit
/// code, which is that of the first one.
pub async fn run(store: &mut Store) -> anyhow::Result<()> {
    let terminal = std::io::stdin().is_terminal();
    if terminal {
        say!("connected; `help` lists the commands")?;
    }
    let mut lines = stdin_lines();
    let mut failures = Failures::default();
    loop {
        if terminal {
            answer(|stdout| stdout.write_all(b"> "))?;
        }
        let Some(line) = lines.recv().await else {
            break;
        };
        let line = line.context("stdin cannot be read")?;
        match parse(&line) {
            Line::Empty => {}
            Line::Quit => break,
            Line::Help => say!("{HELP}")?,
            Line::Status => say!("{}", Reports::ask(&store.config).await.table())?,
            Line::Command(command) => match execute(store, command).await {
                Ok(reply) => {
                    let text = describe(&reply);
                    say!("{text}")?;
                    // A script must not go on as if it had the lock.
                    if matches!(reply, KvReply::Mismatch(_)) {
                        failures.note(anyhow::anyhow!(text));
                    }
                }
                Err(error) => {
                    say!("failed: {}", describe_error(&error))?;
                    failures.note(error);
                }
            },
            Line::Wrong(why) => {
                say!("{why}; `help` lists the commands")?;
                failures.note(usage(why));
            }
        }
    }
    // Somebody at a terminal has seen them.
    match terminal {
        true => Ok(()),
        false => failures.end(),
    }
}

async fn execute(store: &mut Store, command: KvCommand<'_>) -> anyhow::Result<KvReply> {
    match command {
        KvCommand::Get { key } => store.read(key).await,
        _ => store.call(command).await,
    }
}

/// The lines that did not do what they say.
#[derive(Default)]
struct Failures {
    first: Option<anyhow::Error>,
    count: u64,
}

impl Failures {
    fn note(&mut self, error: anyhow::Error) {
        self.count += 1;
        self.first.get_or_insert(error);
    }

    fn end(self) -> anyhow::Result<()> {
        let Some(first) = self.first else {
            return Ok(());
        };
        let failed = counted(self.count, "line");
        let which = match self.count {
            1 => "",
            _ => ", the first one with",
        };
        Err(first.context(format!("{failed} of the input failed{which}")))
    }
}

/// Lines of stdin, read by a thread of its own: the connection has to be kept alive while somebody thinks. The
/// thread may sit in a read for ever, and ends with the process.
fn stdin_lines() -> mpsc::Receiver<std::io::Result<String>> {
    let (sender, receiver) = mpsc::channel(LINES_AHEAD_MAX);
    std::thread::spawn(move || {
        for line in std::io::stdin().lines() {
            if sender.blocking_send(line).is_err() {
                return;
            }
        }
    });
    receiver
}

enum Line<'a> {
    Empty,
    Quit,
    Help,
    Status,
    Command(KvCommand<'a>),
    Wrong(&'static str),
}

fn parse(line: &str) -> Line<'_> {
    let line = line.trim();
    let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
    let rest = rest.trim_start();
    let (key, tail) = rest.split_once(' ').unwrap_or((rest, ""));
    let (key, tail) = (key.as_bytes(), tail.trim_start());
    let value = tail.as_bytes();
    match word {
        "" => Line::Empty,
        "quit" | "exit" => Line::Quit,
        "help" => Line::Help,
        "status" => Line::Status,
        "put" | "get" | "delete" | "cas" | "create" if key.is_empty() => {
            Line::Wrong("a key is missing")
        }
        "put" => Line::Command(KvCommand::Put { key, value }),
        "get" if tail.is_empty() => Line::Command(KvCommand::Get { key }),
        "delete" if tail.is_empty() => Line::Command(KvCommand::Delete { key }),
        "get" | "delete" => Line::Wrong("only a key is expected"),
        "create" => Line::Command(KvCommand::Cas {
            key,
            expected: None,
            value,
        }),
        "cas" => match tail.split_once(' ') {
            Some((expected, value)) => Line::Command(KvCommand::Cas {
                key,
                expected: Some(expected.as_bytes()),
                value: value.trim_start().as_bytes(),
            }),
            None => Line::Wrong("cas takes a key, the old value and the new one"),
        },
        _ => Line::Wrong("unknown command"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_become_commands() {
        let is = |line: &str, expected: KvCommand<'_>| match parse(line) {
            Line::Command(command) => assert_eq!(command, expected, "{line}"),
            _ => panic!("{line} is no command"),
        };
        is(
            " put a b c ",
            KvCommand::Put {
                key: b"a",
                value: b"b c",
            },
        );
        is("get a", KvCommand::Get { key: b"a" });
        is("delete  a", KvCommand::Delete { key: b"a" });
        is(
            "cas a b c",
            KvCommand::Cas {
                key: b"a",
                expected: Some(b"b"),
                value: b"c",
            },
        );
        is(
            "create a b",
            KvCommand::Cas {
                key: b"a",
                expected: None,
                value: b"b",
            },
        );
        assert!(matches!(parse(""), Line::Empty));
        for wrong in ["put", "get a b", "cas a b", "frob"] {
            assert!(matches!(parse(wrong), Line::Wrong(_)), "{wrong}");
        }
    }
}
