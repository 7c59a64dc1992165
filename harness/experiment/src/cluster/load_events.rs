//! What a process that plays clients prints, and how long it may stay silent.

use std::time::Duration;

use anyhow::Context;
use synod_process::progress::Progress;
use synod_records::load_result::Event;

use crate::process::Process;

/// A silence is told after this long, and again after each such time.
const NOTICE: Duration = Duration::from_secs(10);
/// A load that runs reports every second, whatever the system under test does.
const RUNNING_NOTICES_MAX: u32 = 6;
/// It takes its time to fill a store or to check a history. If its disk hangs, it stays silent for ever.
const OTHER_NOTICES_MAX: u32 = 360;

/// The events of one process, in their order.
pub struct LoadEvents {
    pub process: Process,
    stage: Stage,
    notice: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Preparing,
    /// From when its clients are connected to the end of its window.
    Running,
    Finishing,
}

impl LoadEvents {
    pub fn of(process: Process) -> LoadEvents {
        LoadEvents {
            process,
            stage: Stage::Preparing,
            notice: NOTICE,
        }
    }

    /// `None` if the process has ended. No event is lost if the wait is given up.
    pub async fn next(&mut self, progress: &Progress) -> anyhow::Result<Option<Event>> {
        let Some(line) = self.line(progress).await? else {
            return Ok(None);
        };
        let event = serde_json::from_str(&line);
        // A result is longer than a pipe holds. If the process dies in the middle of it, its end is the better reason.
        if event.as_ref().is_err_and(serde_json::Error::is_eof)
            && let Ok(Ok(None)) = tokio::time::timeout(self.notice, self.process.line()).await
        {
            return Ok(None);
        }
        let name = self.process.name();
        let event =
            event.with_context(|| format!("{name} printed `{line}`, which is not an event"))?;
        match event {
            Event::Connected => self.stage = Stage::Running,
            Event::WindowEnd => self.stage = Stage::Finishing,
            Event::Clock { .. }
            | Event::WindowNear
            | Event::WindowStart
            | Event::Progress { .. }
            | Event::Result(_) => {}
        }
        Ok(Some(event))
    }

    /// Counts waits and not time: if this process was stopped itself, however long, that is one wait.
    async fn line(&mut self, progress: &Progress) -> anyhow::Result<Option<String>> {
        let (task, notices_max) = match self.stage {
            Stage::Preparing => ("connect its clients or fill the store", OTHER_NOTICES_MAX),
            Stage::Running => ("report its progress", RUNNING_NOTICES_MAX),
            Stage::Finishing => ("check and write its results", OTHER_NOTICES_MAX),
        };
        let name = self.process.name().to_owned();
        let seconds = |notices: u32, notice: Duration| (notice * notices).as_secs();
        for notices in 1..=notices_max {
            if let Ok(line) = tokio::time::timeout(self.notice, self.process.line()).await {
                return line;
            }
            let seconds = seconds(notices, self.notice);
            progress.live(&format!("  waiting for {name} to {task}: {seconds} s"));
        }
        anyhow::bail!(
            "{name} did not {task} within {} s: was it stopped, or does its machine or its disk hang? Its log is {}",
            seconds(notices_max, self.notice),
            self.process.log().display()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error after these events, of a load that then stands still.
    async fn silence_after(events: &[Event]) -> String {
        let folder = tempfile::tempdir().unwrap();
        let line = |event| serde_json::to_string(event).unwrap() + "\n";
        let lines = String::from_iter(events.iter().map(line));
        let script = r#"printf %s "$0"; exec sleep 600"#;
        let mut load = LoadEvents::of(Process::script(folder.path(), script, &lines));
        let progress = Progress::within("a test".into());
        for _ in events {
            load.next(&progress).await.unwrap().unwrap();
        }
        load.notice = Duration::ZERO;
        load.next(&progress).await.unwrap_err().to_string()
    }

    #[tokio::test]
    async fn a_load_that_stands_still_is_given_up_with_what_it_had_to_do() {
        let stages: [(&[Event], &str); 3] = [
            (&[], "did not connect its clients"),
            (&[Event::Connected, Event::WindowStart], "did not report"),
            (&[Event::Connected, Event::WindowEnd], "did not check"),
        ];
        for (events, expected) in stages {
            let why = silence_after(events).await;
            assert!(why.contains(expected), "{why}");
        }
    }

    #[tokio::test]
    async fn a_line_that_is_cut_short_is_an_end_only_if_it_is_the_last() {
        let folder = tempfile::tempdir().unwrap();
        let next = async |script| {
            let process = Process::script(folder.path(), script, r#"{"event":"result","ack"#);
            LoadEvents::of(process).next(&Progress::new()).await
        };
        let ended = next(r#"printf %s "$0"; kill -9 $$"#).await;
        assert!(ended.unwrap().is_none());
        let why = next(r#"echo "$0"; echo more"#).await.unwrap_err();
        assert!(why.to_string().contains("which is not an event"), "{why}");
    }
}
