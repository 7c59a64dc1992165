"""The rows of targets.py that compare with the commit at which the targets were set.

Many of them are absolute figures, and a shared machine is twice as fast on one day as on another. Here each is divided by what that
commit reached when they were set, and the commit is measured again in turns with this build.
"""

import functools
import math
import pathlib
import shutil
import subprocess

import clones
from runs import at_least, at_most, client_cpu, cpu, median, ratios, slot_cpu, summary, throughput

COMMIT = "a6c85f88144e"
TOP = pathlib.Path(__file__).resolve().parents[2]
CHECKOUT = TOP / "target/reference"
# Clients, the commands that each has in flight, and for each figure what it was and what it should become.
CLIENT_LOADS = [
    (256, 1, {throughput: (8_800, 60_000), cpu: (110, 15), client_cpu: (92, 12)}),
    (64, 4, {throughput: (38_000, 110_000)}),
    (4, 256, {throughput: (952_000, 952_000)}),
]
# The same for the replicas' CPU time per command, by the commands in flight.
CLOSED_LOOPS = {64: (7.8, 3.5), 1024: (1.27, 0.75), 16384: (0.7, 0.5)}
# The open loop had this share of the throughput with 1,024 in flight. On a slow machine, the same rate would be more than that commit can do.
OPEN_LOOP_SHARE = 400_000 / 952_000
# That commit has no `--network ethernet`. It was measured in a namespace like this one.
NARROW_LOOPBACK = ["unshare", "--map-root-user", "--net", "sh", "-c", 'ip link set lo up mtu 1500 && exec "$0" "$@"']


def build():
    """Returns the program of that commit."""
    steps = [] if CHECKOUT.exists() else [(TOP, ["git", "clone", "--quiet", str(TOP), str(CHECKOUT)])]
    # Without the flag, git would take the repository above a folder that is none.
    steps.append((CHECKOUT, ["git", "--git-dir=.git", "checkout", "--quiet", COMMIT]))
    steps.append((CHECKOUT, ["cargo", "build", "--release", "--locked", "--target-dir", "target", "--package", "synod-harness"]))
    for folder, command in steps:
        if subprocess.run(command, cwd=folder, env=clones.environment()).returncode:
            raise SystemExit(f"{' '.join(command)} failed; this row needs cargo, and a clone of Synod with its whole history. "
                             f"If {CHECKOUT} is not such a clone, move it away")
    return CHECKOUT / "target/release/synod"


class Reference:
    """Runs that commit and this build in turns, and collects the figures."""

    def __init__(self, runs):
        self.runs, self.program, self.figures = runs, build(), {}
        # Only the runs of this build would be repeated, which would favour it.
        runs.stolen_max = math.inf

    def measure(self, load, clients=4):
        """The results of that commit, and those of this build."""
        # Clients could not share connections then.
        load = ["--clients", clients, *load]
        old_way = functools.partial(self.runs.call, ["run", "--warmup", 1, *load], 3, program=self.program)
        new_way = functools.partial(self.runs.run, [*load, "--connections", clients], seconds=3, warmup=1)
        old, new = self.runs.in_turns([old_way, new_way])
        self.runs.failures += [f"{COMMIT}: {problem}" for result in old for problem in result["problems"]]
        return old, new

    def judge(self, load, figure, results, goal):
        """`goal` has what the figure was when the targets were set, and what it should become."""
        (old, new), (before, target) = results, goal
        label, judge = f"{load}: {figure.__name__}", at_least if target >= before else at_most
        self.figures[f"{label} of reference"] = summary(map(figure, old))
        self.figures[f"{label} of this build"] = summary(map(figure, new))
        self.figures[f"{label} / reference"] = judge(round(target / before, 3), ratios(new, old, figure))


def clients_reference(runs):
    reference = Reference(runs)
    for clients, each, goals in CLIENT_LOADS:
        results = reference.measure(["--outstanding", clients * each], clients)
        for figure, goal in goals.items():
            reference.judge(f"{clients} x {each}", figure, results, goal)
    return reference.figures


def link_reference(runs):
    # The last load needs it, a quarter of an hour from now.
    if not shutil.which("unshare") or subprocess.run([*NARROW_LOOPBACK, "true"]).returncode:
        raise SystemExit("link-reference needs a network namespace: install unshare (util-linux) and ip (iproute2), and allow user namespaces")
    reference = Reference(runs)
    closed = {outstanding: reference.measure(["--outstanding", outstanding]) for outstanding in CLOSED_LOOPS}
    for outstanding, goal in CLOSED_LOOPS.items():
        reference.judge(f"{outstanding:,} outstanding", cpu, closed[outstanding], goal)

    def slot(results):
        return slot_cpu(results)[0]

    # For each build, each round has one result of every load.
    rounds = [list(zip(*loads)) for loads in zip(*closed.values())]
    reference.judge("closed loops", slot, rounds, (290, 90))

    rate = round(OPEN_LOOP_SHARE * median(closed[1024][0], throughput))
    reference.judge(f"{rate:,}/s", cpu, reference.measure(["--rate", rate]), (2.9, 1.3))

    runs.prefix = NARROW_LOOPBACK
    results = reference.measure(["--outstanding", 1024, "--payload", 1024, "--mtu", 1452])
    # These are CPU seconds per GB, which are in proportion to the time of a command.
    reference.judge("MTU 1500, 1 KiB", cpu, results, (3.9, 1.5))
    return reference.figures
