"""Grows a large ledger on a sole validator, and checks paying, joining and the maintenance commands on it. Linux only.

It prints each figure, and exits with 1 if one misses its bound. testnet/BENCHMARKS.md has the results.
"""

import argparse
import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

FINALITY_MS_MAX = 2_000
FINALITY_P99_MS_MAX = 1_000
STEADY_RATE = 100
PAYMENT_BYTES_MAX = 25_000
"""The bytes that a payment may write at the steady rate."""
CHECKPOINT_BLOCKS = 128
COMMAND_MB_MAX = 500
WRITES_PER_BYTE_MAX = 3
"""The bytes that a newcomer may write for each byte of its ledger."""
JOIN_SLOWDOWN_MAX = 1.5
"""The processor time of a join for each output, relative to a ledger of a tenth the size."""
WAIT_SECONDS_MAX = 1_200
NO_KEY = "--set=validator.key_file="


def until(what: str, holds: Callable[[], bool]) -> None:
    """Waits for a condition. A node that restarts from a snapshot refuses connections meanwhile."""
    end = time.monotonic() + WAIT_SECONDS_MAX
    while time.monotonic() < end:
        with contextlib.suppress(OSError):
            if holds():
                return
        time.sleep(0.1)
    raise TimeoutError(what)


@contextlib.contextmanager
def memory_limit(megabytes: int | None) -> Iterator[list[str]]:
    """Yields a prefix for commands that limits their memory and file cache together, as a container does."""
    if megabytes is None:
        yield []
        return
    root = Path("/sys/fs/cgroup")
    is_version_1 = (root / "memory").is_dir()
    group = Path(tempfile.mkdtemp(prefix="timecoin-", dir=root / "memory" if is_version_1 else root))
    try:
        (group / ("memory.limit_in_bytes" if is_version_1 else "memory.max")).write_text(str(megabytes << 20))
        yield ["sh", "-ec", 'echo $$ > "$0/cgroup.procs"; exec "$@"', str(group)]
    finally:
        group.rmdir()


@dataclass
class Node:
    """A running node, with its event `ready`."""

    process: subprocess.Popen[str]
    ready: dict[str, Any]

    def call(self, method: str) -> Any:
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method}).encode()
        request = urllib.request.Request(self.ready["rpc"], body, {"content-type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
            reply = json.load(answer)
        if "result" not in reply:
            raise OSError(reply)
        return reply["result"]

    def await_block(self) -> None:
        height = self.call("getblockcount")
        until("a block", lambda: self.call("getblockcount") > height)

    def used(self, file: str, name: str) -> int:
        """Returns a figure of the process from /proc."""
        return int(re.findall(rf"{name}:\s+(\d+)", Path(f"/proc/{self.process.pid}/{file}").read_text())[0])

    def processor_seconds(self) -> float:
        ticks = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
        return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")

    def written_without_snapshots(self) -> int:
        """Returns the bytes that the present threads have written. A trial's short epochs bring too many snapshots."""
        written = 0
        for task in Path(f"/proc/{self.process.pid}/task").iterdir():
            with contextlib.suppress(OSError):  # idle threads end
                if (task / "comm").read_text().strip() != "snapshot":
                    written += self.used(f"task/{task.name}/io", "wchar")
        return written


class Trial:
    """A network in the working directory, whose validator is `node-1`."""

    def __init__(self, given: argparse.Namespace, limited: list[str]) -> None:
        self.given = given
        self.limited = limited
        self.has_missed = False
        flags = ["--nodes=1", "--dir=.", f"--epoch-blocks={given.epoch_blocks}", f"--timed={given.timed}"]
        flags.append(f"--block-time={given.block_time}")
        with subprocess.Popen([given.testnet, "up", *flags], stdout=subprocess.DEVNULL) as cluster:
            until("a network", lambda: Path("endpoints.json").exists() or cluster.poll() is not None)
            cluster.terminate()
        self.endpoints = json.loads(Path("endpoints.json").read_text())

    def check(self, holds: bool, figure: str) -> None:
        print("ok:    " if holds else "MISSED:", figure, flush=True)
        self.has_missed |= not holds

    @contextlib.contextmanager
    def running(self, name: str, *flags: str, limited: list[str] | None = None) -> Iterator[Node]:
        """Runs a node, and finally kills it."""
        ports = [f"--{server}-listen=127.0.0.1:0" for server in ("rpc", "metrics", "web")]
        words = ["--json", "run", "--listen=/ip4/127.0.0.1/tcp/0", "--set=rpc.cookie_file=", *ports, *flags]
        command = [*(limited or self.limited), self.given.timed, *words, f"--config={name}/config.toml"]
        log = Path(f"{name}.log")
        with log.open("a") as file, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=file, text=True) as child:
            try:
                assert child.stdout
                yield Node(child, json.loads(child.stdout.readline()))
            except Exception:
                print(log.read_text()[-3_000:], file=sys.stderr)
                raise
            finally:
                child.kill()

    def command(self, line: str, state: str, name: str | None = "node-1") -> None:
        """Runs a command of `timed`, and checks its exit code and its memory."""
        begin = time.monotonic()
        words = [*self.limited, self.given.timed, *line.split(), *([f"--config={name}/config.toml"] if name else [])]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as child:
            assert child.stderr
            messages = child.stderr.read()
            _, status, usage = os.wait4(child.pid, 0)
        if "export again once the node has the next block" in messages:
            with self.running("node-1") as node:
                node.await_block()
                node.process.terminate()
                node.process.wait()
            self.command(line, state, name)
            return
        megabytes = usage.ru_maxrss * 1_024 // 1_000_000
        failure = f", exit {os.waitstatus_to_exitcode(status)}: {messages[-500:]}" if status else ""
        figure = f"{' '.join(line.split()[:2])}, {state}: {megabytes} MB, {time.monotonic() - begin:.0f} s{failure}"
        self.check(status == 0 and megabytes < COMMAND_MB_MAX, figure)

    def load(self, node: Node, outputs: int, rate: int, seconds: int) -> Any:
        """Runs `testnet load`, and returns its report."""
        node.await_block()  # wallets distrust a node whose last block is old
        url = node.ready["rpc"]
        self.endpoints["nodes"][0] |= {"rpc": url, "ws": url.replace("http", "ws"), "metrics": node.ready["metrics"]}
        self.endpoints["nodes"][0]["pid"] = node.process.pid
        Path("endpoints.json").write_text(json.dumps(self.endpoints))
        flags = [f"--outputs={outputs}", f"--rate={rate}", f"--seconds={seconds}", "--endpoints=endpoints.json"]
        return json.loads(subprocess.check_output([self.given.testnet, "load", "--json=-", *flags]))

    @contextlib.contextmanager
    def newcomer(self) -> Iterator[str]:
        """Yields the name of a node that has not run yet."""
        subprocess.check_output([self.given.timed, "--json", "init", "--dir=new", "--genesis=genesis.toml"])
        yield "new"
        shutil.rmtree("new")

    def join(self, outputs: int) -> float:
        """Grows the ledger, and lets a node join. Returns its processor time for each output, in microseconds."""
        # On a busy machine the blocks could arrive before the snapshot, unless they are pruned.
        pruning = ["--set=node.keep_epochs=12"] if self.given.untimed else []
        with self.running("node-1", *pruning) as validator:
            self.load(validator, outputs, 10, 1)
            until("pruning", lambda: not pruning or validator.call("getblockchaininfo")["first_block"] > 1)
            grown = validator.call("getblockcount")
            until("a snapshot", lambda: last_snapshot() > grown)
        # Without its key the chain stands still, so that the join is the only work.
        with self.running("node-1", NO_KEY) as peer, self.newcomer() as name, memory_limit(self.given.memory) as own:
            begin = time.monotonic()
            with self.running(name, f"--bootstrap={peer.ready['peers'][0]}", limited=own) as new:
                until("the join", lambda: new.call("getblockcount") > grown)
                found = new.call("gettxoutsetinfo")["txouts"]
                micros: float = new.processor_seconds() * 1e6 / found
                written = new.used("io", "wchar") - Path("new/data/ledger.reserve").stat().st_size  # at most 64 MiB
                size = Path("new/data/ledger.redb").stat().st_blocks * 512
                self.check(
                    written <= WRITES_PER_BYTE_MAX * size and "snapshot is complete" in Path("new.log").read_text(),
                    f"join at {found} outputs: {written >> 20} MiB written for a ledger of {size >> 20}, "
                    f"{time.monotonic() - begin:.0f} s, {micros:.1f} µs each, {new.used('status', 'VmHWM') >> 10} MiB",
                )
        Path("new.log").unlink()
        return micros

    def pay(self) -> None:
        """Checks payments across a snapshot, and the stop right after them."""
        with self.running("node-1") as node:
            report = self.load(node, self.given.outputs, self.given.rate, self.given.seconds)
            counts, finality = report["counts"], report["latencies"]["finality_from_send"]
            excused = counts["rejected"].get("busy", 0) if self.given.untimed else 0
            is_answered = counts["final"] + excused == counts["sent"]
            self.check(is_answered, f"{counts['final']} of {counts['sent']} payments final; {counts['rejected']}")
            if not self.given.untimed:
                is_quick = finality["max_ms"] <= FINALITY_MS_MAX and finality["p99_ms"] < FINALITY_P99_MS_MAX
                self.check(is_quick, f"finality: {finality}")
                age = node.call("getblockcount") - last_snapshot()
                self.check(
                    age * self.given.block_time < self.given.seconds * 1_000, f"the last snapshot is {age} blocks old"
                )
            memory = node.used("status", "VmHWM") >> 10
            begin = time.monotonic()
            node.process.terminate()
            code = node.process.wait()
            self.check(code == 0, f"stop: exit {code} after {time.monotonic() - begin:.1f} s, {memory} MiB at most")

    def count_writes(self) -> None:
        """Checks the writes of a steady load during its last two checkpoints. The load before has filled the levels."""
        seconds = 2 * CHECKPOINT_BLOCKS * self.given.block_time // 1_000
        samples = []
        with self.running("node-1") as node, ThreadPoolExecutor() as pool:
            load = pool.submit(self.load, node, self.given.outputs, STEADY_RATE, seconds * 5 // 3)
            while not load.done():
                samples.append((time.monotonic(), node.written_without_snapshots()))
                time.sleep(0.5)
            load.result()
        end, after = samples[-1]
        before = next(written for moment, written in samples if moment >= end - seconds)
        each = (after - before) // (seconds * STEADY_RATE)
        self.check(0 < each <= PAYMENT_BYTES_MAX, f"a payment at {STEADY_RATE} a second writes {each} bytes")

    def maintain(self) -> None:
        """Runs every command, the first ones on the backlog that the last run has left."""
        for line in ("db stats", "db verify", "db backup whole", "snapshot export chain.snapshot"):
            self.command(line, "stopped")
        with self.newcomer() as name:
            self.command("snapshot import chain.snapshot", "new", name)
        self.command("db prune --keep-epochs=12", "stopped")
        with self.running("node-1") as node:
            self.load(node, self.given.outputs, self.given.rate, 3)
            self.command("db backup pruned", "pruned and running")
        for line in ("db repair", "db compact", "relaunch export --chain-has-stopped --output=own.export"):
            self.command(line, "pruned and killed")
        payout = self.endpoints["accounts"][0]["address"]
        declare = f"genesis join --network=next --payout={payout} --host=127.0.0.1 --output=own.toml"
        subprocess.check_output([self.given.timed, *declare.split(), "--config=node-1/config.toml"])
        self.command(
            f"relaunch build own.export own.toml --bond={payout}=1000 --min-balance=1 --json", "exported", None
        )
        self.command("relaunch switch relaunch", "exported")


def last_snapshot() -> int:
    """Returns the height of the validator's last snapshot, or 0."""
    files = Path("node-1/data/snapshots").glob("*.snapshot")
    return max((int(file.stem.removeprefix("chain-")) for file in files), default=0)


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the directory with timed and testnet")
    parser.add_argument("--timed", type=Path, help="another node program, such as a release")
    parser.add_argument("--outputs", type=int, default=10_000_000)
    parser.add_argument("--rate", type=int, default=1_500)
    parser.add_argument("--seconds", type=int, default=300)
    parser.add_argument("--block-time", type=int, default=1_000, metavar="MS")
    parser.add_argument("--epoch-blocks", type=int, default=30, help="a snapshot follows each sixth epoch")
    parser.add_argument("--memory", type=int, metavar="MIB", help="a limit for each node and command; needs root")
    parser.add_argument("--untimed", action="store_true", help="check no times, as on a machine with other work")
    given = parser.parse_args()
    given.testnet = (given.programs / "testnet").resolve()
    given.timed = (given.timed or given.programs / "timed").resolve()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as home, contextlib.chdir(home), memory_limit(given.memory) as limited:
        trial = Trial(given, limited)
        small = None if given.untimed else trial.join(given.outputs // 10)
        large = trial.join(given.outputs)
        if small:
            trial.check(large <= JOIN_SLOWDOWN_MAX * small, f"join: {large / small:.2f} times the time for each output")
        trial.pay()
        if not given.untimed:
            trial.count_writes()
        trial.maintain()
    return trial.has_missed


if __name__ == "__main__":
    sys.exit(main())
