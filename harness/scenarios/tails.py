"""The rows of targets.py about the tails of an open loop, and what the disk alone does to them."""

import csv
import functools
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from disk import PAGE, random_block
from runs import SYNOD, TCP, at_most, cpu, host_stalls, longest_ms, median, p50, p99, quota_pauses, summary, throughput

FILE_BYTES = 256 << 20
WRITES_PER_S = 1000
# What a large program frees, and the time after which a host has taken that back.
FREED_BYTES = 3 << 30
CALM_S = 8
# The load of a run has begun by then.
START_S = 7


def peak(runs):
    """That of the default load, as when the targets were set. More outstanding commands give about twice as much."""
    return int(runs.run(["--outstanding", 1024])["throughput_per_s"])


def spread(result):
    return result["latency_us"]["p999"] / p50(result)


def disk_alone(runs, rate, seconds):
    """The control: no cluster, but one synced write each millisecond, with as many bytes as three replicas have of so many commands.
    Times count from when a write was due, as in an open loop."""
    block = random_block(max(1, 3 * 128 * rate // WRITES_PER_S // PAGE) * PAGE)
    offsets = range(0, FILE_BYTES, len(block))
    with tempfile.TemporaryDirectory(dir=runs.arguments.data or runs.arguments.out) as folder:
        file = os.open(pathlib.Path(folder) / "alone", os.O_CREAT | os.O_WRONLY | os.O_DIRECT | os.O_DSYNC)
        for offset in offsets:
            os.pwrite(file, block, offset)
        time.sleep(1)
        began, times_us = time.monotonic(), []
        for nth in range(seconds * WRITES_PER_S):
            due = began + nth / WRITES_PER_S
            time.sleep(max(0, due - time.monotonic()))
            os.pwrite(file, block, offsets[nth % len(offsets)])
            times_us.append((time.monotonic() - due) * 1e6)
        os.close(file)
    times_us.sort()
    return {"latency_us": {"p50": statistics.median(times_us), "p999": times_us[len(times_us) * 999 // 1000], "max": times_us[-1]}}


def tails(name, results):
    return {
        f"{name}: p99.9 / p50": {"value": round(median(results, spread), 1)},
        f"{name}: longest, ms": {"value": round(median(results, longest_ms), 1)},
    }


def steady(runs, flags=()):
    rate = peak(runs) // 2
    result = runs.run(["--rate", rate, *flags], seconds=600)
    return {
        "commands/s": {"value": rate},
        "p99.9 / p50": at_most(5, spread(result)),
        "longest, ms": at_most(50, longest_ms(result)),
        "pauses by a quota": {"value": quota_pauses(result)},
        "stalls while memory was taken back": {"value": host_stalls(result)},
        **tails("the disk alone, 1 min", [disk_alone(runs, rate, 60)]),
    }


def steady_lingering(runs):
    """With at most a thousand slots a second, the cluster stays below what a shared host allows it. So the tails are more nearly its own."""
    return steady(runs, ["--linger", 1000])


def longest_of_intervals_ms(runs, result):
    """The longest latency in each 100 ms of a run."""
    with open(runs.arguments.out / "runs" / result["name"] / "timeline.csv") as timeline:
        return [float(row["max_us"]) / 1000 for row in csv.DictReader(timeline) if row["max_us"]]


def beginning(runs):
    """Spikes of the first ten seconds, also with fewer syncs, with only the log files that a new replica has, and without a cluster."""
    rate, times = peak(runs) // 2, {"seconds": 10, "warmup": 0}
    clusters = [functools.partial(runs.run, ["--rate", rate, *flags], **times) for flags in ([], ["--linger", 1000], ["--segment-mib", 64])]
    usual, lingered, unprepared, alone = runs.in_turns([*clusters, lambda: disk_alone(runs, rate, 10)])
    intervals = [longest_of_intervals_ms(runs, result) for result in usual]
    return {
        "commands/s": {"value": rate},
        "p99.9 / p50": at_most(5, median(usual, spread)),
        "longest, ms": at_most(10, median(usual, longest_ms)),
        "longest of the first 100 ms": summary(longest[0] for longest in intervals),
        "longest of a usual 100 ms": summary(statistics.median(longest) for longest in intervals),
        **tails("--linger 1000", lingered),
        **tails("no files prepared", unprepared),
        **tails("the disk alone", alone),
    }


def allocator(runs):
    """What it costs to return free memory to the kernel, as replicas did before docs/decisions/88-our-own-spikes.md."""

    def run(delay_ms):
        runs.prefix = ["env", f"MIMALLOC_PURGE_DELAY={delay_ms}"] if delay_ms else []
        result = runs.run(["--outstanding", 16384], seconds=20, warmup=3)
        runs.prefix = []
        return result

    figures = {
        "page faults": lambda result: result["replica_counters"]["process_minor_faults"],
        "p99.9 / p50": spread,
        "longest, ms": longest_ms,
        "largest replica, MiB": lambda result: max(replica["memory_bytes"] for replica in result["minutes"][0]["replicas"]) / 2**20,
    }
    ways = {"kept": None, "returned every 10 s": 10_000}
    found = runs.in_turns([functools.partial(run, delay_ms) for delay_ms in ways.values()])
    return {f"{way}: {name}": summary(map(figure, results)) for way, results in zip(ways, found) for name, figure in figures.items()}


def rates(runs):
    """What gathering and spacing cost an open loop, and what they save."""
    ways = {"synod": ([], SYNOD), "--no-gathering": (["--no-gathering"], SYNOD), "raft-rs": ([], TCP)}
    figures = {}
    for rate in (100_000, 400_000, 1_200_000):
        calls = [functools.partial(runs.run, ["--rate", rate, *flags], subject, seconds=3, warmup=1) for flags, subject in ways.values()]
        for name, results in zip(ways, runs.in_turns(calls)):
            figures[f"{rate:,}/s, {name}: replica CPU per command, us"] = summary(map(cpu, results))
            for latency in ("p50", "mean", "p999"):
                figures[f"{rate:,}/s, {name}: {latency}, us"] = summary(result["latency_us"][latency] for result in results)
    return figures


def lingering(runs):
    """What an open loop gains and loses when slots are at least so many microseconds apart."""
    lingers = (0, 500, 1000)
    found = dict(zip(lingers, runs.of_each([["--rate", 400_000, "--linger", linger] for linger in lingers], seconds=4, warmup=1)))
    figures = {
        "replica CPU per command, us": cpu,
        "syncs/s": lambda result: 3 * throughput(result) / result["commands_per_sync"],
        "p50, us": p50,
        "p99, us": p99,
    }
    return {
        f"--linger {linger}: {name}": {"value": round(median(results, figure), 2)}
        for linger, results in found.items()
        for name, figure in figures.items()
    }


def hold_memory(seconds):
    """A process that has filled its memory, and ends so much later, as a compiler does."""
    program = f"import time; held = b'x' * {FREED_BYTES}; print(flush=True); time.sleep({seconds})"
    holder = subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE)
    if not holder.stdout.readline():
        raise SystemExit(f"freed-memory needs {FREED_BYTES >> 30} GiB of free memory")
    return holder


def freed_memory(runs):
    """What it does to a run and to the disk alone if a large program ends: docs/decisions/86-freed-memory.md."""
    rate, seconds = 100_000, 10
    run = functools.partial(runs.run, ["--rate", rate], seconds=seconds, warmup=1)
    alone = functools.partial(disk_alone, runs, rate, seconds)

    def after_it(measure):
        hold_memory(0).communicate()
        return measure()

    def during_the_load():
        before = len(runs.failures)
        with hold_memory(START_S):
            result = run()
        runs.excuse_rate(before)
        return result

    def calmly(measure, *arguments):
        time.sleep(CALM_S)
        return measure(*arguments)

    ways = {
        "a run": (run,),
        "a run after it": (after_it, run),
        "a run during which it ends": (during_the_load,),
        "the disk alone": (alone,),
        "the disk alone after it": (after_it, alone),
    }
    figures = {}
    for name, results in zip(ways, runs.in_turns([functools.partial(calmly, *way) for way in ways.values()])):
        figures[f"{name}: longest, ms"] = summary(map(longest_ms, results))
        if "problems" in results[0]:
            figures[f"{name}: host_stalls"] = summary(map(host_stalls, results))
    return figures
