#!/usr/bin/env python3
"""Compares two builds of synod under the same load, in pairs of runs.

    harness/scenarios/pairs.py ./synod-before target/release/synod -- --clients 256 --outstanding 256
    harness/scenarios/pairs.py --pairs 20 ./synod-before ./synod-after -- --network ethernet --payload 1024

What follows "--" is passed to `synod run`. A shared machine changes its speed within minutes, so each figure of the second build
is divided by that of the first in the same pair, and the builds take turns to begin. The table has the geometric mean of these
ratios with its standard error: a ratio within two errors of 1 shows nothing. The same goes to pairs.json in --out, with every run.
Needs Python 3.8 and nothing else. Exit code 1: a run failed.
"""

import argparse
import json
import math
import pathlib
import statistics
import sys

sys.dont_write_bytecode = True
from runs import Runs, cpu, median, p50, p99, throughput

FIGURES = {
    "commands/s": throughput,
    "p50, us": p50,
    "p99, us": p99,
    "replica CPU per command, us": cpu,
    "client CPU per command, us": lambda result: result["client_cpu_us_per_command"],
}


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
    return arguments


def main():
    arguments = parse()
    arguments.out.mkdir(parents=True, exist_ok=True)
    runs, results = Runs(arguments), ([], [])
    for nth in range(arguments.pairs):
        for which in (nth % 2, 1 - nth % 2):
            arguments.synod = str(arguments.builds[which].resolve())
            results[which].append(runs.run(arguments.flags, seconds=arguments.seconds, warmup=1))
    commits, last = [each[0]["commit"] for each in results], runs.last
    figures = {name: compare(*results, figure) for name, figure in FIGURES.items()}
    report = {"schema_version": 1, "flags": arguments.flags, "commits": commits, "figures": figures, "problems": runs.failures}
    report.update({key: last[key] for key in ("machine", "network", "durability")})
    path = arguments.out / "pairs.json"
    path.write_text(json.dumps(report, indent=2) + "\n")
    print(f"{last['machine']['cores']} x {last['machine']['cpu']}, {last['network']}, {last['durability']}; {path}\n")
    print(f"{'median':<30}{commits[0]:>20}{commits[1]:>20}  second / first")
    for name, found in figures.items():
        print(f"{name:<30}{found['first']:>20,.2f}{found['second']:>20,.2f}  {found['ratio']:.3f} +- {found['error']:.3f}")
    for problem in runs.failures:
        print(f"PROBLEM: {problem}")
    return int(bool(runs.failures))


if __name__ == "__main__":
    sys.exit(main())
