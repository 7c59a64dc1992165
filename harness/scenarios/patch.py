#!/usr/bin/env python3
"""Measures your patch of a baseline beside the baseline as it is, and beside Synod.

    cargo build --release
    git diff > better.patch && git stash                  # or a patch from anybody else
    harness/scenarios/patch.py better.patch raft-rs
    harness/scenarios/patch.py better.patch openraft --repeat 10 -- --outstanding 64

The patch is applied to a copy of the last commit, and your files stay as they are. All three take turns on an emulated Ethernet,
with the same checks; flags after `--` are those of `synod run`. `synod diff` then says what the patch has changed and how certain
that is, and `synod report` sets the patched baseline beside Synod. Needs Python 3.8, git and cargo, and protoc for etcd. Exit code 1: a run failed.
"""

import argparse
import pathlib
import subprocess
import sys
import time

sys.dont_write_bytecode = True
import clones

TOP = pathlib.Path(__file__).resolve().parents[2]
LIBRARIES = ("raft-rs", "openraft", "omnipaxos")
SERVERS = ("etcd", "etcd-tuned", "etcd-batched", "zookeeper", "nats", "nats-default", "redis")


def must(*command, **options):
    done = subprocess.run(list(map(str, command)), env=clones.environment(), **options)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(map(str, command))} failed")


def build(checkout, system):
    """Returns the program. It is not built where `synod` builds the baselines, so that no patched one is ever taken for them."""
    package = "synod-external" if system in SERVERS else f"synod-baseline-{system}"
    target = TOP / "target/patch"
    # Only the client of etcd needs protoc.
    features = ["--no-default-features"] if system in SERVERS and not system.startswith("etcd") else []
    must("cargo", "build", "--release", "--package", package, *features, "--target-dir", target, cwd=checkout / "harness/baselines")
    return target / "release" / ("external" if system in SERVERS else package)


def programs(arguments):
    """A folder with the program of each version."""
    checkout = arguments.out / "checkout"
    must("git", "clone", "--quiet", "--shared", TOP, checkout)
    folders = {}
    for version in ("unpatched", "patched"):
        if version == "patched":
            must("git", "apply", arguments.patch.resolve(), cwd=checkout)
        folders[version] = arguments.out / "programs" / version
        folders[version].mkdir(parents=True)
        must("cp", build(checkout, arguments.system), folders[version])
    return folders


def measure(arguments, flags, folders):
    """Returns how many runs failed."""
    transport = [] if arguments.system in SERVERS else ["--transport", arguments.transport]
    rival = ["--system", arguments.system, *transport]
    turns = [("synod", "patched", [])] + [(name, name, [*rival, "--programs", folder]) for name, folder in folders.items()]
    network = [] if any(flag.partition("=")[0] == "--network" for flag in flags) else ["--network", "ethernet"]
    failed = 0
    for nth in range(arguments.repeat):
        for name, folder, own in turns[nth % 3 :] + turns[: nth % 3]:
            print(f"round {nth + 1} of {arguments.repeat}: {name}", file=sys.stderr, flush=True)
            command = [arguments.synod, "run", *own, *network, *flags, "--out", arguments.out / folder, "--name", f"{name}-{nth + 1}"]
            done = subprocess.run(list(map(str, command)), capture_output=True, text=True)
            if done.returncode == 2:
                raise SystemExit(done.stderr.strip())
            failed += done.returncode != 0
    return failed


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("patch", type=pathlib.Path, help="as `git diff` writes it")
    parser.add_argument("system", choices=LIBRARIES + SERVERS)
    parser.add_argument("--transport", choices=("tls", "tcp", "quic"), default="tls", help="of a library [default: tls]")
    parser.add_argument("--repeat", type=int, default=5, help="runs of each [default: 5]")
    parser.add_argument("--synod", default=TOP / "target/release/synod", help="[default: target/release/synod]")
    parser.add_argument("--out", type=pathlib.Path, default=pathlib.Path(time.strftime("results/patch-%Y%m%d-%H%M%S")))
    words = sys.argv[1:]
    end = words.index("--") if "--" in words else len(words)
    return parser.parse_args(words[:end]), words[end + 1 :]


def main():
    arguments, flags = parse()
    for path, remedy in ((arguments.patch, "`git diff` writes one"), (pathlib.Path(arguments.synod), "run `cargo build --release`")):
        if not path.is_file():
            raise SystemExit(f"{path}: there is no such file; {remedy}")
    arguments.out = arguments.out.resolve()
    failed = measure(arguments, flags, programs(arguments))
    must(arguments.synod, "diff", arguments.out / "unpatched", arguments.out / "patched")
    must(arguments.synod, "report", arguments.out / "patched")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
