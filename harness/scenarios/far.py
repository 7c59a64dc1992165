"""The rows of targets.py about what goes on beside writes on long or narrow paths: reads, and replicas that catch up."""

from runs import p50, p99, summary, throughput

WAN = "all = { delay_ms = 40 }"
STORE = ["--state-machine", "kv"]


def far_reads(runs):
    """Latencies that the network, and not the machine, should decide."""
    reads, replicated = [*STORE, "--rate", 5000, "--consistency"], ["--durability", "replicated"]
    cases = [
        ("quorum reads, 80 ms", WAN, [*reads, "quorum", "--reads", 1]),
        ("follower reads, 80 ms", WAN, [*reads, "follower", "--reads", 1]),
        ("lease reads beside replicated writes, 4 ms", "all = { delay_ms = 2 }", [*reads, "lease", "--reads", 0.5, *replicated]),
    ]
    figures = {}
    for name, network, flags in cases:
        results = on_network(runs, network, flags, seconds=3, warmup=1)
        for share in ("p50", "p99"):
            figures[f"{name}: {share}, ms"] = summary(result["kinds"]["reads"][share] / 1000 for result in results)
    return figures


def stalling_disks(runs):
    """Writes that need no disk, while all disks stand still again and again. That needs root."""
    flags = ["--durability", "replicated", "--rate", 2000, "--fault", "slow-disk all at 0s for 4s"]
    results = on_network(runs, "all = { delay_ms = 0.25 }", flags, seconds=4, warmup=1)
    return {f"{figure.__name__}, ms": summary(figure(result) / 1000 for result in results) for figure in (p50, p99)}


def far_returns(runs):
    """Replica 3 catches up. A snapshot of the store is no shortcut, because it is as large as what the replica has missed."""
    burst = ["--rate", 20, "--surge", "150x@1s+1s"]
    cases = [
        ("100 ms away, 41 MB/s", third("delay_ms = 50"), [*STORE, "--rate", 40_000], "kill 3 at 0s for 200ms", 20, 6),
        ("80 ms, a full window, a lost disk", WAN, ["--outstanding", 12_000], "wipe 3 at 0s", 15, 2),
        ("3 MB at 1.5 Mbit/s", third("delay_ms = 40, mbit_per_s = 1.5"), burst, "kill 3 at 0s for 3s", 30, 1),
    ]
    figures = {}
    for name, network, load, fault, seconds, warmup in cases:
        flags = [*load, "--payload", 1024, "--leader", 1, "--fault", fault]
        results = on_network(runs, network, flags, seconds=seconds, warmup=warmup)
        figures[f"{name}: behind for, s"] = summary(result["replica_gauges"]["3"]["longest_catch_up_us"] / 1e6 for result in results)
        figures[f"{name}: commands/s"] = summary(map(throughput, results))
        figures[f"{name}: p99, ms"] = summary(p99(result) / 1000 for result in results)
    return figures


def far_snapshot(runs):
    """Replica 3 is 100 ms away and has lost its disk. The others write 30 MB/s."""
    flags = [*STORE, "--reads", 0, "--payload", 4096, "--rate", 7500, "--leader", 1, "--fault", "wipe 3 at 0s"]
    results = on_network(runs, third("delay_ms = 50"), flags, seconds=30, warmup=15)
    return {"behind for, s": summary(result["replica_gauges"]["3"]["longest_catch_up_us"] / 1e6 for result in results)}


def far_outages(runs):
    """An open load of 15 MB/s on paths of 80 ms."""
    cases = [
        ("the leader is cut off for 400 ms", "isolate 1 at 1s for 400ms"),
        ("the leader dies", "kill 1 at 1s for 8s"),
        ("all links fail for 3 s", "loss 100% at 1s for 3s"),
    ]
    figures, before = {}, len(runs.failures)
    for name, fault in cases:
        results = on_network(runs, WAN, ["--rate", 15_000, "--payload", 1024, "--leader", 1, "--fault", fault], seconds=10, warmup=2)
        figures[f"{name}: p99, ms"] = summary(p99(result) / 1000 for result in results)
        figures[f"{name}: mean latency, ms"] = summary(result["latency_us"]["mean"] / 1000 for result in results)
        # Refused commands have no latency, so a build that refuses more looks faster.
        figures[f"{name}: refused, %"] = summary(100 * result["offer"]["refused"] / result["offer"]["offered"] for result in results)
        figures[f"{name}: elections"] = summary(result["elections"] for result in results)
    runs.excuse_rate(before)
    return figures


def third(link):
    return "\n".join(f'links."{near}-3" = {{ {link} }}' for near in (1, 2))


def on_network(runs, network, flags, **times):
    file = runs.arguments.out / "path.toml"
    file.write_text(f"{network}\n")
    return runs.several(["--network", file, *flags], **times)[0]
