#!/usr/bin/env python3
"""What a loaded cluster makes of things that happen to real networks, and that `synod run --fault` does not have.

    harness/scenarios/events.py target/release/synod                                        # all events: three minutes
    harness/scenarios/events.py ./synod-before target/release/synod --only outage --repeat 20  # two builds take turns

Three durable replicas and their load each have a network namespace with an MTU of 1,500, on one bridge. The load is an open loop of 2,000
commands of 1 KiB a second. Each run is printed as a line of JSON. It needs root, unshare, ip, nft, ethtool and conntrack.
Exit code 1: a command has failed, or a replica has ended.
"""

import argparse
import collections
import contextlib
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
from by_hand import REPLICAS, configure, start
from endings import clean_up_on_signals

CLIENT = REPLICAS + 1
HOSTS = range(1, CLIENT + 1)
# Set once this script has namespaces of its own.
INSIDE = "SYNOD_EVENTS_INSIDE"


def rule(hook, words, kind="filter"):
    return f"nft 'add table ip t; add chain ip t c {{ type {kind} hook {hook} priority 0; }}; add rule ip t c meta l4proto udp {words}'"


NO_RULES = "nft delete table ip t"
DROP_ECN = rule("input", "ip ecn != not-ect drop")
# The kernel passes a train whatever the MTU is, so it has to be divided first.
NO_TRAINS = "ethtool -K e0 tx-udp-segmentation off"

# `begin` runs on the hosts of `who` under load, and `end` a second later. `before` runs on them before anything starts. % is a host's number.
Event = collections.namedtuple("Event", "who begin end before", defaults=[":", ":"])
EVENTS = {
    "outage": Event("all", "ip link set e0 down", "ip link set e0 up"),
    "leader-down": Event("leader", "ip link set e0 down", "ip link set e0 up"),
    "no-address": Event("all", "ip address del 10.0.0.%/24 dev e0", "ip address add 10.0.0.%/24 dev e0"),
    "new-address": Event("client", "ip address flush dev e0; ip address add 10.0.0.99/24 dev e0"),
    "black-hole": Event("all", "ip route add blackhole 10.0.0.0/25", "ip route del blackhole 10.0.0.0/25"),
    "prohibited": Event("all", "ip route add prohibit 10.0.0.0/25", "ip route del prohibit 10.0.0.0/25"),
    "rejected": Event("all", rule("input", "reject"), NO_RULES),
    "rejected-on-output": Event("all", rule("output", "reject"), NO_RULES),
    "lower-mtu": Event("leader", "ip link set e0 mtu 1280"),
    "silent-mtu": Event("all", rule("input", "ip length gt 1300 drop"), before=NO_TRAINS),
    "no-checksums": Event("all", "ethtool -K e0 tx off"),
    "corrupted": Event("all", rule("input", "numgen random mod 100 lt 2 @th,256,8 set 0x55")),
    "nat-forgets": Event("client", "conntrack -F", "conntrack -F", rule("postrouting", "masquerade fully-random", "nat")),
    "firewall-forgets": Event("client", "conntrack -F", "conntrack -F", rule("input", "ct state new drop")),
    "ecn-marked": Event("all", rule("output", "ip ecn != not-ect ip ecn set ce")),
    "ecn-erased": Event("all", rule("output", "ip ecn set not-ect")),
    "ecn-dropped": Event("all", DROP_ECN),
    "ecn-always-dropped": Event("all", ":", before=DROP_ECN),
}


def on(host, *command):
    return ["ip", "netns", "exec", f"host{host}", *map(str, command)]


def shell(commands, host=None):
    """Runs them on this host, or beside the bridge, and returns what they print."""
    command = ["sh", "-ec", commands.replace("%", str(host))]
    ended = subprocess.run(on(host, *command) if host else command, capture_output=True, text=True, check=False)
    if ended.returncode:
        raise SystemExit(f"`{command[-1]}` has failed: {ended.stderr.strip()}")
    return ended.stdout


def make_hosts(stack):
    shell("ip link add switch up type bridge")
    stack.callback(shell, "ip link del switch")
    for host in HOSTS:
        shell(f"ip netns add host{host}; ip link add port{host} up master switch type veth peer name e0 netns host{host}")
        stack.callback(shell, f"ip link del port{host}; ip netns del host{host}")
        shell("ip address add 10.0.0.%/24 dev e0; ip link set e0 up", host)


def measure(synod, event, data, stack):
    """One run. `stack` ends its processes, and removes its hosts and its folder."""
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=data))).absolute()
    log, client = stack.enter_context(open(folder / "log", "w")), folder / "client.toml"
    configure(synod, folder, [7000] * REPLICAS, lambda number: f"10.0.0.{number}")
    make_hosts(stack)

    def do(commands):
        for host in {"all": HOSTS, "client": [CLIENT], "leader": leaders}[event.who]:
            shell(commands, host)

    def keep(process):
        stack.enter_context(process)
        stack.callback(process.kill)
        return process

    leaders = []
    do(event.before)
    replicas = [keep(start(on(host, synod, "replica", "--config", folder / f"replica-{host}.toml", "--init"), log)) for host in HOSTS[:REPLICAS]]
    flags = ["--rate=2000", "--payload=1024", "--warmup=1", "--seconds=5", "--deadline-ms=5000", "--json", f"--out={folder}"]
    load = keep(subprocess.Popen(on(CLIENT, synod, "load", f"synod://{client}", *flags), stdout=subprocess.PIPE, stderr=log, text=True))
    time.sleep(3)
    if event.who == "leader":
        status = shell(f"'{synod}' admin --config '{client}' status", CLIENT)
        leaders = [int(line.split()[0]) for line in status.splitlines() if " leader " in line]
        if not leaders:
            return {"ok": False, "problem": "no replica led when the event was due"}
    do(event.begin)
    time.sleep(1)
    do(event.end)
    printed = load.communicate()[0]
    if not printed:
        return {"ok": False, "problem": (folder / "log").read_text().splitlines()[-1]}
    result, ended = json.loads(printed), sum(replica.poll() is not None for replica in replicas)
    figures = {"failed": result["failed"], "longest_ms": round(result["latency_us"]["max"] / 1000), "replicas_ended": ended}
    return {"ok": not result["failed"] and not ended, **figures, "commit": result["commit"]}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs="+", type=os.path.abspath, help="one or more binaries of synod")
    parser.add_argument("--only", action="append", choices=EVENTS, metavar="EVENT", help=f"may be repeated: {', '.join(EVENTS)}")
    parser.add_argument("--repeat", type=int, default=1, help="rounds (default: 1)")
    parser.add_argument("--data", default="results", help="a folder on a real disk (default: results)")
    arguments = parser.parse_args()
    for build in arguments.builds:
        if not os.access(build, os.X_OK):
            parser.error(f"{build} is no program: make it with `cargo build --release`")
    if not os.path.isdir(arguments.data):
        parser.error(f"{arguments.data} is no folder: make it, or give another one with --data")
    if os.geteuid() != 0:
        parser.error("run it as root: only root may have nft change packets")
    if INSIDE not in os.environ:
        os.execvpe("unshare", ["unshare", "--mount", "--net", sys.executable, *sys.argv], {**os.environ, INSIDE: "1"})
    # The names of the hosts must not appear on the machine itself.
    shell("mount -t tmpfs tmpfs /run")
    clean_up_on_signals()
    all_ok = True
    for name in (arguments.only or list(EVENTS)) * arguments.repeat:
        for synod in arguments.builds:
            with contextlib.ExitStack() as stack:
                found = measure(synod, EVENTS[name], arguments.data, stack)
            print(json.dumps({"event": name, **found}), flush=True)
            all_ok &= found["ok"]
    return 0 if all_ok else 1


if __name__ == "__main__":
    sys.exit(main())
