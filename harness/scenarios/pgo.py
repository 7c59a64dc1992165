#!/usr/bin/env python3
"""Builds synod and baselines with profile-guided optimisation (PGO).

    rustup component add llvm-tools
    harness/scenarios/pgo.py                    # synod alone: a quarter of an hour on two cores
    harness/scenarios/pgo.py raft-rs            # with this baseline: ten minutes more
    target/pgo/synod compare --systems synod,raft-rs --programs target/pgo

Each program is built with counters, runs the same short loads, and is built again with what they have counted. The results replace
those in target/pgo, and their commit ends in "+pgo". Servers such as etcd are measured as they are installed: leave --programs
out for them. Needs Python 3.8 and cargo. Exit code 1: a step failed.
"""

import argparse
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

TOP = pathlib.Path(__file__).resolve().parents[2]
OUT = TOP / "target/pgo"
# The last one is Synod's engine over TCP.
BASELINES = ("raft-rs", "openraft", "omnipaxos", "synod")
# Code that none of these reaches is optimised for size, so they cover all that is usually measured.
LOADS = (
    "--outstanding 1",
    "--outstanding 64",
    "--outstanding 4096",
    "--rate 5000",
    "--clients 256 --connections 256 --outstanding 256",
    "--clients 256 --outstanding 256 --state-machine kv --payload 100 --reads 0.5",
)
ETHERNET = "--network ethernet --payload 1024"


def output(*command, **options):
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, text=True, cwd=TOP, **options)
    if done.returncode != 0:
        raise SystemExit(f"{done.stderr or ''}{done.stdout}{' '.join(map(str, command))} failed")
    return done.stdout.strip()


def build(baselines, flag):
    """Returns the programs. Naming the target keeps the flag away from build scripts and macros."""
    host = output("rustc", "--print", "host-tuple")
    command = ["cargo", "build", "--release", "--locked", "--target", host, "--target-dir", OUT / "build"]
    command += ["--config", f"build.rustflags={json.dumps([flag])}"]
    output(*command)
    packages = [f"synod-baseline-{system}" for system in baselines]
    if packages:
        output(*command, "--manifest-path", "harness/baselines/Cargo.toml", *(f"--package={name}" for name in packages))
    return [OUT / "build" / host / "release" / name for name in ("synod", *packages)]


def possible_loads():
    if shutil.which("unshare") and subprocess.run(["unshare", "--map-root-user", "--net", "true"]).returncode == 0:
        return (*LOADS, ETHERNET)
    print("warning: no network namespace can be made here, so no program is trained with small packets", file=sys.stderr)
    return LOADS


def train(subjects, loads, programs, profdata):
    """Runs the loads, and returns one profile for all programs, since the clients of a baseline are part of synod."""
    with tempfile.TemporaryDirectory(dir=OUT) as scratch:
        scratch = pathlib.Path(scratch)
        environment = {**os.environ, "LLVM_PROFILE_FILE": str(scratch / "%m.profraw")}
        for system, transport in subjects:
            for load in loads:
                print(f"training {system} over {transport}: {load}", file=sys.stderr, flush=True)
                subject = ["--system", system, "--transport", transport, "--programs", programs]
                if system == "omnipaxos" and "--reads" in load:
                    subject += ["--consistency", "log"]
                rest = ["--seconds", 2, "--warmup", 1, "--out", scratch, "--data", scratch / "data"]
                output(programs / "synod", "run", *subject, *load.split(), *rest, env=environment, stderr=subprocess.PIPE)
        merged = scratch / "merged"
        output(profdata, "merge", "--output", merged, *scratch.glob("*.profraw"))
        # Cargo builds everything again only if the profile has a new name.
        return merged.replace(OUT / "build" / f"{hashlib.sha256(merged.read_bytes()).hexdigest()[:16]}.profdata")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("baselines", nargs="*", metavar="BASELINE", help=f"any of {', '.join(BASELINES)}")
    baselines = parser.parse_args().baselines
    if unknown := set(baselines) - set(BASELINES):
        parser.error(f"there is no baseline {min(unknown)}; known are {', '.join(BASELINES)}")
    if overriding := {"RUSTFLAGS", "CARGO_ENCODED_RUSTFLAGS"} & os.environ.keys():
        parser.error(f"{min(overriding)} would replace the flags of this script: unset it, and put your flags in .cargo/config.toml")
    profdata = pathlib.Path(output("rustc", "--print", "target-libdir")).parent / "bin/llvm-profdata"
    if not profdata.is_file():
        parser.error(f"{profdata} is missing: run `rustup component add llvm-tools`")
    subjects = {("synod", "quic"), *((system, transport) for system in baselines for transport in ("tcp", "tls", "quic"))}
    profile = train(sorted(subjects), possible_loads(), build(baselines, "-Cprofile-generate")[0].parent, profdata)
    programs = build(baselines, f"-Cprofile-use={profile}")
    # The clients of an earlier call's baselines may not have been trained this time.
    for system in BASELINES:
        (OUT / f"synod-baseline-{system}").unlink(missing_ok=True)
    for program in programs:
        print(shutil.copy(program, OUT))


if __name__ == "__main__":
    main()
