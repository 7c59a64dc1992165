"""The rows of targets.py that tell what the one disk of a machine allows: docs/decisions/58-the-disk-by-itself.md."""

import concurrent.futures
import contextlib
import functools
import itertools
import mmap
import os
import pathlib
import subprocess
import tempfile
import time

from runs import SYNOD, TCP, cpu, median, ratios, summary, throughput

PAGE = 4096
HUGE_PAGE = 2 << 20
# Of one replica. Like the files of a log, it is written to the end before any block is used again.
FILE_BYTES = 384 << 20
WRITE_BYTES_MAX = 1 << 20
# What the log adds to a command.
LENGTH_BYTES = 4
REPLICAS = 3
# A thread that wakes up may interrupt one with a longer time slice. This needs Linux 6.12 and util-linux 2.41.
LONG_SLICES = ["chrt", "--other", "--sched-runtime", "5000000", "0"]
SECONDS = 1.5
# Commands in flight, their size, and the network.
LOADS = [(1024, 128, "ethernet"), (1024, 1024, "ethernet"), (1024, 128, None), (16384, 128, None)]
# Each replica divides the commands in flight into so many writes at a time. The best number counts.
DEPTHS = (1, 2, 4)


def rounded_up(size, unit):
    return -(-size // unit) * unit


def random_block(size, pages=mmap.MADV_HUGEPAGE):
    """By default in one piece of memory if the kernel has one, like a buffer of the log."""
    memory = mmap.mmap(-1, rounded_up(size, HUGE_PAGE), flags=mmap.MAP_PRIVATE)
    with contextlib.suppress(OSError):
        memory.madvise(pages)
    memory.write(os.urandom(size))
    return memoryview(memory)[:size]


@contextlib.contextmanager
def prepared_files(runs, pages=mmap.MADV_HUGEPAGE):
    """Open files that have all their blocks, and sync each write."""
    with tempfile.TemporaryDirectory(dir=runs.arguments.data or runs.arguments.out) as folder, contextlib.ExitStack() as closing:
        files, block = [], random_block(WRITE_BYTES_MAX, pages)
        for nth in range(REPLICAS):
            files.append(os.open(pathlib.Path(folder) / str(nth), os.O_CREAT | os.O_WRONLY | os.O_DIRECT | os.O_DSYNC))
            closing.callback(os.close, files[-1])
            for offset in range(0, FILE_BYTES, len(block)):
                os.pwrite(files[-1], block, offset)
        yield files


def alone(files, outstanding, payload, depth):
    """No network and no protocol: the next write begins when the last one has been synced. Padding counts as commands."""
    command_bytes = LENGTH_BYTES + payload
    size = min(WRITE_BYTES_MAX, rounded_up(outstanding * command_bytes // depth, PAGE))
    block, offsets = random_block(size), range(0, FILE_BYTES - size, size)
    began = time.monotonic()

    def write(file, turn):
        places, written = itertools.cycle(offsets[turn::depth]), 0
        while time.monotonic() < began + SECONDS:
            written += os.pwrite(file, block, next(places))
        return written

    with concurrent.futures.ThreadPoolExecutor(len(files) * depth) as pool:
        writers = [pool.submit(write, file, turn) for file in files for turn in range(depth)]
    bytes_per_s = sum(writer.result() for writer in writers) / (time.monotonic() - began)
    return {"bytes_per_s": bytes_per_s, "throughput_per_s": bytes_per_s / len(files) / command_bytes}


def disk(runs):
    figures = {}
    with prepared_files(runs) as files:
        for outstanding, payload, network in LOADS:
            load = ["--outstanding", outstanding, "--payload", payload, *(["--network", network] if network else [])]
            ways = [functools.partial(runs.run, load, subject, seconds=2, warmup=1) for subject in (SYNOD, TCP)]
            ways += [functools.partial(alone, files, outstanding, payload, depth) for depth in DEPTHS]
            synod, tcp, *depths = runs.in_turns(ways)
            best = max(depths, key=lambda results: median(results, throughput))
            label = f"{outstanding:,} x {payload} B, {network or 'loopback'}"
            figures[f"{label}: disk, MB/s"] = summary(round(result["bytes_per_s"] / 1e6) for result in best)
            for name, above, below in (("disk / TCP", best, tcp), ("Synod / disk", synod, best)):
                figures[f"{label}: {name}"] = summary(throughput(one) / throughput(other) for one, other in zip(above, below))
    return figures


def first_write(runs):
    """The same writes to files that were first filled from huge pages, and from small ones: docs/decisions/59-the-first-write.md."""
    # A row takes the description of its machine from a run.
    runs.run([], seconds=1, warmup=0)
    figures = {}
    with prepared_files(runs) as from_huge, prepared_files(runs, mmap.MADV_NOHUGEPAGE) as from_small:
        for outstanding in (64, 1024, 16384):
            huge, small = runs.in_turns([functools.partial(alone, files, outstanding, 128, 1) for files in (from_huge, from_small)])
            ratios = (throughput(one) / throughput(other) for one, other in zip(huge, small))
            figures[f"{outstanding:,} x 128 B: huge / small"] = summary(ratios)
    return figures


def writers(runs):
    """Ways in which a finished write waits less for a core: docs/decisions/96-who-finishes-a-write.md. Each system counts with its fastest."""
    ways = {"default": ([], []), "a thread": ([], ["--backend", "blocking"])}
    if subprocess.run(["env", *LONG_SLICES, "true"]).returncode == 0:
        ways["long slices"] = (LONG_SLICES, [])

    def run(outstanding, subject, prefix, flags):
        runs.prefix = prefix
        result = runs.run(["--outstanding", outstanding, *flags], subject, seconds=2, warmup=1)
        runs.prefix = []
        return result

    figures, subjects = {}, {"Synod": SYNOD, "TCP": TCP}
    for outstanding in (64, 1024, 16384):
        cases = list(itertools.product(subjects, ways))
        found = runs.in_turns([functools.partial(run, outstanding, subjects[who], *ways[way]) for who, way in cases])
        found = dict(zip(cases, found))
        for (who, way), figure in itertools.product(cases, (throughput, cpu)):
            if way != "default":
                figures[f"{outstanding:,}, {who}, {way}: {figure.__name__} / default"] = summary(ratios(found[who, way], found[who, "default"], figure))
        fastest = [max((found[who, way] for way in ways), key=lambda results: median(results, throughput)) for who in subjects]
        figures[f"{outstanding:,}: throughput / TCP, default"] = summary(ratios(found["Synod", "default"], found["TCP", "default"], throughput))
        figures[f"{outstanding:,}: throughput / TCP, fastest ways"] = summary(ratios(*fastest, throughput))
    return figures
