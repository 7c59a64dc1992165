//! A machine that commands are run on: this one, or another over the system's own `ssh`.
//!
//! Everything is built from one thing: a command with pipes. Files go through the pipes as well, so a host needs
//! `sshd`, a POSIX shell and nothing else.

mod copies;

use std::io::ErrorKind;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use synod_process::failure::one_line;
use synod_process::log::note;
use tokio::process::Command;
use tokio::sync::Mutex;

use crate::answer::behind_mark;
use crate::inventory::{Connection, HostEntry};
use crate::program::output_within;
use crate::ssh::{self, Ssh};
pub use copies::within;

/// Far beyond what any short command takes.
pub const COMMAND_MAX: Duration = Duration::from_secs(90);
/// The user is told of a host that takes longer.
const PATIENCE: Duration = Duration::from_secs(10);
/// Of what a host says about a failure.
const COMPLAINT_CHARS_MAX: usize = 400;

pub struct Host {
    pub entry: HostEntry,
    /// Held while a folder of ours is made, or removed since that was for nothing.
    pub making: Arc<Mutex<()>>,
    /// Who we are, for the folders that we make.
    pub who: String,
    way: Way,
}

enum Way {
    Local,
    Ssh(Ssh),
}

impl Host {
    /// Reaches the host once, so that a wrong address or key is known before anything is done.
    pub async fn connect(entry: HostEntry, settings: &ssh::Settings) -> anyhow::Result<Host> {
        let way = match &entry.connection {
            Connection::Local => Way::Local,
            Connection::Ssh {
                target,
                port,
                user,
                identity,
            } => {
                let ssh = Ssh::new(
                    settings,
                    target,
                    *port,
                    user.as_deref(),
                    identity.as_deref(),
                );
                ssh.open()
                    .await
                    .map_err(|error| anyhow::anyhow!("host {}: {error:#}", entry.name))?;
                Way::Ssh(ssh)
            }
        };
        Ok(Host {
            entry,
            making: Arc::default(),
            who: settings.who.clone(),
            way,
        })
    }

    pub fn name(&self) -> &str {
        &self.entry.name
    }

    /// Whether what a command of the host prints begins with noise and a mark.
    pub fn is_marked(&self) -> bool {
        matches!(self.way, Way::Ssh(_))
    }

    /// Where its sshd listens; `None` of this machine.
    pub async fn ssh_port(&self) -> anyhow::Result<Option<u16>> {
        match &self.way {
            Way::Local => Ok(None),
            Way::Ssh(ssh) => ssh.port().await.map(Some),
        }
    }

    /// A command of the host, words as they are, killed when its handle is dropped. See [`Host::is_marked`].
    pub fn command(&self, words: &[&str]) -> Command {
        let mut command = match &self.way {
            Way::Local => {
                let mut command = Command::new(words[0]);
                command.args(&words[1..]);
                command
            }
            Way::Ssh(ssh) => ssh.command(&quoted(words)),
        };
        // A ctrl-C in the terminal is ours to handle, in our order.
        command.kill_on_drop(true).process_group(0);
        command
    }

    /// Runs a short command to its end and returns what it printed; it fails if the command does.
    pub async fn run(&self, words: &[&str]) -> anyhow::Result<String> {
        let output = self.output(words).await?;
        self.succeeded(words, &output)?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Runs a short command to its end, whatever that is.
    pub async fn output(&self, words: &[&str]) -> anyhow::Result<Output> {
        self.waited_for("finish a command", self.output_without_notice(words))
            .await
    }

    /// The same for a command that is meant to wait, whose caller tells the user what for.
    pub async fn output_without_notice(&self, words: &[&str]) -> anyhow::Result<Output> {
        let output = output_within(self.command(words).stdin(Stdio::null()), COMMAND_MAX).await;
        self.answer(output.map_err(|error| {
            let hint = match error.kind() {
                ErrorKind::TimedOut => {
                    format!(
                        "; does the disk that holds {} hang?",
                        self.entry.data.display()
                    )
                }
                _ => String::new(),
            };
            anyhow::anyhow!("host {}: `{}` failed: {error}{hint}", self.name(), words[0])
        })?)
    }

    /// A POSIX shell script; `$0` and on are `words`.
    pub async fn script(&self, script: &str, words: &[&str]) -> anyhow::Result<String> {
        let mut all = vec!["sh", "-c", script];
        all.extend_from_slice(words);
        self.run(&all).await
    }

    /// Tells the user which host is waited for, if that takes long.
    async fn waited_for<T>(&self, task: &str, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        if let Ok(done) = tokio::time::timeout(PATIENCE, &mut work).await {
            return done;
        }
        note!("waiting for host {} to {task}", self.name());
        work.await
    }

    /// What a command has printed itself. Fails if it was never run.
    fn answer(&self, output: Output) -> anyhow::Result<Output> {
        let name = self.name();
        match &self.way {
            Way::Ssh(ssh) if output.status.code() == Some(ssh::FAILED) => {
                let error = ssh.explain(&output.stderr);
                Err(anyhow::anyhow!("host {name}: {error:#}"))
            }
            Way::Ssh(_) => {
                let answer = behind_mark(&output.stdout).map(<[u8]>::to_vec);
                let stdout = answer.with_context(|| no_mark(name, &output.stdout))?;
                Ok(Output { stdout, ..output })
            }
            Way::Local => Ok(output),
        }
    }

    fn succeeded(&self, words: &[&str], output: &Output) -> anyhow::Result<()> {
        let complaint = complaint(&output.stderr);
        let what = match complaint.is_empty() {
            true => format!(
                "`{}` failed ({})",
                one_line(&words.join(" ")),
                output.status
            ),
            false => complaint,
        };
        anyhow::ensure!(output.status.success(), "host {}: {what}", self.name());
        Ok(())
    }

    /// Ends what was kept open to the host.
    pub async fn close(&self) {
        match &self.way {
            Way::Local => {}
            Way::Ssh(ssh) => ssh.close().await,
        }
    }
}

/// Nothing but noise, or not even that.
fn no_mark(name: &str, stdout: &[u8]) -> String {
    let said = complaint(stdout);
    format!(
        "host {name}: its login shell does not run commands (it prints `{said}`): is it sh, bash, zsh, fish or tcsh?"
    )
}

/// What a failed command said, in one bounded line.
pub fn complaint(stderr: &[u8]) -> String {
    let text = one_line(&String::from_utf8_lossy(stderr));
    let text = text.strip_prefix("synod: ").unwrap_or(&text);
    text.chars().take(COMPLAINT_CHARS_MAX).collect()
}

/// Why a command failed: its [`complaint`], or how it ended if it said nothing.
pub fn reason(output: &Output) -> String {
    match complaint(&output.stderr) {
        said if said.is_empty() => format!("it ended with {}", output.status),
        said => said,
    }
}

/// Words as a POSIX shell reads them back.
pub fn quoted(words: &[&str]) -> String {
    let quote = |word: &&str| {
        let plain = !word.is_empty()
            && word
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c));
        match plain {
            true => (*word).to_owned(),
            false => format!("'{}'", word.replace('\'', "'\\''")),
        }
    };
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_the_words_back() {
        let words = [
            "printf", "%s|", "a b", "it's", "", "$HOME", "`x`", "a\nb", "*",
        ];
        let output = std::process::Command::new("sh")
            .arg("-c")
            .arg(quoted(&words))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert_eq!(text, "a b|it's||$HOME|`x`|a\nb|*|");
    }

    #[test]
    fn a_command_that_says_nothing_is_told_by_its_end() {
        let reason_of = |script| {
            let ended = std::process::Command::new("sh")
                .args(["-c", script])
                .output();
            reason(&ended.unwrap())
        };
        assert_eq!(reason_of("echo no room >&2; exit 2"), "no room");
        assert_eq!(reason_of("kill -9 $$"), "it ended with signal: 9 (SIGKILL)");
    }
}
