#!/usr/bin/env python3
"""Tests what the scenarios make of results, without running a cluster. Needs Python 3.8 and nothing else.

    harness/scenarios/tests.py
"""

import argparse
import contextlib
import functools
import io
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

sys.dont_write_bytecode = True
import by_hand
import clients
import far
import pairs
import patch
import reference
import runs
import targets
from runs import SYNOD, TCP

HERE = pathlib.Path(__file__).resolve().parent
RECORDED = json.loads((HERE.parent / "tests" / "results" / "peak" / "result.json").read_text())


class MadeUpRuns(runs.Runs):
    """Each result is a recorded one, with the changes that `answer` returns for the flags of its command."""

    def __init__(self, answer, repeat=3, **limits):
        super().__init__(argparse.Namespace(repeat=repeat, programs=None), **limits)
        self.answer, self.asked = answer, []

    def call(self, command, seconds):
        flags = {**dict(zip(command[1::2], command[2::2])), "--seconds": seconds}
        self.asked.append(flags)
        return {**RECORDED, "system": flags["--system"], "seconds": seconds, "replica_counters": {}, **self.answer(flags)}

    def values_of(self, flag):
        return [flags[flag] for flags in self.asked]


def outgrowing(system, seconds):
    """That system makes new files in runs of at least that length."""

    def answer(flags):
        has_outgrown = flags["--system"] == system and flags["--seconds"] >= seconds
        return {"replica_counters": {"wal_segments_created": 3 if has_outgrown else 0}}

    return answer


class Running(unittest.TestCase):
    def test_each_round_begins_with_another_system(self):
        made_up = MadeUpRuns(lambda _: {})
        synod, tcp = made_up.several([], (SYNOD, TCP))
        self.assertEqual(made_up.values_of("--transport"), ["quic", "tcp", "tcp", "quic", "quic", "tcp"])
        self.assertEqual([result["system"] for result in synod + tcp], 3 * ["synod"] + 3 * ["raft-rs"])

    def test_the_least_disturbed_attempt_counts_whatever_its_figures_and_no_problem_is_forgotten(self):
        attempts = [
            {"machine_use": {"stolen_cores": 0.5}, "throughput_per_s": 9, "problems": ["one was lost"]},
            {"machine_use": {"stolen_cores": 0.01}, "throughput_per_s": 1},
        ]
        made_up = MadeUpRuns(lambda _: attempts.pop(0), stolen_max=0.02)
        self.assertEqual(runs.throughput(made_up.run([])), 1)
        self.assertEqual((made_up.discarded, made_up.failures), (1, [f"synod in {RECORDED['name']}: one was lost"]))

    def test_only_a_later_rate_is_excused(self):
        made_up = MadeUpRuns(lambda _: {"problems": ["the rate was not held", "one was lost"]})
        made_up.run([])
        made_up.run([])
        made_up.excuse_rate(2)
        self.assertEqual([failure.partition(": ")[2] for failure in made_up.failures], ["the rate was not held", *2 * ["one was lost"]])

    def test_a_fault_without_an_effect_is_a_problem(self):
        fault = {"fault": "transfer 2", "took_effect": False, "evidence": "it was refused"}
        self.assertEqual(len(runs.problems({**RECORDED, "faults": [fault, {**fault, "took_effect": True}]})), 1)


class Libraries(unittest.TestCase):
    def row(self, answer):
        made_up = MadeUpRuns(answer)
        return made_up, targets.against_libraries(made_up, [], {"tcp": 1.25})[1]

    def test_all_get_shorter_runs_if_one_outgrows_its_files(self):
        made_up, figures = self.row(outgrowing("openraft", 5))
        self.assertEqual(made_up.values_of("--seconds"), 3 * [5] + 12 * [2])
        self.assertEqual((figures["seconds in a run"]["value"], made_up.new_files["openraft"]), (2, [0, 0, 0]))

    def test_the_files_that_even_the_shortest_runs_lack_are_reported(self):
        made_up, figures = self.row(outgrowing("openraft", 1))
        self.assertEqual((figures["seconds in a run"]["value"], made_up.new_files["openraft"]), (1, [3, 3, 3]))

    def test_no_run_is_shortened_for_the_sake_of_synod(self):
        made_up, _ = self.row(outgrowing("synod", 5))
        self.assertEqual(made_up.values_of("--seconds"), 12 * [5])

    def test_a_target_applies_to_the_fastest_one(self):
        rates = {"synod": 120, "raft-rs": 60, "openraft": 100, "omnipaxos": 80}
        _, figures = self.row(lambda flags: {"throughput_per_s": rates[flags["--system"]]})
        found = figures["commands/s / fastest over TCP"]
        self.assertEqual((found["value"], found["met"]), (1.2, False))

    def test_a_target_for_latency_does_too(self):
        medians = {"synod": 80, "raft-rs": 200, "openraft": 160, "omnipaxos": 100}
        found = targets.lone(MadeUpRuns(lambda flags: {"latency_us": {"p50": medians[flags["--system"]]}}))["p50 / fastest over TCP"]
        self.assertEqual((found["value"], found["met"]), (0.8, False))


class Figures(unittest.TestCase):
    def test_the_median_decides(self):
        self.assertEqual(runs.at_least(2, [3, 1, 2]), {"value": 2, "range": [1, 3], "target": ">= 2", "met": True, "met_by": "2 of 3"})
        self.assertFalse(runs.at_most(2, [0, 2.1, 2.1])["met"])

    def test_a_miss_is_not_rounded_away(self):
        self.assertFalse(runs.at_least(1.1, 1.0999)["met"])

    def test_the_cost_of_a_slot_is_found_again(self):
        def result(commands):
            return {"acknowledged_total": 10 * commands, "verification": {"slots": 10}, "replica_cpu_us_per_command": 0.64 + 290 / commands}

        of_slot, of_command = runs.slot_cpu([result(commands) for commands in (33, 460, 6200)])
        self.assertEqual((round(of_slot, 6), round(of_command, 6)), (290, 0.64))

    def test_pairs_are_divided_one_by_one(self):
        found = pairs.compare([1, 100], [2, 200], lambda figure: figure)
        self.assertEqual((round(found["ratio"], 6), round(found["error"], 6)), (2, 0))
        found = pairs.compare([1, 1], [2, 0.5], lambda figure: figure)
        self.assertEqual((round(found["ratio"], 6), round(found["error"], 3)), (1, 0.693))

    def test_a_table_has_the_rows_of_one_machine_in_their_order(self):
        rows = [{"name": "kills", "machine": "this"}, {"name": "calm", "machine": "other"}, {"name": "lone", "machine": "this", "is_old": True}]
        self.assertEqual(targets.with_row(rows, {"name": "lone", "machine": "this"}), [{"name": "lone", "machine": "this"}, rows[0]])


class Programs(unittest.TestCase):
    def test_the_rows_of_the_link_exist(self):
        self.assertEqual({name for name, *_ in targets.chosen("link")}, set(targets.LINK))

    def test_each_one_explains_itself(self):
        programs = [path for path in HERE.glob("*.py") if path.read_text().startswith("#!")]
        self.assertGreater(len(programs), 1)
        for program in programs:
            with self.subTest(program.name):
                done = subprocess.run([program, "--help"], capture_output=True, text=True, timeout=60)
                self.assertEqual((done.returncode, done.stderr), (0, ""))
                self.assertIn("usage", done.stdout)
                if any(f"import {module.stem}" in program.read_text() or f"from {module.stem} " in program.read_text() for module in HERE.glob("*.py")):
                    self.assertIn("sys.dont_write_bytecode = True", program.read_text(), "a cache would mark later builds as dirty")


class Faults(unittest.TestCase):
    """Each of these was wrong once."""

    def test_a_narrow_link_is_offered_three_times_its_capacity(self):
        made_up = MadeUpRuns(lambda _: {"replica_counters": {**RECORDED["replica_counters"], "heartbeats_late": 0}})
        targets.narrow(made_up)
        self.assertGreaterEqual(made_up.asked[0]["--rate"] * 1024 * 8, 3 * 10e6)

    def test_an_incomplete_run_gives_no_figure(self):
        with self.assertRaisesRegex(SystemExit, "replica 2"):
            MadeUpRuns(lambda _: {"problems": ["incomplete: replica 2 ended"]}).run([])

    def test_neither_does_the_profile_of_a_run_that_failed(self):
        failed = subprocess.CompletedProcess([], 1, stdout='{"processes": []}', stderr="7 commands were lost")
        real = runs.Runs(argparse.Namespace(data=None, out=HERE, synod="synod"))
        with mock.patch.object(subprocess, "run", return_value=failed), contextlib.redirect_stderr(io.StringIO()):
            with self.assertRaisesRegex(SystemExit, "were lost"):
                real.call(["profile"], 5)

    def test_latencies_after_an_outage_come_with_the_share_that_was_refused(self):
        made_up = MadeUpRuns(lambda _: {"offer": {"offered": 200, "refused": 50}})
        with tempfile.TemporaryDirectory() as out:
            made_up.arguments.out = pathlib.Path(out)
            figures = far.far_outages(made_up)
        self.assertEqual(figures["the leader dies: refused, %"]["value"], 25)

    def test_an_unfinished_row_is_remembered(self):
        with tempfile.TemporaryDirectory() as out, mock.patch.object(targets, "measure", side_effect=KeyError("slots")):
            for row in ("kills", "calm"):
                with mock.patch.object(sys, "argv", ["", "--only", row, "--out", out, "--synod", sys.executable]):
                    with contextlib.redirect_stdout(io.StringIO()), contextlib.redirect_stderr(io.StringIO()):
                        self.assertEqual(targets.main(), 1)
            report = json.loads(pathlib.Path(out, "targets.json").read_text())
        self.assertEqual(set(report["unfinished"]), {"kills", "calm"})

    def test_the_sizes_of_slots_take_turns_and_change_their_neighbours(self):
        made_up = MadeUpRuns(lambda flags: {"acknowledged_total": 10_000 * flags["--outstanding"]}, repeat=2)
        targets.slots(made_up)
        self.assertEqual(made_up.values_of("--outstanding"), [64, 1024, 16384, 1024, 64, 16384])

    def test_clients_are_resumed_only_with_the_same_settings(self):
        with tempfile.TemporaryDirectory() as out:
            path = pathlib.Path(out, "clients.json")
            path.write_text(json.dumps({**clients.resumed(path, {"seconds": 5}), "runs": {"synod": {}}}))
            self.assertIn("synod", clients.resumed(path, {"seconds": 5})["runs"])
            with self.assertRaisesRegex(SystemExit, "--out"):
                clients.resumed(path, {"seconds": 2})

    def test_a_run_of_clients_that_failed_stays_failed(self):
        figures = {"throughput": 1, "servers_us": 1, "clients_us": 1, "p99_us": 1}
        runs = [{**figures, "problems": ["5 were lost"]}, {**figures, "problems": []}]
        with tempfile.TemporaryDirectory() as out, mock.patch.multiple(clients, measure=lambda *_: runs.pop(0), clean_up_on_signals=lambda: None):
            words = ["clients.py", "--synod", sys.executable, "--systems", "synod", "--clients", "1", "--repeat", "1", "--out", out]
            for _ in range(2):
                with mock.patch.object(sys, "argv", words), contextlib.redirect_stdout(io.StringIO()) as printed:
                    with contextlib.redirect_stderr(io.StringIO()):
                        self.assertEqual(clients.main(), 1)
                self.assertIn("FAILED: synod, 1 clients: 5 were lost", printed.getvalue())

    def test_a_server_that_never_gets_ready_is_given_up(self):
        with tempfile.NamedTemporaryFile("w") as log, mock.patch.object(by_hand, "READY_S", 0):
            with self.assertRaisesRegex(SystemExit, "does not start"):
                by_hand.start([sys.executable, "-c", "import time; time.sleep(600)"], log)

    def test_a_script_that_is_killed_cleans_up(self):
        script = "import endings, os, time\nendings.clean_up_on_signals()\ntry: os.kill(os.getpid(), 15); time.sleep(600)\nfinally: print('clean')"
        done = subprocess.run([sys.executable, "-B", "-c", script], cwd=HERE, capture_output=True, text=True)
        self.assertEqual((done.returncode, done.stdout), (143, "clean\n"))

    def test_slices_excuse_only_the_pauses_of_the_load(self):
        made_up = MadeUpRuns(None)
        result = {**RECORDED, "problems": ["the load process did not run for 900 ms", "replica 1 did not stop cleanly"]}
        with mock.patch.object(pairs, "in_slices", return_value=[result]):
            pairs.together([made_up], argparse.Namespace(warmup=1, seconds=1, flags=[]))
        self.assertRegex(",".join(made_up.failures), "^[^,]*did not stop cleanly$")


@unittest.skipUnless(shutil.which("git"), "there is no git")
class Clones(unittest.TestCase):
    """The scripts that build another version leave the user's repository as it is."""

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.top = pathlib.Path(folder.name)
        self.git("init")
        for text in ("old\n", "new\n"):
            (self.top / "file").write_text(text)
            self.git("add", "file")
            self.git("commit", "--no-gpg-sign", "--no-verify", "--message", text)
        self.as_in_a_hook = mock.patch.dict(os.environ, GIT_DIR=str(self.top / ".git"), GIT_WORK_TREE=str(self.top))

    def git(self, *words):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words]
        return subprocess.run(command, cwd=self.top, env=environment, check=True, capture_output=True, text=True).stdout

    def build_reference(self):
        """The build itself fails, because the repository has no crate."""
        places = {"TOP": self.top, "CHECKOUT": self.top / "reference", "COMMIT": self.git("rev-parse", "HEAD~").strip()}
        quietly = functools.partial(subprocess.run, capture_output=True)
        with mock.patch.multiple(reference, **places), mock.patch("subprocess.run", quietly), self.assertRaises((SystemExit, FileNotFoundError)):
            reference.build()
        self.assertEqual((self.top / "file").read_text(), "new\n")

    def test_the_reference_is_not_checked_out_where_the_environment_points(self):
        for _ in ("cloning", "with the clone"):
            with self.as_in_a_hook:
                self.build_reference()
            self.assertEqual((self.top / "reference/file").read_text(), "old\n")

    def test_the_reference_is_not_checked_out_above_a_folder_that_is_no_clone(self):
        (self.top / "reference").mkdir()
        self.build_reference()

    def test_a_patch_is_not_applied_where_the_environment_points(self):
        arguments = argparse.Namespace(out=self.top / "out", patch=self.top / "back.patch", system="raft-rs")
        arguments.patch.write_text(self.git("diff", "HEAD", "HEAD~"))
        with self.as_in_a_hook, mock.patch.multiple(patch, TOP=self.top, build=lambda checkout, _: checkout / "file"):
            programs = patch.programs(arguments)
        texts = [(folder / "file").read_text() for folder in (self.top, *programs.values())]
        self.assertEqual(texts, ["new\n", "new\n", "old\n"])


if __name__ == "__main__":
    unittest.main()
