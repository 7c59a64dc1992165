"""The rows of targets.py in which some clients misbehave. They run on the same cores as the cluster."""

import functools

from runs import at_most, own_connections, p99, summary

MISBEHAVIOURS = ("slow-clients", "connect-storm", "flood")
# With more, a virtual machine may stand still by itself (docs/measure.md), which would hide what bad clients do.
LIGHT = ["--clients", 256, "--rate", 500]


def bad_clients(runs):
    """The p99 of fifteen seconds under this load rests on 75 commands."""
    return disturbance(runs, LIGHT, 15, MISBEHAVIOURS)


def bad_clients_at_peak(runs):
    return disturbance(runs, own_connections(256, 256), 3, MISBEHAVIOURS)


def storm_onset(runs):
    """A replica needs about ten handshakes to tell a storm from a crowd that stays. In a short run, those decide the p99."""
    return disturbance(runs, LIGHT, 3, ["connect-storm"])


def disturbance(runs, load, seconds, actions):
    """The p99 while the leader is attacked, divided by that of the undisturbed run in the same round."""
    faults = [[], *(["--fault", f"{action} leader at 100ms for {seconds * 1000 - 200}ms"] for action in actions)]
    calm, *disturbed = runs.in_turns([functools.partial(runs.run, load + fault, seconds=seconds) for fault in faults])
    figures = {"undisturbed p99, ms": summary(p99(result) / 1000 for result in calm)}
    for action, results in zip(actions, disturbed):
        ratios = summary(p99(result) / p99(control) for result, control in zip(results, calm))
        figures[f"{action}: p99 / undisturbed"] = {**ratios, **at_most(1.5, ratios["value"])}
    return figures
