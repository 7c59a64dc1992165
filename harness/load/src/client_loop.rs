//! One client of a load: submits runs of commands and takes their replies.

use std::rc::Rc;

use anyhow::Context;
use synod_engine::wire::client::Replies;
use synod_process::failure::describe;
use synod_records::load_file::{Load, LoadFile};
use synod_records::verdict::ClientAccount;
use synod_transport::ClientCounters;
use synod_transport::client::Arrived;
use synod_verify::answers::Adder;

use crate::Shared;
use crate::in_flight::{InFlight, Start};
use crate::keys::KeyChooser;
use crate::load_client::{LoadClient, outstanding_max, seed};
use crate::open_loop::{Offered, OpenLoop};
use crate::operation_log::{Kind, OperationRecorder};
use crate::reads::{QueryTotals, Reads};
use crate::redis::Written;
use crate::schedule::Schedule;
use crate::workload::Workload;

pub struct ClientLoop {
    client: LoadClient,
    tag: u64,
    workload: Workload,
    in_flight: InFlight,
    /// Of a mix.
    reads: Option<Reads>,
    offer: Offer,
    outstanding_max: u32,
    /// Whether its latency counts.
    is_counted: bool,
    /// Whether commands count as acknowledged as soon as every replica holds them.
    replicated: bool,
    /// Commands with a reply, which are durable.
    answered: u64,
    /// Closed loop: commands that may be submitted when there is room for them.
    owed: u32,
    offered: Option<Offered>,
    answers: Adder,
    /// Writes down what some commands saw, if that is asked for.
    operations: Option<OperationRecorder>,
}

/// How this client offers its share of the load.
#[derive(Clone, Copy)]
enum Offer {
    Closed { outstanding: u32 },
    Open { schedule: Schedule },
}

/// What one client did, in total.
pub struct ClientEnd {
    /// Of the commands of its session.
    pub account: ClientAccount,
    pub queries: QueryTotals,
    pub backlog_max: u64,
    /// Of an open loop.
    pub offered: Option<Offered>,
    pub counters: Vec<(&'static str, u64)>,
    pub error: Option<String>,
}

impl ClientLoop {
    /// The loop of the client with this index.
    pub fn new(file: &LoadFile, index: u32, client: LoadClient) -> ClientLoop {
        let seed = seed(file, index);
        let offer = match file.load {
            Load::Closed {
                greedy: Some(outstanding),
                clients,
                ..
            } if index == clients => Offer::Closed { outstanding },
            Load::Closed {
                outstanding,
                clients,
                ..
            } => Offer::Closed {
                // The first clients take the remainder.
                outstanding: outstanding / clients + u32::from(index < outstanding % clients),
            },
            Load::Open { rate, clients, .. } => {
                let schedule = Schedule::new(0, rate, clients, index);
                let window_start_ns = u64::from(file.warmup_s) * 1_000_000_000;
                Offer::Open {
                    schedule: match &file.surge {
                        Some(surge) => schedule.with_surge(surge, window_start_ns),
                        None => schedule,
                    },
                }
            }
        };
        let tag = u64::from(index) + 1;
        let operations = file
            .check_history
            .then(|| OperationRecorder::new(tag, seed));
        let operations = match client {
            LoadClient::Redis(_) => operations.map(OperationRecorder::without_swaps),
            LoadClient::Quic(_) | LoadClient::Tcp(_) => operations,
        };
        let mut workload = Workload::new(file.state_machine, file.payload_bytes, tag, seed);
        if let Some(mix) = file.mix {
            let keys = KeyChooser::new(mix.keys, tag, file.clients, seed);
            workload = workload.with_keys(keys);
        }
        ClientLoop {
            client,
            tag,
            workload,
            in_flight: InFlight::default(),
            reads: file.mix.map(|mix| Reads::new(mix, seed)),
            offer,
            outstanding_max: outstanding_max(file),
            is_counted: index < file.load.clients(),
            replicated: file.replicated,
            answered: 0,
            owed: 0,
            offered: None,
            answers: Adder::new(1),
            operations,
        }
    }

    /// Runs until the window is over and everything is answered, or until the client library gives up.
    pub async fn run(mut self, shared: Rc<Shared>) -> ClientEnd {
        let session = self.client.session().map(|session| session.0);
        let result = match self.offer {
            Offer::Closed { outstanding } => self.closed(&shared, outstanding).await,
            Offer::Open { schedule } => {
                let (start_ns, end_ns) = (shared.window_start_ns, shared.window_end_ns);
                let mut open_loop = OpenLoop::new(schedule, start_ns, end_ns);
                let result = self.open(&shared, &mut open_loop).await;
                self.offered = Some(open_loop.finish(shared.ended_at_ns().await));
                result
            }
        };
        if let Some(last) = self.client.written() {
            let written = Written {
                tag: self.tag,
                last,
            };
            shared.written.borrow_mut().push(written);
        }
        let counters = named(self.client.counters());
        match result {
            Ok(()) => shared.close_later(self.client.close()),
            // Left open, it would keep sending its unanswered commands.
            Err(_) => self.client.close().await,
        }
        ClientEnd {
            account: ClientAccount {
                tag: self.tag,
                submitted: self.workload.next_number() - 1,
                acknowledged: self.answered,
                session,
                answers: self.answers.finish(),
            },
            queries: self
                .reads
                .map_or_else(QueryTotals::default, |reads| reads.totals()),
            backlog_max: self.offered.map_or(0, |offered| offered.backlog_max),
            offered: self.offered,
            counters,
            error: result
                .err()
                .map(|error| format!("client {}: {}", self.tag, describe(&error))),
        }
    }

    /// A new command for each acknowledgement: a run of replies is answered by a run of commands.
    async fn closed(&mut self, shared: &Shared, outstanding: u32) -> anyhow::Result<()> {
        self.submit(shared, outstanding, None)?;
        while self.under_way() > 0 {
            let arrived = self.client.arrived().await?;
            self.owed += self.note(shared, arrived)?;
            if !shared.stopping.get() {
                // The session keeps all commands until their replies come.
                let room = u64::from(self.outstanding_max).saturating_sub(self.under_way());
                let count = self.owed.min(room as u32);
                self.owed -= count;
                self.submit(shared, count, None)?;
            }
        }
        Ok(())
    }

    /// Commands at their intended times, replies whenever they come.
    async fn open(&mut self, shared: &Shared, open_loop: &mut OpenLoop) -> anyhow::Result<()> {
        let mut over = false;
        while !over || self.under_way() > 0 {
            let now_ns = shared.now_ns();
            if !over {
                // Once more after the end of the window, for what was due at the last moment.
                over = shared.stopping.get();
                self.submit_due(shared, open_loop, now_ns)?;
            }
            let waiting = self.under_way() > 0;
            if over && !waiting {
                break;
            }
            tokio::select! {
                result = self.client.arrived(), if waiting => {
                    self.note(shared, result?)?;
                    self.note_arrived(shared).await?;
                }
                () = shared.pacer.sleep(now_ns, open_loop.next_ns()), if !over => {}
            }
        }
        Ok(())
    }

    /// Takes what has arrived already. If commands were submitted after each run of replies, a load that is behind would send ever smaller
    /// requests, which over TCP cost a system call each, and would never catch up.
    async fn note_arrived(&mut self, shared: &Shared) -> anyhow::Result<()> {
        while self.under_way() > 0 {
            tokio::select! {
                biased;
                result = self.client.arrived() => self.note(shared, result?)?,
                () = std::future::ready(()) => break,
            };
        }
        Ok(())
    }

    fn submit_due(
        &mut self,
        shared: &Shared,
        open_loop: &mut OpenLoop,
        now_ns: u64,
    ) -> anyhow::Result<()> {
        let room = u64::from(self.outstanding_max).saturating_sub(self.under_way());
        // The rest has no chance to be answered soon.
        let room = room.min(u64::from(self.client.room()));
        let taken = open_loop.take_due(shared, room, now_ns);
        let count = (taken.end - taken.start) as u32;
        self.submit(shared, count, Some((open_loop.schedule(), taken.start)))
    }

    /// Commands and queries without a reply.
    fn under_way(&self) -> u64 {
        let queries = self.reads.as_ref().map_or(0, Reads::queries_under_way);
        self.workload.next_number() - 1 - self.answered + queries
    }

    fn submit(
        &mut self,
        shared: &Shared,
        count: u32,
        mut scheduled: Option<(&Schedule, u64)>,
    ) -> anyhow::Result<()> {
        let Some(reads) = &mut self.reads else {
            return self.submit_runs(shared, Kind::Any, count, &mut scheduled);
        };
        for (kind, count) in reads.divide(count, scheduled.is_some()) {
            self.submit_runs(shared, kind, count, &mut scheduled)?;
        }
        Ok(())
    }

    fn submit_runs(
        &mut self,
        shared: &Shared,
        kind: Kind,
        mut count: u32,
        scheduled: &mut Option<(&Schedule, u64)>,
    ) -> anyhow::Result<()> {
        while count > 0 {
            let taken = count.min(self.workload.run_commands_max());
            let first = match (kind, &self.reads) {
                (Kind::Queries, Some(reads)) => reads.next_query(),
                _ => self.workload.next_number(),
            };
            let watched = self.operations.as_mut().and_then(|operations| {
                operations.next(kind, first, shared.now_ns(), &mut shared.log.borrow_mut())
            });
            // A command of the history leads its run, and its key may have no value.
            let ordinary = first + u64::from(watched.is_some())..first + u64::from(taken);
            let run = match (kind, watched) {
                (Kind::Reads | Kind::Queries, watched) => {
                    let in_session = kind == Kind::Reads;
                    self.workload.reads(watched.as_deref(), taken, in_session)
                }
                (_, Some(command)) => self.workload.run_after(&command, taken),
                (_, None) => self.workload.run(taken),
            };
            let start = match scheduled {
                Some((schedule, next)) => {
                    let nth = *next;
                    *next += u64::from(taken);
                    Start::Scheduled {
                        schedule: **schedule,
                        nth,
                    }
                }
                None if !self.is_counted => Start::Uncounted,
                None => Start::Sent {
                    at_ns: shared.now_ns(),
                },
            };
            shared
                .outstanding
                .set(shared.outstanding.get() + u64::from(taken));
            let number = match (kind, &mut self.reads) {
                (Kind::Queries, Some(reads)) => {
                    reads.sent(taken, start);
                    self.client.submit_queries(run, taken)?
                }
                (Kind::Reads, Some(reads)) => {
                    reads.expect_values(ordinary);
                    self.in_flight.sent_reads(first, taken, start);
                    self.client.submit(run, taken)?
                }
                _ => {
                    self.in_flight.sent(first, taken, start);
                    match self.replicated {
                        true => self.client.submit_replicated(run, taken)?,
                        false => self.client.submit(run, taken)?,
                    }
                }
            };
            anyhow::ensure!(
                number.0 == first,
                "the session numbered command {first} as {}",
                number.0
            );
            count -= taken;
        }
        Ok(())
    }

    /// Returns how many operations are acknowledged that were not before.
    fn note(&mut self, shared: &Shared, arrived: Arrived) -> anyhow::Result<u32> {
        let count = match arrived {
            Arrived::Held { end } => {
                if let Some(operations) = &mut self.operations {
                    operations.note_held(end.0, shared.now_ns());
                }
                self.acknowledge(shared, end.0)?
            }
            Arrived::Replies(replies) => self.note_replies(shared, &replies)?,
            Arrived::Answers(answers) => {
                let reads = self.reads.as_mut().context("nothing was asked")?;
                reads.note(&answers, self.operations.as_mut(), shared)?;
                answers.count
            }
        };
        shared
            .outstanding
            .set(shared.outstanding.get() - u64::from(count));
        Ok(count)
    }

    fn note_replies(&mut self, shared: &Shared, replies: &Replies) -> anyhow::Result<u32> {
        let count = replies.count;
        let (first, next) = (replies.first.0, self.answered + 1);
        anyhow::ensure!(
            first == next,
            "replies from command {first} on came where command {next} was next"
        );
        if let Some(operations) = &mut self.operations {
            operations.note(replies, shared.now_ns(), &mut shared.log.borrow_mut())?;
        }
        if let Some(reads) = &mut self.reads {
            reads.note_replies(replies)?;
        }
        self.answers.add_frame(count, &replies.replies);
        self.answered += u64::from(count);
        self.acknowledge(shared, self.answered + 1)
    }

    /// All commands below `end` are acknowledged. Returns how many of them were not before.
    fn acknowledge(&mut self, shared: &Shared, end: u64) -> anyhow::Result<u32> {
        let first = self.in_flight.first();
        let count = match first {
            0 => 0,
            first => end.saturating_sub(first) as u32,
        };
        if count > 0 {
            let recorder = &mut shared.recorder.borrow_mut();
            self.in_flight
                .acknowledged(first, count, shared.now_ns(), recorder)?;
        }
        Ok(count)
    }
}

fn named(counters: ClientCounters) -> Vec<(&'static str, u64)> {
    let mut named = Vec::new();
    counters.report_metrics(&mut |metric, value| named.push((metric.name, value)));
    named
}

#[cfg(test)]
mod tests;
