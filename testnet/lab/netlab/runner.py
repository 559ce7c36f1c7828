"""Starts a scenario in namespaces of its own and collects its result."""

import os
import subprocess
import sys
from pathlib import Path

from netlab.job import Job, Result, Status
from netlab.seal import UNSHARE


def inside_command(job: Job) -> list[str]:
    """Returns the command that plays a job. It refuses to do so unless it is run under `UNSHARE`."""
    return [sys.executable, "-B", "-P", "-m", "netlab.inside", job.encode()]


def inside_environment() -> dict[str, str]:
    """Returns the environment in which `inside_command` finds this package."""
    return {**os.environ, "PYTHONPATH": str(Path(__file__).resolve().parent.parent)}


def run_job(job: Job, *, verbose: bool) -> Result:
    """Plays a job to its end. With `verbose`, its progress goes to standard error."""
    progress: list[str] = []
    result = None
    with subprocess.Popen(
        [*UNSHARE, *inside_command(job)],
        env=inside_environment(),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        start_new_session=True,
    ) as process:
        for line in process.stdout or ():
            if decoded := Result.decode(line):
                result = decoded
                continue
            progress.append(line)
            if verbose:
                sys.stderr.write(f"{job.scenario}: {line}")
    if job.logs_dir:
        Path(job.logs_dir, "lab.log").write_text("".join(progress))
    # The exit code is no verdict: Python and `unshare` end with 1 when they fail themselves.
    last_words = progress[-1].strip() if progress else "no output"
    return result or Result(Status.LAB_ERROR, f"ended with code {process.returncode} and no result: {last_words}")
