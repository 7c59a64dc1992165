//! What is written before the load begins: a value for every key, so that reads find one.

use anyhow::Context;
use synod_engine::machine::kv::KvCommand;
use synod_engine::wire::client::LENGTH_BYTES;
use synod_records::load_file::{Load, LoadFile};
use synod_records::verdict::ClientAccount;
use synod_transport::client::Arrived;
use synod_verify::answers::Adder;

use crate::client_loop::ClientEnd;
use crate::keys::KEYS_MAX;
use crate::load_client::LoadClient;
use crate::operation_log;
use crate::reads::QueryTotals;
use crate::workload::{FILLING_TAG as TAG, Workload};

/// Writes under way at a time: enough to be done within a second or two.
const OUTSTANDING: u32 = 4_096;
/// The window of a connection. More would only wait, and miss its deadline on a slow path.
const OUTSTANDING_BYTES_MAX: usize = 4 << 20;

/// Writes each key once, by a client of its own, whose commands are checked like those of all others.
pub async fn write_all_keys(file: &LoadFile) -> anyhow::Result<ClientEnd> {
    let alone = LoadFile {
        load: Load::closed(OUTSTANDING, 1),
        ..file.clone()
    };
    let client = LoadClient::connect(&alone, file.clients).await;
    let client = client.context("the client that fills the store cannot connect")?;
    let session = client.session().map(|session| session.0);
    let mut workload = Workload::for_each_key(file.payload_bytes, TAG, file.seed);
    let (mut left, mut acknowledged) = (KEYS_MAX as u32, 0);
    let mut answers = Adder::new(1);
    let mut room = outstanding(file.payload_bytes);
    while acknowledged < KEYS_MAX {
        while room > 0 && left > 0 {
            let count = room.min(left).min(workload.run_commands_max());
            client.submit(workload.run(count), count)?;
            left -= count;
            room -= count;
        }
        let Arrived::Replies(replies) = client.arrived().await? else {
            anyhow::bail!("an answer came to a client that asked nothing");
        };
        answers.add_frame(replies.count, &replies.replies);
        acknowledged += u64::from(replies.count);
        room += replies.count;
    }
    client.close().await;
    Ok(ClientEnd {
        account: ClientAccount {
            tag: TAG,
            submitted: KEYS_MAX,
            acknowledged,
            session,
            answers: answers.finish(),
        },
        queries: QueryTotals::default(),
        backlog_max: 0,
        offered: None,
        counters: Vec::new(),
        error: None,
    })
}

/// Fewer long values fit into the window.
fn outstanding(payload_bytes: u32) -> u32 {
    let fitting = OUTSTANDING_BYTES_MAX / (LENGTH_BYTES + payload_bytes as usize);
    OUTSTANDING.min(fitting as u32)
}

/// Removes what an earlier load has left under the keys of a history, which begins with none.
pub async fn forget_history(file: &LoadFile) -> anyhow::Result<()> {
    let keys = operation_log::keys(file.clients);
    let alone = LoadFile {
        load: Load::closed(keys.len() as u32, 1),
        ..file.clone()
    };
    let client = LoadClient::connect(&alone, file.clients).await;
    let client = client.context("the client that removes an earlier history cannot connect")?;
    let mut run = Vec::new();
    for key in &keys {
        let delete = KvCommand::Delete {
            key: key.as_bytes(),
        };
        let delete = delete.encode().context("the key is too long")?;
        run.extend((delete.len() as u32).to_le_bytes());
        run.extend_from_slice(&delete);
    }
    client.submit(run.into(), keys.len() as u32)?;
    let mut left = keys.len() as u32;
    while left > 0 {
        let Arrived::Replies(replies) = client.arrived().await? else {
            anyhow::bail!("an answer came to a client that asked nothing");
        };
        left -= replies.count;
    }
    client.close().await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_is_written_at_a_time_than_a_connection_takes() {
        assert_eq!([128, 16 << 10, 1 << 20].map(outstanding), [4_096, 255, 3]);
    }
}
