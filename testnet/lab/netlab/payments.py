"""Makes payments, with the load generator or with the wallet."""

import json
import math
import time
from collections.abc import Sequence
from dataclasses import dataclass

from netlab.errors import CommandError
from netlab.lab import Lab
from netlab.node import JsonObject, Node
from netlab.shell import WORK, run


@dataclass(frozen=True)
class Paid:
    """The outcome of `testnet load`."""

    good: bool
    """Whether all checks of the load generator hold."""
    p50_ms: float
    """Median time from sending to finality."""
    text: str
    settling_p50_ms: float = math.inf
    """Median time until a double spend is settled."""


def pay(lab: Lab, nodes: Sequence[Node], *, rate: int = 10, seconds: int = 15, double_spends: float = 0.0) -> Paid:
    """Runs `testnet load` at these nodes."""
    endpoints = WORK / "endpoints.json"
    endpoints.write_text(json.dumps(_endpoints(lab, nodes)))
    report_file = WORK / "load.json"
    report_file.unlink(missing_ok=True)
    load = ["--rate", rate, "--seconds", seconds, "--settle", 20, "--double-spends", double_spends, "--accounts", 50]
    command = [lab.bin_dir / "testnet", "load", "--endpoints", endpoints, *load, "--json", report_file]
    output = run(*command, check=False, timeout=130)
    if not report_file.exists():
        lab.say("payments failed:", output[-400:])
        return Paid(good=False, p50_ms=math.inf, text="payments failed")
    report = json.loads(report_file.read_text())
    times = report["latencies"]["finality_from_send"]
    text = f"p50 {times['p50_ms']:.0f} ms, p99 {times['p99_ms']:.0f} ms ({times['count']} payments)"
    pairs = report["double_spends"]
    if pairs["pairs"]:
        settling = f"p50 {pairs['settling']['p50_ms']:.0f} ms, max {pairs['settling']['max_ms']:.0f} ms"
        text += f", {pairs['settled']} of {pairs['pairs']} double spends settled ({settling})"
    lab.say(text, *report["violations"][:3])
    settling_p50_ms = pairs["settling"]["p50_ms"] if pairs["pairs"] else math.inf
    return Paid(not report["violations"], times["p50_ms"], text, settling_p50_ms)


def send(lab: Lab, node: Node, seconds: float = 45) -> float | None:
    """Pays with the wallet at one node. Returns the seconds until the payment was final, or None."""
    start = time.monotonic()
    unique_amount = f"{lab.elapsed():.3f}"
    try:
        run(node.bin_dir / "time-cli", "--dev", "send", lab.accounts()[1], unique_amount, ns=node.ns, timeout=seconds)
    except CommandError as error:
        lab.say(f"no payment at {node.name}:", str(error).strip()[-300:])
        return None
    return max(0.01, round(time.monotonic() - start, 2))


class TestnetWallet:
    """A new wallet for a testnet, where the test accounts are not valid."""

    def __init__(self, lab: Lab, name: str) -> None:
        passphrase = WORK / f"{name}.passphrase"
        passphrase.write_text("the passphrase of the lab\n")
        self._command = [lab.bin_dir / "time-cli", "--keystore", WORK / f"{name}.json", "--passphrase-file", passphrase]
        created = json.loads(run(*self._command, "--json", "wallet", "create", "--network", "testnet"))
        self.address: str = created["addresses"][0]

    def send(self, node: Node, payee: str, amount: int) -> None:
        """Pays whole TIME at a node. Raises a `CommandError` unless the payment becomes final."""
        run(*self._command, "send", payee, amount, ns=node.ns, timeout=30)


def _endpoints(lab: Lab, nodes: Sequence[Node]) -> JsonObject:
    described = [
        {
            "number": number,
            "peer_id": node.id,
            "addresses": [],
            "rpc": f"http://127.0.0.1:{node.rpc_port}",
            "ws": f"ws://127.0.0.1:{node.rpc_port}",
        }
        for number, node in enumerate(nodes, start=1)
    ]
    genesis_hash = nodes[0].rpc("getblockchaininfo")["genesis_hash"]
    return {**lab.dev_endpoints, "nodes": described, "genesis_hash": genesis_hash}
