#!/usr/bin/env python3
"""Commands per second, CPU time and p99 over the number of clients that have one command each.

    cargo build --release -p synod-harness --bin synod
    harness/scenarios/clients.py                               # all systems: a quarter of an hour, on a quiet machine
    harness/scenarios/clients.py --systems synod,redis --clients 64,256

Each client has its own connections, as if it were a process of its own. Systems take turns within a round, and each figure is
the median of all rounds. Replicas are durable; raft-rs has plaintext TCP or TCP with mutual TLS, with clients over the
same. Redis is a single server without TLS that syncs each write (appendfsync always), under redis-benchmark. etcd and Redis have
to be installed. What was measured is kept in --out after every run; the same command goes on there, and prints the table.
Needs Python 3.8 and nothing else. Exit code 1: a run failed.
"""

import argparse
import json
import os
import pathlib
import resource
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
from endings import clean_up_on_signals

# The name in the table, and what `synod run` needs for it.
SYSTEMS = {
    "synod": ("Synod", ["--system", "synod"]),
    "raft-tcp": ("raft-rs, TCP", ["--system", "raft-rs", "--transport", "tcp"]),
    "raft-tls": ("raft-rs, TLS", ["--system", "raft-rs", "--transport", "tls"]),
    "etcd": ("etcd", ["--system", "etcd"]),
    "redis": ("one Redis", None),
}
# The adapter of etcd runs no more clients than this.
ADAPTER_CLIENTS_MAX = 64
PAYLOAD_BYTES = 128
SPARE_S = 120
# Without --programs, a run may have to build its baseline first.
BUILD_S = 3600


def of_synod(flags, clients, arguments):
    """One `synod run`, of any of the systems that it knows."""
    data = arguments.data or arguments.out / "data"
    load = ["--clients", clients, "--connections", clients, "--outstanding", clients, "--payload", PAYLOAD_BYTES]
    times = ["--seconds", arguments.seconds, "--warmup", 1]
    command = [arguments.synod, "run", *flags, *load, *times, "--json", "--out", arguments.out / "runs", "--data", data]
    if arguments.programs and "synod" not in flags:
        command += ["--programs", arguments.programs]
    limit_s = arguments.seconds + (SPARE_S if arguments.programs or "synod" in flags else BUILD_S)
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=limit_s)
    try:
        result = json.loads(done.stdout)
    except ValueError:
        raise SystemExit(f"{' '.join(map(str, command))} failed:\n{done.stderr[-2000:]}")
    return {
        "throughput": result["throughput_per_s"],
        "servers_us": result["replica_cpu_us_per_command"],
        "clients_us": result["client_cpu_us_per_command"],
        "p99_us": result["latency_us"]["p99"],
        "problems": result["problems"],
        "commit": result["commit"],
        "machine": result["machine"],
    }


def cpu_seconds(process):
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def of_redis(clients, arguments):
    """A server of its own, which ends with the measurement. A first round tells how many commands fill the time."""
    with tempfile.TemporaryDirectory(dir=arguments.data or arguments.out) as folder, socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = str(free.getsockname()[1])
        free.close()
        options = ["--port", port, "--bind", "127.0.0.1", "--dir", folder, "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
        server = subprocess.Popen([arguments.redis / "redis-server", *options], stdout=subprocess.DEVNULL)
        try:
            time.sleep(1)
            benchmark = [arguments.redis / "redis-benchmark", "-p", port, "-c", str(clients), "-d", str(PAYLOAD_BYTES)]
            benchmark += ["-t", "set", "-r", "100000", "--csv", "-n"]

            def round_of(commands):
                done = subprocess.run([*benchmark, str(commands)], capture_output=True, text=True, timeout=SPARE_S, check=True)
                names, values = (line.replace('"', "").split(",") for line in done.stdout.split("\n")[:2])
                return dict(zip(names, values))

            first = float(round_of(200 * clients + 1000)["rps"])
            commands = int(first * arguments.seconds)
            before = cpu_seconds(server), resource.getrusage(resource.RUSAGE_CHILDREN)
            row = round_of(commands)
            after = cpu_seconds(server), resource.getrusage(resource.RUSAGE_CHILDREN)
        finally:
            server.terminate()
            server.wait()
    used = (after[1].ru_utime + after[1].ru_stime) - (before[1].ru_utime + before[1].ru_stime)
    return {
        "throughput": float(row["rps"]),
        "servers_us": (after[0] - before[0]) * 1e6 / commands,
        "clients_us": used * 1e6 / commands,
        "p99_us": float(row["p99_latency_ms"]) * 1000,
        "problems": [],
    }


def measure(system, clients, arguments):
    flags = SYSTEMS[system][1]
    return of_redis(clients, arguments) if flags is None else of_synod(flags, clients, arguments)


def table(report, counts):
    """Commands per second, and µs of CPU time per command of servers and clients."""
    lines = ["| Clients | " + " | ".join(map(str, counts)) + " |", "|--|" + "--|" * len(counts)]
    figures = {"thousand commands/s": ("throughput", 1e-3), "CPU of servers, µs": ("servers_us", 1), "and of clients": ("clients_us", 1)}
    figures["p99, ms"] = ("p99_us", 1e-3)
    for system, (name, _) in SYSTEMS.items():
        known = report["runs"].get(system, {})
        for figure, (key, unit) in figures.items():
            runs = [known.get(str(clients), []) for clients in counts]
            cells = [f"{statistics.median(run[key] for run in each) * unit:.3g}" if each else "" for each in runs]
            if any(cells):
                lines.append(f"| {name}: {figure} | " + " | ".join(cells) + " |")
    return "\n".join(lines)


def failures(report):
    """A line for each problem of a run, whichever command has measured it."""
    cells = [(system, clients, runs) for system, known in report["runs"].items() for clients, runs in known.items()]
    return [f"FAILED: {system}, {clients} clients: {why}" for system, clients, runs in cells for run in runs for why in run.get("problems", [])]


def chosen(text, known, what):
    unknown = [each for each in text if each not in known]
    if unknown:
        raise SystemExit(f"{what}: there is no {unknown[0]}; known are {', '.join(known)}")
    return text


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--systems", default=",".join(SYSTEMS), help="[default: %(default)s]")
    parser.add_argument("--clients", default="1,4,16,64,256,1024", help="[default: %(default)s]")
    parser.add_argument("--repeat", type=int, default=3, help="rounds [default: %(default)s]")
    parser.add_argument("--seconds", type=int, default=5, help="of each run [default: %(default)s]")
    parser.add_argument("--synod", default="target/release/synod", help="the program to measure [default: %(default)s]")
    parser.add_argument("--programs", help="folder with the baselines [default: they are built]")
    parser.add_argument("--redis", type=pathlib.Path, help="folder with redis-server and redis-benchmark [default: those in PATH]")
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path("results/clients"), help="[default: %(default)s]")
    parser.add_argument("--data", help="folder for the data of the servers, on a real disk")
    arguments = parser.parse_args()
    arguments.systems = chosen(arguments.systems.split(","), SYSTEMS, "--systems")
    arguments.clients = [int(each) for each in arguments.clients.split(",")]
    if not shutil.which(arguments.synod):
        parser.error(f"{arguments.synod} is no program: make it with `cargo build --release`")
    if "redis" in arguments.systems and not arguments.redis:
        found = shutil.which("redis-benchmark")
        if not found:
            raise SystemExit("redis-benchmark is not in PATH: install redis-server and redis-tools, or leave redis out of --systems")
        arguments.redis = pathlib.Path(found).parent
    return arguments


def resumed(path, settings):
    """What was measured before. Runs of other builds or lengths must not share a median."""
    report = json.loads(path.read_text()) if path.exists() else {"schema_version": 1, "settings": settings, "runs": {}}
    if report.get("settings") != settings:
        raise SystemExit(f"{path} has runs with {report.get('settings')}, and this is {settings}: give another folder with --out")
    return report


def main():
    arguments = parse()
    clean_up_on_signals()
    arguments.out.mkdir(parents=True, exist_ok=True)
    path = arguments.out / "clients.json"
    version = subprocess.check_output([arguments.synod, "--version"], text=True).strip()
    report = resumed(path, {"synod": version, "seconds": arguments.seconds, "programs": arguments.programs})
    for nth in range(arguments.repeat):
        for clients in arguments.clients:
            for at in range(len(arguments.systems)):
                system = arguments.systems[(nth + at) % len(arguments.systems)]
                if system == "etcd" and clients > ADAPTER_CLIENTS_MAX:
                    continue
                runs = report["runs"].setdefault(system, {}).setdefault(str(clients), [])
                if len(runs) > nth:
                    continue
                run = measure(system, clients, arguments)
                report.update({key: run.pop(key) for key in ("commit", "machine") if key in run})
                print(f"{system}, {clients} clients: {run['throughput']:,.0f}/s", *run["problems"], sep="; ", file=sys.stderr, flush=True)
                # A run that failed is kept too: to repeat it until it passes would be choosing among results.
                runs.append(run)
                path.write_text(json.dumps(report, indent=2) + "\n")
    machine = report.get("machine", {})
    print(f"{machine.get('cores')} x {machine.get('cpu')}, kernel {machine.get('kernel')}, commit {report.get('commit')}; {path}\n")
    print(table(report, arguments.clients))
    failed = failures(report)
    print("", *failed, sep="\n")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
