//! A server that speaks as much of the protocol of Redis as a load needs, with faults on request. What it does follows from time
//! alone: it is never asked to be fast.

use std::collections::HashMap;
use std::io::{self, BufReader, BufWriter, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use synod_calibration::stub::command;

/// What is wrong with the server. Times count from its first write.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// It stands still for a second, once.
    pub stands_still_after: Option<Duration>,
    /// It ends all connections, once.
    pub hangs_up_after: Option<Duration>,
    /// It executes no more commands in a second.
    pub commands_per_s: Option<f64>,
    /// A key keeps the value that it had first, whatever it acknowledges.
    pub forgets: bool,
    /// It finds nothing for the first key that it has and is asked for.
    pub misses_a_read: bool,
    /// It wants to hear `secret`.
    pub has_password: bool,
    /// It follows another server.
    pub is_replica: bool,
}

pub struct Stub {
    pub address: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    faults: Faults,
    /// Whoever holds it holds up everybody.
    store: Mutex<Store>,
    first_write: OnceLock<Instant>,
    stood_still: OnceLock<Duration>,
}

#[derive(Default)]
struct Store {
    values: HashMap<Vec<u8>, Vec<u8>>,
    /// When the commands so far are done, if it is slow.
    busy_until: Option<Instant>,
    has_missed: bool,
}

const STANDSTILL: Duration = Duration::from_secs(1);
/// A slow server makes up for what it has slept too long.
const CATCHES_UP: Duration = Duration::from_millis(20);

impl Stub {
    /// Its threads end with the test.
    pub fn start(faults: Faults) -> Stub {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound");
        let shared = Arc::new(Shared {
            faults,
            store: Mutex::default(),
            first_write: OnceLock::new(),
            stood_still: OnceLock::new(),
        });
        let accepting = Arc::clone(&shared);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = Arc::clone(&accepting);
                // A client that goes away is none of its business.
                std::thread::spawn(move || shared.serve(client).unwrap_or_default());
            }
        });
        Stub { address, shared }
    }

    pub fn target(&self) -> String {
        format!("redis://{}", self.address)
    }

    /// For how long it stood still, by its own clock.
    pub fn stood_still(&self) -> Duration {
        *self.shared.stood_still.get().expect("it stood still")
    }
}

impl Shared {
    fn serve(&self, client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let began = self.since_first_write();
        let mut replies = BufWriter::new(client.try_clone()?);
        let mut input = BufReader::with_capacity(1 << 20, client);
        let mut is_known = !self.faults.has_password;
        while let Some(words) = command(&mut input)? {
            let is_late = |after: Duration| self.since_first_write() >= after && began < after;
            if self.faults.hangs_up_after.is_some_and(is_late) {
                return Ok(());
            }
            let reply = match words[0].as_slice() {
                b"AUTH" if words[1] == b"secret" => {
                    is_known = true;
                    b"+OK\r\n".to_vec()
                }
                b"AUTH" => b"-WRONGPASS invalid username-password pair\r\n".to_vec(),
                _ if !is_known => b"-NOAUTH Authentication required.\r\n".to_vec(),
                _ => self.execute(&words),
            };
            replies.write_all(&reply)?;
            if input.buffer().is_empty() {
                replies.flush()?;
            }
        }
        Ok(())
    }

    fn since_first_write(&self) -> Duration {
        self.first_write
            .get()
            .map_or(Duration::ZERO, Instant::elapsed)
    }

    fn execute(&self, words: &[Vec<u8>]) -> Vec<u8> {
        let bulk =
            |bytes: &[u8]| [format!("${}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat();
        let mut store = self.store.lock().expect("no holder panics");
        match words[0].as_slice() {
            b"PING" => b"+PONG\r\n".to_vec(),
            b"INFO" => {
                let role = match self.faults.is_replica {
                    true => "slave\r\nmaster_host:10.0.0.7\r\nmaster_port:6379",
                    false => "master",
                };
                bulk(format!("# Server\r\nredis_version:7.0.0\r\nrole:{role}\r\n").as_bytes())
            }
            b"CONFIG" => {
                let value: &[u8] = if words[2] == b"appendonly" {
                    b"yes"
                } else {
                    b"always"
                };
                [b"*2\r\n".to_vec(), bulk(&words[2]), bulk(value)].concat()
            }
            b"GET"
                if self.faults.misses_a_read
                    && store.values.contains_key(&words[1])
                    && !std::mem::replace(&mut store.has_missed, true) =>
            {
                b"$-1\r\n".to_vec()
            }
            b"GET" => store
                .values
                .get(&words[1])
                .map_or(b"$-1\r\n".to_vec(), |value| bulk(value)),
            b"DEL" => format!(
                ":{}\r\n",
                i32::from(store.values.remove(&words[1]).is_some())
            )
            .into(),
            b"SET" => {
                self.take_time(&mut store);
                let entry = store.values.entry(words[1].clone());
                match self.faults.forgets {
                    true => drop(entry.or_insert_with(|| words[2].clone())),
                    false => drop(entry.insert_entry(words[2].clone())),
                }
                b"+OK\r\n".to_vec()
            }
            other => format!("-ERR unknown command '{}'\r\n", other.escape_ascii()).into(),
        }
    }

    /// While the store is locked, nobody else gets anything either.
    fn take_time(&self, store: &mut Store) {
        self.first_write.get_or_init(Instant::now);
        let is_due = |after: Duration| self.since_first_write() >= after;
        if self.faults.stands_still_after.is_some_and(is_due) {
            self.stood_still.get_or_init(|| {
                let began = Instant::now();
                std::thread::sleep(STANDSTILL);
                began.elapsed()
            });
        }
        if let Some(commands_per_s) = self.faults.commands_per_s {
            let now = Instant::now();
            let from = store.busy_until.unwrap_or(now).max(now - CATCHES_UP);
            let until = from + Duration::from_secs_f64(1.0 / commands_per_s);
            store.busy_until = Some(until);
            std::thread::sleep(until.saturating_duration_since(now));
        }
    }
}
