"""Runs commands at the router or in a named network namespace."""

import shlex
import subprocess
from pathlib import Path

from netlab.errors import CommandError

WORK = Path("/run/lab")
"""Directory of all files of a scenario, on a private tmpfs."""

Process = subprocess.Popen[bytes]


def run(*command: object, ns: str | None = None, check: bool = True, stdin: str = "", timeout: float = 100) -> str:
    """Returns the output of a command. Without `check`, it may fail, and its errors are part of the output."""
    words = (["ip", "netns", "exec", ns] if ns else []) + [str(word) for word in command]
    try:
        done = subprocess.run(
            words, input=stdin, capture_output=True, text=True, timeout=timeout, start_new_session=True, check=False
        )
    except subprocess.TimeoutExpired:
        raise CommandError(f"{shlex.join(words)}: not done after {timeout:g} s") from None
    if check and done.returncode:
        raise CommandError(f"{shlex.join(words)}: {done.stdout}{done.stderr}")
    return (done.stdout if check else done.stdout + done.stderr).strip()


def log_file(name: str) -> Path:
    """Returns the file that holds the output of the processes spawned under `name`."""
    return WORK / f"{name}.log"


def spawn(name: str, *command: object) -> Process:
    """Starts a process at the router. Its input stays open as long as the returned object lives."""
    words = [str(word) for word in command]
    with log_file(name).open("a") as log:
        return subprocess.Popen(words, stdin=subprocess.PIPE, stdout=log, stderr=log, start_new_session=True)


def ip(*commands: str, ns: str | None = None) -> None:
    """Runs a batch of iproute2 commands."""
    run("ip", *(["-n", ns] if ns else []), "-batch", "-", stdin="\n".join(commands) + "\n")


def nft(rules: str, ns: str | None = None) -> None:
    """Loads nftables rules."""
    run("nft", "-f", "-", stdin=rules + "\n", ns=ns)


def sysctl(*settings: str, ns: str | None = None) -> None:
    """Sets kernel parameters of one network namespace."""
    run("sysctl", "-qw", *settings, ns=ns)
