"""Runs the cases, and prints a row for each."""

import argparse
import contextlib
import itertools
import json
import os
import re
import shutil
import signal
import sys
import tempfile
import time
import tomllib
from collections.abc import Callable, Iterable
from pathlib import Path

from size import Node

from . import __doc__ as description
from . import callers, network, payer
from .link import Link, Rpc

CASES: dict[str, dict[str, str | list[str]]] = tomllib.loads(Path(__file__).with_name("cases.toml").read_text())
HEADER = f"{'call':48} {'network':7} {'RTT':>3} {'trips':>6} {'kB':>9} {'syncs':>6} {'node ms':>8} {'ms':>8}"


class Survey:
    def __init__(self, given: argparse.Namespace) -> None:
        self.given = given
        self.link = Link()
        self.numbers = itertools.count()
        self.rows: list[tuple[float, str]] = []
        self.faults: set[str] = set()
        self.node: Node | None = None
        self.size = ""

    def check_cases(self, offered: Iterable[str], *kinds: str) -> None:
        named = {name.split(",")[0] for kind in kinds for name in CASES[kind]}
        self.faults |= {f"{kinds[0]} {name} has no case" for name in set(offered) - named}

    def expand(self, line: str) -> str:
        """Fills in the variables of a line, and makes the payments that it names."""
        values = dict(os.environ)
        if self.node and re.search(r"\$(RAW|PAID|HEIGHT|VOUCHER)", line):
            # A payment right after a block stays in the pool during its case.
            self.node.await_block()
            node = Rpc(self.node.ready["rpc"])
            values["HEIGHT"] = str(node.call("getblockcount"))
            coin = network.coin_of(node, values["CUSTOMER"])
            values["RAW"] = payer.pay(values["GENESIS"], coin, values["ADDRESS"], f"paid-{values['N']}")[0]
            if "$PAID" in line:
                values["PAID"] = node.call("sendandwait", values["RAW"])["txid"]
            if "$VOUCHER" in line:
                create = ["voucher", "create", values["N"], "1", "--page=http://127.0.0.1/"]
                values["VOUCHER"] = network.cli("--mnemonic-file=rich.phrase", *create)["link"]
        return re.sub(r"\$([A-Z_]+)", lambda name: values.get(name[1], name[0]), line)

    def counters(self, kind: str) -> tuple[int, int, float, float]:
        """Returns the bytes, the syncs, and the milliseconds of the node's processor and of the clock."""
        syncs = Path("node.syncs" if kind in ("rpc", "page") else callers.SYNCS).read_text().count("sync(")
        # Linux numbers the processor clock of a process like this.
        busy = time.clock_gettime(~self.node.process.pid << 3 | 2) if self.node else 0
        return self.link.bytes, syncs, busy * 1_000, time.monotonic() * 1_000

    def measure(self, kind: str, name: str, lines: list[str], call: callers.Caller) -> None:
        os.environ["N"] = f"n{next(self.numbers)}"
        for line in lines[:-1]:
            call(self.expand(line))
        line = self.expand(lines[-1])
        self.link.trips = 0
        before = self.counters(kind)
        remark = ""
        try:
            call(line)
        except TimeoutError:
            remark = " and more"
            raise
        except OSError:
            remark = " failed"
            raise
        finally:
            size, syncs, busy, ms = (new - old for new, old in zip(self.counters(kind), before, strict=True))
            row = f"{kind.replace('stopped', 'timed') + ' ' + name:48} {self.size:7} "
            row += f"{self.link.round_trip_seconds * 1_000:3.0f} {self.link.trips:6} {size / 1_000:9.1f} {syncs:6} "
            self.rows.append((ms, f"{row}{busy:8.1f} {ms:8.1f}{remark}"))
            print(self.rows[-1][1], flush=True)

    def run(self, kind: str, start: Callable[[contextlib.ExitStack, float], callers.Caller]) -> None:
        """Runs the cases of one kind. Only JavaScript keeps its process, as a server does."""
        with contextlib.ExitStack() as stack:
            call = None
            for name, case in CASES[kind].items():
                if not case or not re.search(self.given.only, f"{kind.replace('stopped', 'timed')} {name}"):
                    continue
                try:
                    call = call or start(stack, self.given.limit)
                    self.measure(kind, name, [case] if isinstance(case, str) else case, call)
                    if kind == "js":
                        continue
                except TimeoutError:
                    self.faults.add(f"{kind} {name} takes over {self.given.limit} s")
                except OSError as error:
                    self.faults.add(f"{kind} {name} fails on the {self.size} network: {error}")
                stack.close()
                call = None

    def visit(self, size: str, original: Path) -> None:
        """Runs all cases on a copy of a network, so that each run starts from the same state."""
        self.size = size
        with tempfile.TemporaryDirectory() as home, contextlib.chdir(home):
            shutil.copytree(original, home, dirs_exist_ok=True)
            Path(callers.SYNCS).touch()
            os.environ.update(json.loads(Path("facts.json").read_text()), HOME=home)
            with network.running() as node:
                self.node = node
                self.check_cases((method["name"] for method in node.call("rpc.discover")["methods"]), "rpc")
                for name, key in {"RPC": "rpc", "PUBLIC": "public_rpc", "WEB": "web", "METRICS": "metrics"}.items():
                    os.environ[name] = self.link.to(node.ready[key])
                os.environ["TIME_CLI_RPC"] = os.environ["RPC"]
                # The first call after a start fills caches, whichever it is.
                network.cli("balance")
                for round_trip_ms in self.given.round_trips:
                    self.link.round_trip_seconds = round_trip_ms / 1_000
                    self.run("rpc", callers.rpc)
                    self.run("page", lambda _, limit: callers.page(limit))
                    self.run("timed", callers.shell)
                    self.run("time-cli", callers.shell)
                    self.run("js", lambda stack, limit: callers.javascript(stack, limit, self.given.package))
            self.node = None
            self.link.round_trip_seconds = 0
            self.run("stopped", callers.shell)


def made(kept: Path, outputs: int, payments: int, addresses: int) -> Path:
    """Returns the directory of a network, which is made unless it exists."""
    home = kept / f"{outputs}-{payments}-{addresses}"
    if not (home / "facts.json").exists():
        shutil.rmtree(home, ignore_errors=True)
        home.mkdir(parents=True)
        os.environ["HOME"] = str(home)
        with contextlib.chdir(home):
            network.create(outputs, payments, addresses)
    return home


def main() -> bool:
    def path(text: str) -> Path:
        return Path(text).resolve()

    parser = argparse.ArgumentParser("testnet/lab/time-calls", description=description)
    parser.add_argument("programs", type=path, help="the directory with timed, time-cli and testnet")
    parser.add_argument(
        "--package", type=path, default=callers.NODE_SOURCE / "client/js", help="the JavaScript package"
    )
    parser.add_argument("--outputs", type=int, default=1_000_000, help="of the large ledger")
    parser.add_argument("--payments", type=int, default=100_000, help="to the large wallet")
    parser.add_argument("--addresses", type=int, default=9_990, help="of the large wallet; 10,000 leave no new one")
    parser.add_argument("--networks", nargs="+", choices=["new", "large"], default=["new", "large"])
    parser.add_argument("--round-trips", nargs="+", type=int, default=[0, 50], metavar="MS")
    parser.add_argument("--only", default="", metavar="REGEX", help="the calls to run, as the rows name them")
    parser.add_argument("--limit", type=int, default=600, metavar="SECONDS", help="for each call")
    parser.add_argument("--keep", type=path, metavar="DIR", help="keeps the networks for the next run")
    given = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    os.umask(0o077)
    for name in [name for name in os.environ if name.startswith(("TIME_CLI_", "TIMED_"))]:
        del os.environ[name]
    os.environ["PATH"] = f"{given.programs}:{os.environ['PATH']}"
    os.environ.update(TIME_CLI_PASSPHRASE_FILE="passphrase", CONFIG=network.RUN[-1], RUN=" ".join(network.RUN))
    survey = Survey(given)
    survey.check_cases(callers.commands("time-cli"), "time-cli")
    survey.check_cases(callers.commands("timed"), "timed", "stopped")
    survey.check_cases(callers.methods(given.package), "js")
    survey.check_cases(callers.pages(), "page")
    sizes = {"new": (0, 10, 1), "large": (given.outputs, given.payments, given.addresses)}
    with tempfile.TemporaryDirectory() as scratch:
        for size in given.networks:
            original = made(given.keep or Path(scratch), *sizes[size])
            print(HEADER)
            survey.visit(size, original)
    print("\nThe slowest:", HEADER, *(row for _, row in sorted(survey.rows, reverse=True)[:10]), sep="\n")
    print(
        "\nLeft out:", ", ".join(f"{kind} {name}" for kind in CASES for name, case in CASES[kind].items() if not case)
    )
    for fault in sorted(survey.faults):
        print("error:", fault, file=sys.stderr)
    return bool(survey.faults)


sys.exit(main())
