"""Keeps the lab away from the machine's network, mounts and processes."""

import os
from pathlib import Path

from netlab.errors import LabError
from netlab.shell import run

UNSHARE = ("unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc")
"""Prefix that runs a command as the first process of new namespaces."""


def namespaces() -> list[str]:
    """Returns the identities of this process's network, mount and process namespaces."""
    return [str(Path("/proc/self/ns", kind).readlink()) for kind in ("net", "mnt", "pid")]


def check(outer_namespaces: list[str]) -> None:
    """Raises a `LabError` unless this process is the first in fresh namespaces without a route. Changes nothing."""
    if os.getpid() != 1:
        raise LabError("not sealed: this is not the first process of a new process namespace")
    for own, outer in zip(namespaces(), outer_namespaces, strict=True):
        if own == outer:
            raise LabError(f"not sealed: the namespace {own} is shared with the caller")
    for family in ("-4", "-6"):
        if routes := run("ip", family, "route", "show", "table", "all"):
            raise LabError(f"not sealed: the network namespace has a route: {routes.splitlines()[0]}")
