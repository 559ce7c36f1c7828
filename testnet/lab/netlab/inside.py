"""Plays one scenario as the first process of new namespaces. The runner starts it, with a `Job` as its argument."""

import os
import shutil
import signal
import sys
import threading
import traceback
from pathlib import Path
from types import FrameType

from netlab import seal
from netlab.errors import LabError
from netlab.job import Job, Result, Status
from netlab.lab import Lab
from netlab.scenarios import catalogue
from netlab.shell import WORK, run


def main(job: Job) -> Result:
    try:
        seal.check(job.outer_namespaces)  # before anything is changed
        return _play(job)
    except Exception as error:
        traceback.print_exc()
        cause = str(error) if isinstance(error, LabError) else repr(error)
        return Result(Status.LAB_ERROR, " ".join(cause.split()))


def _play(job: Job) -> Result:
    run("mount", "-t", "tmpfs", "-o", "size=4g", "lab", WORK.parent)
    WORK.mkdir()
    _isolate_environment()
    signal.signal(signal.SIGALRM, _abort)
    signal.signal(signal.SIGTERM, _abort)
    scenario = catalogue()[job.scenario]
    signal.alarm(scenario.seconds_max)
    threading.Thread(target=_end_with_runner, daemon=True).start()
    try:
        old_bin_dir = Path(job.old_bin_dir) if job.old_bin_dir else None
        verdict = scenario.play(Lab(Path(job.bin_dir), old_bin_dir, job.log_level, only_quic=scenario.only_quic))
    finally:
        signal.alarm(0)
        if job.logs_dir:
            for log in WORK.glob("*.log"):
                shutil.copy(log, job.logs_dir)
    panicked = sorted(log.stem for log in WORK.glob("*.log") if " panicked at " in log.read_text(errors="replace"))
    if panicked:
        return Result(Status.FAILED, f"{', '.join(panicked)} panicked; {verdict.figure}")
    return Result(Status.PASSED if verdict.good else Status.FAILED, verdict.figure)


def _isolate_environment() -> None:
    """Hides the caller's settings, wallets and proxies from the programs."""
    os.environ.update(HOME=str(WORK), TMPDIR=str(WORK))
    for name in list(os.environ):
        if name.lower().endswith("_proxy") or name.startswith(("TIMED_", "TIME_CLI_")):
            del os.environ[name]


def _abort(number: int, _frame: FrameType | None) -> None:
    raise LabError("not done within its time limit" if number == signal.SIGALRM else "stopped")


def _end_with_runner() -> None:
    """Stops the scenario when standard input closes, which happens also if the runner is killed."""
    while os.read(sys.stdin.fileno(), 1):
        pass
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    result = main(Job.decode(sys.argv[1]))
    print(result.encode(), flush=True)
    sys.exit(result.status.exit_code)
