"""The rows of targets.py about clusters with one replica that is far away, one disk that hangs, or links that fail in part."""

from runs import LIBRARIES, SYNOD, TCP, own_connections, p50, p99, summary, throughput

FAR = """places = 3
links."1-3" = { delay_ms = 40 }
links."2-3" = { delay_ms = 40 }
"""
ONE_NARROW = """links."1-3" = { mbit_per_s = 10 }
"""
SECOND_INTERFACE = """second_interface_mbit_per_s = 400
links."1-3" = { delay_ms = 0.1 }
links."2-3" = { delay_ms = 0.1 }
"""
LIGHT = ["--rate", 20_000]


def uneven(runs):
    """The two near replicas usually elect one of themselves before they hear the third. Freezing a disk needs root."""
    file = runs.arguments.out / "far.toml"
    file.write_text(FAR)
    cases = [
        ("the near follower dies", [*LIGHT, "--network", file], "kill follower at 4s for 5500ms", 10),
        ("the near leader dies", [*LIGHT, "--network", file], "kill leader at 1s", 10),
        ("all paths become longer", LIGHT, "delay 40ms at 500ms for 7s", 8),
        ("the leader's disk hangs", ["--rate", 100_000], "freeze leader at 500ms for 2500ms", 4),
        ("the same at full load", [], "freeze leader at 500ms for 2500ms", 4),
    ]
    return during_faults(runs, cases)


def partial_failures(runs):
    """Replica 1 usually wins the first election."""
    file = runs.arguments.out / "one-narrow.toml"
    file.write_text(ONE_NARROW)
    cases = [
        ("the leader's links become narrow", [], "narrow leader at 0s for 8s", 8),
        ("all links become narrow", [], "narrow all at 0s for 8s", 8),
        ("all links become long", [], "delay 40ms at 0s for 4s", 4),
        ("the leader goes deaf", ["--rate", 1000], "deafen leader at 500ms for 1s", 2),
        ("only a narrow link remains", ["--network", file, "--rate", 3000, "--payload", 1024], "kill 2 at 4s for 8s", 12),
    ]
    return during_faults(runs, cases)


def far_failover(runs):
    """The leader dies while its window is full. A network gets timers that suit it, but a delay that comes as a fault meets the defaults."""
    full, cases = ["--payload", 1024, "--outstanding", 4096], []
    for round_trip in (20, 80):
        file = runs.arguments.out / f"{round_trip}-ms.toml"
        file.write_text(f"all = {{ delay_ms = {round_trip // 2} }}\n")
        cases.append((f"{round_trip} ms", [*full, "--network", file], "kill leader at 2s for 4s", 6))
    cases.append(("five regions", [*full, "--network", "5-region", "--replicas", 5], "kill leader at 4s for 6s", 10))
    cases.append(("600 ms, default timers", ["--rate", 200, "--fault", "delay 300ms at 0s for 14s"], "kill leader at 6s", 14))
    return during_faults(runs, cases)


def hard_paths(runs):
    """All systems with commands of 1 KiB, where a fixed time or limit in an adapter of ours would show. The libraries use plaintext TCP."""
    subjects = [SYNOD, *((library, "tcp") for library in LIBRARIES)]
    kill = ["--fault", "kill leader at 2s for 6s"]
    cases = [
        ("narrow, full", ["--network", "narrow"], 8),
        ("narrow, the leader dies", ["--network", "narrow", "--rate", 600, *kill], 18),
        ("three regions, the leader dies", ["--network", "5-region", "--leader", 1, "--rate", 3000, *kill], 18),
    ]
    figures, before = {}, len(runs.failures)
    for name, load, seconds in cases:
        found = runs.several([*load, "--payload", 1024, "--segment-mib", 64], subjects, seconds=seconds, warmup=1)
        for (system, _), results in zip(subjects, found):
            figures[f"{name}, {system}: commands/s"] = summary(round(throughput(result)) for result in results)
            figures[f"{name}, {system}: p99, ms"] = summary(p99(result) / 1000 for result in results)
    runs.excuse_rate(before)
    return figures


def narrow_clients(runs):
    """Clients have 10 Mbit/s to each replica, and seconds of work outstanding."""
    file = runs.arguments.out / "narrow-clients.toml"
    file.write_text("clients = { mbit_per_s = 10, queue_ms = 100 }\n")
    store = "--state-machine kv --payload 256"
    cases = [
        ("128 writers, one connection", "--payload 32000 --outstanding 128 --clients 128 --connections 1"),
        ("64 writers", "--payload 16000 --outstanding 64 --clients 64 --connections 64"),
        ("64 readers", f"{store} --reads 1 --outstanding 8192 --clients 64 --connections 64"),
        ("one client, 95 % reads", f"{store} --reads 0.95 --outstanding 8192 --clients 1"),
        ("stale reads, one connection", f"{store} --reads 1 --consistency stale --outstanding 32768 --clients 64 --connections 1"),
    ]
    figures = {}
    for name, load in cases:
        (results,) = runs.several([*load.split(), "--network", file, "--segment-mib", 16], seconds=30, warmup=1)
        figures[f"{name}: per second"] = summary(round(throughput(result)) for result in results)
        figures[f"{name}: p99, s"] = summary(p99(result) / 1e6 for result in results)
        figures[f"{name}: failed"] = summary(result["failed"] for result in results)
    return figures


def full_interfaces(runs):
    """The leader has more to send than its interface carries."""
    cases = [
        ("writers", ["--outstanding", 16384]),
        ("1,000 readers", ["--state-machine", "kv", "--reads", 0.99, *own_connections(1000, 100_000)]),
    ]
    figures, subjects = {}, (SYNOD, TCP)
    for name, load in cases:
        found = runs.several([*load, "--network", "gigabit", "--payload", 1024, "--segment-mib", 16], subjects, seconds=6, warmup=1)
        for (system, _), results in zip(subjects, found):
            figures[f"{name}, {system}: per second"] = summary(round(throughput(result)) for result in results)
            figures[f"{name}, {system}: p99, s"] = summary(p99(result) / 1e6 for result in results)
            for count in ("elections", "failed"):
                figures[f"{name}, {system}: {count}"] = summary(result[count] for result in results)
    return figures


def second_interface(runs):
    """One follower is behind a slower interface, whose queue takes room in the leader's socket. That carries 47,000 commands a second."""
    file, subjects = runs.arguments.out / "second-interface.toml", (SYNOD, TCP)
    file.write_text(SECOND_INTERFACE)
    figures = {}
    for (system, _), results in zip(subjects, runs.several(["--network", file, "--payload", 1024, "--leader", 1], subjects, seconds=4, warmup=1)):
        figures[f"{system}: per second"] = summary(round(throughput(result)) for result in results)
        figures[f"{system}: p99, ms"] = summary(p99(result) / 1000 for result in results)
    return figures


def during_faults(runs, cases):
    """Each case has a name, the load, the fault, and the seconds."""
    figures, before = {}, len(runs.failures)
    for name, load, fault, seconds in cases:
        (results,) = runs.several([*load, "--segment-mib", 64, "--fault", fault], seconds=seconds, warmup=1)
        figures[f"{name}: gap, ms"] = summary(result["faults"][-1].get("gap_ms") or 0 for result in results)
        figures[f"{name}: commands/s"] = summary(round(throughput(result)) for result in results)
        figures[f"{name}: p50, ms"] = summary(p50(result) / 1000 for result in results)
    # A rate that was not held during a fault shows in the figures.
    runs.excuse_rate(before)
    return figures
