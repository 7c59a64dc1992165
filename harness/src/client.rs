//! `synod client`: the key-value store of a running cluster.

pub mod arguments;
mod repl;

use std::io::IsTerminal;
use std::time::Duration;

use synod_engine::machine::kv::{KvCommand, KvReply};
use synod_engine::wire::client::ReadMode;
use synod_node::client_failure::failed;
use synod_process::failure::{Unanswered, usage};
use synod_process::note;
use synod_process::output::say;
use synod_process::random::random_u64;
use synod_transport::client::PendingReply;
use synod_transport::{Client, ClientConfig, ClientError};

use crate::client::arguments::{ClientArguments, ClientCommand, Durability};
use crate::connection;

pub fn run(arguments: &ClientArguments) -> anyhow::Result<()> {
    let config = connection::resolve(&arguments.connection)?;
    connection::block_on(async {
        let mut store = match arguments.command.read_mode() {
            Some(reads) => Store::observe(ClientConfig { reads, ..config })?,
            None => Store::open(config).await?,
        };
        store.durability = arguments.durability;
        let result = execute(&mut store, &arguments.command).await;
        let last = store.last_reply().await;
        store.client.close().await;
        result.and(last)
    })
}

/// How long the end of this process waits for a command to become durable that was acknowledged before. The replicas finish it anyway.
const LAST_REPLY_WAIT: Duration = Duration::from_millis(300);

const NO_STORE: &str = "this cluster is not a key-value store: its replicas run with a `state_machine` other than \"kv\"";

/// A cluster whose state machine is `kv`.
pub struct Store {
    client: Client,
    config: ClientConfig,
    durability: Durability,
    /// Of the last command that was acknowledged before it was durable.
    pending: Option<PendingReply>,
}

impl Store {
    async fn open(config: ClientConfig) -> anyhow::Result<Store> {
        let client = Client::connect(config.clone()).await.map_err(failed)?;
        Ok(Store::new(client, config))
    }

    /// Without a session, for [`Store::read`] alone.
    fn observe(config: ClientConfig) -> anyhow::Result<Store> {
        let client = Client::observe(config.clone()).map_err(failed)?;
        Ok(Store::new(client, config))
    }

    fn new(client: Client, config: ClientConfig) -> Store {
        Store {
            client,
            config,
            durability: Durability::Durable,
            pending: None,
        }
    }

    /// Reads a value without writing to the log.
    async fn read(&self, key: &[u8]) -> anyhow::Result<KvReply> {
        let query = KvCommand::Get { key }.encode();
        let query = query.ok_or_else(|| usage("the key is too long"))?;
        let answer = self.client.ask(query).await.map_err(failed)?;
        if self.config.reads == ReadMode::Stale {
            let slot = answer.applied.0;
            note!("stale: read as of slot {slot}, later writes may be missing");
        }
        match KvReply::decode(answer.reply) {
            Some(reply @ (KvReply::Value(_) | KvReply::NotFound)) => Ok(reply),
            _ => Err(usage(NO_STORE)),
        }
    }

    async fn call(&mut self, command: KvCommand<'_>) -> anyhow::Result<KvReply> {
        let encoded = command
            .encode()
            .ok_or_else(|| usage("the key or a value is too long"))?;
        let answer = match (self.durability, &command) {
            (Durability::Replicated, KvCommand::Put { .. }) => {
                match self.client.call_replicated(encoded).await {
                    Ok(pending) => {
                        self.pending = Some(pending);
                        return Ok(KvReply::Done);
                    }
                    Err(error) => Err(error),
                }
            }
            _ => self.client.call(encoded).await,
        };
        if let Err(ClientError::Session(_)) = answer {
            // What was refused for good stays refused; the commands after it deserve a session.
            self.config.seed = random_u64()?;
            self.client = Client::connect(self.config.clone()).await.map_err(failed)?;
        }
        let reply = understood(KvReply::decode(answer.map_err(failed)?))?;
        conclusive(&command, reply)
    }

    /// Fails if the last command was acknowledged before anybody knew that it means nothing to this cluster.
    async fn last_reply(&mut self) -> anyhow::Result<()> {
        let Some(pending) = self.pending.take() else {
            return Ok(());
        };
        match tokio::time::timeout(LAST_REPLY_WAIT, pending.reply()).await {
            Ok(Ok(reply)) => understood(KvReply::decode(reply)).map(|_| ()),
            Ok(Err(_)) | Err(_) => Ok(()),
        }
    }
}

fn understood(reply: Option<KvReply>) -> anyhow::Result<KvReply> {
    match reply {
        Some(KvReply::Malformed) | None => Err(usage(NO_STORE)),
        Some(reply) => Ok(reply),
    }
}

/// A script must not take a reply that was dropped for a swap, or for a value.
fn conclusive(command: &KvCommand<'_>, reply: KvReply) -> anyhow::Result<KvReply> {
    match reply {
        KvReply::Dropped if !matches!(command, KvCommand::Put { .. }) => {
            Err(Unanswered(describe(&reply)).into())
        }
        reply => Ok(reply),
    }
}

async fn execute(store: &mut Store, command: &ClientCommand) -> anyhow::Result<()> {
    let request = match command {
        ClientCommand::Put { key, value } => KvCommand::Put {
            key: key.as_bytes(),
            value: value.as_bytes(),
        },
        ClientCommand::Get { key, .. } => KvCommand::Get {
            key: key.as_bytes(),
        },
        ClientCommand::Delete { key } => KvCommand::Delete {
            key: key.as_bytes(),
        },
        ClientCommand::Cas {
            key,
            values,
            absent,
        } => cas(key, values, *absent)?,
        ClientCommand::Repl => return repl::run(store).await,
    };
    let reply = match command {
        ClientCommand::Get { key, consistency } if consistency.read_mode().is_some() => {
            store.read(key.as_bytes()).await?
        }
        _ => store.call(request).await?,
    };
    match reply {
        KvReply::NotFound => anyhow::bail!("no such key"),
        KvReply::Mismatch(None) => anyhow::bail!("not set: the key has no value"),
        KvReply::Mismatch(Some(value)) => anyhow::bail!("not set: the value is {}", show(&value)),
        KvReply::Done | KvReply::Value(_) | KvReply::Malformed | KvReply::Dropped => {
            say!("{}", describe(&reply))?
        }
    }
    Ok(())
}

fn cas<'a>(key: &'a str, values: &'a [String], absent: bool) -> anyhow::Result<KvCommand<'a>> {
    let (expected, value) = match (values, absent) {
        ([value], true) => (None, value),
        ([expected, value], false) => (Some(expected.as_bytes()), value),
        _ => return Err(usage("cas takes OLD and NEW, or --absent and NEW")),
    };
    Ok(KvCommand::Cas {
        key: key.as_bytes(),
        expected,
        value: value.as_bytes(),
    })
}

/// An answer as people read it.
fn describe(reply: &KvReply) -> String {
    match reply {
        KvReply::Done => "ok".into(),
        KvReply::Value(value) => show(value),
        KvReply::NotFound => "no such key".into(),
        KvReply::Mismatch(None) => "not set: the key has no value".into(),
        KvReply::Mismatch(Some(value)) => format!("not set: the value is {}", show(value)),
        KvReply::Malformed => "not understood".into(),
        KvReply::Dropped => "executed, but the reply was too long to be kept".into(),
    }
}

/// As it is for a program; for a terminal without what would command it: whoever wrote the value may be anybody.
fn show(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    match std::io::stdout().is_terminal() {
        true => printable(&text),
        false => text.into_owned(),
    }
}

fn printable(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' | '\t' => shown.push(c),
            c if c.is_control() => shown.extend(c.escape_default()),
            c => shown.push(c),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use synod_process::failure::{EXIT_UNANSWERED, exit_code};

    use super::*;

    #[test]
    fn a_swap_whose_reply_was_dropped_is_no_success() {
        let (key, value, expected) = (&b"lock"[..], &b"me"[..], None);
        let code = |command| {
            conclusive(&command, KvReply::Dropped)
                .err()
                .as_ref()
                .map(exit_code)
        };
        assert_eq!(
            code(KvCommand::Cas {
                key,
                expected,
                value
            }),
            Some(EXIT_UNANSWERED)
        );
        assert_eq!(code(KvCommand::Put { key, value }), None);
    }

    #[test]
    fn a_value_commands_no_terminal() {
        assert_eq!(printable("a\tb\nc ä"), "a\tb\nc ä");
        assert_eq!(printable("\u{1b}[2J\r\u{9b}x"), "\\u{1b}[2J\\r\\u{9b}x");
    }
}
