"""A network of one validator in the working directory, and a shop's wallet on it."""

import contextlib
import json
import os
import subprocess
import time
from collections import deque
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from size import Node, until

from . import payer
from .link import Rpc

STRACE = ["strace", "-DfqqA", "--seccomp-bpf", "--trace=fsync,fdatasync", "--signal=none", "--output"]
"""The prefix of a command whose syncs are appended to a file. The command stays a child of its caller."""
FREE_PORTS = [f"--set={key}listen=127.0.0.1:0" for key in ("rpc.", "rpc.public_", "metrics.", "web.")]
RUN = ["timed", "--json", "run", "--listen=/ip4/127.0.0.1/tcp/0", *FREE_PORTS, "--config=node-1/config.toml"]
BATCH = 500


def cli(*words: str) -> Any:
    return json.loads(subprocess.check_output(["time-cli", "--json", *words]))


@contextlib.contextmanager
def running() -> Iterator[Node]:
    """Runs the validator, and lets `time-cli` use it."""
    command = [*STRACE, "node.syncs", *RUN, "--set=rpc.cookie_file=", "--set=rpc.unsafe_methods=true"]
    with (
        Path("node.log").open("a") as log,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as child,
    ):
        try:
            assert child.stdout
            node = Node(child, json.loads(child.stdout.readline()))
            os.environ["TIME_CLI_RPC"] = node.ready["rpc"]
            node.await_block()
            # After a long stop the first blocks have old dates, and wallets take the node for one that lags.
            until("a recent block", lambda: node.call("getblockchaininfo")["time"] > time.time() - 10)
            yield node
        finally:
            child.terminate()


def create(outputs: int, payments: int, addresses: int) -> None:
    """Makes the network, and writes the variables of the cases to `facts.json`."""
    with subprocess.Popen(["testnet", "up", "--nodes=1", "--dir=."], stdout=subprocess.DEVNULL) as cluster:
        try:
            until("a network", lambda: Path("endpoints.json").exists() or cluster.poll() is not None)
            load = ["testnet", "load", "--endpoints=endpoints.json", "--rate=10", "--seconds=1"]
            if outputs:
                subprocess.check_output([*load, f"--outputs={outputs}"])
        finally:
            cluster.terminate()
    endpoints = json.loads(Path("endpoints.json").read_text())
    Path("rich.phrase").write_text(endpoints["mnemonic"])
    Path("passphrase").write_text("the passphrase of a test")
    Path("customer.key").write_bytes(bytes.fromhex("302a300506032b6570032100") + payer.PUBLIC_KEY)  # DER
    with running() as node:
        wallet = cli("wallet", "create", "--network=devnet")
        Path("shop.phrase").write_text(wallet["mnemonic"])
        own = wallet["addresses"] + (
            cli("address", "new", f"--count={addresses - 1}")["addresses"] if addresses > 1 else []
        )
        imported = cli("--keystore=customer.json", "wallet", "import", "--network=devnet", "--public-key=customer.key")
        customer = imported["addresses"][0]
        first = cli("--mnemonic-file=rich.phrase", "send", own[0], "100000")["txid"]
        cli("--mnemonic-file=rich.phrase", "send", customer, "500000")
        # Half of the payments go to the first address, so that the cases have a busy one.
        pay_all(node, customer, [own[at // 2 % len(own) if at % 2 else 0] for at in range(payments)])
        until("an empty pool", lambda: node.call("getmempoolinfo")["size"] == 0)
        rpc = Rpc(node.ready["rpc"])
        last = rpc.call("getaddresshistory", own[0], 1)["transactions"][0]
        blocks = (rpc.call("getblock", height) for height in range(1, last["height"] + 1))
        fullest = max(blocks, key=lambda block: len(block["tx"]))
        cli("balance")
        facts = {
            "ADDRESS": own[0],
            "ADDRESSES": json.dumps(own[:100]),
            "BLOCK": fullest["height"],
            "BUSY_TXID": fullest["tx"][-1],
            "CUSTOMER": customer,
            "GENESIS": node.ready["genesis_hash"],
            "RICH": endpoints["accounts"][0]["address"],
            "TXID": first,
            "VALIDATOR": node.ready["validator"],
        }
    Path("facts.json").write_text(json.dumps({name: str(value) for name, value in facts.items()}))


def coin_of(rpc: Rpc, customer: str) -> payer.Coin:
    coin = rpc.call("listunspent", customer, {"limit": 1})[0]
    return bytes.fromhex(coin["txid"]), coin["vout"], coin["amount"]


def pay_all(node: Node, customer: str, payees: list[str]) -> None:
    rpc = Rpc(node.ready["rpc"])
    coins = deque([coin_of(rpc, customer)])
    for start in range(0, len(payees), BATCH):
        batch = []
        for number, payee in enumerate(payees[start : start + BATCH], start):
            # Many coins keep the chains in the pool short.
            parts = 2 if len(coins) < BATCH else 1
            signed, change = payer.pay(node.ready["genesis_hash"], coins.popleft(), payee, f"order-{number}", parts)
            batch.append(signed)
            coins.extend(change)
        deadline = time.monotonic() + 60
        while True:
            answers = rpc.call("sendrawtransactions", batch)
            batch = [signed for signed, answer in zip(batch, answers, strict=True) if not isinstance(answer, str)]
            if not batch:
                break
            if time.monotonic() > deadline:
                raise OSError(next(answer for answer in answers if not isinstance(answer, str)))
            time.sleep(0.2)
