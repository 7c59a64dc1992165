"""The rows of targets.py in which some clients misbehave."""

import concurrent.futures
import functools
import os
import time

from runs import at_most, median, own_connections, p99
from slices import descendants

MISBEHAVIOURS = ("slow-clients", "connect-storm", "flood")


def bad_clients(runs):
    """What others do to the leader all the time, while 256 clients send 500 commands a second. With more, a virtual machine may stand
    still by itself (docs/measure.md), which would hide what they do. The bad clients need the same cores, so as a control they also
    do it to the replica of another cluster."""
    load, times = ["--clients", 256, "--rate", 500], {"seconds": 5, "warmup": 1}
    found = {action: ([], []) for action in MISBEHAVIOURS}
    undisturbed = []
    for _ in range(runs.arguments.repeat):
        undisturbed.append(runs.run(load, **times))
        for action, (here, elsewhere) in found.items():
            here.append(runs.run([*load, "--fault", f"{action} leader at 100ms for 4800ms"], **times))
            with runs.beside(["--replicas", 1, "--rate", 10, "--warmup", 0, "--fault", f"{action} leader at 100ms for 9800ms"], 10):
                elsewhere.append(runs.run(load, **times))
    calm = median(undisturbed, p99)
    figures = {"undisturbed p99, ms": {"value": round(calm / 1000, 3)}}
    for action, (here, elsewhere) in found.items():
        figures[f"{action}: p99 / undisturbed"] = at_most(1.5, median(here, p99) / calm)
        figures[f"{action}: if it is aimed elsewhere"] = {"value": round(median(elsewhere, p99) / calm, 3)}
    return figures


def bad_clients_at_peak(runs):
    """The same beside 256 clients with connections of their own that send as fast as they are answered."""
    found = {action: [] for action in (None, *MISBEHAVIOURS)}
    for _ in range(runs.arguments.repeat):
        for action, results in found.items():
            fault = ["--fault", f"{action} leader at 100ms for 2800ms"] if action else []
            results.append(runs.run([*own_connections(256, 256), *fault], seconds=3, warmup=1))
    calm = median(found.pop(None), p99)
    ratios = {f"{action}: p99 / undisturbed": at_most(1.5, median(results, p99) / calm) for action, results in found.items()}
    return {"undisturbed p99, ms": {"value": round(calm / 1000, 3)}, **ratios}


def bad_clients_apart(runs):
    """Both loads again, but the bad clients have a core to themselves, as if they were another machine. What remains is the work that
    they cause in the leader."""
    if len(os.sched_getaffinity(0)) < 2:
        raise SystemExit("the row bad-apart needs two cores")
    # The row names the machine of a run that has all of its cores.
    runs.run(["--rate", 500], seconds=1, warmup=0)
    faults = [[], *(["--fault", f"{action} leader at 100ms for 4800ms"] for action in MISBEHAVIOURS)]
    figures = {}
    for name, load in (("light", ["--clients", 256, "--rate", 500]), ("full", own_connections(256, 256))):
        found = runs.in_turns([functools.partial(run_apart, runs, load + fault) for fault in faults])
        calm, *disturbed = (median(results, p99) for results in found)
        figures[f"{name}: undisturbed p99, ms"] = {"value": round(calm / 1000, 3)}
        for action, tail in zip(MISBEHAVIOURS, disturbed):
            figures[f"{name}, {action}: p99 / undisturbed"] = at_most(1.5, tail / calm)
    return figures


def run_apart(runs, flags):
    """Bad clients are threads of `synod run`. It moves to the first core once it has started replicas and load on the others."""
    first, *others = sorted(os.sched_getaffinity(0))
    runs.prefix = ["taskset", "--cpu-list", ",".join(map(str, others))]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        run = pool.submit(runs.run, flags, seconds=5, warmup=1)
        while not run.done():
            pids = {words[1]: pid for pid, words in descendants(os.getpid()) if len(words) > 1}
            if "load-process" in pids:
                os.sched_setaffinity(pids["run"], {first})
                break
            time.sleep(0.1)
        return run.result()
