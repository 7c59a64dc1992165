//! One connection of a load: keeps writes in flight, or starts them on a schedule.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use synod_engine::random::SplitMix64;
use synod_load::open_loop::OpenLoop;
use synod_load::schedule::Schedule;
use synod_load::{ClientEnd, QueryTotals, Shared};
use synod_process::log::note;
use synod_records::load_result::READ_PROBLEM;
use synod_records::verdict::ClientAccount;

use crate::books::Books;
use crate::command::{Command, Done, Patience};
use crate::keys::Keys;
use crate::target::Target;
use crate::values::Values;

/// How this client offers its share of the load.
#[derive(Clone, Copy)]
pub enum Offer {
    Closed { outstanding: u32 },
    Open { schedule: Schedule },
}

pub struct ClientLoop<T> {
    pub target: Rc<T>,
    /// From 1.
    pub tag: u64,
    pub values: Values,
    pub keys: Keys,
    pub books: Rc<RefCell<Books>>,
    pub offer: Offer,
    pub outstanding_max: usize,
    pub deadline: Duration,
    pub tally: Tally,
    pub patience: Patience,
    /// If some of the operations read.
    pub reads: Option<Reads>,
    pub in_flight: FuturesUnordered<Pin<Box<dyn Future<Output = Done>>>>,
}

/// Draws which operations read, and what.
pub struct Reads {
    /// Of a thousand operations, so many.
    pub permille: u64,
    pub keys: u64,
    pub random: SplitMix64,
}

#[derive(Default)]
pub struct Tally {
    /// Reads and writes.
    submitted: u64,
    acknowledged: u64,
    /// The reads among them.
    reads: QueryTotals,
    retries: u64,
    unanswered: u64,
    /// Writes that had more than one attempt.
    resent: u64,
    /// Why the last write that failed did.
    error: Option<String>,
}

impl<T: Target> ClientLoop<T> {
    /// Runs until the window is over and everything is answered, or has failed.
    pub async fn run(mut self, shared: Rc<Shared>) -> ClientEnd {
        let (result, offered) = match self.offer {
            Offer::Closed { outstanding } => {
                self.closed(&shared, outstanding).await;
                (Ok(()), None)
            }
            Offer::Open { schedule } => {
                let (start_ns, end_ns) = (shared.window_start_ns, shared.window_end_ns);
                let mut open_loop = OpenLoop::new(schedule, start_ns, end_ns);
                let result = self.open(&shared, &mut open_loop).await;
                (result, Some(open_loop.finish(shared.ended_at_ns().await)))
            }
        };
        let (tally, target) = (self.tally, self.target);
        shared.close_later(async move { drop(target) });
        let error = result.err().map(|error| error.to_string()).or(tally.error);
        ClientEnd {
            account: ClientAccount {
                tag: self.tag,
                submitted: tally.submitted - tally.reads.submitted,
                acknowledged: tally.acknowledged - tally.reads.answered,
                session: None,
                ..ClientAccount::default()
            },
            queries: tally.reads,
            backlog_max: offered.map_or(0, |offered| offered.backlog_max),
            offered,
            counters: vec![
                ("retries", tally.retries),
                ("unanswered", tally.unanswered),
                ("resent", tally.resent),
            ],
            error: error.map(|error| format!("client {}: {error}", self.tag)),
        }
    }

    async fn closed(&mut self, shared: &Shared, outstanding: u32) {
        for _ in 0..outstanding {
            self.submit(shared, shared.now_ns());
        }
        while let Some(done) = self.in_flight.next().await {
            self.note(shared, done);
            if !shared.stopping.get() {
                self.submit(shared, shared.now_ns());
            }
        }
    }

    /// What finds no room is refused by the same rule as with Synod's own clients.
    async fn open(&mut self, shared: &Shared, open_loop: &mut OpenLoop) -> anyhow::Result<()> {
        let mut over = false;
        loop {
            let now_ns = shared.now_ns();
            if !over {
                // Once more after the end of the window, for what was due at the last moment.
                over = shared.stopping.get();
                self.submit_due(shared, open_loop, now_ns);
            }
            let waiting = !self.in_flight.is_empty();
            if over && !waiting {
                return Ok(());
            }
            tokio::select! {
                Some(done) = self.in_flight.next(), if waiting => {
                    if done.retries == 0 {
                        let took_ns = shared.now_ns().saturating_sub(done.start_ns);
                        self.patience.note(Duration::from_nanos(took_ns));
                    }
                    self.note(shared, done);
                }
                () = shared.pacer.sleep(now_ns, open_loop.next_ns()), if !over => {}
            }
        }
    }

    fn submit_due(&mut self, shared: &Shared, open_loop: &mut OpenLoop, now_ns: u64) {
        let room = self.outstanding_max.saturating_sub(self.in_flight.len()) as u64;
        let taken = open_loop.take_due(shared, room, now_ns);
        for nth in taken {
            self.submit(shared, open_loop.schedule().intended_ns(nth));
        }
    }

    fn submit(&mut self, shared: &Shared, start_ns: u64) {
        self.tally.submitted += 1;
        let number = self.tally.submitted;
        let to_read = self.reads.as_mut().and_then(Reads::draw);
        self.tally.reads.submitted += u64::from(to_read.is_some());
        let (key, value) = match to_read {
            Some(key) => (key, None),
            None => (self.keys.take(number), Some(self.values.value(number))),
        };
        let command = Command {
            number,
            key,
            start_ns,
            value,
        };
        shared.outstanding.set(shared.outstanding.get() + 1);
        self.in_flight.push(Box::pin(command.run(
            Rc::clone(&self.target),
            self.patience,
            self.deadline,
        )));
    }

    fn note(&mut self, shared: &Shared, done: Done) {
        if let Some(why) = &done.setback
            && self.tally.retries == 0
        {
            note!("client {}: its first retry was after this: {why}", self.tag);
        }
        self.tally.resent += u64::from(done.retries > 0 && !done.is_read);
        self.tally.retries += done.retries;
        self.tally.unanswered += done.unanswered;
        shared.outstanding.set(shared.outstanding.get() - 1);
        if !done.is_read {
            self.keys.give_back(done.key);
        }
        if done.error.is_some() {
            // No later error hides a lost key.
            let earlier = self.tally.error.take();
            self.tally.error = earlier
                .filter(|it| it.contains(READ_PROBLEM))
                .or(done.error);
            return;
        }
        let now_ns = shared.now_ns();
        let mut recorder = shared.recorder.borrow_mut();
        recorder.acknowledged(now_ns, 1);
        self.tally.acknowledged += 1;
        if done.is_read {
            recorder.latency_of_read(done.start_ns, now_ns, 1);
            self.tally.reads.answered += 1;
        } else {
            recorder.latency(done.start_ns, now_ns, 1);
            self.books.borrow_mut().acknowledged(done.key, done.number);
        }
    }
}

impl Reads {
    /// The key to read, if the next operation reads.
    fn draw(&mut self) -> Option<u64> {
        let reads = self.random.below(1_000) < self.permille;
        reads.then(|| self.random.below(self.keys))
    }
}
