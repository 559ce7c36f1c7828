"""The machines of all validators go back to an old image, and only a follower behind NAT has the later blocks.

No file can tell the validators that they have signed those blocks, and they cannot dial the follower. So they must not
sign before it has found them again by itself. A scenario restores the same image twice:

1. After a long outage, the follower waits longest between its dials. The remedy is the real vote history.
2. After a short one, the follower still trusts its dead connections. The remedy is to vouch for the keys.
"""

import contextlib
import shutil
import time
import tomllib
from collections.abc import Callable
from pathlib import Path

from netlab.errors import CommandError, need
from netlab.lab import Lab
from netlab.node import GENESIS, Node
from netlab.payments import TestnetWallet
from netlab.scenario import Verdict, long_scenario
from netlab.shell import WORK, run, sysctl
from netlab.timing import after, since, wait

STALE_SECONDS = 62
"""Age of the image at the first restart. By then the follower's dials are furthest apart."""
SHORT_OUTAGE_SECONDS = 3
"""Duration of the second outage, which is too short for the follower's pings to time out."""
OUTLIVING_SECONDS = 2
"""Time by which the other validators outlive the first. They leave the follower with votes for an undecided block."""
PATIENCE_SECONDS = 40
UNITS_PER_TIME = 100_000_000
HISTORY = "validator.key.history"
FORK_MESSAGES = ("there are two histories", "contradict each other", "a final transaction is in no block")


class ProductError(Exception):
    """A fault of the product, which ends the scenario with a bad verdict."""


class Network:
    """A testnet of public validators with a follower at home, and the blocks and payments that must last."""

    def __init__(self, lab: Lab, validator_count: int) -> None:
        self.lab = lab
        self.validators = lab.public(validator_count)
        (self.follower,) = lab.at_home(1)
        self.nodes = [*self.validators, self.follower]
        self._payer = TestnetWallet(lab, "payer")
        self._payee = TestnetWallet(lab, "payee").address
        self._payments = 0
        self._chain: dict[int, str] = {}
        """The hashes of the follower's blocks at the last restore, by height."""
        lab.internet.delay(25)
        # A testnet needs three founders. Beside a sole validator, the others have little weight and never start.
        absent = lab.public(3 - validator_count)
        lab.genesis([*self.validators, *absent], accounts=[self._payer.address])
        for node in self.validators:
            _multiply_bond(node)
        for node in self.nodes:
            node.start()
        need(wait(lambda: all(node.height() >= 2 for node in self.nodes), 60), "first blocks")

    def take_image(self) -> None:
        """Copies all files of the running validators at one moment."""
        for node in self.validators:
            node.freeze()
        for node in self.validators:
            run("cp", "--archive", node.dir, _image(node))
        for node in self.validators:
            node.thaw()

    def pay(self) -> bool:
        """Pays 1 TIME. Returns whether all nodes then have this and every earlier payment in their blocks."""
        try:
            self._payer.send(self.follower, self._payee, 1)
        except CommandError as error:
            self.lab.say("no payment:", str(error)[-300:])
            return False
        self._payments += 1

        def is_paid(node: Node) -> bool:
            return bool(node.rpc("getbalance", self._payee)["committed"] == self._payments * UNITS_PER_TIME)

        return wait(lambda: all(map(is_paid, self.nodes)), PATIENCE_SECONDS) is not None

    def power_off(self) -> float:
        """Ends the validators as a power failure does, and returns its monotonic time.

        The follower gets no word of it, and no answer to its dials.
        """
        first, *others = self.validators
        first.freeze()
        if others:
            time.sleep(OUTLIVING_SECONDS)
        for node in others:
            node.freeze()
        off_at = time.monotonic()
        for node in self.validators:
            self.lab.internet.cut(node.site)
            # Otherwise the kernel would still be trying to close the connections when the machine is back.
            sysctl("net.ipv4.tcp_orphan_retries=1", ns=node.ns)
            node.kill()
        # Sockets in these two states linger, but send nothing.
        sockets = ["ss", "-Htn", "exclude", "time-wait", "exclude", "fin-wait-2", "dst", "198.18.0.0/16"]
        need(wait(lambda: not any(run(*sockets, ns=node.ns) for node in self.validators), 30), "no sockets")
        return off_at

    def restore(self, start_at: float) -> str:
        """Starts the validators from the image at a monotonic time. They must disable signing. Returns the figure."""
        for node in self.validators:
            shutil.rmtree(_former_disk(node), ignore_errors=True)
            node.dir.rename(_former_disk(node))
            run("cp", "--archive", _image(node), node.dir)
        # The machines' notes would expose the image without any peer.
        shutil.rmtree(WORK / ".cache/timecoin", ignore_errors=True)
        time.sleep(max(0, start_at - time.monotonic()))
        self._chain = {at: self.follower.rpc("getblockhash", at) for at in range(1, self.follower.height() + 1)}
        enabled_before = self._times_enabled()
        self.lab.internet.heal()
        start = time.monotonic()
        for node in self.validators:
            node.resume()
        heard = None

        def all_have_stopped_signing() -> bool:
            nonlocal heard
            if not heard and any(node.linked(self.follower) for node in self.validators):
                heard = since(start)
                self.lab.say("the follower is heard", after(heard))
            return all(node.signing() == "disabled" and node.height() >= len(self._chain) for node in self.validators)

        self._await("signing is disabled, and the follower's blocks are fetched", all_have_stopped_signing)
        # A vote that made no block is a second signature too.
        if self._times_enabled() > enabled_before:
            raise ProductError(f"a restored validator enabled signing; the follower was heard {after(heard)}")
        for node in self.validators:
            status = node.command("validator", "status")
            self.lab.say(f"{node.name}:", status)
            if not 0 <= status.find("real vote history") < status.find("--never-signed"):
                raise ProductError(f"the status does not name the real history, and then vouching: {status}")
        return f"heard {after(heard)}"

    def put_real_histories_back(self) -> str:
        """Follows the first remedy. Returns the figure."""
        for node in self.validators:
            node.stop()
            moved = WORK / "moved.history"
            run(node.bin_dir / "timed", "history", "export", "--config", _former_disk(node) / "config.toml", moved)
            node.command("history", "import", str(moved))
        for node in self.validators:
            node.resume()
        took = self._await("a new block with the real histories", self._has_new_block)
        self._check_payments()
        return f"with the real histories a block {after(took)}"

    def vouch(self) -> str:
        """Follows the remedy for lost histories. Returns the figure."""
        # The follower must stop too, which makes it forget the votes for the next block. A validator that has vouched
        # may sign before it hears of its old vote, and the two would be evidence against it.
        for node in self.nodes:
            node.stop()
        for node in self.validators:
            (node.dir / HISTORY).unlink()
            node.command("history", "create", "--never-signed")
        for node in self.nodes:
            node.resume()
        took = self._await("a new block after vouching", self._has_new_block)
        self._check_payments()
        return f"after vouching a block {after(took)}"

    def _has_new_block(self) -> bool:
        # The validators may have decided one block that never reached the follower.
        return all(node.height() > len(self._chain) + 1 for node in self.nodes)

    def _check_payments(self) -> None:
        is_paid = self.pay()
        self._check_one_chain()
        if not is_paid:
            raise ProductError("after the remedy, a payment fails or an earlier one is gone")

    def _await(self, what: str, condition: Callable[[], bool]) -> float:
        """Returns the seconds until the condition held. Fails if it never does, or if the chain forks meanwhile."""

        def holds() -> bool:
            self._check_one_chain()
            return condition()

        took = wait(holds, PATIENCE_SECONDS)
        if took is None:
            raise ProductError(f"not within {PATIENCE_SECONDS} s: {what}")
        self._check_one_chain()
        return took

    def _check_one_chain(self) -> None:
        for node in self.nodes:
            # A node that is starting does not answer. The hash of a block covers all earlier ones.
            with contextlib.suppress(OSError):
                height = min(node.height(), len(self._chain))
                if height and node.rpc("getblockhash", height) != self._chain[height]:
                    raise ProductError(f"{node.name} has a second block at height {height}")
            for line in node.log().splitlines():
                if any(message in line for message in FORK_MESSAGES):
                    raise ProductError(f"{node.name} logs: {line.partition(': ')[2][:200]}")

    def _times_enabled(self) -> int:
        return sum(node.log().count("signing enabled") for node in self.validators)


def _multiply_bond(node: Node) -> None:
    """Gives a founder a hundred times its bond in the genesis file."""
    key = tomllib.loads((node.dir / "declaration.toml").read_text())["validator"]
    lock = f'\n\n[outputs.lock.bond]\nvalidator = "{key}"'
    genesis = GENESIS.read_text()
    need(lock in genesis, "a bond in the genesis file")
    GENESIS.write_text(genesis.replace(lock, "00" + lock))  # the amount comes right before the lock


def _image(node: Node) -> Path:
    return WORK / f"{node.name}.image"


def _former_disk(node: Node) -> Path:
    return WORK / f"{node.name}.former"


def _restored(lab: Lab, validator_count: int) -> Verdict:
    network = Network(lab, validator_count)
    network.take_image()
    stale_at = time.monotonic() + STALE_SECONDS
    imaged_height = network.follower.height()
    # Empty blocks could come out the same a second time.
    need(network.pay(), "a payment after the image")
    need(wait(lambda: network.follower.height() >= imaged_height + 15, 40), "blocks after the image")
    figures = ["long outage:"]
    try:
        network.power_off()
        figures.append(network.restore(stale_at) + ",")
        figures.append(network.put_real_histories_back() + "; short outage:")
        off_at = network.power_off()
        figures.append(network.restore(off_at + SHORT_OUTAGE_SECONDS) + ",")
        figures.append(network.vouch())
    except ProductError as fault:
        for node in network.nodes:
            with contextlib.suppress(OSError):
                lab.show(node)
        return Verdict(False, " ".join([*figures, str(fault)]))
    return Verdict(True, " ".join(figures))


@long_scenario
def restored_one(lab: Lab) -> Verdict:
    """The only validator is restored from a machine image, while a follower at home runs on."""
    return _restored(lab, 1)


@long_scenario
def restored_three(lab: Lab) -> Verdict:
    """All three validators are restored from machine images, while a follower at home runs on."""
    return _restored(lab, 3)
