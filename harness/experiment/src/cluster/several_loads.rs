//! Clients in several processes as one load: they begin together, are watched together, and give one result.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use synod_cluster::folder::Folder;
use synod_process::failure::describe;
use synod_process::progress::Progress;
use synod_records::load_result::{Event, LoadResult, Order};
use synod_records::names;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinSet;

use super::load_events::LoadEvents;
use super::load_process::{LoadProcess, MILESTONES, Position, show};
use super::merge::{PartFiles, merge};

/// The start is this far ahead when it is set: every machine has heard of it by then.
const START_AHEAD: Duration = Duration::from_millis(500);
const CLOCK_EXCHANGES: usize = 16;
/// Events that wait to be handled; a part that has more waits as well.
const EVENTS_MAX: usize = 64;

/// The clients of one process.
pub struct Part {
    pub events: LoadEvents,
    pub output: Output,
}

/// The folder in which a part writes its files.
#[derive(Clone)]
pub enum Output {
    Here(PathBuf),
    OnHost(Folder),
}

impl Output {
    /// The files of a host are copied to `results`, and stay there.
    async fn read(&self, results: &Path) -> anyhow::Result<PartFiles> {
        match self {
            Output::Here(folder) => PartFiles::read(
                &folder.join(names::LATENCIES),
                &folder.join(names::TIMELINE),
            ),
            Output::OnHost(folder) => {
                let host = &folder.host;
                let latencies = results.join(format!("latency-{}.hlog", host.name()));
                let timeline = results.join(format!("timeline-{}.csv", host.name()));
                host.fetch(&folder.file(names::LATENCIES), &latencies)
                    .await?;
                host.fetch(&folder.file(names::TIMELINE), &timeline).await?;
                PartFiles::read(&latencies, &timeline)
            }
        }
    }
}

/// An event of a part, or why it ended.
type PartEvent = (usize, anyhow::Result<Event>);

/// Follows all parts; the results go to `results`.
pub fn follow(parts: Vec<Part>, results: PathBuf, progress: Arc<Progress>) -> LoadProcess {
    let (milestones, receiver) = channel(MILESTONES);
    let (stop, stopped) = channel(1);
    let follower = tokio::spawn(async move {
        let outputs: Vec<Output> = parts.iter().map(|part| part.output.clone()).collect();
        let mut parts = parts;
        let uncertainty = begin_together(&mut parts, &progress).await?;
        progress.step("the clients are connected, warming up");
        let mut parts = Parts::new(parts, milestones, progress);
        parts.play(stopped).await?;
        let mut result = parts.result(&outputs, &results).await?;
        result.start_uncertainty_us = Some(uncertainty.as_nanos() as f64 / 1e3);
        // Nobody listens any more if the run was given up.
        let _ = parts.milestones.try_send(Event::Result(Box::new(result)));
        Ok(())
    });
    LoadProcess::several(receiver, follower, stop)
}

async fn event(part: &mut Part, progress: &Progress) -> anyhow::Result<Event> {
    match part.events.next(progress).await? {
        Some(event) => Ok(event),
        None => Err(part.events.process.end().await),
    }
}

/// Sets the same start on every machine's own clock. Returns how exactly that is known.
async fn begin_together(parts: &mut [Part], progress: &Progress) -> anyhow::Result<Duration> {
    for part in &mut *parts {
        while !matches!(event(part, progress).await?, Event::Connected) {}
    }
    let origin = Instant::now();
    let mut offsets = Vec::new();
    for part in &mut *parts {
        offsets.push(offset(part, origin, progress).await?);
    }
    let start_ns = (origin.elapsed() + START_AHEAD).as_nanos() as i128;
    let mut uncertainty = Duration::ZERO;
    for (part, (offset_ns, uncertain)) in parts.iter_mut().zip(offsets) {
        let at_ns = u64::try_from(start_ns + offset_ns).unwrap_or(0);
        part.events.process.send(Order::Start { at_ns }).await;
        uncertainty = uncertainty.max(uncertain);
    }
    Ok(uncertainty)
}

/// How far a machine's clock is ahead of ours, in nanoseconds, and give or take what: as NTP does it, the quickest
/// exchange counts.
async fn offset(
    part: &mut Part,
    origin: Instant,
    progress: &Progress,
) -> anyhow::Result<(i128, Duration)> {
    let mut best: Option<(i128, Duration)> = None;
    for _ in 0..CLOCK_EXCHANGES {
        let before = origin.elapsed();
        part.events.process.send(Order::Clock).await;
        let now_ns = loop {
            if let Event::Clock { now_ns } = event(part, progress).await? {
                break now_ns;
            }
        };
        let after = origin.elapsed();
        let half = (after - before) / 2;
        let offset_ns = i128::from(now_ns) - (before + half).as_nanos() as i128;
        if best.is_none_or(|(_, quickest)| half < quickest) {
            best = Some((offset_ns, half));
        }
    }
    best.context("no exchange")
}

/// The parts while they run.
struct Parts {
    events: Receiver<PartEvent>,
    orders: Vec<Sender<Order>>,
    states: Vec<State>,
    milestones: Sender<Event>,
    progress: Arc<Progress>,
    /// What the run has been told.
    announced: Position,
    /// Why the load ends early.
    incomplete: Option<String>,
    /// Dropping it kills the processes.
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct State {
    position: Position,
    /// The last second that it reported, with what was acknowledged and outstanding.
    second: Option<(u64, u64, u64)>,
    result: Option<Box<LoadResult>>,
    lost: bool,
}

impl State {
    fn is_done(&self) -> bool {
        self.lost || self.result.is_some()
    }
}

impl Parts {
    fn new(parts: Vec<Part>, milestones: Sender<Event>, progress: Arc<Progress>) -> Parts {
        let (sender, events) = channel(EVENTS_MAX);
        let mut tasks = JoinSet::new();
        let (mut orders, mut states) = (Vec::new(), Vec::new());
        for (index, part) in parts.into_iter().enumerate() {
            let (to_part, receiver) = channel(1);
            tasks.spawn(relay(
                index,
                part,
                receiver,
                sender.clone(),
                Arc::clone(&progress),
            ));
            orders.push(to_part);
            states.push(State::default());
        }
        Parts {
            events,
            orders,
            states,
            milestones,
            progress,
            announced: Position::Before,
            incomplete: None,
            _tasks: tasks,
        }
    }

    /// Until every part has given its result or is lost.
    async fn play(&mut self, mut stopped: Receiver<String>) -> anyhow::Result<()> {
        while !self.states.iter().all(State::is_done) {
            tokio::select! {
                Some(reason) = stopped.recv() => self.stop(reason),
                event = self.events.recv() => {
                    let (index, event) = event.context("the parts of the load are gone")?;
                    self.handle(index, event);
                }
            }
        }
        // Whoever waits for a milestone gets it, even of a window that never came.
        self.announce_milestones(true);
        Ok(())
    }

    fn stop(&mut self, reason: String) {
        if self.incomplete.is_none() {
            self.progress.step(&format!("ending early: {reason}"));
            self.incomplete = Some(reason);
        }
        for orders in &self.orders {
            // A part that ended needs no order, nor does one that has it already.
            let _ = orders.try_send(Order::Stop);
        }
    }

    fn handle(&mut self, index: usize, event: anyhow::Result<Event>) {
        let state = &mut self.states[index];
        match event {
            Ok(event @ (Event::WindowNear | Event::WindowStart | Event::WindowEnd)) => {
                state.position = state.position.max(Position::of(&event).unwrap_or_default());
            }
            Ok(Event::Progress {
                phase,
                second,
                acknowledged,
                outstanding,
            }) => {
                state.second = Some((second, acknowledged, outstanding));
                self.show_second(phase, second);
            }
            Ok(Event::Result(result)) => state.result = Some(result),
            Ok(Event::Connected | Event::Clock { .. }) => {}
            Err(_) if state.is_done() => {}
            Err(error) => {
                state.lost = true;
                self.stop(describe(&error));
            }
        }
        self.announce_milestones(false);
    }

    /// A milestone is reached when every part that is there has reached it.
    fn announce_milestones(&mut self, all: bool) {
        let present = self.states.iter().filter(|state| !all && !state.lost);
        let last = present.map(|state| state.position).min();
        for event in [Event::WindowNear, Event::WindowStart, Event::WindowEnd] {
            let position = Position::of(&event).unwrap_or_default();
            if self.announced < position && last.is_none_or(|last| position <= last) {
                self.announced = position;
                show(&event, &self.progress);
                // Nobody listens any more if the run was given up.
                let _ = self.milestones.try_send(event);
            }
        }
    }

    /// One line for all, when all have reported this second.
    fn show_second(&self, phase: synod_records::load_result::Phase, second: u64) {
        let reported: Vec<_> = self
            .states
            .iter()
            .filter(|state| !state.lost)
            .filter_map(|state| state.second)
            .collect();
        let living = self.states.iter().filter(|state| !state.lost).count();
        if reported.len() == living && reported.iter().all(|(reported, _, _)| *reported == second) {
            let event = Event::Progress {
                phase,
                second,
                acknowledged: reported
                    .iter()
                    .map(|(_, acknowledged, _)| acknowledged)
                    .sum(),
                outstanding: reported.iter().map(|(_, _, outstanding)| outstanding).sum(),
            };
            show(&event, &self.progress);
        }
    }

    /// Merges what the parts wrote.
    async fn result(&mut self, outputs: &[Output], results: &Path) -> anyhow::Result<LoadResult> {
        self.progress.clear();
        let mut parts = Vec::new();
        for (state, output) in self.states.iter_mut().zip(outputs) {
            let Some(result) = state.result.take() else {
                continue;
            };
            match output.read(results).await {
                Ok(files) => parts.push((*result, files)),
                // As with a part that has died, the figures of the others are kept.
                Err(error) => _ = self.incomplete.get_or_insert_with(|| describe(&error)),
            }
        }
        let reason = self.incomplete.take();
        if parts.is_empty() {
            anyhow::bail!(
                "{}",
                reason.unwrap_or_else(|| "no part of the load has a result".into())
            );
        }
        let mut merged = merge(&parts, results)?;
        merged.incomplete = reason;
        Ok(merged)
    }
}

/// Carries events and orders between a part and the run.
async fn relay(
    index: usize,
    mut part: Part,
    mut orders: Receiver<Order>,
    events: Sender<PartEvent>,
    progress: Arc<Progress>,
) {
    loop {
        tokio::select! {
            event = event(&mut part, &progress) => {
                let last = matches!(event, Err(_) | Ok(Event::Result(_)));
                if events.send((index, event)).await.is_err() || last {
                    return;
                }
            }
            Some(next) = orders.recv() => part.events.process.send(next).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use synod_load::publish;
    use synod_load::recorder::Recorder;

    use super::*;

    #[tokio::test]
    async fn a_part_whose_files_are_gone_costs_only_its_own_figures() {
        let folders = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let [whole, gone, results] = folders.each_ref().map(|folder| folder.path());
        let recorder = Recorder::new(0, 1_000_000_000).unwrap();
        publish::write_files(whole, &recorder, 0).unwrap();
        let mut parts = Parts::new(Vec::new(), channel(1).0, Arc::new(Progress::new()));
        for acknowledged in [5, 7] {
            let mut result = publish::result(&recorder, 0, Vec::new());
            result.acknowledged_total = acknowledged;
            parts.states.push(State {
                result: Some(Box::new(result)),
                ..State::default()
            });
        }
        let outputs = [gone, whole].map(|folder| Output::Here(folder.to_owned()));
        let merged = parts.result(&outputs, results).await.unwrap();
        assert_eq!(merged.acknowledged_total, 7);
        assert!(merged.incomplete.unwrap().contains(names::LATENCIES));
    }
}
