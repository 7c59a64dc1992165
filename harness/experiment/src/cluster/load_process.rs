//! The process that plays the clients, and its events.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use synod_process::progress::{Progress, thousands};
use synod_records::load_result::{Event, LoadResult, Phase};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::load_events::LoadEvents;
use crate::process::Process;

/// The announcement, the start and the end of the window, and the result: each comes once.
pub const MILESTONES: usize = 4;
/// How long the process may take to end by itself after its result.
pub const EXIT_MAX: Duration = Duration::from_secs(5);

/// Where a load is in relation to its measured window. A load that is stopped early skips some of these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Position {
    #[default]
    Before,
    Near,
    Within,
    After,
}

impl Position {
    /// The position of which an event tells.
    pub fn of(event: &Event) -> Option<Position> {
        match event {
            Event::WindowNear => Some(Position::Near),
            Event::WindowStart => Some(Position::Within),
            Event::WindowEnd => Some(Position::After),
            Event::Connected | Event::Clock { .. } | Event::Progress { .. } | Event::Result(_) => {
                None
            }
        }
    }
}

pub struct LoadProcess {
    milestones: mpsc::Receiver<Event>,
    position: Position,
    /// Follows the process to its end; the error says why it ended early.
    /// Gone once its end was reported.
    follower: Option<JoinHandle<anyhow::Result<()>>>,
    /// Ends a load early that can report what it has: the reason goes there.
    stop: Option<mpsc::Sender<String>>,
}

impl LoadProcess {
    /// Reads what `process` prints, to its end.
    pub fn follow(process: Process, progress: Arc<Progress>) -> LoadProcess {
        let (sender, milestones) = mpsc::channel(MILESTONES);
        LoadProcess {
            milestones,
            position: Position::Before,
            follower: Some(tokio::spawn(follow(process, sender, progress))),
            stop: None,
        }
    }

    /// A load of several processes, whose follower puts their events together.
    pub fn several(
        milestones: mpsc::Receiver<Event>,
        follower: JoinHandle<anyhow::Result<()>>,
        stop: mpsc::Sender<String>,
    ) -> LoadProcess {
        LoadProcess {
            milestones,
            position: Position::Before,
            follower: Some(follower),
            stop: Some(stop),
        }
    }

    /// Whether [`LoadProcess::stop`] yields what was measured so far.
    pub fn can_stop(&self) -> bool {
        self.stop.is_some()
    }

    /// Ends the load early. `None`: it cannot be stopped or has failed as well, and what it measured is gone. The first reason is
    /// then the one to tell.
    pub async fn stop(&mut self, reason: String) -> Option<LoadResult> {
        match (&self.stop, &self.follower) {
            // If it ended by itself meanwhile, its result is on its way; so it is if it was stopped before.
            (Some(stop), Some(_)) => drop(stop.try_send(reason)),
            // It has measured everything.
            (None, Some(_)) if self.position == Position::After => {}
            // Or its end is the reason.
            (None, _) | (_, None) => return None,
        }
        self.result().await.ok()
    }

    /// Waits until the load is at this position, or beyond it.
    pub async fn reach(&mut self, position: Position) -> anyhow::Result<()> {
        while self.position < position {
            let told = Position::of(&self.next().await?);
            self.position = self.position.max(told.unwrap_or_default());
        }
        Ok(())
    }

    pub async fn result(&mut self) -> anyhow::Result<LoadResult> {
        loop {
            if let Event::Result(result) = self.next().await? {
                return Ok(*result);
            }
        }
    }

    async fn next(&mut self) -> anyhow::Result<Event> {
        if let Some(event) = self.milestones.recv().await {
            return Ok(event);
        }
        let follower = self.follower.as_mut().context("the load has ended")?;
        let ended = follower.await;
        self.follower = None;
        match ended {
            Ok(Err(error)) => Err(error),
            Ok(Ok(())) => anyhow::bail!("the load ended before its result"),
            Err(_) => anyhow::bail!("the load's follower panicked"),
        }
    }
}

/// Dropping the follower's task drops the process with it, which kills it.
impl Drop for LoadProcess {
    fn drop(&mut self) {
        if let Some(follower) = &self.follower {
            follower.abort();
        }
    }
}

async fn follow(
    process: Process,
    milestones: mpsc::Sender<Event>,
    progress: Arc<Progress>,
) -> anyhow::Result<()> {
    let mut events = LoadEvents::of(process);
    while let Some(event) = events.next(&progress).await? {
        show(&event, &progress);
        let last = matches!(event, Event::Result(_));
        if last {
            // Whoever has the result kills the process, and an instrumented one writes its counters only as it ends.
            let _ = tokio::time::timeout(EXIT_MAX, events.process.reap()).await;
        }
        let is_milestone = last || Position::of(&event).is_some();
        if (is_milestone && milestones.send(event).await.is_err()) || last {
            break;
        }
    }
    progress.clear();
    events.process.finish().await
}

pub fn show(event: &Event, progress: &Progress) {
    match event {
        Event::Connected => progress.step("the clients are connected, warming up"),
        Event::WindowStart => progress.step("measuring"),
        Event::WindowNear | Event::WindowEnd | Event::Result(_) | Event::Clock { .. } => {}
        Event::Progress {
            phase,
            second,
            acknowledged,
            outstanding,
        } => {
            let phase = match phase {
                Phase::Warmup => "warm-up",
                Phase::Measured => "measured",
                Phase::Draining => "draining",
            };
            progress.live(&format!(
                "  {second:>3} s  {phase:<8}  {:>11}/s acknowledged  {:>7} outstanding",
                thousands(*acknowledged),
                thousands(*outstanding)
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_load::publish;
    use synod_load::recorder::Recorder;

    use super::*;

    /// A load that prints these events and a result, and makes the file `ended` a little later.
    fn printing(folder: &std::path::Path, mut events: Vec<Event>) -> LoadProcess {
        let result = publish::result(&Recorder::new(0, 1_000_000_000).unwrap(), 0, Vec::new());
        events.push(Event::Result(Box::new(result)));
        let lines = events.iter().map(|it| serde_json::to_string(it).unwrap());
        let lines = Vec::from_iter(lines).join("\n");
        let process = Process::script(folder, r#"echo "$0"; sleep 0.1; touch ended"#, &lines);
        LoadProcess::follow(process, Arc::new(Progress::new()))
    }

    #[tokio::test]
    async fn a_load_ends_by_itself_after_its_result() {
        let folder = tempfile::tempdir().unwrap();
        printing(folder.path(), Vec::new()).result().await.unwrap();
        assert!(folder.path().join("ended").exists());
    }

    /// That is what a load says that is stopped during its warm-up.
    #[tokio::test]
    async fn a_window_that_is_announced_late_is_not_waited_for() {
        let folder = tempfile::tempdir().unwrap();
        let events = vec![Event::WindowStart, Event::WindowEnd, Event::WindowNear];
        let mut load = printing(folder.path(), events);
        for position in [Position::Near, Position::Within, Position::After] {
            load.reach(position).await.unwrap();
        }
        load.result().await.unwrap();
    }
}
