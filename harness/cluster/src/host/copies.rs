//! Files that go to a host or come from it, through the pipes of a command.

use std::future::pending;
use std::io::{self, Read, Write};
use std::path::Path;
use std::pin::Pin;
use std::process::{Output, Stdio};
use std::task::{self, Poll};
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncWrite, AsyncWriteExt, BufReader};

use super::{COMMAND_MAX, Host, reason};
use crate::answer::skip_to_mark;

/// A slow line carries a file of results in this time.
const FETCH_MAX: Duration = Duration::from_secs(900);
const CARRY_BYTES: usize = 256 << 10;

impl Host {
    /// Makes `to` with the contents of a file of this machine. It appears under its name when it is whole.
    pub async fn put(&self, from: &Path, to: &str, mode: &str) -> anyhow::Result<()> {
        let open = || {
            let file = std::fs::File::open(from)?;
            io::Result::Ok((file.metadata()?.len(), file))
        };
        let (length, file) =
            open().with_context(|| format!("{}: cannot be read", from.display()))?;
        let length = length.to_string();
        self.put_unless_silent(file, to, &put_words(to, mode, &length), COMMAND_MAX)
            .await
    }

    /// Makes `to` with these contents.
    pub async fn put_text(&self, text: &str, to: &str, mode: &str) -> anyhow::Result<()> {
        let length = text.len().to_string();
        self.put_unless_silent(
            text.as_bytes(),
            to,
            &put_words(to, mode, &length),
            COMMAND_MAX,
        )
        .await
    }

    /// Feeds the command that writes `to`. That may take any time, as long as it goes on.
    async fn put_unless_silent(
        &self,
        from: impl Read,
        to: &str,
        words: &[&str],
        silence_max: Duration,
    ) -> anyhow::Result<()> {
        let unwritten = || format!("host {}: {to} cannot be written", self.name());
        let mut command = self.command(words);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().with_context(unwritten)?;
        let stdin = child.stdin.take().context("no stdin")?;
        let stands_still = async {
            feed(from, stdin, silence_max).await?;
            within(silence_max, pending()).await
        };
        let ended = async {
            tokio::select! {
                biased;
                output = child.wait_with_output() => output,
                error = stands_still => error,
            }
        };
        let output = self.waited_for(&format!("receive {to}"), ended).await;
        self.copied(to, &self.answer(output.with_context(unwritten)?)?)
    }

    fn copied(&self, to: &str, output: &Output) -> anyhow::Result<()> {
        if output.status.success() {
            return Ok(());
        }
        let reason = reason(output);
        let remedy = match reason.contains("No space left") {
            true => "; free space there, or choose another `data` directory",
            false => "",
        };
        anyhow::bail!(
            "host {}: {to} cannot be written: {reason}{remedy}",
            self.name()
        )
    }

    /// Copies a file of the host into a file of this machine.
    pub async fn fetch(&self, from: &str, to: &Path) -> anyhow::Result<()> {
        let unwritten = || format!("{}: cannot be written", to.display());
        let file = std::fs::File::create(to).with_context(unwritten)?;
        let words = ["cat", "--", from];
        let carried = self.carry(&words, Whole(file));
        let output = tokio::time::timeout(FETCH_MAX, carried)
            .await
            .with_context(|| format!("host {}: fetching {from} takes too long", self.name()))??;
        self.succeeded(&words, &output)
    }

    /// Runs a command to its end and hands on what it prints, without the noise in front. That may take any time, as long as it goes on.
    pub async fn carry(
        &self,
        words: &[&str],
        to: impl AsyncWrite + Unpin,
    ) -> anyhow::Result<Output> {
        self.carry_unless_silent(words, to, COMMAND_MAX).await
    }

    async fn carry_unless_silent(
        &self,
        words: &[&str],
        mut to: impl AsyncWrite + Unpin,
        silence_max: Duration,
    ) -> anyhow::Result<Output> {
        let name = self.name();
        let mut command = self.command(words);
        command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command
            .spawn()
            .with_context(|| format!("host {name}: nothing can be fetched"))?;
        let stdout = child.stdout.take().context("no stdout")?;
        let mut stdout = BufReader::with_capacity(CARRY_BYTES, stdout);
        let carrying = async {
            if self.is_marked() {
                within(silence_max, skip_to_mark(&mut stdout)).await?;
            }
            let copied = copy(&mut stdout, &mut to, silence_max).await;
            // Who reads it may have ended early, and says why.
            drop(stdout);
            to.shutdown().await.ok();
            drop(to);
            match copied {
                Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => Ok(()),
                copied => copied,
            }
        };
        // What it complains about is read meanwhile, or it might wait for us.
        let ((), output) = tokio::try_join!(carrying, child.wait_with_output())
            .with_context(|| format!("host {name}: nothing can be fetched"))?;
        Ok(output)
    }
}

/// Ends when all is written, or when the reader has ended, which says why by itself.
async fn feed(
    mut from: impl Read,
    mut to: impl AsyncWrite + Unpin,
    silence_max: Duration,
) -> io::Result<()> {
    let mut bytes = vec![0; CARRY_BYTES];
    loop {
        let length = from.read(&mut bytes)?;
        match within(silence_max, to.write_all(&bytes[..length])).await {
            Ok(()) if length > 0 => {}
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => return Err(error),
            Ok(()) | Err(_) => return Ok(()),
        }
    }
}

async fn copy(
    from: &mut (impl AsyncBufRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    silence_max: Duration,
) -> io::Result<()> {
    loop {
        let bytes = within(silence_max, from.fill_buf()).await?;
        let length = bytes.len();
        if length == 0 {
            return Ok(());
        }
        within(silence_max, to.write_all(bytes)).await?;
        from.consume(length);
    }
}

/// A host whose disk hangs still answers the keep-alives of ssh.
pub async fn within<T>(max: Duration, step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(max, step).await.unwrap_or_else(|_| {
        let seconds = max.as_secs();
        let why = format!("the copy has stood still for {seconds} s: does a disk hang?");
        Err(io::Error::new(io::ErrorKind::TimedOut, why))
    })
}

/// A file of this machine, which takes what it is given at once.
struct Whole(std::fs::File);

impl AsyncWrite for Whole {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut task::Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.write(bytes))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// Reads stdin into a file. Nothing is left of a copy that failed or that ended early, because we were interrupted.
fn put_words<'a>(to: &'a str, mode: &'a str, length: &'a str) -> [&'a str; 6] {
    const SCRIPT: &str = "umask 077; if cat > \"$0.part\" && [ \"$(wc -c < \"$0.part\")\" -eq \"$2\" ] && \
         chmod \"$1\" \"$0.part\" && mv -f \"$0.part\" \"$0\"; then :; else rm -f \"$0.part\"; exit 1; fi";
    ["sh", "-c", SCRIPT, to, mode, length]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inventory::{HostEntry, Inventory};
    use crate::ssh;

    fn here(directory: &Path) -> HostEntry {
        let path = directory.join("cluster.toml");
        let text = format!(
            "[[host]]\nname = \"here\"\naddress = \"127.0.0.1\"\nconnection = \"local\"\nroles = [\"replica\"]\n\
             data = \"{}\"\n",
            directory.display()
        );
        std::fs::write(&path, text).unwrap();
        Inventory::read(&path).unwrap().hosts.remove(0)
    }

    #[tokio::test]
    async fn a_copy_that_stands_still_is_given_up() {
        let directory = tempfile::tempdir().unwrap();
        let settings = ssh::Settings::new(None, "me").unwrap();
        let host = Host::connect(here(directory.path()), &settings).await;
        let (words, max) = (["sleep", "600"], Duration::from_millis(20));
        let host = host.unwrap();
        let copies = [
            host.carry_unless_silent(&words, Vec::new(), max)
                .await
                .map(drop),
            // The pipe takes all of the one, and never all of the other.
            host.put_unless_silent(io::empty(), "short", &words, max)
                .await,
            host.put_unless_silent(io::repeat(0), "long", &words, max)
                .await,
        ];
        for copied in copies {
            let error = format!("{:#}", copied.unwrap_err());
            assert!(
                error.starts_with("host here: ") && error.contains("stood still"),
                "{error}"
            );
        }
    }

    #[tokio::test]
    async fn files_go_there_and_back_and_a_failed_copy_leaves_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let settings = ssh::Settings::new(None, "me").unwrap();
        let host = Host::connect(here(directory.path()), &settings)
            .await
            .unwrap();
        let at = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
        host.put_text("some text", &at("it's one"), "600")
            .await
            .unwrap();
        host.fetch(&at("it's one"), &directory.path().join("back"))
            .await
            .unwrap();
        assert_eq!(std::fs::read_to_string(at("back")).unwrap(), "some text");
        host.put(&directory.path().join("back"), &at("two"), "700")
            .await
            .unwrap();
        assert_eq!(host.run(&["cat", &at("two")]).await.unwrap(), "some text");
        let error = host
            .put_text("x", &at("none/three"), "600")
            .await
            .unwrap_err();
        assert!(format!("{error:#}").starts_with("host here: "), "{error:#}");
        // A full device, which every Linux has.
        std::os::unix::fs::symlink("/dev/full", directory.path().join("full.part")).unwrap();
        let error = host.put_text("x", &at("full"), "600").await.unwrap_err();
        assert!(format!("{error:#}").contains("free space"), "{error:#}");
        assert!(!directory.path().join("full").exists());
    }
}
