//! `synod compare`: systems side by side, under equal conditions and in one run.

use synod_process::output::expect_text;
use synod_process::{command_line, toml_file};
use synod_records::comparison::Kind;
use synod_records::names;
use synod_records::system::Transport;

use crate::experiment::WrittenIn;
use crate::layout::{free_name, make_results};
use crate::matrix::arguments::CompareArguments;
use crate::matrix::{self, Matrix, MatrixRunner, SystemsUnderTest};
use crate::system::Programs;

pub fn run(arguments: &CompareArguments) -> anyhow::Result<()> {
    expect_text(&arguments.places.out)?;
    let matrix = matrix(arguments).with_network(arguments.places.inventory.as_deref());
    matrix.check(arguments.places.inventory.as_deref())?;
    let name = free_name("compare", &arguments.places.out, arguments.name.as_deref())?;
    let programs = Programs::new(
        arguments.places.programs.as_deref(),
        &matrix.systems_under_test(),
    )?;
    let systems =
        SystemsUnderTest::find(&matrix, &programs, arguments.places.inventory.as_deref())?;
    let directory = make_results(&arguments.places.out, &name)?;
    toml_file::write(&directory.join(names::MATRIX), &matrix)?;
    let runner = MatrixRunner {
        matrix: &matrix,
        kind: Kind::Comparison,
        directory,
        data: arguments.places.data.clone(),
        inventory: arguments.places.inventory.clone(),
        systems,
        command_line: command_line::recorded(),
    };
    runner.run(arguments.places.json)
}

/// Whether the processes need hosts of their own, for which a process has to prepare before it does anything else.
pub fn needs_hosts(arguments: &CompareArguments) -> bool {
    matrix(arguments).needs_hosts(arguments.places.inventory.as_deref())
}

fn matrix(arguments: &CompareArguments) -> Matrix {
    let mut systems = arguments.systems.clone();
    if systems.is_empty() {
        systems = matrix::bundled_systems();
    }
    let transports = match &arguments.transport[..] {
        [] => vec![Transport::Quic],
        given => given.to_vec(),
    };
    Matrix {
        title: String::new(),
        systems: distinct(systems),
        transports: distinct(transports),
        replicas: vec![arguments.replicas],
        payload_bytes: vec![arguments.payload],
        outstanding: distinct(arguments.outstanding.clone()),
        rates: distinct(arguments.rate.clone()),
        greedy: Vec::new(),
        repeat: arguments.repeat,
        seconds: arguments.seconds,
        warmup_s: arguments.warmup,
        clients: distinct(arguments.clients.clone()),
        connections: arguments.connections,
        load_processes: arguments.load_processes,
        durability: arguments.durability,
        state_machine: arguments.state_machine,
        reads: arguments.mix.reads,
        consistency: arguments.mix.consistency,
        keys: arguments.mix.keys,
        network: arguments.network.clone(),
        loss_percent: arguments.loss,
        leader: arguments.leader,
        faults: arguments.fault.clone(),
        kill_leader_after_s: arguments.kill_leader_after,
        written_in: WrittenIn::Flags,
    }
    .with_load()
}

/// In the order given: naming something twice does not run it twice.
fn distinct<T: PartialEq>(values: Vec<T>) -> Vec<T> {
    let mut kept = Vec::new();
    for value in values {
        if !kept.contains(&value) {
            kept.push(value);
        }
    }
    kept
}
