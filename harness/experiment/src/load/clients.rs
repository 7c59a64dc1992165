//! The process that plays the clients, from its start to its result.

use std::path::Path;

use anyhow::Context;
use synod_process::failure::describe;
use synod_process::interrupt::{Interrupted, interrupted};
use synod_process::progress::Progress;
use synod_process::toml_file;
use synod_records::load_file::{LoadFile, LoadPart};
use synod_records::load_result::{Event, LoadResult, Order};
use synod_records::names;

use super::found::{Clients, Found};
use super::plan::Plan;
use crate::cluster::{EXIT_MAX, LoadEvents, show};
use crate::process::{Launch, Process};
use crate::run::witness::Witness;
use crate::system::adapter::AdapterLoad;

/// The clients begin this long after they were told to, which is enough to tell them.
const AHEAD_NS: u64 = 10_000_000;

/// Plays the clients to their end, or until a signal: then the result says why it is incomplete. Their files go to `folder`.
pub async fn play(
    plan: &Plan,
    found: &Found,
    folder: &Path,
    progress: &Progress,
) -> anyhow::Result<LoadResult> {
    let process = start(plan, found, folder)?;
    let witness = Witness::start().context("no thread beside the load")?;
    let mut load = follow(process, interrupted(), progress).await?;
    if let Some(generator) = &mut load.generator {
        let seen = witness.end();
        // A system on another machine has not stood still with this one.
        if plan.target.is_here() && generator.without(&seen.pauses) > 0.0 {
            progress.step(
                "warning: this machine stood still for a moment, and with it the system under test",
            );
        }
        // They are of a clock that means nothing to a reader.
        generator.pauses.clear();
    }
    Ok(load)
}

/// Tells the process when to begin and to stop, and returns its result.
async fn follow(
    process: Process,
    interrupted: impl Future<Output = anyhow::Result<Interrupted>>,
    progress: &Progress,
) -> anyhow::Result<LoadResult> {
    let mut events = LoadEvents::of(process);
    let (mut has_begun, mut ended_by) = (false, None);
    tokio::pin!(interrupted);
    let mut load = loop {
        let event = tokio::select! {
            event = events.next(progress) => event?,
            heard = &mut interrupted, if ended_by.is_none() => {
                let Interrupted(word) = heard?;
                // Nothing is measured yet, and a load that connects or fills a store reads no order.
                anyhow::ensure!(has_begun, Interrupted(word));
                progress.step(&format!("{word}: waiting for what is under way"));
                events.process.send(Order::Stop).await;
                ended_by = Some(word);
                continue;
            }
        };
        let Some(event) = event else {
            let end = events.process.end().await;
            let Some(word) = ended_by else {
                return Err(end);
            };
            progress.step(&format!("there is no result: {}", describe(&end)));
            return Err(Interrupted(word).into());
        };
        show(&event, progress);
        match event {
            Event::Connected => events.process.send(Order::Clock).await,
            Event::Clock { now_ns } => {
                let at_ns = now_ns + AHEAD_NS;
                events.process.send(Order::Start { at_ns }).await;
                has_begun = true;
            }
            Event::Result(load) => break *load,
            Event::WindowNear | Event::WindowStart | Event::Progress { .. } | Event::WindowEnd => {}
        }
    };
    progress.clear();
    // Its files are written, so the result holds whatever becomes of the process.
    let _ = tokio::time::timeout(EXIT_MAX, events.process.reap()).await;
    load.incomplete = ended_by.map(str::to_owned);
    Ok(load)
}

fn start(plan: &Plan, found: &Found, folder: &Path) -> anyhow::Result<Process> {
    let log = folder.join(names::LOAD_LOG);
    let part = LoadPart {
        first_client: 0,
        clients: plan.load.clients(),
    };
    match &found.clients {
        Clients::Own { server, machine } => {
            let file = LoadFile {
                state_machine: *machine,
                clients: plan.load.clients(),
                payload_bytes: plan.payload_bytes,
                warmup_s: plan.warmup_s,
                seconds: plan.seconds,
                seed: plan.seed,
                deadline_ms: plan.deadline_ms,
                standing: true,
                filled: plan.filled,
                surge: None,
                check_history: plan.check_history,
                replicated: plan.replicated,
                mix: plan.mix,
                out: folder.to_owned(),
                load: plan.load,
                part: Some(part),
                target: server.clone(),
            };
            let config = folder.join(names::LOAD);
            toml_file::write(&config, &file)?;
            let config = config.to_str().context("the path of the results is text")?;
            Process::start("the load", &["load-process", "--config", config], &log)
        }
        Clients::Adapter { program, addresses } => {
            let load = AdapterLoad {
                addresses,
                load: plan.load,
                mix: plan.mix,
                payload_bytes: plan.payload_bytes,
                warmup_s: plan.warmup_s,
                seconds: plan.seconds,
                deadline_ms: plan.deadline_ms,
                seed: plan.seed,
                part: Some(part),
                out: folder.to_str().context("the path of the results is text")?,
            };
            Process::launch(Launch {
                program,
                name: "the load",
                arguments: &load.words(found.subject.system),
                directory: None,
                log: &log,
                logs_stdout: false,
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    async fn a_signal_does_not_wait_for_a_load_that_has_not_begun() {
        let folder = tempfile::tempdir().unwrap();
        // It fails the test by its end, if that is waited for.
        let process = Process::script(folder.path(), "read order; echo no event", "");
        let heard = ready(Ok(Interrupted("terminated")));
        let ended = follow(process, heard, &Progress::new()).await;
        assert!(ended.is_err_and(|error| error.is::<Interrupted>()));
    }

    #[tokio::test]
    async fn a_load_that_dies_before_its_order_is_told_by_its_end() {
        let folder = tempfile::tempdir().unwrap();
        let connected = serde_json::to_string(&Event::Connected).unwrap();
        let script = r#"exec <&-; echo "$0"; echo last words >&2; exit 5"#;
        let process = Process::script(folder.path(), script, &connected);
        let ended = follow(process, pending(), &Progress::new()).await;
        let why = ended.expect_err("no result").to_string();
        assert_eq!(why, "the script ended (exit code 5): last words");
    }
}
