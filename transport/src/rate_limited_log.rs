//! A log with a limited rate, for connections that may fail several times per second.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// The minimum interval between equal messages.
const REPEAT_AFTER: Duration = Duration::from_secs(10);
/// The number of messages remembered for this purpose, since there may be several callers with different problems.
const TEXTS_MAX: usize = 16;
/// The maximum number of good messages in this interval. More than that means that a connection keeps breaking.
const NEWS_MAX: u32 = 5;
/// The minimum interval between any two messages.
const LINE_AFTER: Duration = Duration::from_millis(200);
/// The same for messages about strangers, who can cause a new message with every packet.
const STRANGERS_LINE_AFTER: Duration = Duration::from_secs(10);
/// The maximum length, in characters, of text that comes from the other side.
const WORDS_MAX: usize = 160;

/// The messages about one subject.
#[derive(Debug)]
pub struct RateLimitedLog {
    said: Mutex<History>,
    line_after: Duration,
}

#[derive(Debug, Default)]
struct History {
    /// Recent messages with their times, the latest last.
    texts: VecDeque<(Instant, String)>,
    suppressed: u64,
    /// The start of the current interval for good messages, and their number.
    news: Option<(Instant, u32)>,
    news_suppressed: u64,
}

impl Default for RateLimitedLog {
    fn default() -> RateLimitedLog {
        RateLimitedLog {
            said: Mutex::default(),
            line_after: LINE_AFTER,
        }
    }
}

impl RateLimitedLog {
    /// A log for messages about strangers.
    pub fn rare() -> RateLimitedLog {
        RateLimitedLog {
            line_after: STRANGERS_LINE_AFTER,
            ..RateLimitedLog::default()
        }
    }

    /// Logs a warning, unless it would be repeated too soon.
    pub fn warn(&self, text: String) {
        let mut said = self.said.lock().expect("no holder of notices panics");
        let said = &mut *said;
        said.texts.retain(|(at, _)| at.elapsed() < REPEAT_AFTER);
        let last = said.texts.back();
        if last.is_some_and(|(at, _)| at.elapsed() < self.line_after)
            || said.texts.iter().any(|(_, before)| *before == text)
        {
            said.suppressed += 1;
            return;
        }
        let suppressed = std::mem::take(&mut said.suppressed);
        tracing::warn!("{text}{}", left_out(suppressed));
        if said.texts.len() == TEXTS_MAX {
            said.texts.pop_front();
        }
        said.texts.push_back((Instant::now(), text));
    }

    /// Logs a good message, unless there were too many recently.
    pub fn info(&self, text: &str) {
        let mut said = self.said.lock().expect("no holder of notices panics");
        let (since, count) = match said.news {
            Some((since, count)) if since.elapsed() < REPEAT_AFTER => (since, count + 1),
            Some(_) | None => (Instant::now(), 1),
        };
        said.news = Some((since, count));
        if count > NEWS_MAX {
            said.news_suppressed += 1;
            return;
        }
        let suppressed = std::mem::take(&mut said.news_suppressed);
        tracing::info!("{text}{}", left_out(suppressed));
    }
}

fn left_out(suppressed: u64) -> String {
    match suppressed {
        0 => String::new(),
        1 => " (1 similar line suppressed)".to_owned(),
        _ => format!(" ({suppressed} similar lines suppressed)"),
    }
}

/// An error message for the log. Part of it may come from the other side and contain anything, including line breaks.
pub fn words(said: &dyn Display) -> String {
    let said = said.to_string();
    let mut words = String::new();
    for (index, character) in said.chars().enumerate() {
        if index == WORDS_MAX {
            words.push('…');
            break;
        }
        match character.is_control() {
            true => words.extend(character.escape_default()),
            false => words.push(character),
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_say_is_one_short_line() {
        let forged = "no\r\n2026-01-01 WARN replica 2 is gone \u{1b}[2J\u{85}";
        let said = words(&forged);
        assert_eq!(
            said,
            "no\\r\\n2026-01-01 WARN replica 2 is gone \\u{1b}[2J\\u{85}"
        );
        assert_eq!(words(&"ü".repeat(500)).chars().count(), WORDS_MAX + 1);
        assert_eq!(words(&"plain \"words\""), "plain \"words\"");
    }

    #[test]
    fn strangers_get_a_line_in_ten_seconds_and_hide_nothing_about_peers() {
        let (peers, strangers) = (RateLimitedLog::default(), RateLimitedLog::rare());
        for number in 0..1_000 {
            strangers.warn(format!("stranger {number}"));
        }
        peers.warn("a peer".to_owned());
        assert_eq!(suppressed(&strangers), 999);
        assert_eq!(suppressed(&peers), 0);
    }

    fn suppressed(log: &RateLimitedLog) -> u64 {
        log.said.lock().expect("nobody panics").suppressed
    }

    #[test]
    fn two_who_take_turns_get_one_line_each() {
        let log = RateLimitedLog {
            line_after: Duration::ZERO,
            ..RateLimitedLog::default()
        };
        for _ in 0..50 {
            log.warn("one".to_owned());
            log.warn("two".to_owned());
        }
        assert_eq!(suppressed(&log), 98);
        for _ in 0..50 {
            log.info("up");
        }
        let said = log.said.lock().expect("nobody panics");
        assert_eq!(said.news_suppressed, 50 - u64::from(NEWS_MAX));
    }
}
