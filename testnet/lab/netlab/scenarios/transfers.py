"""The speed of catching up from one peer, beside a plain TCP download over the same kind of line."""

import shutil
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from netlab.errors import need
from netlab.lab import Lab
from netlab.node import GENESIS, Node
from netlab.payments import pay
from netlab.scenario import Verdict, benchmark, scenario
from netlab.shell import WORK, run, spawn
from netlab.sites import Site
from netlab.timing import after, wait

ROUND_TRIPS_MS = (50, 300, 600, 1500)
RATE = "10mbit"


def _copy_of(lab: Lab, maker: Node, *, old: bool) -> Node:
    """Starts a node without peers from the data of a stopped one. Its chain stays as it is."""
    node = lab.node(old=old)
    shutil.copytree(maker.dir / "data", node.dir / "data", dirs_exist_ok=True)
    need(wait(node.start([]).height, 60), "a peer with the chain")
    return node


def _sync(node: Node, peer: Node, seconds: float = 60) -> float | None:
    """Returns the seconds from the start of a new node until it has the last block of its only peer."""
    tip = peer.height()
    node.flags = [f"--set=network.reserved={peer.address()}", "--set=network.reserved_only=true"]
    node.start([])
    took = wait(lambda: node.height() >= tip, seconds)
    shutil.rmtree(node.kill().dir / "data")
    return took


def _download(site: Site, url: str) -> float:
    return round(float(run("curl", "-fsS", "-o", "/dev/null", "-w", "%{time_total}", url, ns=site.ns)), 1)


def _compare(lab: Lab, maker: Node, size_at: Callable[[Node], int]) -> Verdict:
    """Measures each round trip. Two downloads run at a time, each on a line of its own."""
    maker.stop()
    peer = _copy_of(lab, maker, old=False)
    old_peer = _copy_of(lab, maker, old=True)
    size = size_at(peer)
    (WORK / "plain").write_bytes(bytes(size))
    spawn("http", "ip", "netns", "exec", maker.ns, sys.executable, "-m", "http.server", "-d", WORK, 8000)
    url = f"http://{maker.site.ip}:8000/plain"
    need(wait(lambda: ":8000" in run("ss", "-Htln", ns=maker.ns), 30), "a web server")
    near = _sync(lab.node(), peer)
    rows = [f"{size / 1e6:.1f} MB, without a line {after(near)}"]
    good = near is not None
    for round_trip_ms in ROUND_TRIPS_MS:
        lab.internet.delay(round_trip_ms // 2)
        nodes = [lab.node(), lab.node(), lab.node(old=True)]
        plain_site = lab.internet.site()
        for site in (plain_site, *(node.site for node in nodes)):
            site.limit(RATE, RATE)
        with ThreadPoolExecutor(2) as threads:
            plain = threads.submit(_download, plain_site, url)
            took = _sync(nodes[0], peer, 90)
            mixed, old = threads.map(_sync, nodes[1:], [old_peer, old_peer])
        bound = 1.5 * max(plain.result(), near or 0) + 10 * round_trip_ms / 1000
        good &= took is not None and took <= bound
        others = f"TCP {plain.result()}, bound {bound:.1f}, from an old peer {mixed or '-'}, both old {old or '-'}"
        rows.append(f"{round_trip_ms} ms: {after(took)} ({others})")
        lab.say(rows[-1])
    return Verdict(good, "; ".join(rows))


def _block_bytes(node: Node) -> int:
    return sum(node.rpc("getblock", height)["size"] for height in range(1, node.height() + 1))


def snapshots(node: Node) -> dict[int, Path]:
    """Returns a node's snapshot files by their heights."""
    return {int(file.stem.removeprefix("chain-")): file for file in node.dir.glob("data/snapshots/chain-*.snapshot")}


def await_snapshot(node: Node) -> Path:
    """Waits for a snapshot of a later block, and returns its file."""
    tip = node.height()
    need(wait(lambda: max(snapshots(node), default=0) > tip, 60), "a snapshot")
    return max(snapshots(node).items())[1]


@benchmark
def fetch_empty(lab: Lab) -> Verdict:
    """A new node fetches 2,000 empty blocks at 10 Mbit/s, over round trips of 0.05 to 1.5 s."""
    maker = lab.node(old=True)
    lab.launch([maker], block_ms=10)
    need(wait(lambda: maker.height() >= 2000, 100), "2,000 blocks")
    return _compare(lab, maker, _block_bytes)


@benchmark
def fetch_full(lab: Lab) -> Verdict:
    """Like fetch-empty, with 20 MB in blocks of up to 20,000 payments."""
    maker = lab.node(old=True)
    lab.launch([maker], block_ms=6500)
    need(pay(lab, [maker], rate=3000, seconds=33).good, "full blocks")
    lab.say("block sizes:", *(maker.rpc("getblock", height)["size"] for height in range(1, maker.height() + 1)))
    return _compare(lab, maker, _block_bytes)


@benchmark
def fetch_snapshot(lab: Lab) -> Verdict:
    """Like fetch-empty, with a snapshot of 100,000 outputs. The time includes the node's restart."""
    maker = lab.node(old=True)
    need(lab.try_launch([maker], epoch_blocks=10, block_ms=200), "first blocks")
    while maker.rpc("gettxoutsetinfo")["txouts"] < 100_000:
        need(pay(lab, [maker], rate=2550, seconds=10).good, "outputs")
    lab.say("outputs:", maker.rpc("gettxoutsetinfo")["txouts"])
    size = await_snapshot(maker).stat().st_size
    tip = maker.height()
    need(wait(lambda: maker.height() > tip, 10), "a block after the snapshot")
    return _compare(lab, maker, lambda _: size)


@scenario
def slow_part(lab: Lab) -> Verdict:
    """At 256 kbit/s, a new node fetches a snapshot in which the part with the genesis takes over a minute."""
    maker = lab.node()
    lab.genesis([maker], epoch_blocks=10, block_ms=200)
    output = f'\n[[outputs]]\namount = 100000000\nlock.address = "{"ab" * 20}"\n'
    GENESIS.write_text(GENESIS.read_text() + output * 45_000)
    need(wait(maker.start().height, 60), "first blocks")
    await_snapshot(maker)
    maker.stop()
    node = lab.node()
    node.site.limit("256kbit", "256kbit")
    took = _sync(node, _copy_of(lab, maker, old=False), 170)
    is_whole = "the snapshot is complete" in node.log() and "abandoned" not in node.log()
    return Verdict(took is not None and is_whole, f"level {after(took)}; in one download: {is_whole}")
