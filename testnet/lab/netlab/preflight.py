"""Finds what is missing before a scenario starts. Each function returns messages with cause and remedy."""

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from netlab.errors import CommandError
from netlab.seal import UNSHARE
from netlab.shell import WORK, run

PROGRAMS = ("timed", "time-cli", "testnet")
OLD_PROGRAMS = ("timed", "time-cli")

DEBIAN_PACKAGE_OF_TOOL = {
    "conntrack": "conntrack",
    "dnsmasq": "dnsmasq-base",
    "ip": "iproute2",
    "mount": "mount",
    "nft": "nftables",
    "ss": "iproute2",
    "sysctl": "procps",
    "tc": "iproute2",
    "unshare": "util-linux",
    "vde_switch": "vde-switch",
    "wirefilter": "vde-wirefilter",
}


def directory_problems(label: str, directory: Path) -> list[str]:
    """Checks that scenarios can see an absolute directory."""
    if directory.is_relative_to(WORK.parent):
        return [f"{label} {directory} is under {WORK.parent}, which scenarios cannot see; use another place"]
    return []


def program_problems(label: str, directory: Path, programs: Sequence[str]) -> list[str]:
    """Checks an absolute directory of programs."""
    remedy = f"name a directory with the programs {', '.join(programs)}, such as target/release"
    if not directory.is_dir():
        return [f"{label} {directory} is not a directory; {remedy}"]
    if missing := [name for name in programs if not shutil.which(directory / name)]:
        return [f"{label} {directory} has no executable {', '.join(missing)}; {remedy}"]
    return directory_problems(label, directory)


def machine_problems() -> list[str]:
    """Checks the tools, and the right to make namespaces."""
    problems = []
    if os.geteuid() != 0:
        problems.append("the lab needs root to make network namespaces; run it with sudo")
    path = os.environ.get("PATH", os.defpath)
    if problems:
        path += ":/usr/sbin:/sbin"  # root will have them
    if missing := [tool for tool in DEBIAN_PACKAGE_OF_TOOL if not shutil.which(tool, path=path)]:
        packages = " ".join(sorted({DEBIAN_PACKAGE_OF_TOOL[tool] for tool in missing}))
        problems.append(f"not found in PATH: {', '.join(missing)}; on Debian, run: apt-get install {packages}")
    if problems:
        return problems
    try:
        run(*UNSHARE, "true")
    except CommandError as error:
        return [f"cannot make namespaces, which a container allows only with privileges: {str(error).strip()}"]
    return []
