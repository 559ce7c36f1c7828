"""The state of one scenario: its internet, its nodes and their genesis."""

import json
import time
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path

from netlab.errors import LabError, need
from netlab.internet import Internet
from netlab.node import GENESIS, QUIC, JsonObject, Node
from netlab.shell import WORK, run, spawn
from netlab.sites import Site
from netlab.timing import after, wait


class Lab:
    """Makes nodes and networks of them. Each scenario gets its own."""

    def __init__(self, bin_dir: Path, old_bin_dir: Path | None, log_level: str, *, only_quic: bool = False) -> None:
        self._only_quic = only_quic
        self.bin_dir = bin_dir
        self._old_bin_dir = old_bin_dir
        self._log_level = log_level
        self._began = time.monotonic()
        self._nodes: list[Node] = []
        self.internet = Internet()

    def elapsed(self) -> float:
        """Returns the seconds since the scenario began."""
        return time.monotonic() - self._began

    def say(self, *words: object) -> None:
        """Prints a line of progress."""
        print(f"[{self.elapsed():5.1f}]", *words, flush=True)

    def show(self, node: Node) -> None:
        """Prints what the operator of a node is told."""
        health = node.complaints() or "all passed"
        self.say(f"{node.name}: height {node.height()}, {len(node.peers())} peers, health {health}")
        self.say("   status:", node.rpc("masternodestatus")["status"])
        for line in node.warnings()[-3:]:
            self.say("   log:", line[:400])

    def node(self, site: Site | None = None, *, inner: bool = False, old: bool = False) -> Node:
        """Makes a node at a new public site or at `site`: behind it if `inner`, of the last release if `old`."""
        bin_dir = self._old_bin_dir if old else self.bin_dir
        if bin_dir is None:
            raise LabError("a scenario with old nodes must be declared with @scenario_with_old")
        name = f"node{len(self._nodes) + 1}"
        node = Node(name, site or self.internet.site(), inner=inner, bin_dir=bin_dir, log_level=self._log_level)
        if self._only_quic:
            node.transport = QUIC
        self._nodes.append(node)
        return node

    def public(self, count: int, *, old: bool = False) -> list[Node]:
        """Makes nodes with a public address on their own interface."""
        return [self.node(old=old) for _ in range(count)]

    def at_home(self, count: int) -> list[Node]:
        """Makes nodes, each behind a NAT that forwards no port."""
        return [self.node(self.internet.site().nat(), inner=True) for _ in range(count)]

    def in_cloud(self, count: int) -> list[Node]:
        """Makes nodes, each behind a 1:1 NAT with open ports."""
        return [self.node(self.internet.site().nat(one_to_one=True), inner=True) for _ in range(count)]

    def in_docker(self) -> Node:
        """Makes a node in a container on a public host, in Docker's default network and with published ports."""
        site = self.internet.site()
        site.lan = "172.17.0"
        return self.node(site.nat(one_to_one=True), inner=True)

    @cached_property
    def dev_endpoints(self) -> JsonObject:
        """The endpoints file of `timed dev`, which has the keys of the test accounts."""
        file = WORK / "dev.json"
        dev = spawn("dev", self.bin_dir / "timed", "dev", "--validators", 1, "--endpoints", file)
        need(wait(file.exists, 30), "timed dev")
        endpoints: JsonObject = json.loads(file.read_text())
        dev.terminate()
        return endpoints

    def accounts(self) -> list[str]:
        """Returns the addresses of the test accounts."""
        return [account["address"] for account in self.dev_endpoints["accounts"]]

    def genesis(
        self, validators: Sequence[Node], *, epoch_blocks: int = 600, block_ms: int = 1000, accounts: Sequence[str] = ()
    ) -> None:
        """Declares the validators as operators do, and funds `accounts`, or else the test accounts.

        The addresses decide the kind of network, so the test accounts make a devnet.
        If an old node has been made, the last release writes the files, so that both releases can read them.
        """
        old_nodes = [node for node in self._nodes if node.bin_dir != self.bin_dir]
        timed = (old_nodes[0].bin_dir if old_nodes else self.bin_dir) / "timed"
        accounts = accounts or self.accounts()
        declarations = [node.declare(timed, accounts[-1]) for node in validators]
        rules = ["--epoch-blocks", epoch_blocks, "--block-time", 1000]
        funds = [f"--fund={account}=1000000" for account in accounts]
        run(timed, "genesis", "build", "--output", GENESIS, *rules, *funds, *declarations)
        # The flag refuses the short times with which a scenario makes a long chain.
        GENESIS.write_text(GENESIS.read_text().replace("block_interval_ms = 1000", f"block_interval_ms = {block_ms}"))

    def try_launch(
        self,
        validators: Sequence[Node],
        through: Sequence[str] | None = None,
        *,
        epoch_blocks: int = 600,
        block_ms: int = 1000,
    ) -> bool:
        """Starts a network. Returns whether all validators have two blocks within 60 s.

        `through` replaces the bootstrap addresses. Validators left out of it are found like those that bonded later.
        """
        self.genesis(validators, epoch_blocks=epoch_blocks, block_ms=block_ms)
        for node in validators:
            node.start(through)
        took = wait(lambda: all(node.height() >= 2 for node in validators), 60)
        self.say(f"{len(validators)} validators have two blocks:", after(took))
        return took is not None

    def launch(self, validators: Sequence[Node], through: Sequence[str] | None = None, *, block_ms: int = 1000) -> None:
        """Starts a network like `try_launch`, and ends the scenario with a lab error if it makes no blocks."""
        need(self.try_launch(validators, through, block_ms=block_ms), "first blocks")


def addresses(nodes: Sequence[Node]) -> list[str]:
    """Returns the public address of each node."""
    return [node.address() for node in nodes]
