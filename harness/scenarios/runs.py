"""Runs of `synod` for targets.py and pairs.py, and the figures of their results."""

import contextlib
import functools
import json
import math
import pathlib
import statistics
import subprocess
import sys
import time

LIBRARIES = ("raft-rs", "openraft", "omnipaxos")
SYNOD = ("synod", "quic")
TCP = ("raft-rs", "tcp")
TLS = ("raft-rs", "tls")
# A run that takes so much longer than its load has failed.
SPARE_S = 600
# A run that the hypervisor has disturbed is repeated for so long at most.
REPEAT_S = 40
# The seconds that are measured and those of the warm-up, for runs that may have to be shortened.
LENGTHS = ((5, 2), (2, 1), (1, 1))


class Outgrown(Exception):
    """The log of a library needed more files than were prepared for it."""


class Runs:
    """Runs `synod run` and returns what it measured."""

    def __init__(self, arguments, stolen_max=math.inf):
        self.arguments = arguments
        self.stolen_max = stolen_max
        self.discarded = 0
        self.failures = []
        self.last = None
        # The cores that the hypervisor took from each run.
        self.stolen = []
        # The files that the logs of a run have made beside its load, by system.
        self.new_files = {}
        # What every command is started by, if by anything.
        self.prefix = []

    def call(self, command, seconds, folder="data", program=None):
        """What a command of synod, or of another build of it, prints as JSON."""
        data = pathlib.Path(self.arguments.data or self.arguments.out) / folder
        command = [*command, "--json", "--seconds", seconds, "--out", self.arguments.out / "runs", "--data", data]
        command = [*self.prefix, str(program or self.arguments.synod), *map(str, command)]
        sys.stderr.write(f"   {' '.join(command[1:])}\n")
        done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=seconds + SPARE_S)
        with contextlib.suppress(ValueError):
            result = json.loads(done.stdout)
            # A profile is printed even if its run has failed, and does not say so.
            if done.returncode == 0 or "problems" in result:
                return result
        raise SystemExit(f"{' '.join(command)} failed:\n{done.stderr[-2000:]}")

    def run(self, flags, subject=SYNOD, seconds=5, warmup=2):
        system, transport = subject
        named = [word for flag, value in (("--system", system), ("--transport", transport)) if value for word in (flag, value)]
        command = ["run", *named, "--warmup", warmup, *flags]
        if self.arguments.programs and subject != SYNOD:
            command += ["--programs", self.arguments.programs]
        result = self.least_disturbed(command, seconds)
        if result.get("machine_use"):
            self.stolen.append(stolen(result))
        self.new_files.setdefault(system, []).append(new_files(result))
        # A run that is confined to one core names another machine than the rest of its table.
        self.last = self.last if self.prefix else result
        return result

    def least_disturbed(self, command, seconds):
        """Only the hypervisor's share decides which attempt counts, never its figures. The problems of all attempts are kept."""
        until = time.monotonic() + REPEAT_S
        attempts = [self.call(command, seconds)]
        while stolen(attempts[-1]) > self.stolen_max and time.monotonic() < until:
            attempts.append(self.call(command, seconds))
        self.failures += [problem for attempt in attempts for problem in problems(attempt)]
        if any(problem.startswith("incomplete") for attempt in attempts for problem in attempt["problems"]):
            # Its counters are zeros, which would meet many targets.
            raise SystemExit("\n".join(self.failures))
        self.discarded += len(attempts) - 1
        return min(attempts, key=stolen)

    def excuse_rate(self, since):
        """After so many earlier failures, a rate that was not held is none."""
        self.failures[since:] = [problem for problem in self.failures[since:] if "rate was not held" not in problem]

    def several(self, flags, subjects=(SYNOD,), **times):
        """A list of results for each subject."""
        return self.in_turns([functools.partial(self.run, flags, subject, **times) for subject in subjects])

    def of_each(self, all_flags, **times):
        """A list of results of Synod for each list of flags."""
        return self.in_turns([functools.partial(self.run, flags, **times) for flags in all_flags])

    def several_in_prepared_files(self, flags, subjects):
        """Like `several`. The log of a library only grows, and files that it makes beside the load slow it down. As soon as one does,
        all begin anew with shorter runs."""

        def run(subject, length):
            result = self.run(flags, subject, *length)
            if subject != SYNOD and new_files(result) and length != LENGTHS[-1]:
                raise Outgrown
            return result

        for length in LENGTHS:
            self.new_files.clear()
            with contextlib.suppress(Outgrown):
                return self.in_turns([functools.partial(run, subject, length) for subject in subjects])

    def in_turns(self, ways):
        """A list of results for each of these functions. They take turns, and each round begins with another one. Every other round
        goes backwards, because a run may suffer from the one before it."""
        results = [[] for _ in ways]
        for nth in range(self.arguments.repeat):
            for at in range(len(ways)):
                which = (nth + (-at if nth % 2 else at)) % len(ways)
                results[which].append(ways[which]())
        return results


def problems(result):
    """What was wrong with a run. Each names the system and the run, because a row has many of both."""
    # A handover that was refused would otherwise count as one without a gap.
    idle = [fault for fault in result.get("faults", []) if fault.get("took_effect") is False]
    found = result["problems"] + [f"`{fault['fault']}` had no effect: {fault['evidence']}" for fault in idle]
    return [f"{result['system']} in {result['name']}: {problem}" for problem in found]


def own_connections(clients, outstanding):
    return ["--clients", clients, "--connections", clients, "--outstanding", outstanding]


def new_files(result):
    return result.get("replica_counters", {}).get("wal_segments_created", 0)


def quota_pauses(result):
    return result.get("quota_pauses", {}).get("count", 0)


def host_stalls(result):
    return result.get("host_stalls", {}).get("count", 0)


def median(results, figure):
    return statistics.median(figure(result) for result in results)


def summary(values):
    values = sorted(round(value, 3) for value in values)
    return {"value": round(statistics.median(values), 3), "range": [values[0], values[-1]]}


def stolen(result):
    return (result.get("machine_use") or {}).get("stolen_cores", 0)


def throughput(result):
    return result["throughput_per_s"]


def cpu(result):
    return result["replica_cpu_us_per_command"]


def client_cpu(result):
    return result["client_cpu_us_per_command"]


def slot_cpu(results):
    """The CPU time of a slot by itself, and that of each command in it: a line through runs with slots of different sizes."""
    sizes = [result["acknowledged_total"] / result["verification"]["slots"] for result in results]
    points = [(commands, commands * cpu(result)) for commands, result in zip(sizes, results)]
    # Relative errors count, so that the largest slots do not decide alone.
    weights = [1 / cost**2 for _, cost in points]
    total = sum(weights)
    x = sum(weight * commands for weight, (commands, _) in zip(weights, points)) / total
    y = sum(weight * cost for weight, (_, cost) in zip(weights, points)) / total
    spread = sum(weight * (commands - x) ** 2 for weight, (commands, _) in zip(weights, points))
    common = sum(weight * (commands - x) * (cost - y) for weight, (commands, cost) in zip(weights, points))
    slope = common / spread
    return y - slope * x, slope


def p50(result):
    return result["latency_us"]["p50"]


def p99(result):
    return result["latency_us"]["p99"]


def longest_ms(result):
    return result["latency_us"]["max"] / 1000


def tail(result):
    return p99(result) / p50(result)


def ratios(results, others, figure):
    """Each run is divided by the other one of its round, which has met much the same machine."""
    return [figure(one) / figure(other) for one, other in zip(results, others)]


def at_least(target, found):
    return judged(found, f">= {target}", lambda value: value >= target)


def at_most(target, found):
    return judged(found, f"<= {target}", lambda value: value <= target)


def judged(found, target, meets):
    """One figure, or the median of a list of them."""
    if not isinstance(found, list):
        return {"value": round(found, 3), "target": target, "met": meets(found)}
    return {**summary(found), "target": target, "met": meets(statistics.median(found)), "met_by": f"{sum(map(meets, found))} of {len(found)}"}
