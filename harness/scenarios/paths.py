"""The row of targets.py about awkward paths and uneven loads, where the kernel's TCP has had decades to learn."""

import pathlib

from runs import SYNOD, TCP, p50, p99, ratios, summary, throughput

FULL = ["--outstanding", 4096]
BURSTS = ["--payload", 200_000, "--rate", 4, "--clients", 1]
# A name, the network, the load, and what is compared. Delays are one way.
CASES = [
    ("1 % reordered", "all = { delay_ms = 5, reorder_percent = 1 }", FULL, throughput),
    ("a queue of 2 ms", "all = { delay_ms = 5, mbit_per_s = 200, queue_ms = 2 }", FULL, throughput),
    ("3 % lost", "all = { delay_ms = 5, loss_percent = 3 }", FULL, throughput),
    ("1 % lost, one command", "all = { loss_percent = 1 }", ["--outstanding", 1], p99),
    ("bursts, far replicas", "all = { delay_ms = 10 }", BURSTS, p50),
    ("bursts, far client", "clients = { delay_ms = 5 }", BURSTS, p50),
    ("a surge", "all = { delay_ms = 10 }", ["--rate", 5000, "--surge", "30x@1s+1s"], p99),
]


def paths(runs):
    control = pathlib.Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    figures = {"congestion control of TCP": {"value": control}}
    file = runs.arguments.out / "path.toml"
    for name, network, load, figure in CASES:
        file.write_text(f"{network}\n")
        synod, tcp = runs.several(["--network", file, *load], (SYNOD, TCP), seconds=4, warmup=1)
        figures[f"{name}: {figure.__name__} / TCP"] = summary(ratios(synod, tcp, figure))
    return figures
