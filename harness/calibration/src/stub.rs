//! A server that speaks as much of the protocol of Redis as a load needs, and answers when its [`Behaviour`] says. It keeps nothing, and what it
//! does follows from time alone, so every figure of a load against it can be worked out on paper.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// What every command takes, unless the behaviour says otherwise. Beside it, what this machine adds is below one percent.
pub const DELAY: Duration = Duration::from_millis(80);
/// Of every tenth connection.
pub const DELAY_SLOW: Duration = Duration::from_millis(240);
pub const STALL: Duration = Duration::from_millis(500);
const STALL_AFTER: Duration = Duration::from_millis(1_500);
pub const BUCKET_PER_S: f64 = 2_000.0;
pub const BUCKET_TOKENS: f64 = 20.0;

/// Replies that wait on one connection. Beyond that, it is not read.
const WAITING_MAX: usize = 65_536;
const WORDS_MAX: usize = 16;
const WORD_BYTES_MAX: usize = 2 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// Answers at once.
    Immediate,
    /// Answers after [`DELAY`].
    Constant,
    /// The same, but one connection in ten waits [`DELAY_SLOW`].
    Bimodal,
    /// As `Constant`, but once it takes in nothing for [`STALL`].
    Stall,
    /// A command needs a token. There are [`BUCKET_TOKENS`] at most, and [`BUCKET_PER_S`] new ones in a second.
    TokenBucket,
}

/// It stops listening when it is dropped; connections end with their clients.
pub struct Stub {
    pub address: SocketAddr,
    is_over: Arc<AtomicBool>,
}

/// When writes are answered.
struct Timetable {
    behaviour: Behaviour,
    /// Every time is so many times as long as it is said to be.
    stretch: f64,
    /// Connections that have written.
    writers: u32,
    first_write: Option<Instant>,
    stall_ends: Option<Instant>,
    /// When the last token was there, or will be.
    token: Option<Instant>,
}

impl Stub {
    /// With a `stretch` of 1.03 it is 3 % slower than its behaviour says.
    pub fn start(behaviour: Behaviour, stretch: f64) -> io::Result<Stub> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let stub = Stub {
            address: listener.local_addr()?,
            is_over: Arc::default(),
        };
        let is_over = Arc::clone(&stub.is_over);
        let timetable = Arc::new(Mutex::new(Timetable::new(behaviour, stretch)));
        std::thread::Builder::new().spawn(move || {
            let clients = listener.incoming().flatten();
            for client in clients.take_while(|_| !is_over.load(Ordering::SeqCst)) {
                let timetable = Arc::clone(&timetable);
                // A client that goes away is none of its business.
                std::thread::spawn(move || serve(client, &timetable).unwrap_or_default());
            }
        })?;
        Ok(stub)
    }
}

impl Drop for Stub {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
        // Wakes the thread that listens.
        let _ = TcpStream::connect(self.address);
    }
}

impl Timetable {
    fn new(behaviour: Behaviour, stretch: f64) -> Timetable {
        Timetable {
            behaviour,
            stretch,
            writers: 0,
            first_write: None,
            stall_ends: None,
            token: None,
        }
    }

    /// When to answer a write that has come now. `writer` is the number of its connection, which gets one with its first write.
    fn due(&mut self, now: Instant, writer: &mut Option<u32>) -> Instant {
        let writer = *writer.get_or_insert_with(|| {
            self.writers += 1;
            self.writers
        });
        let first_write = *self.first_write.get_or_insert(now);
        let stretch = self.stretch;
        let stretched = |time: Duration| time.mul_f64(stretch);
        match self.behaviour {
            Behaviour::Immediate => now,
            Behaviour::Bimodal if writer.is_multiple_of(10) => now + stretched(DELAY_SLOW),
            Behaviour::Stall if now >= first_write + STALL_AFTER => {
                now.max(*self.stall_ends.get_or_insert(now + stretched(STALL))) + stretched(DELAY)
            }
            Behaviour::Constant | Behaviour::Bimodal | Behaviour::Stall => now + stretched(DELAY),
            Behaviour::TokenBucket => {
                let interval = stretched(Duration::from_secs_f64(1.0 / BUCKET_PER_S));
                let oldest = now - interval.mul_f64(BUCKET_TOKENS - 1.0);
                let token = self
                    .token
                    .map_or(oldest, |last| oldest.max(last + interval));
                now.max(*self.token.insert(token))
            }
        }
    }
}

/// Commands are read at once, so that no reply that waits holds up the next command.
fn serve(client: TcpStream, timetable: &Mutex<Timetable>) -> io::Result<()> {
    client.set_nodelay(true)?;
    let (replies, waiting) = sync_channel(WAITING_MAX);
    let output = client.try_clone()?;
    std::thread::spawn(move || answer(&waiting, output).unwrap_or_default());
    let (mut input, mut writer) = (BufReader::with_capacity(1 << 20, client), None);
    while let Some(words) = command(&mut input)? {
        let now = Instant::now();
        let reply: (Instant, &'static [u8]) = match words.first().map(Vec::as_slice) {
            Some(b"SET") => {
                let mut timetable = timetable.lock().expect("no holder panics");
                (timetable.due(now, &mut writer), b"+OK\r\n")
            }
            Some(b"PING") => (now, b"+PONG\r\n"),
            Some(b"INFO") => (now, b"$18\r\nredis_version:stub\r\n"),
            _ => (now, b"-ERR unknown command\r\n"),
        };
        if replies.send(reply).is_err() {
            break;
        }
    }
    Ok(())
}

fn answer(waiting: &Receiver<(Instant, &[u8])>, output: TcpStream) -> io::Result<()> {
    let mut output = BufWriter::new(output);
    while let Ok(first) = waiting.recv() {
        for (due, reply) in std::iter::once(first).chain(waiting.try_iter()) {
            if due > Instant::now() {
                output.flush()?;
                std::thread::sleep(due.saturating_duration_since(Instant::now()));
            }
            output.write_all(reply)?;
        }
        output.flush()?;
    }
    Ok(())
}

/// The next command of a client: an array of byte strings. `None` at the end, and for what is no command.
pub fn command(input: &mut impl BufRead) -> io::Result<Option<Vec<Vec<u8>>>> {
    let Some(count @ ..=WORDS_MAX) = length(input, '*')? else {
        return Ok(None);
    };
    let mut words = Vec::new();
    for _ in 0..count {
        let Some(length @ ..=WORD_BYTES_MAX) = length(input, '$')? else {
            return Ok(None);
        };
        let mut word = vec![0; length + 2];
        input.read_exact(&mut word)?;
        word.truncate(length);
        words.push(word);
    }
    Ok(Some(words))
}

fn length(input: &mut impl BufRead, kind: char) -> io::Result<Option<usize>> {
    let mut line = String::new();
    input.take(32).read_line(&mut line)?;
    let digits = line.strip_prefix(kind).map(str::trim_end);
    Ok(digits.and_then(|digits| digits.parse().ok()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// After how many milliseconds writes of one connection are answered that come at these times.
    fn delays(behaviour: Behaviour, stretch: f64, times_ms: &[u64]) -> Vec<f64> {
        let (mut timetable, mut writer) = (Timetable::new(behaviour, stretch), None);
        let began = Instant::now() + Duration::from_secs(1);
        let delay = |ms: &u64| {
            let now = began + Duration::from_millis(*ms);
            ((timetable.due(now, &mut writer) - now).as_secs_f64() * 1e4).round() / 10.0
        };
        times_ms.iter().map(delay).collect()
    }

    #[test]
    fn it_answers_when_its_behaviour_says() {
        assert_eq!(delays(Behaviour::Constant, 1.03, &[0, 7]), [82.4, 82.4]);
        let stalled = delays(Behaviour::Stall, 1.0, &[0, 1_499, 1_600, 2_000, 2_100]);
        assert_eq!(stalled, [80.0, 80.0, 580.0, 180.0, 80.0]);
        // The bucket is full at first and after a pause, and never holds more.
        for start_ms in [0, 1_000] {
            let times = [&[0][..], &[start_ms + 100; 22]].concat();
            let waited = delays(Behaviour::TokenBucket, 1.0, &times);
            assert_eq!(waited[20..], [0.0, 0.5, 1.0]);
        }
    }
}
