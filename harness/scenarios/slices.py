"""Runs at the same time whose loads take turns, so that both meet the same state of a machine that keeps changing."""

import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import signal
import time

# Long against a command, and no divisor of the 100 ms in which hosts grant CPU time.
SLICE_S = 0.07


def in_slices(ways):
    """The result of each function, by the name of the run that it makes. Only one of their loads is running at a time."""
    with concurrent.futures.ThreadPoolExecutor(len(ways)) as pool:
        runs = {name: pool.submit(way) for name, way in ways.items()}
        loads = {}
        try:
            gather(runs, loads)
            if len(loads) == len(runs):
                alternate(list(loads.values()))
        finally:
            for load in loads.values():
                send(load, signal.SIGCONT)
        results = [run.result() for run in runs.values()]
    if len(loads) < len(runs):
        raise SystemExit("--slices: a run had no load process on this machine; measure it without --slices")
    return results


def gather(runs, loads):
    """Stops each load as soon as it is there, until all are, or a run has ended."""
    while len(loads) < len(runs) and not any(run.done() for run in runs.values()):
        for pid, words in descendants(os.getpid()):
            for name in runs.keys() - loads.keys():
                if words[1:2] == ["load-process"] and any(f"/{name}/" in word for word in words):
                    loads[name] = pid
                    send(pid, signal.SIGSTOP)
        time.sleep(SLICE_S / 4)


def alternate(loads):
    """A load that has ended keeps its slices, or the other one would get more time."""
    running, until = set(loads), time.monotonic()
    for load in itertools.cycle(loads):
        if load in running and not send(load, signal.SIGCONT):
            running.remove(load)
        if not running:
            return
        until += SLICE_S
        time.sleep(max(0, until - time.monotonic()))
        if load in running:
            send(load, signal.SIGSTOP)


def send(pid, what):
    """Returns whether the process still exists."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, what)
        return True
    return False


def descendants(ancestor):
    """The id and the command line of each process that this one has started, directly or not."""
    children = {}
    for folder in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            parent = int((folder / "stat").read_bytes().rpartition(b")")[2].split()[1])
            children.setdefault(parent, []).append(int(folder.name))
    waiting = children.get(ancestor, [])
    while waiting:
        pid = waiting.pop()
        waiting += children.get(pid, [])
        with contextlib.suppress(OSError):
            yield pid, os.fsdecode(pathlib.Path(f"/proc/{pid}/cmdline").read_bytes()).split("\0")
