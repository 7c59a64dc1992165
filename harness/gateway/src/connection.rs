//! One connection: bytes in, commands to the cluster, replies out.
//!
//! What a client has sent is answered before more is read from it. So commands keep their order, and whoever sends faster than it
//! reads waits in the network, where it occupies nobody's memory.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use synod_engine::machine::kv::Outcomes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::batch::Batch;
use crate::cluster::{Cluster, outcomes};
use crate::counters::Event;
use crate::intake::{Intake, Rest, give_back};
use crate::limits::{
    COMMAND_TIME_MAX, OWN_BYTES, READER_TIME_MAX, READER_TIME_PER_MB, STRANGER_TIME_MAX, Share,
};
use crate::shared::Shared;

/// Long enough for "no limit", and no overflow.
const FOREVER: Duration = Duration::from_secs(1 << 30);

pub struct Connection<'a, S> {
    stream: S,
    id: u64,
    cluster: &'a Cluster,
    shared: &'a Shared,
    intake: Intake<'a>,
    intake_share: Share<'a>,
    output: BytesMut,
    output_share: Share<'a>,
    /// Since when the client has yet to say the password. RESET can make it a stranger again.
    stranger_since: Option<Instant>,
    /// The command of which only a part is there, and when it began to arrive.
    begun: Option<(u64, Instant)>,
}

/// Why a connection ends before its client wants it to.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("{0}")]
    Socket(#[from] io::Error),
    /// A limit, which was counted.
    #[error("{0:?}")]
    Limit(Event),
}

impl<'a, S: AsyncRead + AsyncWrite + Unpin> Connection<'a, S> {
    pub fn new(
        stream: S,
        id: u64,
        address: SocketAddr,
        cluster: &'a Cluster,
        shared: &'a Shared,
    ) -> Connection<'a, S> {
        Connection {
            stream,
            id,
            cluster,
            shared,
            intake: Intake::new(id, address, shared),
            intake_share: shared.input.share(),
            output: BytesMut::new(),
            output_share: shared.output.share(),
            stranger_since: None,
            begun: None,
        }
    }

    /// Serves the client until it goes, breaks a rule, or `stop` becomes true.
    pub async fn serve(mut self, mut stop: watch::Receiver<bool>) {
        let ended = loop {
            match self.read(&mut stop).await {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(ended) => break Err(ended),
            }
            match self.work().await {
                Ok(Rest::Over) => break Ok(()),
                Ok(_) => {}
                Err(ended) => break Err(ended),
            }
        };
        if let Err(ended) = ended {
            if let Ended::Limit(event) = ended {
                self.shared.counters.count(event);
            }
            tracing::debug!(id = self.id, %ended, "a connection ends early");
        }
        let _ = timeout(READER_TIME_MAX, self.stream.shutdown()).await;
    }

    /// Waits for more bytes. Returns false if there will be none.
    async fn read(&mut self, stop: &mut watch::Receiver<bool>) -> Result<bool, Ended> {
        let within = self.intake.within();
        self.begun = match (within, self.begun) {
            (Some(now), Some((then, begun))) if now == then => Some((then, begun)),
            (Some(now), _) => Some((now, Instant::now())),
            (None, _) => None,
        };
        give_back(&mut self.intake.input);
        self.intake.input.reserve(OWN_BYTES / 2);
        if !self.intake_share.resize(self.intake.held_bytes()) {
            return Err(Ended::Limit(Event::InputFull));
        }
        let since = || self.stranger_since.unwrap_or_else(Instant::now);
        self.stranger_since = self.intake.is_stranger().then(since);
        let (until, event) = match (self.stranger_since, self.begun) {
            (Some(since), _) => (since + STRANGER_TIME_MAX, Event::Stranger),
            (None, Some((_, begun))) => (begun + COMMAND_TIME_MAX, Event::SlowCommand),
            (None, None) => (Instant::now() + FOREVER, Event::SlowCommand),
        };
        let read = timeout_at(until, self.stream.read_buf(&mut self.intake.input));
        tokio::select! {
            read = read => match read {
                Ok(read) => Ok(read? > 0),
                Err(_) => Err(Ended::Limit(event)),
            },
            _ = stop.wait_for(|stop| *stop), if within.is_none() => Ok(false),
        }
    }

    /// Answers all commands that have arrived.
    async fn work(&mut self) -> Result<Rest, Ended> {
        loop {
            let mut batch = Batch::new(self.shared.clock.now());
            let rest = self.intake.take(&mut batch);
            if !batch.is_empty() {
                self.answer(batch).await?;
            }
            if rest != Rest::Commands {
                return Ok(rest);
            }
        }
    }

    async fn answer(&mut self, mut batch: Batch) -> Result<(), Ended> {
        let counters = &self.shared.counters;
        counters.add(Event::Command, batch.len() as u64);
        let reply = match batch.draft.steps() {
            0 => Ok(Bytes::new()),
            _ => {
                counters.count(Event::Batch);
                let access = batch.access();
                let command = batch.draft.finish();
                let share = &mut self.output_share;
                self.cluster
                    .execute(self.id, command, access, self.shared, share)
                    .await
            }
        };
        let found = match &reply {
            // Nothing was asked.
            Ok(reply) if reply.is_empty() => Ok(Outcomes::default()),
            Ok(reply) => outcomes(reply),
            Err(error) => Err(*error),
        };
        let has_long_replies = batch.has_long_replies();
        self.intake.answer(batch, found, &mut self.output);
        drop(reply);
        // Only what the cluster has answered is part of the share so far.
        if has_long_replies && !self.output_share.resize(self.output.len()) {
            return Err(Ended::Limit(Event::OutputFull));
        }
        self.write().await
    }

    async fn write(&mut self) -> Result<(), Ended> {
        let most = READER_TIME_MAX + READER_TIME_PER_MB * (self.output.len() >> 20) as u32;
        let written = async {
            self.stream.write_all(&self.output).await?;
            // TLS may hold some back.
            self.stream.flush().await
        };
        let slow = |_| Ended::Limit(Event::SlowReader);
        timeout(most, written).await.map_err(slow)??;
        self.output.clear();
        give_back(&mut self.output);
        // It becomes smaller, which always works.
        let _ = self.output_share.resize(0);
        Ok(())
    }
}
