"""The rows of targets.py about failures and restarts that one SIGKILL among three replicas does not show."""

from runs import cpu, longest_ms, summary


def gaps(runs):
    """Each case happens ten times in a run, under a light load from one client."""
    cases = [
        ("the leader of nine", 9, [("kill leader", 0, 700)]),
        ("the leader and a follower of five", 5, [("kill follower", 0, 700), ("kill leader", 0, 700)]),
        ("two followers restart in turn", 3, [("terminate 3", 0, 30), ("terminate 2", 250, 700)]),
    ]
    figures = {}
    for name, replicas, steps in cases:
        figures.update(ten_times(runs, name, ["--replicas", replicas, "--clients", 1, "--rate", 5000], steps, 150))
    return figures


def waiting_client(runs):
    """The request of a lone client has usually been acknowledged when its leader dies. The follower that dies too may be its spare."""
    file = runs.arguments.out / "waiting-client.toml"
    file.write_text("all = { delay_ms = 15 }\n")
    load = ["--replicas", 5, "--network", file, "--clients", 1, "--outstanding", 1]
    killed = [("kill follower", 0, 700), ("kill leader", 0, 700)]
    # With that delay, the election is not over when the client first asks the others.
    silent = [("stop follower", 0, 1200), ("stop leader", 0, 1200), ("delay 40ms", 0, 1200)]
    return {**ten_times(runs, "killed", load, killed, 400), **ten_times(runs, "silent", load, silent, 980)}


def ten_times(runs, name, load, steps, long_ms):
    """Each step has an action, and when it begins and how long it lasts in ms."""
    faults = [f"{action} at {start + after}ms for {length}ms" for start in range(1000, 20_000, 2000) for action, after, length in steps]
    flags = [*load, "--leader", 1, *(word for fault in faults for word in ("--fault", fault))]
    (results,) = runs.several(flags, seconds=21, warmup=0)
    each = [fault.get("gap_ms", 0) for result in results for fault in result["faults"]]
    longest = [max(each[at : at + len(steps)]) for at in range(0, len(each), len(steps))]
    return {f"{name}: gap, ms": summary(longest), f"{name}: over {long_ms} ms, of {len(longest)}": {"value": sum(gap > long_ms for gap in longest)}}


def absent_follower(runs):
    """What the others pay while a follower stays down."""
    figures = {}
    for durability, outstanding in (("sync", 4096), ("replicated", 1024)):
        flags = ["--durability", durability, "--outstanding", outstanding, "--leader", 1, "--fault", "kill 3 at 0s for 10s"]
        (results,) = runs.several(flags, seconds=10, warmup=0)
        figures[f"{durability}: replica CPU, us"] = summary(map(cpu, results))
    return figures


def follower_reads(runs):
    """Readers have to leave a replica that has fallen silent or was removed, while their connections to it last."""
    store = ["--state-machine", "kv", "--consistency", "follower"]
    cases = {
        "the leader is stopped": ["--reads", 0.5, "--rate", 2000, "--clients", 8, "--connections", 8, "--fault", "stop leader at 200ms for 1500ms"],
        "a follower is removed": ["--reads", 0.95, "--rate", 5000, "--leader", 3, "--fault", "remove 1 at 500ms"],
    }
    figures = {}
    for name, flags in cases.items():
        (results,) = runs.several([*store, *flags], seconds=2, warmup=1)
        figures[f"{name}: longest latency, ms"] = summary(map(longest_ms, results))
    return figures
