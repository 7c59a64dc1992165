#!/usr/bin/env python3
"""Synod behind its gateway, and one Redis that syncs each write, both under redis-benchmark.

    cargo build --release -p synod-harness --bin synod
    harness/scenarios/redis.py                      # three rounds of 64 commands in a pipeline: two minutes
    harness/scenarios/redis.py --pipeline 1 --clients 64

Synod has three durable replicas with TLS between them, and a gateway without TLS. Redis is a single server with appendonly and
appendfsync always. Both run at the same time, and take turns within a round; figures are medians over all rounds. Data is in --data, which
has to be on a disk. redis-server and redis-benchmark have to be installed. Needs Python 3.8 and nothing else.
"""

import argparse
import pathlib
import platform
import statistics
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
from by_hand import REPLICAS, configure, free_ports, start
from endings import clean_up_on_signals

# redis-benchmark does not end if its server has.
BENCHMARK_S = 1800


def benchmark(port, arguments):
    """Commands per second and p99 in milliseconds of each test."""
    command = [arguments.redis / "redis-benchmark", "-p", port, "-P", arguments.pipeline, "-c", arguments.clients]
    command += ["-n", arguments.commands, "-d", arguments.payload, "-r", 100000, "-t", "set,get", "--csv"]
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=True, timeout=BENCHMARK_S)
    names, *rows = (line.replace('"', "").split(",") for line in done.stdout.strip().split("\n"))
    rows = [dict(zip(names, row)) for row in rows]
    return {row["test"]: (float(row["rps"]), float(row["p99_latency_ms"])) for row in rows}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--synod", type=pathlib.Path, default="target/release/synod", help="[default: %(default)s]")
    parser.add_argument("--redis", type=pathlib.Path, default="/usr/bin", help="folder with redis-server and redis-benchmark [default: %(default)s]")
    parser.add_argument("--data", type=pathlib.Path, default="results", help="folder for what is written, on a disk [default: %(default)s]")
    parser.add_argument("--pipeline", type=int, default=64, help="[default: %(default)s]")
    parser.add_argument("--clients", type=int, default=32, help="[default: %(default)s]")
    parser.add_argument("--commands", type=int, default=1_000_000, help="of each test and round [default: %(default)s]")
    parser.add_argument("--payload", type=int, default=100, help="bytes of a value [default: %(default)s]")
    parser.add_argument("--rounds", type=int, default=3, help="[default: %(default)s]")
    arguments = parser.parse_args()
    synod = arguments.synod.absolute()
    clean_up_on_signals()
    arguments.data.mkdir(parents=True, exist_ok=True)
    processes, found = [], {}
    with tempfile.TemporaryDirectory(dir=arguments.data) as name:
        folder = pathlib.Path(name).absolute()
        *ports, gateway, redis = free_ports(REPLICAS + 2)
        configure(synod, folder, ports)
        with open(folder / "log", "w") as log:
            try:
                for number in range(1, REPLICAS + 1):
                    processes.append(start([synod, "replica", "--config", folder / f"replica-{number}.toml", "--init"], log))
                listen = ["--listen", f"127.0.0.1:{gateway}"]
                processes.append(start([synod, "gateway", "--config", folder / "client.toml", *listen], log))
                options = ["--port", redis, "--bind", "127.0.0.1", "--save", "", "--appendonly", "yes", "--appendfsync", "always", "--dir", folder]
                command = [arguments.redis / "redis-server", *options]
                processes.append(subprocess.Popen(list(map(str, command)), stdout=log))
                time.sleep(1)
                for _ in range(arguments.rounds):
                    for system, port in (("Synod", gateway), ("Redis", redis)):
                        if any(process.poll() is not None for process in processes):
                            raise SystemExit(f"{(folder / 'log').read_text()}\na server has ended")
                        for test, figures in benchmark(port, arguments).items():
                            found.setdefault((test, system), []).append(figures)
            finally:
                for process in reversed(processes):
                    process.terminate()
                for process in processes:
                    process.wait()
    version = subprocess.run([synod, "--version"], capture_output=True, text=True, check=True).stdout.strip()
    print(f"{version}, {platform.platform()}; medians of {arguments.rounds} rounds")
    print("| | thousand commands/s | p99, ms |\n|--|--|--|")
    for (test, system), rounds in sorted(found.items()):
        rate, p99 = (statistics.median(column) for column in zip(*rounds))
        print(f"| {test}, {system} | {rate / 1000:.1f} | {p99:.2f} |")


if __name__ == "__main__":
    main()
