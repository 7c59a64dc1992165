//! A verdict on each seed that is asked for, one a line, whatever came of those before: `SEED ok` or `SEED PROPERTY: what was
//! wrong`. For the hunt for planted bugs (`tests/bugs`): `cargo run --release --example verdicts -- SEED…`.

use std::io::Write;
use std::process::ExitCode;

use synod_simulator::isolation::isolated;
use synod_simulator::run::simulate;
use synod_simulator::seams::Honest;
use synod_simulator::swarm::{Bounds, Plan};
use synod_simulator::trace::Trace;

fn main() -> ExitCode {
    let seeds = std::env::args().skip(1).map(|seed| seed.parse());
    let Ok(seeds) = seeds.collect::<Result<Vec<u64>, _>>() else {
        eprintln!("verdicts: seeds are numbers");
        return ExitCode::from(2);
    };
    let mut out = std::io::stdout();
    for seed in seeds {
        let run = move || {
            let plan = Plan::draw(seed, &Bounds::default());
            simulate(plan, Honest, Trace::default())
        };
        let verdict = match isolated(run) {
            Ok(_) => "ok".to_string(),
            Err(violation) => violation.to_string().replace('\n', " "),
        };
        // Who no longer reads has seen enough.
        if writeln!(out, "{seed} {verdict}").is_err() {
            break;
        }
    }
    ExitCode::SUCCESS
}
