"""A scenario starts only in fresh namespaces without a route.

Each test runs inside namespaces of its own, which stand in for the machine. A broken check thus harms nothing.
"""

import shlex
import subprocess
import unittest

from netlab import seal
from netlab.job import Job, Result, Status
from netlab.runner import inside_command, inside_environment

JOB = Job(
    scenario="all-public",
    bin_dir="/nonexistent",
    old_bin_dir=None,
    logs_dir=None,
    log_level="info",
    outer_namespaces=["NET", "MNT", "PID"],
)
STATE = "ip -o link; ip route show table all; nft list ruleset; grep ' /run ' /proc/self/mounts"


def in_stand_in(script: str) -> str:
    """Runs a shell script on a stand-in machine. `$JOB` is a job whose outer namespaces are that machine's."""
    fill = " ".join(f'-e "s/{kind.upper()}/$(readlink /proc/self/ns/{kind})/"' for kind in ("net", "mnt", "pid"))
    prelude = f"JOB=$(echo {shlex.quote(JOB.encode())} | sed {fill}); export JOB"
    # The input stays open, as it does under the runner.
    with subprocess.Popen(
        [*seal.UNSHARE, "sh", "-c", f"{prelude}; {script}"],
        env=inside_environment(),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        text=True,
    ) as process:
        return process.stdout.read() if process.stdout else ""


def result_of(output: str) -> Result:
    (result,) = [result for line in output.splitlines() if (result := Result.decode(line))]
    return result


INSIDE = shlex.join(inside_command(JOB)[:-1]) + ' "$JOB"'


class SealTest(unittest.TestCase):
    def assert_refused(self, command: str, cause: str) -> None:
        before, output, after = in_stand_in(f"{STATE}; echo ===; {command}; echo ===; {STATE}").split("===\n")
        self.assertEqual(result_of(output).status, Status.LAB_ERROR)
        self.assertRegex(result_of(output).figure, f"^not sealed: .*{cause}")
        self.assertEqual(before, after)

    def assert_refused_after(self, setup: str) -> None:
        self.assert_refused(shlex.join([*seal.UNSHARE, "sh", "-c", f"{setup} && exec {INSIDE}"]), "has a route")

    def test_fresh_namespaces_get_as_far_as_the_first_program(self) -> None:
        output = in_stand_in(f"{shlex.join(seal.UNSHARE)} {INSIDE}")
        self.assertIn("FileNotFoundError", result_of(output).figure)

    def test_a_scenario_leaves_the_machine_unchanged(self) -> None:
        script = f"{STATE}; echo ===; {shlex.join(seal.UNSHARE)} {INSIDE}; echo ===; {STATE}"
        before, _, after = in_stand_in(script).split("===\n")
        self.assertEqual(before, after)

    def test_a_start_without_new_namespaces_is_refused(self) -> None:
        self.assert_refused(INSIDE, "first process")

    def test_a_shared_network_namespace_is_refused_even_without_a_route(self) -> None:
        self.assert_refused(f"unshare --mount --pid --kill-child --mount-proc {INSIDE}", "net:")

    def test_a_shared_mount_namespace_is_refused(self) -> None:
        self.assert_refused(f"unshare --net --pid --kill-child {INSIDE}", "mnt:")

    def test_an_ipv4_route_is_refused(self) -> None:
        self.assert_refused_after("ip route add blackhole 198.18.0.0/15")

    def test_an_ipv6_route_in_another_table_is_refused(self) -> None:
        self.assert_refused_after("ip -6 route add blackhole 2001:db8::/32 table 7")
