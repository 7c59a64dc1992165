#!/usr/bin/env python3
"""Compares two builds of synod under the same load, in pairs of runs.

    harness/scenarios/pairs.py ./synod-before target/release/synod -- --clients 256 --outstanding 256
    harness/scenarios/pairs.py --pairs 20 ./synod-before ./synod-after -- --network ethernet --payload 1024
    harness/scenarios/pairs.py --slices --pairs 4 --seconds 8 ./synod-before ./synod-after -- --outstanding 64

What follows "--" is passed to `synod run`. A shared machine changes its speed within minutes, so each figure of the second build
is divided by that of the first in the same pair, and the builds take turns to begin. The table has the geometric mean of these
ratios with its standard error: a ratio within two errors of 1 shows nothing. The same goes to pairs.json in --out, with every run.

With --slices, the runs of a pair are made at the same time, and their loads take turns every 70 ms. That shows much smaller
differences. It is for closed loops without faults, and only its ratios count: each load is stopped half of the time, so it has half
the throughput and no meaningful tail. That its load process did not run is no failure there.
Both builds share any quota of CPU time that the machine has, so confirm a gain in throughput without --slices.

Needs Python 3.8 and nothing else. Exit code 1: a run failed.
"""

import argparse
import functools
import json
import math
import pathlib
import statistics
import sys
import time

sys.dont_write_bytecode = True
from endings import clean_up_on_signals
from runs import Runs, client_cpu, cpu, longest_ms, median, p50, p99, throughput
from runs import problems as problems_of
from slices import in_slices


def time_behind(result):
    return max(gauges.get("longest_catch_up_us", 0) for gauges in result["replica_gauges"].values()) / 1000


FIGURES = {
    "commands/s": throughput,
    "p50, us": p50,
    "p99, us": p99,
    "longest, ms": longest_ms,
    "replica CPU per command, us": cpu,
    "client CPU per command, us": client_cpu,
}
# Of runs with faults. Builds that are older than one of these figures have a zero, and then it is left out.
FAULT_FIGURES = {
    "longest gap, ms": lambda result: result["longest_gap_ms"],
    "longest catch-up, ms": time_behind,
}
# Flags of `synod run` with which a load can't be stopped, or is not one process of this machine.
NOT_IN_SLICES = ("--rate", "--fault", "--kill-leader-after", "--load-processes", "--inventory")


def one_by_one(builds, arguments):
    # The flags may name another system.
    return [runs.run(arguments.flags, (None, None), seconds=arguments.seconds, warmup=arguments.warmup) for runs in builds]


def together(builds, arguments):
    ways = {}
    for nth, runs in enumerate(builds):
        name = f"slices-{time.time_ns()}-{nth}"
        command = ["run", "--warmup", arguments.warmup, "--name", name, *arguments.flags]
        ways[name] = functools.partial(runs.call, command, arguments.seconds, f"data-{nth}")
    results = in_slices(ways)
    for runs, result in zip(builds, results):
        runs.failures += [problem for problem in problems_of(result) if ": the load process " not in problem]
    return results


def compare(first, second, figure):
    logarithms = [math.log(figure(after) / figure(before)) for before, after in zip(first, second)]
    ratio = math.exp(statistics.mean(logarithms))
    error = ratio * statistics.stdev(logarithms) / math.sqrt(len(logarithms))
    runs = [[figure(result) for result in results] for results in (first, second)]
    return {"first": median(first, figure), "second": median(second, figure), "ratio": ratio, "error": error, "runs": runs}


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs=2, metavar="SYNOD", type=pathlib.Path, help="the first and the second program")
    parser.add_argument("--pairs", type=int, default=10, help="[default: %(default)s]")
    parser.add_argument("--seconds", type=int, default=2, help="of each run [default: %(default)s]")
    parser.add_argument("--warmup", type=int, default=1, help="seconds of load before those [default: %(default)s]")
    parser.add_argument("--slices", action="store_true", help="make the runs of a pair at the same time, in turns")
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path("results/pairs"), help="[default: %(default)s]")
    parser.add_argument("--data", help="folder for the data of the replicas, on a real disk")
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    arguments = parser.parse_args(words[:end])
    if arguments.pairs < 2:
        parser.error("--pairs: at least 2 are needed to tell the error")
    for build in arguments.builds:
        if not build.is_file():
            parser.error(f"{build} is no file: build synod at that commit, and copy target/release/synod")
    arguments.flags, arguments.programs = words[end + 1 :], None
    for flag in arguments.flags:
        if arguments.slices and flag.partition("=")[0] in NOT_IN_SLICES:
            parser.error(f"{flag} can't be measured with --slices, which needs one undisturbed closed loop on this machine")
    return arguments


def main():
    arguments = parse()
    arguments.out.mkdir(parents=True, exist_ok=True)
    # A load that is stopped has to be continued first.
    clean_up_on_signals()
    builds = [Runs(argparse.Namespace(**vars(arguments), synod=str(build.resolve()))) for build in arguments.builds]
    measure, pairs = together if arguments.slices else one_by_one, []
    for nth in range(arguments.pairs):
        order = slice(None, None, -1 if nth % 2 else 1)
        pairs.append(measure(builds[order], arguments)[order])
    commits, last = [result["commit"] for result in pairs[0]], pairs[-1][-1]
    wanted = {name: figure for name, figure in FIGURES.items() if not (arguments.slices and figure in (p99, longest_ms))}
    if last["faults"]:
        wanted.update((name, figure) for name, figure in FAULT_FIGURES.items() if all(all(map(figure, pair)) for pair in pairs))
    figures = {name: compare(*zip(*pairs), figure) for name, figure in wanted.items()}
    problems = [problem for runs in builds for problem in runs.failures]
    report = {"schema_version": 1, "flags": arguments.flags, "slices": arguments.slices, "commits": commits}
    report.update(seconds=arguments.seconds, warmup_s=arguments.warmup)
    report.update(figures=figures, problems=problems)
    report.update({key: last[key] for key in ("machine", "network", "durability")})
    path = arguments.out / "pairs.json"
    path.write_text(json.dumps(report, indent=2) + "\n")
    print(f"{last['machine']['cores']} x {last['machine']['cpu']}, {last['network']}, {last['durability']}; {path}\n")
    print(f"{'median':<30}{commits[0]:>20}{commits[1]:>20}  second / first")
    for name, found in figures.items():
        print(f"{name:<30}{found['first']:>20,.2f}{found['second']:>20,.2f}  {found['ratio']:.3f} +- {found['error']:.3f}")
    for problem in problems:
        print(f"PROBLEM: {problem}")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
