"""The command line."""

import argparse
import difflib
import os
import signal
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path

from netlab import preflight, seal
from netlab.job import Job, Result, Status
from netlab.runner import run_job
from netlab.scenario import Scenario
from netlab.scenarios import catalogue

EXIT_WRONG_INPUT = 2


class Options(argparse.Namespace):
    """The parsed arguments. All paths are absolute."""

    bin_dir: Path
    scenarios: list[str]
    all: bool
    jobs: int
    old: Path | None
    logs: Path | None
    log_level: str
    verbose: bool


def main(arguments: list[str]) -> int:
    """Returns the exit code: the highest of all scenarios."""
    parser = _parser()
    if not arguments:
        parser.print_help()
        return EXIT_WRONG_INPUT
    options = parser.parse_intermixed_args(arguments, Options())
    names = list(catalogue() if options.all else dict.fromkeys(options.scenarios))
    problems = _input_problems(options) + preflight.machine_problems()
    problems = problems or _make_log_directories(options, names)
    for problem in problems:
        print(f"error: {problem}", file=sys.stderr)
    if problems:
        return EXIT_WRONG_INPUT
    # Ctrl-C ends this process at once. Each scenario then finds its input closed, and ends too.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    statuses = _play_all(options, [catalogue()[name] for name in names])
    if len(statuses) > 1:
        print(", ".join(f"{count} {status.value}" for status, count in Counter(statuses).items()), file=sys.stderr)
    return max(status.exit_code for status in statuses)


def _parser() -> argparse.ArgumentParser:
    listed = [f"  {name:23}{one.summary}{' Needs --old.' * one.needs_old}" for name, one in catalogue().items()]
    parser = argparse.ArgumentParser(
        prog="testnet/lab/run",
        usage="%(prog)s [OPTIONS] BIN_DIR (SCENARIO... | --all)",
        description="Runs TimeCoin on a sealed internet of network namespaces. Needs root.\n\n"
        "Exit code 0: all scenarios passed; 1: the product failed one; 2: one has no verdict, or the input is wrong.",
        epilog="\n".join(["scenarios:", *listed]),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("bin_dir", metavar="BIN_DIR", type=_absolute, help="directory with timed, time-cli and testnet")
    add("scenarios", metavar="SCENARIO", nargs="*", default=[], help="a name from the list below")
    add("--all", action="store_true", help="run every scenario")
    add("--jobs", metavar="N", type=int, default=1, help="scenarios that run side by side (default: 1)")
    add("--old", metavar="OLD_BIN_DIR", type=_absolute, help="directory with timed and time-cli of the last release")
    logs = os.environ.get("LAB_LOGS") or None
    add("--logs", metavar="DIR", type=_absolute, default=logs, help="keep all logs in DIR/SCENARIO [LAB_LOGS]")
    level = os.environ.get("LAB_LOG_LEVEL", "info")
    add("--log-level", metavar="LEVEL", default=level, help="log level of the nodes (default: info) [LAB_LOG_LEVEL]")
    add("-v", "--verbose", action="store_true", help="print progress to standard error")
    return parser


def _absolute(path: str) -> Path:
    return Path(path).resolve()


def _input_problems(options: Options) -> list[str]:
    problems = preflight.program_problems("BIN_DIR", options.bin_dir, preflight.PROGRAMS)
    if options.old:
        problems += preflight.program_problems("--old", options.old, preflight.OLD_PROGRAMS)
    if options.old == options.bin_dir:
        problems.append("--old is the same directory as BIN_DIR; name the programs of the last release")
    if options.logs:
        problems += preflight.directory_problems("--logs", options.logs)
    if options.jobs < 1:
        problems.append(f"--jobs is {options.jobs}; it must be at least 1")
    if options.all == bool(options.scenarios):
        problems.append("after BIN_DIR, give either scenarios or --all; run without arguments for the list")
    for name in options.scenarios:
        if name not in catalogue():
            similar = difflib.get_close_matches(name, catalogue(), n=1)
            hint = f"did you mean {similar[0]}?" if similar else "run without arguments for the list"
            problems.append(f"unknown scenario {name}; {hint}")
    return problems


def _make_log_directories(options: Options, names: list[str]) -> list[str]:
    if options.logs:
        try:
            for name in names:
                (options.logs / name).mkdir(parents=True, exist_ok=True)
        except OSError as error:
            return [f"--logs: cannot make the directory {error.filename}: {error.strerror}"]
    return []


def _play_all(options: Options, scenarios: list[Scenario]) -> list[Status]:
    """Prints one line for each scenario as it ends."""
    statuses = []
    with ThreadPoolExecutor(options.jobs) as pool:
        names = {pool.submit(_play, options, one): one.name for one in scenarios}
        for future in as_completed(names):
            result = future.result()
            print(f"{names[future]:23}{result.status.value:13}{result.figure}", flush=True)
            statuses.append(result.status)
    return statuses


def _play(options: Options, scenario: Scenario) -> Result:
    if scenario.needs_old and not options.old:
        return Result(Status.NEEDS_OLD, "not run: it has nodes of the last release")
    job = Job(
        scenario=scenario.name,
        bin_dir=str(options.bin_dir),
        old_bin_dir=str(options.old) if options.old else None,
        logs_dir=str(options.logs / scenario.name) if options.logs else None,
        log_level=options.log_level,
        outer_namespaces=seal.namespaces(),
    )
    try:
        return run_job(job, verbose=options.verbose)
    except OSError as error:
        return Result(Status.LAB_ERROR, str(error))
