"""The command explains wrong input, and never reports a scenario without a verdict as passed."""

import fcntl
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from netlab import preflight
from netlab.job import Status
from netlab.scenarios import catalogue
from netlab.timing import wait

RUN = Path(__file__).resolve().parent.parent / "run"


def lab(*arguments: str | Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run([RUN, *arguments], capture_output=True, text=True, timeout=100, check=False)


class CommandTest(unittest.TestCase):
    def setUp(self) -> None:
        self.bin_dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in preflight.PROGRAMS:
            self.write_program(name, "echo this program is broken; exit 1")

    def write_program(self, name: str, script: str) -> None:
        (self.bin_dir / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.bin_dir / name).chmod(0o755)

    def assert_refused(self, message: str, *arguments: str | Path) -> None:
        done = lab(*arguments)
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn(message, done.stderr)

    def test_without_arguments_every_scenario_is_listed_with_a_summary(self) -> None:
        listed = lab().stdout
        for name in catalogue():
            self.assertRegex(listed, rf"(?m)^  {name} +\w")

    def test_wrong_input_is_named(self) -> None:
        self.assert_refused("is not a directory", self.bin_dir / "absent", "idle")
        self.assert_refused("unknown scenario nat-tow; did you mean nat-two?", self.bin_dir, "nat-tow")
        self.assert_refused("either scenarios or --all", self.bin_dir)
        self.assert_refused("either scenarios or --all", self.bin_dir, "idle", "--all")
        self.assert_refused("at least 1", self.bin_dir, "idle", "--jobs", "0")
        self.assert_refused("same directory", self.bin_dir, "idle", "--old", self.bin_dir)
        self.assert_refused("--logs: cannot make", self.bin_dir, "idle", "--logs", self.bin_dir / "timed")
        (self.bin_dir / "testnet").unlink()
        self.assert_refused("has no executable testnet", self.bin_dir, "idle")

    def test_missing_tools_are_named_with_their_packages(self) -> None:
        with mock.patch.dict(os.environ, PATH=str(self.bin_dir)):
            self.assertRegex(preflight.machine_problems()[0], "nft.*apt-get install .*nftables")

    def test_another_user_is_told_to_become_root(self) -> None:
        with mock.patch("os.geteuid", return_value=1000):
            self.assertIn("needs root", preflight.machine_problems()[0])

    def test_a_scenario_with_old_nodes_does_not_pass_without_them(self) -> None:
        done = lab(self.bin_dir, "old-peers-new-ip")
        self.assertEqual(done.returncode, 2)
        self.assertRegex(done.stdout, "^old-peers-new-ip +needs --old")

    def test_a_broken_program_is_a_lab_error_on_one_line_for_each_scenario(self) -> None:
        done = lab("--jobs", "2", self.bin_dir, "idle", "cloud", "--logs", self.bin_dir / "logs")
        self.assertEqual(done.returncode, 2)
        cloud, idle = sorted(done.stdout.splitlines())
        self.assertRegex(cloud, "^cloud +lab error .*this program is broken")
        self.assertRegex(idle, "^idle +lab error .*this program is broken")
        self.assertIn("Traceback", (self.bin_dir / "logs/idle/lab.log").read_text())

    def test_exit_codes_separate_the_product_from_the_lab(self) -> None:
        codes = {status.value: status.exit_code for status in Status}
        self.assertEqual(codes, {"passed": 0, "FAILED": 1, "lab error": 2, "needs --old": 2})

    def test_no_process_outlives_a_killed_command(self) -> None:
        lock = self.bin_dir / "lock"
        self.write_program("timed", f"exec flock {lock} sleep 90")

        def is_locked() -> bool:
            with lock.open() as file:
                try:
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    return True
                return False

        with subprocess.Popen([RUN, self.bin_dir, "idle"]) as process:
            started = wait(is_locked, 60)
            process.kill()
        self.assertTrue(started)
        self.assertTrue(wait(lambda: not is_locked(), 30))
