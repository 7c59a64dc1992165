#!/usr/bin/env python3
"""How long it takes to add a fourth replica to a cluster with a large state under full load.

    harness/scenarios/joining.py target/release/synod                 # three rounds: five minutes
    harness/scenarios/joining.py ./synod-before target/release/synod  # two builds take turns

The state has --keys values of 64 bytes, and the 100,000 of 1 KiB that the load overwrites with 4,096 outstanding commands. The time ends when
`synod admin add` has succeeded. Each run is printed as a line of JSON. By default it needs 5 GB of memory and 40 GB in --data.
"""

import argparse
import contextlib
import json
import pathlib
import socket
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
from by_hand import REPLICAS, configure, free_ports, start
from endings import clean_up_on_signals

NEW = REPLICAS + 1
KEYS_IN_A_COMMAND = 1_000
# By then the logs have been trimmed, so the new replica needs a snapshot.
LOADED_S = 20
ENDING_S = 60


def fill(port, keys):
    """Writes the keys through the gateway."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as gateway, gateway.makefile("rb") as replies:
        for first in range(0, keys, KEYS_IN_A_COMMAND):
            pairs = (b"$12\r\nk%011d\r\n$64\r\n%064d\r\n" % (key, key) for key in range(first, first + KEYS_IN_A_COMMAND))
            gateway.sendall(b"*%d\r\n$4\r\nMSET\r\n" % (1 + 2 * KEYS_IN_A_COMMAND) + b"".join(pairs))
            reply = replies.readline()
            if reply != b"+OK\r\n":
                raise SystemExit(f"the gateway answered {reply!r}")


def measure(synod, arguments, stack):
    """One run. `stack` ends its processes and removes its folder."""
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(dir=arguments.data))).absolute()
    log, client = stack.enter_context(open(folder / "log", "w")), folder / "client.toml"
    *ports, gateway = free_ports(NEW + 1)
    configure(synod, folder, ports)

    def keep(process):
        stack.enter_context(process)
        stack.callback(process.terminate)
        return process

    def start_replica(number):
        keep(start([synod, "replica", "--config", folder / f"replica-{number}.toml", "--init"], log))

    for number in range(1, NEW):
        start_replica(number)
    keep(start([synod, "gateway", "--config", client, "--listen", f"127.0.0.1:{gateway}"], log))
    fill(gateway, arguments.keys)
    flags = ["--reads=0", "--payload=1024", "--outstanding=4096", f"--seconds={2 * LOADED_S + arguments.wait}", f"--out={folder}", "--json"]
    load = keep(subprocess.Popen([synod, "load", f"synod://{client}", *flags], stdout=subprocess.PIPE, stderr=log, text=True))
    time.sleep(LOADED_S)
    began, admin = time.monotonic(), [synod, "admin", "--config", client]
    start_replica(NEW)
    added = subprocess.run([*admin, "add", str(NEW), f"--wait={arguments.wait}"], capture_output=True, text=True)
    seconds = round(time.monotonic() - began, 1) if added.returncode == 0 else None
    if seconds is None:
        print(added.stderr.splitlines()[-1], file=sys.stderr)
    if load.poll() is not None:
        raise SystemExit(f"{(folder / 'log').read_text()}\nthe load has ended too early")
    # A command that fails ends only its own client, and the others are a lighter load.
    load.terminate()
    loaded = json.loads(load.communicate(timeout=ENDING_S)[0])
    if loaded["failed"]:
        raise SystemExit(f"{loaded['failed']} commands have failed, so the load was not full")
    status = subprocess.check_output([*admin, f"--replica={NEW}=127.0.0.1:{ports[-1]}", "status", "--metrics"], text=True)
    metrics = dict(line.split()[2:4] for line in status.splitlines())
    counters = {name: int(metrics[name]) for name in ("downloads_begun", "longest_turn_us")}
    return {"seconds": seconds, "throughput_per_s": round(loaded["throughput_per_s"]), **counters}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", type=pathlib.Path, nargs="+", metavar="SYNOD")
    parser.add_argument("--data", type=pathlib.Path, default="results", help="folder for what is written, on a disk [default: %(default)s]")
    parser.add_argument("--keys", type=int, default=5_000_000, help="[default: %(default)s]")
    parser.add_argument("--wait", type=int, default=180, help="seconds after which a run is given up, and its time is null [default: %(default)s]")
    parser.add_argument("--rounds", type=int, default=3, help="[default: %(default)s]")
    arguments = parser.parse_args()
    for build in arguments.builds:
        if not build.is_file():
            parser.error(f"{build} does not exist: `cargo build --release` makes target/release/synod")
    clean_up_on_signals()
    arguments.data.mkdir(parents=True, exist_ok=True)
    for nth in range(1, arguments.rounds + 1):
        for synod in (build.absolute() for build in arguments.builds):
            version = subprocess.check_output([synod, "--version"], text=True).strip()
            print(f"round {nth} of {arguments.rounds}: {version}", file=sys.stderr)
            with contextlib.ExitStack() as stack:
                print(json.dumps({"build": version, "keys": arguments.keys, **measure(synod, arguments, stack)}), flush=True)


if __name__ == "__main__":
    main()
