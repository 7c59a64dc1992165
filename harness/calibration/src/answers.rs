//! The load against servers whose behaviour is known: what it finds, beside what follows on paper.

use std::collections::VecDeque;

use synod_records::calibration::Answer;
use synod_records::run_result::RunResult;

use crate::instrument::Instrument;
use crate::stub::{BUCKET_PER_S, BUCKET_TOKENS, Behaviour, DELAY, DELAY_SLOW, STALL};
use crate::verdict;

const SECONDS: f64 = 4.0;
const CLIENTS: f64 = 10.0;
const RATE_PER_S: f64 = 1_000.0;
const OUTSTANDING: f64 = 200.0;
/// The open loop offers the bucket a tenth more than it takes.
const EXCESS: f64 = 0.1;
/// Of all loads together.
const REPEATS_MAX: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loop {
    Open,
    Closed,
}

#[derive(Clone, Copy, Debug)]
enum Figure {
    Throughput,
    Mean,
    P50,
    P90,
    P99,
    Max,
}

/// With its name.
type Server = (Behaviour, &'static str);

const SERVERS: [Server; 4] = [
    (Behaviour::Constant, "constant"),
    (Behaviour::Bimodal, "bimodal"),
    (Behaviour::Stall, "stall"),
    (Behaviour::TokenBucket, "token-bucket"),
];

/// A machine that is disturbed for some seconds spoils a load, but not the same one again. What is wrong with the instrument is wrong
/// each time. So loads that have missed an answer are repeated after the others, and the result says so.
pub fn measure(instrument: &mut Instrument<'_>) -> anyhow::Result<Vec<Answer>> {
    let both = |server| [(server, Loop::Open), (server, Loop::Closed)];
    let loads: Vec<(Server, Loop)> = SERVERS.into_iter().flat_map(both).collect();
    let mut answers = vec![Vec::new(); loads.len()];
    let mut waiting: VecDeque<(usize, u32)> = (0..loads.len()).map(|load| (load, 1)).collect();
    let mut repeated = Vec::new();
    while let Some((load, attempt)) = waiting.pop_front() {
        let ((behaviour, server), kind) = loads[load];
        let name = format!("{server}-{}", kind.word());
        let problems_before = instrument.problems.len();
        let result = instrument.load(
            &format!("{name}-{attempt}"),
            behaviour,
            &flags(behaviour, kind),
        )?;
        answers[load] = compare(loads[load], &result);
        if !answers[load].iter().all(verdict::is_right) && repeated.len() < REPEATS_MAX {
            instrument.problems.truncate(problems_before);
            waiting.push_back((load, attempt + 1));
            repeated.push(name);
        }
    }
    if !repeated.is_empty() {
        instrument.cautions.push(format!(
            "loads that missed a known answer were repeated, and the last attempt counts: {}",
            repeated.join(", ")
        ));
    }
    Ok(answers.concat())
}

fn compare(((behaviour, server), kind): (Server, Loop), result: &RunResult) -> Vec<Answer> {
    let answer = |(figure, asked): (Figure, f64)| {
        let (figure, found) = figure.of(result);
        Answer {
            server: server.to_owned(),
            loop_kind: result.loop_kind.clone(),
            figure: figure.to_owned(),
            asked,
            found,
        }
    };
    on_paper(behaviour, kind).into_iter().map(answer).collect()
}

fn flags(behaviour: Behaviour, kind: Loop) -> String {
    let offer = match (behaviour, kind) {
        // What waits grows from the first command on.
        (Behaviour::TokenBucket, Loop::Open) => {
            format!("--warmup 0 --rate {:.0}", BUCKET_PER_S * (1.0 + EXCESS))
        }
        (_, Loop::Open) => format!("--warmup 1 --rate {RATE_PER_S}"),
        (_, Loop::Closed) => format!("--warmup 1 --outstanding {OUTSTANDING}"),
    };
    format!("{offer} --clients {CLIENTS} --seconds {SECONDS}")
}

/// Times are in seconds.
fn on_paper(behaviour: Behaviour, kind: Loop) -> Vec<(Figure, f64)> {
    use Figure::{Max, Mean, P50, P90, P99, Throughput};
    let [delay, slow, stall] = [DELAY, DELAY_SLOW, STALL].map(|time| time.as_secs_f64());
    let figures = match (behaviour, kind) {
        (Behaviour::Immediate, _) => Vec::new(),
        (Behaviour::Constant, Loop::Open) => {
            vec![(Throughput, RATE_PER_S), (P50, delay), (P90, delay)]
        }
        // Its throughput is one of whole rounds, of which the window has too few to be exact.
        (Behaviour::Constant, Loop::Closed) => vec![(P50, delay), (Mean, delay)],
        (Behaviour::Bimodal, Loop::Open) => {
            vec![(P50, delay), (P99, slow), (Mean, 0.9 * delay + 0.1 * slow)]
        }
        // The slow client sends less often, so it has less than a tenth of the commands.
        (Behaviour::Bimodal, Loop::Closed) => {
            let mean = 1.0 / (0.9 / delay + 0.1 / slow);
            vec![(P50, delay), (P99, slow), (Mean, mean)]
        }
        // What is meant to start during the stall waits for the rest of it.
        (Behaviour::Stall, Loop::Open) => vec![
            (P50, delay),
            (P99, delay + stall - 0.01 * SECONDS),
            (Max, delay + stall),
            (Mean, delay + stall * stall / 2.0 / SECONDS),
        ],
        // Only one round of commands meets it: this is how a closed loop hides a stall.
        (Behaviour::Stall, Loop::Closed) => vec![(P50, delay), (Max, delay + stall)],
        // A command that is meant to start at t waits for the excess until then, less what was in the bucket.
        (Behaviour::TokenBucket, Loop::Open) => {
            let wait = |share: f64| EXCESS * share * SECONDS - BUCKET_TOKENS / BUCKET_PER_S;
            let per_s = BUCKET_PER_S + BUCKET_TOKENS / SECONDS;
            vec![(Throughput, per_s), (P50, wait(0.5)), (P99, wait(0.99))]
        }
        // Little's law.
        (Behaviour::TokenBucket, Loop::Closed) => {
            vec![
                (Throughput, BUCKET_PER_S),
                (Mean, OUTSTANDING / BUCKET_PER_S),
            ]
        }
    };
    let in_unit = |(figure, value): (Figure, f64)| match figure {
        Throughput => (figure, value.round()),
        Mean | P50 | P90 | P99 | Max => (figure, (value * 1e6).round()),
    };
    figures.into_iter().map(in_unit).collect()
}

impl Loop {
    fn word(self) -> &'static str {
        match self {
            Loop::Open => "open",
            Loop::Closed => "closed",
        }
    }
}

impl Figure {
    /// Its name with its unit, and its value.
    fn of(self, result: &RunResult) -> (&'static str, f64) {
        let latency = result.latency_us;
        match self {
            Figure::Throughput => ("throughput_per_s", result.throughput_per_s),
            Figure::Mean => ("mean_us", latency.mean),
            Figure::P50 => ("p50_us", latency.p50),
            Figure::P90 => ("p90_us", latency.p90),
            Figure::P99 => ("p99_us", latency.p99),
            Figure::Max => ("max_us", latency.max),
        }
    }
}
