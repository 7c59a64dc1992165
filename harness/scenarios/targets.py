#!/usr/bin/env python3
"""Measures what Synod wants to be, row by row, and compares each figure with its target.

    cargo build --release -p synod-harness --bin synod
    harness/scenarios/targets.py                        # all rows: four to five hours, on a quiet machine
    harness/scenarios/targets.py --only link            # the table of docs/targets.md: more than two hours
    harness/scenarios/targets.py --only narrow,kills    # these rows
    harness/scenarios/targets.py --list                 # the rows, with the minutes that each takes

The table and targets.json are written to --out after every row, with machine, commit, network and durability. Rows that were
measured by the same build on the same machine are kept, so rows can be measured one after the other. "TCP" and "TLS" are raft-rs
over plaintext TCP and over TCP with mutual TLS, with clients over the same transport, interleaved with Synod. The targets
of the link apply to the fastest of raft-rs, openraft and OmniPaxos. Synod always has QUIC with mutual TLS. Needs Python 3.8, perf for
`nine`, and git, unshare and ip for `link-reference`. Each row ends by itself. One that can't be finished is listed with the
reason, and the next one begins. Exit code 1: a target was missed or a run failed.
"""

import argparse
import functools
import itertools
import json
import math
import pathlib
import shutil
import statistics
import sys

sys.dont_write_bytecode = True
from bad_clients import bad_clients, bad_clients_at_peak, storm_onset
from bound import bound
from disk import disk, first_write, writers
from far import far_outages, far_reads, far_returns, far_snapshot, stalling_disks
from gaps import absent_follower, follower_reads, gaps, waiting_client
from many_clients import crowd, crowd_failover, greedy, held, idle, many_clients, overload, probes, returns, shared_connections
from paths import paths, random_paths
from reference import clients_reference, link_reference
from runs import LIBRARIES, SYNOD, TCP, TLS, Runs, at_least, at_most, cpu, host_stalls, median, own_connections, p50, p99, ratios, slot_cpu, summary, tail, throughput
from tails import allocator, beginning, freed_memory, lingering, peak, rates, steady, steady_lingering
from uneven import far_failover, full_interfaces, hard_paths, narrow_clients, partial_failures, second_interface, uneven

# The rows of `--only link`.
LINK = "ethernet-128 ethernet-1k loopback-64 loopback-1024 loopback-16384 lone open-loop slots link-reference nine steady beginning kills calm narrow regions".split()
# The key-value store, whose values have 100 bytes.
STORE = ["--state-machine", "kv", "--payload", 100]


def against_libraries(runs, flags, targets, figure=throughput):
    """Synod's results, and its figure divided by that of each library. `targets` has one for each transport, for the fastest library there."""
    name, judge, worst = ("commands/s", at_least, min) if figure is throughput else (figure.__name__, at_most, max)
    subjects = [(library, transport) for transport in targets for library in LIBRARIES]
    synod, *others = runs.several_in_prepared_files(flags, (SYNOD, *subjects))
    found = {subject: ratios(synod, results, figure) for subject, results in zip(subjects, others)}
    figures = {name: summary(map(figure, synod)), "seconds in a run": {"value": synod[0]["seconds"]}}
    for transport, target in targets.items():
        each = {library: found[library, transport] for library in LIBRARIES}
        figures[f"{name} / fastest over {transport.upper()}"] = judge(target, worst(each.values(), key=statistics.median))
        figures.update({f"{name} / {library} over {transport.upper()}": summary(each[library]) for library in LIBRARIES})
    return synod, figures


def cpu_figures(results, most):
    return {
        "replica CPU per command, us": at_most(most, list(map(cpu, results))),
        "and charged to no process, us": summary(result.get("unattributed_cpu_us_per_command") or 0 for result in results),
    }


def ethernet(payload, targets):
    def measure(runs):
        flags = ["--outstanding", 1024, "--payload", payload, "--network", "ethernet"]
        synod, figures = against_libraries(runs, flags, targets)
        if payload >= 1024:
            # Each command travels to every replica: from its client, or from the leader.
            gigabytes = payload * synod[0]["replicas"] / 1e9
            figures["CPU seconds per GB moved"] = at_most(1.5, [cpu(result) / 1e6 / gigabytes for result in synod])
        return figures

    return measure


def loopback(outstanding, least, cpu_most):
    def measure(runs):
        synod, figures = against_libraries(runs, ["--outstanding", outstanding], {"tcp": least})
        return {**figures, **cpu_figures(synod, cpu_most)}

    return measure


def lone(runs):
    synod, figures = against_libraries(runs, ["--outstanding", 1], {"tcp": 0.75}, p50)
    return {**figures, "replica CPU per command, us": summary(map(cpu, synod))}


def open_loop(runs):
    (synod,) = runs.several(["--rate", 400_000])
    return cpu_figures(synod, 1.3)


def slots(runs):
    results = runs.of_each([["--outstanding", outstanding] for outstanding in (64, 1024, 16384)])
    of_slot, of_command = slot_cpu(list(itertools.chain(*results)))
    return {"CPU per slot, us": at_most(90, of_slot), "and per command, us": {"value": round(of_command, 3)}}


def leader_cpu(runs, flags):
    """Needs perf, like `synod profile`."""
    profile = runs.call(["profile", "--outstanding", 1024, *flags], 5)
    leader = next(process for process in profile["processes"] if process["role"] == "leader")
    return leader["cpu_us_per_command"]


def nine_replicas(runs):
    runs.run(["--outstanding", 1024, "--replicas", 9])
    nine, three = runs.in_turns([functools.partial(leader_cpu, runs, ["--replicas", replicas]) for replicas in (9, 3)])
    growth = ratios(nine, three, float)
    return {"leader CPU per command, 9 / 3 replicas": at_most(2.6, growth)}


def kills(runs, load=("--rate", 5000)):
    """Twenty times SIGKILL, under load. Each replica is back a second later, and has three more until it is needed for a quorum."""
    faults = [word for second in range(2, 20, 4) for word in ("--fault", f"kill leader at {second}s")]
    results = [runs.run([*load, *faults], seconds=22) for _ in range(4)]
    gaps = [fault.get("gap_ms", 0) for result in results for fault in result["faults"]]
    assert len(gaps) == 20, gaps
    return {
        "median gap, ms": at_most(60, statistics.median(gaps)),
        "longest gap, ms": at_most(150, max(gaps)),
        # A gap is the longest pause up to the next kill, whatever its cause.
        "stalls while memory was taken back": {"value": sum(map(host_stalls, results))},
        "longest write of a process that was not killed, ms": {"value": max(each["longest_persist_us"] for result in results for each in result["replica_gauges"].values()) / 1000},
    }


def second_kill(runs):
    """The first leader is back a second after its SIGKILL. When the second one is killed, a quorum needs it."""
    load = ["--state-machine", "kv", "--reads", 0, "--payload", 1024, "--outstanding", 4096]
    load += ["--fault", "kill leader at 1s", "--fault", "kill leader at 21s"]
    ways = [functools.partial(runs.run, flags, seconds=27, warmup=1) for flags in (load, [*load, "--no-throttling"])]
    figures = {}
    for name, results in zip(("throttled", "--no-throttling"), runs.in_turns(ways)):
        figures[f"{name}: second gap, ms"] = summary(result["faults"][1]["gap_ms"] for result in results)
        figures[f"{name}: commands/s"] = summary(round(throughput(result)) for result in results)
    return figures


def handovers(runs):
    """A leader hands over, because it is told to or because it has to end. The rate is one at which this kind of machine does not stand
    still by itself (docs/measure.md)."""
    figures = {}
    for action, every in (("transfer follower", 0.8), ("terminate leader", 2.4)):
        times = [1 + every * nth for nth in range(int(24 / every))]
        faults = [word for at in times for word in ("--fault", f"{action} at {at:.1f}s")]
        results = [runs.run(["--rate", 1000, *faults], seconds=26) for _ in range(2)]
        # What is shorter than any pause that a run notices counts as none.
        gaps = sorted(fault.get("gap_ms") or 0 for result in results for fault in result["faults"])
        assert len(gaps) == 2 * len(times), gaps
        figures[f"{action}: median gap, ms"] = at_most(20, statistics.median(gaps))
        figures[f"{action}: nine of ten, ms"] = at_most(20, gaps[len(gaps) * 9 // 10 - 1])
    return figures


def calm(runs):
    """Ten minutes of almost all that it can do, and a machine that stands still again and again."""
    highest = median([runs.run(["--outstanding", 16384]) for _ in range(3)], throughput)
    rate, before = int(0.95 * highest), len(runs.failures)
    busy = runs.run(["--rate", rate], seconds=600)
    runs.excuse_rate(before)
    stalls = [word for second in range(2, 58, 4) for word in ("--fault", f"stop all at {second}s for 300ms")]
    stalled = runs.run(["--rate", 5000, *stalls], seconds=60)
    return {
        "offered, commands/s": {"value": rate},
        "acknowledged, commands/s": {"value": round(throughput(busy))},
        "elections at 95 % load": at_most(0, busy["elections"]),
        "elections in 14 stalls of 300 ms": at_most(0, stalled["elections"]),
    }


def narrow(runs):
    """Three times what the links carry. That the rate is not held is the point of it, and no failure."""
    before = len(runs.failures)
    payload, packet = 1024, 1500
    capacity = 10e6 / 8 / payload
    result = runs.run(["--network", "narrow", "--rate", math.ceil(3 * capacity), "--payload", payload], seconds=60)
    runs.excuse_rate(before)
    counters = result["replica_counters"]
    # By QUIC, and by the leader, which sends each value to two followers.
    resent = counters["link_lost_packets"] * packet / counters["data_sent_bytes"] + counters["accepts_resent"] / (2 * counters["proposals"])
    return {
        "elections": at_most(0, result["elections"]),
        "goodput / capacity": at_least(0.9, throughput(result) / capacity),
        "p99 of admitted, s": at_most(1, p99(result) / 1e6),
        "resent bytes, %": at_most(1, 100 * resent),
        "heartbeats after 150 ms of silence": at_most(0, counters["heartbeats_late"]),
    }


def regions(runs):
    """Latencies depend on who leads. So all systems have the same leader in a round, and each round has a different one."""
    flags = ["--network", "5-region", "--replicas", 5, "--loss", 1, "--rate", 1000]

    def way(subject):
        leaders = itertools.cycle(range(1, 6))
        return lambda: runs.run([*flags, "--leader", next(leaders)], subject, seconds=15)

    subjects = [(system, transport) for system in LIBRARIES for transport in ("tcp", "tls")]
    synod, *others = runs.in_turns([way(subject) for subject in (SYNOD, *subjects)])
    lowest = [min(results, key=p99) for results in zip(*others)]
    return {
        "p50, ms": summary(p50(result) / 1000 for result in synod),
        "p99 / p50": at_most(1.8, list(map(tail, synod))),
        "p99 / lowest p99 of others": at_most(1, ratios(synod, lowest, p99)),
        "elections, all systems": {"value": sum(result["elections"] for result in itertools.chain(synod, *others))},
    }


def reads(runs):
    """Reads without the log and writes take turns."""
    ways = {"lease": ["--reads", 1, "--consistency", "lease"], "quorum": ["--reads", 1], "writes": []}
    one, many = (
        dict(zip(ways, runs.of_each([[*STORE, *flags, "--outstanding", count] for flags in ways.values()], seconds=3))) for count in (1, 1024)
    )
    writes = median(many["writes"], throughput)
    return {
        "lease reads / writes": at_least(4, median(many["lease"], throughput) / writes),
        "quorum reads / writes": at_least(3, median(many["quorum"], throughput) / writes),
        "replica CPU per lease read, us": at_most(0.3, median(many["lease"], cpu)),
        "p50 of one lease read / of one write": at_most(0.5, median(one["lease"], p50) / median(one["writes"], p50)),
    }


def reads_after_kill(runs):
    """The leader is killed, and the next one has to wait for its lease."""
    flags = [*STORE, "--reads", 0.95, "--consistency", "lease", "--rate", 5000, "--kill-leader-after", 2]
    results = [runs.run(flags, seconds=4) for _ in range(runs.arguments.repeat)]
    early, deferred = (sum(result["replica_counters"][name] for result in results) for name in ("queries_early", "queries_deferred"))
    return {
        "reads answered at once, %": at_least(95, 100 * early / max(1, early + deferred)),
        "longest time without an answer, ms": at_most(50, max(result["faults"][0].get("gap_ms", 0) for result in results)),
    }


def replaced(runs):
    """One after the other, each replica leaves the cluster, and joins it again with an empty disk."""
    rate = ["--rate", peak(runs) // 2]
    faults = [word for id in (1, 2, 3) for word in ("--fault", f"remove {id} at {8 * id - 6}s")]
    calm, busy = runs.in_turns([lambda: runs.run(rate, seconds=10), lambda: runs.run([*rate, *faults], seconds=26)])
    return {
        "longest gap, ms": at_most(150, max(result["longest_gap_ms"] for result in busy)),
        "p99 / undisturbed": at_most(2, median(busy, p99) / median(calm, p99)),
    }


def without_quic(runs):
    """What a link that costs no more than plaintext TCP would give: Synod's engine over the TCP of the baselines."""
    figures = {}
    for outstanding in (64, 1024, 16384):
        synod, tcp = runs.several(["--outstanding", outstanding], (("synod", "tcp"), TCP), seconds=3, warmup=1)
        figures[f"{outstanding:,} outstanding: commands/s / TCP"] = summary(ratios(synod, tcp, throughput))
    return figures


def gain(runs, off, loads):
    """What something gains under each load: each figure is divided by that with the flag that turns it off."""
    figures = {}
    for name, load in loads.items():
        ways = [functools.partial(runs.run, flags, seconds=2, warmup=1) for flags in (load, [*load, off])]
        pairs = list(zip(*runs.in_turns(ways)))
        for figure in (throughput, p50, p99, cpu):
            figures[f"{name}: {figure.__name__}"] = summary(figure(on) / figure(without) for on, without in pairs)
    return figures


def thrift(runs):
    loads = {f"{count:,} outstanding": ["--outstanding", count] for count in (1, 64, 1024)}
    return gain(runs, "--no-thrift", {**loads, "5 replicas": ["--replicas", 5], "3-az": ["--network", "3-az", "--rate", 2000]})


def relays(runs):
    loads = {"gigabit": [], "gigabit, 1 KiB": ["--payload", 1024], "gigabit, 5 replicas": ["--replicas", 5], "gigabit, 9 replicas": ["--replicas", 9]}
    return gain(runs, "--no-relays", {name: ["--network", "gigabit", *flags] for name, flags in loads.items()})


def always_relay(runs):
    """What relays cost where no interface is full, and what they save the leader."""
    figures = {}
    for replicas in (3, 9):
        ways = [["--replicas", replicas, *flag] for flag in (["--always-relay"], [])]
        always, usual = runs.in_turns([functools.partial(runs.run, flags, seconds=2, warmup=1) for flags in ways])
        for figure in (throughput, p50, cpu):
            figures[f"{replicas} replicas: {figure.__name__}"] = summary(ratios(always, usual, figure))
        always, usual = runs.in_turns([functools.partial(leader_cpu, runs, flags) for flags in ways])
        figures[f"{replicas} replicas: leader CPU per command"] = summary(ratios(always, usual, float))
    return figures


def gathering(runs):
    loads = {"1,024 outstanding": [], "ethernet": ["--network", "ethernet"], "256 connections": own_connections(256, 256)}
    loads["replicated, 256 outstanding"] = ["--durability", "replicated", "--outstanding", 256]
    return gain(runs, "--no-gathering", {**loads, "400,000/s": ["--rate", 400_000], "2,000/s of 16 KiB": ["--rate", 2_000, "--payload", 16_384]})


def polling(runs):
    """What it gains and costs if replicas don't sleep under load. Those of raft-rs can do the same, so each counts with its faster way."""
    loads = {f"{outstanding:,}": ["--outstanding", outstanding] for outstanding in (1, 64, 1024, 16384)}
    loads["ethernet"] = ["--outstanding", 1024, "--network", "ethernet"]
    figures = {}
    for name, load in loads.items():
        subjects = {"Synod": SYNOD, "TCP": TCP, **({"TLS": TLS} if name == "ethernet" else {})}
        ways = [(subject, flags) for subject in subjects.values() for flags in ([*load, "--busy-poll"], load)]
        found = runs.in_turns([functools.partial(runs.run, flags, subject, seconds=2, warmup=1) for subject, flags in ways])
        both = dict(zip(subjects, zip(found[::2], found[1::2])))
        for who, (awake, sleeping) in both.items():
            figures[f"{name}, {who}: throughput / sleeping"] = summary(ratios(awake, sleeping, throughput))
        figures[f"{name}, Synod: cpu / sleeping"] = summary(ratios(*both["Synod"], cpu))
        faster = {who: max(pair, key=lambda results: median(results, throughput)) for who, pair in both.items()}
        synod = faster.pop("Synod")
        for who, results in faster.items():
            figures[f"{name}: throughput / {who}, faster ways"] = summary(ratios(synod, results, throughput))
    return figures


# Name, what it is, minutes, and how it is measured.
ROWS = [
    ("ethernet-128", "ethernet (MTU 1500), 128 B, 1,024 outstanding", 13, ethernet(128, {"tcp": 1.1, "tls": 1.3})),
    ("ethernet-1k", "ethernet (MTU 1500), 1 KiB, 1,024 outstanding", 19, ethernet(1024, {"tcp": 0.85, "tls": 1.05})),
    ("loopback-64", "loopback, 128 B, 64 outstanding", 5, loopback(64, 1.4, 3.5)),
    ("loopback-1024", "loopback, 128 B, 1,024 outstanding", 7, loopback(1024, 1.35, 0.75)),
    ("loopback-16384", "loopback, 128 B, 16,384 outstanding", 11, loopback(16384, 1.25, 0.5)),
    ("without-quic", "loopback, the same engine over plaintext TCP", 4, without_quic),
    ("bound", "loopback, a protocol that costs nothing", 10, bound),
    ("disk", "the disk by itself, with the bytes of three replicas", 8, disk),
    ("first-write", "the disk by itself, by how its files were filled", 1, first_write),
    ("writers", "a thread that writes the log, and longer time slices", 14, writers),
    ("thrift", "with thrift, divided by without", 5, thrift),
    ("relays", "with relays, divided by without", 5, relays),
    ("always-relay", "loopback, with --always-relay, divided by without", 7, always_relay),
    ("gathering", "with gathering, divided by without", 8, gathering),
    ("polling", "replicas that poll under load, and those of raft-rs", 12, polling),
    ("lone", "loopback, 128 B, one outstanding", 3, lone),
    ("open-loop", "loopback, 400,000 commands/s", 1, open_loop),
    ("rates", "loopback, open loops with and without gathering, and raft-rs", 8, rates),
    ("lingering", "loopback, 400,000 commands/s, batches that linger", 3, lingering),
    ("slots", "loopback, what a slot costs", 3, slots),
    ("link-reference", "CPU time, against the commit that set the targets", 11, link_reference),
    ("nine", "loopback, 1,024 outstanding, more replicas", 3, nine_replicas),
    ("steady", "loopback, ten minutes at half the peak", 13, steady),
    ("steady-linger", "loopback, the same with --linger 1000", 13, steady_lingering),
    ("beginning", "loopback, the first ten seconds at half the peak", 6, beginning),
    ("allocator", "loopback, free memory is kept, or returned", 5, allocator),
    ("freed-memory", "loopback, a program that has 3 GiB of memory ends", 13, freed_memory),
    ("kills", "loopback, SIGKILL of the leader, default timers", 3, kills),
    ("kills-at-peak", "loopback, the same with 16,384 outstanding", 3, lambda runs: kills(runs, ("--outstanding", 16384))),
    ("gaps", "loopback, larger clusters and two ends at once", 6, gaps),
    ("waiting-client", "two of five replicas die while a client waits", 4, waiting_client),
    ("absent", "loopback, a follower stays down", 4, absent_follower),
    ("follower-reads", "loopback, reads at followers while replicas leave", 1, follower_reads),
    ("second-kill", "loopback, two kills at the peak, a state of 100 MB", 8, second_kill),
    ("handovers", "loopback, leaders that hand over, 1,000 commands/s", 2, handovers),
    ("calm", "loopback, no reason to elect anybody", 14, calm),
    ("reads", "loopback, reads without the log", 6, reads),
    ("reads-kill", "loopback, reads after SIGKILL of the leader, with leases", 1, reads_after_kill),
    ("replaced", "loopback, all replicas are replaced at half the peak", 5, replaced),
    ("clients", "loopback, clients with their own connections", 3, many_clients),
    ("sessions", "loopback, clients that share connections", 3, lambda runs: many_clients(runs, shared_connections)),
    ("reference", "loopback, against the commit that set the targets", 8, clients_reference),
    ("crowd", "loopback, 10,000 clients, 20,000 commands/s", 4, crowd),
    ("crowd-failover", "loopback, the leader of 10,000 connections dies", 3, crowd_failover),
    ("overload", "loopback, 64 clients want twice what the leader takes in", 1, overload),
    ("idle", "loopback, 10,000 idle connections", 2, idle),
    ("probes", "loopback, probes of the packet size", 2, probes),
    ("greedy", "loopback, one heavy client beside lone ones", 1, greedy),
    ("bad-clients", "loopback, clients that misbehave", 7, bad_clients),
    ("bad-at-peak", "loopback, clients that misbehave, at full load", 2, bad_clients_at_peak),
    ("storm-onset", "loopback, the first seconds of a storm", 1, storm_onset),
    ("held", "loopback, 10,000 connections for ten minutes", 11, held),
    ("returns", "loopback, hundreds of clients come back at once", 10, returns),
    ("narrow", "narrow (10 Mbit/s), three times the capacity", 2, narrow),
    ("narrow-clients", "clients behind narrow links", 22, narrow_clients),
    ("interfaces", "gigabit, more to send than the leader's interface carries", 5, full_interfaces),
    ("second-interface", "ethernet, one follower is behind an interface of 400 Mbit/s", 5, second_interface),
    ("paths", "reordering, short queues, losses and bursts", 26, paths),
    ("random-paths", "random networks and loads, beside raft-rs over TCP", 20, random_paths),
    ("uneven", "a far replica, longer paths and a hanging disk", 5, uneven),
    ("partial", "links that become narrow, and a deaf leader", 5, partial_failures),
    ("far-failover", "the leader dies, on long paths", 6, far_failover),
    ("far-outages", "links or the leader fail under an open load, on long paths", 5, far_outages),
    ("far-reads", "reads on long paths", 3, far_reads),
    ("far-returns", "a replica catches up over a long or narrow path", 8, far_returns),
    ("far-snapshot", "a replica fetches 410 MB of state over a long path", 5, far_snapshot),
    ("stalling-disks", "replicated writes while the disks stall", 1, stalling_disks),
    ("hard-paths", "all systems on narrow and long paths", 22, hard_paths),
    ("regions", "five regions, 1 % loss between them, 1,000 commands/s", 15, regions),
]
NAME_WIDTH = 2 + max(len(name) for name, *_ in ROWS)


def table(report):
    lines = [f"{'row':<{NAME_WIDTH}}{'figure':<42}{'value':>10}  {'range':<18}{'target':<10}"]
    for row in report["rows"]:
        for figure, known in row["figures"].items():
            verdict = {True: "", False: "MISSED", None: ""}[known.get("met")]
            if "met_by" in known:
                verdict = f"{verdict:<8}met by {known['met_by']} runs"
            spread = " to ".join(map(str, known.get("range", [])))
            lines.append(f"{row['name']:<{NAME_WIDTH}}{figure:<42}{known['value']:>10}  {spread:<18}{known.get('target', ''):<10}{verdict}".rstrip())
        lines += [f"{row['name']:<{NAME_WIDTH}}PROBLEM: {problem}" for problem in row["problems"]]
    return "\n".join(lines)


def measure(name, title, way, arguments):
    print(f"{name}: {title}", file=sys.stderr, flush=True)
    runs = Runs(arguments, arguments.stolen_max)
    figures = way(runs)
    if runs.stolen:
        # A busy host can hide a miss as well as cause one.
        figures["cores that the hypervisor took"] = summary(runs.stolen)
    for system, files in runs.new_files.items():
        # They slow a run down.
        if any(files):
            figures[f"unprepared log files of {system}"] = summary(files)
    if runs.discarded:
        figures["disturbed runs that were repeated"] = {"value": runs.discarded}
    last = runs.last
    return {
        "name": name,
        "title": title,
        "figures": figures,
        "problems": runs.failures,
        "network": last["network"].replace(f"{runs.arguments.out}/", ""),
        "durability": last["durability"],
        "machine": last["machine"],
        "commit": last["commit"],
    }


def with_row(rows, row):
    """It replaces an earlier one of its name, and those of other builds or machines."""
    order = [known[0] for known in ROWS]
    same = [known for known in rows if known["name"] in set(order) - {row["name"]} and known["machine"] == row["machine"]]
    return sorted([*same, row], key=lambda known: order.index(known["name"]))


def chosen(only):
    known = [row[0] for row in ROWS]
    wanted = only.split(",") if only else known
    wanted = [row for name in wanted for row in (LINK if name == "link" else [name])]
    unknown = [name for name in wanted if name not in known]
    if unknown:
        raise SystemExit(f"--only: there is no row {unknown[0]}; the rows are {', '.join(known)}")
    return [row for row in ROWS if row[0] in wanted]


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", metavar="ROWS", help="rows to measure, separated by commas; `link` stands for those of docs/targets.md")
    parser.add_argument("--list", action="store_true", help="list the rows and end")
    parser.add_argument("--repeat", type=int, default=5, help="interleaved runs of each system [default: 5]")
    repeats = "repeat a run for a while if a hypervisor took more from it, such as 0.02 [default: every run counts]"
    parser.add_argument("--stolen-max", metavar="CORES", type=float, default=float("inf"), help=repeats)
    parser.add_argument("--synod", default="target/release/synod", help="the program to measure [default: target/release/synod]")
    parser.add_argument("--programs", help="folder with the baselines [default: they are built]")
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path("results/targets"), help="[default: results/targets]")
    parser.add_argument("--data", help="folder for the data of the replicas, on a real disk")
    return parser.parse_args()


def main():
    arguments = parse()
    rows = chosen(arguments.only)
    if arguments.list:
        print("\n".join(f"{name:<{NAME_WIDTH}}{title:<52}{minutes:>3} min" for name, title, minutes, _ in rows))
        return 0
    if not shutil.which(arguments.synod):
        raise SystemExit(f"{arguments.synod} is missing: run `cargo build --release`, or name the program with --synod")
    arguments.out.mkdir(parents=True, exist_ok=True)
    path = arguments.out / "targets.json"
    report = json.loads(path.read_text()) if path.exists() else {"schema_version": 1, "rows": []}
    unfinished = report.setdefault("unfinished", {})
    for name, title, _, way in rows:
        # Whatever becomes of this attempt, it takes the place of an earlier one.
        unfinished.pop(name, None)
        report["rows"] = [row for row in report["rows"] if row["name"] != name]
        try:
            report["rows"] = with_row(report["rows"], measure(name, title, way, arguments))
        except (SystemExit, Exception) as error:
            # Nobody watches for hours, and the other rows may well work.
            unfinished[name] = str(error).strip() if isinstance(error, SystemExit) else repr(error)
            print(f"{name} is left out: {error}", file=sys.stderr, flush=True)
        path.write_text(json.dumps(report, indent=2) + "\n")
    if report["rows"]:
        machine = report["rows"][0]["machine"]
        print(f"{machine['cores']} x {machine['cpu']}, kernel {machine['kernel']}, commit {machine['commit']}; {path}\n\n{table(report)}")
    for name, reason in unfinished.items():
        print(f"{name:<{NAME_WIDTH}}UNFINISHED: {reason}")
    figures = [known for row in report["rows"] for known in row["figures"].values()]
    failed = any(known.get("met") is False for known in figures) or any(row["problems"] for row in report["rows"])
    return int(failed or bool(unfinished))


if __name__ == "__main__":
    sys.exit(main())
