"""The rows of targets.py about hundreds and thousands of clients."""

import functools
import math
import os
import pathlib

from runs import SYNOD, at_least, at_most, client_cpu, cpu, median, own_connections, p99, quota_pauses, ratios, summary, throughput

ETCD = ("etcd", None)


def shared_connections(clients, outstanding):
    return ["--clients", clients, "--outstanding", outstanding]


def many_clients(runs, flags=own_connections):
    """Each client has its own connections, as if it were a process of its own, or they share a few, as the library has them do."""
    times = {"seconds": 3, "warmup": 1}
    # The adapter of etcd has no 256 clients, and etcd is faster with three than with the 64 that it has at most.
    loads = {SYNOD: flags(256, 256), ETCD: own_connections(3, 256)}
    synod, etcd = runs.in_turns([functools.partial(runs.run, load, subject, **times) for subject, load in loads.items()])
    (fewer,) = runs.several(flags(64, 256), **times)
    (more,) = runs.several(flags(1024, 1024), **times)
    counters = synod[0]["replica_counters"]
    packets = sum(counters[f"udp_{way}_packets"] - counters[f"link_{way}_packets"] for way in ("sent", "received"))
    return {
        "256 x 1: packets per command": at_most(2.3, packets / synod[0]["acknowledged"]),
        "256 x 1: commands/s": at_least(60_000, median(synod, throughput)),
        "256 x 1: commands/s / etcd, 3 clients": at_least(8, median(synod, throughput) / median(etcd, throughput)),
        "256 x 1: replica CPU per command, us": at_most(15, median(synod, cpu)),
        "256 x 1: client CPU per command, us": at_most(12, median(synod, client_cpu)),
        "64 x 4: commands/s": at_least(110_000, median(fewer, throughput)),
        "1,024 x 1: commands/s": at_least(60_000, median(more, throughput)),
    }


def crowd(runs):
    """Ten thousand clients in an open loop. A rate that is not held is a problem of its run."""
    figures = {}
    for connections in (4, 10_000):
        (results,) = runs.several(["--clients", 10_000, "--connections", connections, "--rate", 20_000])
        figures[f"{connections:,} connections: p99, ms"] = at_most(50, median(results, p99) / 1000)
    return figures


def overload(runs):
    """Clients that want twice what the leader takes in. What it refuses has been sent in vain."""
    (results,) = runs.several([*shared_connections(64, 32_768), "--payload", 1024], seconds=3, warmup=1)
    return {
        "sent again, %": summary(100 * result["client_counters"]["resent"] / result["acknowledged_total"] for result in results),
        "p99, ms": summary(p99(result) / 1000 for result in results),
    }


def crowd_failover(runs):
    """The leader of 10,000 connections is dead for five seconds. The load ends at about the time when all are back."""
    flags, before = ["--clients", 10_000, "--connections", 10_000, "--rate", 1000], len(runs.failures)
    (results,) = runs.several([*flags, "--fault", "kill leader at 2s for 5s"], seconds=12, warmup=1)
    runs.excuse_rate(before)
    return {
        "gap, ms": summary(result["faults"][0].get("gap_ms") or 0 for result in results),
        "p99, ms": summary(p99(result) / 1000 for result in results),
        "failed": summary(result["failed"] for result in results),
        "client CPU per command, us": summary(map(client_cpu, results)),
    }


def idle(runs):
    """What 10,000 connections cost that have next to nothing to say, beyond what four do. There is one replica, since clients of
    a cluster take minutes to make their spare connections."""
    flags = ["--replicas", 1, "--rate", 10]
    few, many = (runs.run([*flags, "--clients", count, "--connections", count], seconds=45) for count in (4, 10_000))
    memory = [max(replica["memory_bytes"] for replica in result["minutes"][0]["replicas"]) for result in (few, many)]
    cores = [cpu(result) * throughput(result) / 1e6 for result in (few, many)]
    return {
        "memory per connection, KiB": at_most(32, (memory[1] - memory[0]) / 1024 / 10_000),
        "CPU, % of a core": at_most(2, 100 * (cores[1] - cores[0])),
    }


def probes(runs):
    """The bytes that cross the loopback interface for each connection, beyond those at the smallest packet size, which needs no probe."""

    def kilobytes(mtu):
        counter = pathlib.Path("/sys/class/net/lo/statistics/tx_bytes")
        before = int(counter.read_text())
        result = runs.run(["--clients", 256, "--connections", 256, "--rate", 10, "--mtu", mtu], seconds=2, warmup=0)
        # The counter begins with the measurement, so it only has the spare connections.
        return (int(counter.read_text()) - before) / 1000 / (256 + result["replica_counters"]["gateway_accepted"])

    # The bytes of a repeated run would count as well.
    runs.stolen_max = math.inf
    targets = {1472: 4, 65_000: 70}
    # Handshakes that are repeated move the figure of a single run by a kilobyte or two.
    plain, *others = runs.in_turns([functools.partial(kilobytes, mtu) for mtu in (1200, *targets)])
    found = (summary(one - none for one, none in zip(other, plain)) for other in others)
    return {f"at {mtu:,} bytes, both directions, kB": {**more, **at_most(most, more["value"])} for (mtu, most), more in zip(targets.items(), found)}


def greedy(runs):
    """One client with 4,096 commands in flight, beside 255 that have one each.
    Ten pauses of the machine in a second hit more than a hundredth of the commands, and then decide the p99. It takes ten times as many to reach the p90."""
    light = own_connections(255, 255)
    alone, beside = runs.of_each([light, [*light, "--greedy", 4096]], seconds=3, warmup=1)
    return {
        "p99 of the others / alone": at_most(1.5, median(beside, p99) / median(alone, p99)),
        "p90 of the others / alone": summary(ratios(beside, alone, lambda result: result["latency_us"]["p90"])),
        "pauses by a quota, alone": summary(map(quota_pauses, alone)),
        "pauses by a quota, beside the heavy client": summary(map(quota_pauses, beside)),
    }


def held(runs):
    """Ten thousand connections for ten minutes, in which replicas are killed. While they return, the rate is not held."""
    before = len(runs.failures)
    victims = {90: "follower", 210: "leader", 330: "follower", 450: "leader"}
    faults = [word for second, who in victims.items() for word in ("--fault", f"kill {who} at {second}s for 1s")]
    result = runs.run(["--clients", 10_000, "--connections", 10_000, "--rate", 1000, *faults], seconds=600)
    runs.excuse_rate(before)
    largest = [max(replica["memory_bytes"] for replica in minute["replicas"]) / 2**20 for minute in result["minutes"]]
    return {
        "lost, repeated or reordered": at_most(0, result["lost"] + result["duplicated"] + result["disordered"]),
        "largest replica, first half, MiB": {"value": round(max(largest[:5]))},
        "largest replica, second half, MiB": {"value": round(max(largest[5:]))},
    }


def returns(runs):
    """The time until throughput and p99 are back at 90 %. A run in which they never were counts with its whole length."""

    def seconds(clients, fault, prefix=()):
        runs.prefix = prefix
        result = runs.run([*own_connections(clients, 8192), "--fault", fault], seconds=13, warmup=1)
        away = 1 if fault == kill_all else 0
        return result["faults"][0].get("recovered_after_ms", 10_000) / 1000 - away

    kill_all = "kill all at 5s for 1s"
    one_core = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
    cases = [
        # A machine that has become a tenth slower by itself is not back either.
        ("control: a harmless fault, s", None, (256, "slow-clients follower at 5s for 300ms")),
        ("kill leader, 256 clients, s", 0.5, (256, "kill leader at 5s for 7500ms")),
        # It then catches up on the same cores and the same disk.
        ("the same, if it returns after 1 s", 0.5, (256, "kill leader at 5s")),
        ("kill all, 256 clients, s", 1.5, (256, kill_all)),
        ("kill all, 1,000 clients, s", 3, (1000, kill_all)),
        ("kill all, 256 clients, one core, s", 3, (256, kill_all, one_core)),
    ]
    found = map(summary, runs.in_turns([functools.partial(seconds, *how) for _, _, how in cases]))
    return {name: {**times, **at_most(target, times["value"])} if target else times for (name, target, _), times in zip(cases, found)}
