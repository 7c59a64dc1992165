//! Puts that are asked for together, as one transaction: what Synod's client does with commands.

use std::cell::RefCell;
use std::rc::Rc;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use etcd_client::{KvClient, Txn, TxnOp};
use tokio::sync::oneshot;

use crate::system::TRANSACTION_PUTS_MAX;

/// Well below the 1.5 MiB that etcd takes in a request.
const BYTES_MAX: usize = 512 * 1_024;

type Answer = oneshot::Sender<Result<(), String>>;

pub struct Transactions {
    client: KvClient,
    /// The transaction that puts still join. The load bounds how many there are in all.
    open: Rc<RefCell<Open>>,
}

#[derive(Default)]
struct Open {
    puts: Vec<TxnOp>,
    answers: Vec<Answer>,
    bytes: usize,
}

impl Transactions {
    pub fn new(client: KvClient) -> Transactions {
        Transactions {
            client,
            open: Rc::default(),
        }
    }

    /// Nothing waits for a timer: a transaction leaves when it is full, or when its client has nothing more to submit.
    pub async fn put(&self, key: String, value: Bytes) -> anyhow::Result<()> {
        let (answer, answered) = oneshot::channel();
        if self.open.borrow().bytes + value.len() > BYTES_MAX {
            self.open.take().send(&self.client);
        }
        let count = self.open.borrow_mut().add(key, value, answer);
        if count == TRANSACTION_PUTS_MAX {
            self.open.take().send(&self.client);
        } else if count == 1 {
            let (open, client) = (Rc::clone(&self.open), self.client.clone());
            tokio::task::spawn_local(async move { open.take().send(&client) });
        }
        // The runtime would let only 128 of these end in a row, and so make the next transaction smaller.
        let answer = tokio::task::unconstrained(answered).await;
        let answer = answer.context("the transaction was given up")?;
        answer.map_err(|error| anyhow!(error))
    }
}

impl Open {
    /// Returns how many puts there are now.
    fn add(&mut self, key: String, value: Bytes, answer: Answer) -> usize {
        self.bytes += value.len();
        self.puts.push(TxnOp::put(key, value, None));
        self.answers.push(answer);
        self.puts.len()
    }

    fn send(self, client: &KvClient) {
        if self.puts.is_empty() {
            return;
        }
        let mut client = client.clone();
        tokio::task::spawn_local(async move {
            let done = client.txn(Txn::new().and_then(self.puts)).await;
            let done = done.map(drop).map_err(|error| error.to_string());
            for answer in self.answers {
                // A write that has lost its patience is being sent again.
                let _ = answer.send(done.clone());
            }
        });
    }
}
