"""The row of targets.py that compares with the commit at which the targets were set.

Most of them are absolute figures, and a shared machine is twice as fast on one day as on another. Here each is divided by what that
commit reached when they were set, and the commit is measured again in turns with this build.
"""

import functools
import math
import pathlib
import subprocess

from runs import at_least, at_most, client_cpu, cpu, median, summary, throughput

COMMIT = "a6c85f88144e"
TOP = pathlib.Path(__file__).resolve().parents[2]
CHECKOUT = TOP / "target/reference"
# Clients, the commands that each has in flight, and for each figure what it was and what it should become.
LOADS = [
    (256, 1, {throughput: (8_800, 60_000), cpu: (110, 15), client_cpu: (92, 12)}),
    (64, 4, {throughput: (38_000, 110_000)}),
    (4, 16, {cpu: (7.8, 3.5)}),
    (4, 256, {throughput: (952_000, 952_000), cpu: (1.27, 0.75)}),
    (4, 4096, {cpu: (0.7, 0.5)}),
]


def build():
    """Returns the program of that commit."""
    steps = [] if CHECKOUT.exists() else [(TOP, ["git", "clone", "--quiet", str(TOP), str(CHECKOUT)])]
    steps.append((CHECKOUT, ["git", "checkout", "--quiet", COMMIT]))
    steps.append((CHECKOUT, ["cargo", "build", "--release", "--locked", "--target-dir", "target", "--package", "synod-harness"]))
    for folder, command in steps:
        if subprocess.run(command, cwd=folder).returncode:
            raise SystemExit(f"{' '.join(command)} failed; this row needs cargo, and a clone of Synod with its whole history")
    return CHECKOUT / "target/release/synod"


def reference(runs):
    program, figures = build(), {}
    # Only the runs of this build would be repeated, which would favour it.
    runs.stolen_max = math.inf
    for clients, each, targets in LOADS:
        # Clients could not share connections then.
        load = ["--clients", clients, "--outstanding", clients * each]
        old_way = functools.partial(runs.call, ["run", "--warmup", 1, *load], 3, program=program)
        new_way = functools.partial(runs.run, [*load, "--connections", clients], seconds=3, warmup=1)
        old, new = runs.in_turns([old_way, new_way])
        runs.failures += [f"{COMMIT}: {problem}" for result in old for problem in result["problems"]]
        for figure, (before, target) in targets.items():
            label = f"{clients} x {each:,}: {figure.__name__}"
            ratios = summary(figure(one) / figure(other) for one, other in zip(new, old))
            judge = at_least if figure is throughput else at_most
            figures[f"{label} of reference"] = {"value": round(median(old, figure), 2)}
            figures[f"{label} / reference"] = {**ratios, **judge(round(target / before, 3), ratios["value"])}
    return figures
