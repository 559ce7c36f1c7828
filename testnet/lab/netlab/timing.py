"""Waits for conditions and describes how long they took."""

import contextlib
import time
from collections.abc import Callable

POLL_INTERVAL_SECONDS = 0.25


def since(start: float) -> float:
    """Returns the seconds since the monotonic time `start`. The result is never 0, so it counts as true."""
    return max(0.1, round(time.monotonic() - start, 1))


def wait(condition: Callable[[], object], seconds: float) -> float | None:
    """Returns the seconds until the condition held, or None. An `OSError` counts as "not yet"."""
    start = time.monotonic()
    while time.monotonic() - start < seconds:
        with contextlib.suppress(OSError):
            if condition():
                return since(start)
        time.sleep(POLL_INTERVAL_SECONDS)
    return None


def after(seconds: float | None) -> str:
    """Returns the result of `wait` in words."""
    return f"after {seconds} s" if seconds else "never"
