"""Runs programs and waits for conditions."""

import json
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

PATIENCE_SECONDS = 300

# An object of the Kubernetes API.
Object = dict[str, Any]


def attempt(*command: str | Path) -> subprocess.CompletedProcess[str]:
    """Runs a command that may fail."""
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_SECONDS)


def run(*command: str | Path) -> str:
    """Runs a command that must succeed, and returns its output."""
    ran = attempt(*command)
    assert ran.returncode == 0, f"{command}: {ran.stdout}{ran.stderr}"
    return ran.stdout.strip()


def get(*words: str) -> Object:
    """Returns the result of `kubectl get`."""
    found: Object = json.loads(run("kubectl", "get", "--output=json", *words))
    return found


def until(what: str, holds: Callable[[], object]) -> None:
    """Waits until `holds` returns a true value."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not holds():
        assert time.monotonic() < deadline, f"timed out waiting for: {what}"
        time.sleep(0.5)
