//! Programs that may hang.

use std::io;
use std::process::Output;
use std::time::Duration;

use synod_process::child::too_slow;
use tokio::process::Command;

/// Runs a program of this machine to its end. It is killed after `max`, or when this is dropped.
pub async fn output_within(command: &mut Command, max: Duration) -> io::Result<Output> {
    let ended = tokio::time::timeout(max, command.kill_on_drop(true).output()).await;
    ended.map_err(|_| too_slow(max))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_that_hangs_is_given_up() {
        let ended = output_within(Command::new("sleep").arg("60"), Duration::from_millis(50)).await;
        assert_eq!(ended.unwrap_err().kind(), io::ErrorKind::TimedOut);
    }
}
