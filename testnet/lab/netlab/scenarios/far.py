"""Nodes at the end of a long or lossy path: joining, catching up, repairs and double spends."""

import time

from netlab.errors import need
from netlab.lab import Lab
from netlab.measure import follows
from netlab.node import GENESIS, QUIC, Node
from netlab.payments import pay
from netlab.scenario import Verdict, benchmark, scenario
from netlab.scenarios.transfers import await_snapshot
from netlab.shell import WORK, run
from netlab.timing import after, since, wait

FAR_ONE_WAY_MS = 750


def _is_level(node: Node) -> bool:
    return bool(node.rpc("getblockchaininfo")["sync"] == "following")


def _long_chain(lab: Lab, blocks: int, block_ms: int, epoch_blocks: int = 10_000) -> Node:
    leader = lab.node()
    need(lab.try_launch([leader], epoch_blocks=epoch_blocks, block_ms=block_ms), "first blocks")
    need(wait(lambda: leader.height() >= blocks, 90), f"{blocks} blocks")
    return leader


@scenario
def far_newcomer(lab: Lab) -> Verdict:
    """Over round trips of 1.5 s, a newcomer fetches a genesis of 20,000 outputs and a snapshot, and becomes level."""
    leader, node = lab.public(2)
    lab.genesis([leader], epoch_blocks=30, block_ms=200)
    output = f'\n[[outputs]]\namount = 100000000\nlock.address = "{"ab" * 20}"\n'
    GENESIS.write_text(GENESIS.read_text() + output * 20_000)
    need(wait(leader.start().height, 30), "first blocks")
    need(pay(lab, [leader], rate=100, seconds=4).good, "outputs in most parts of the snapshot")
    lab.internet.delay(FAR_ONE_WAY_MS)
    start = time.monotonic()
    said = run(
        lab.bin_dir / "timed", "init", "--dir", WORK / "new", "--bootstrap", leader.address(), ns=node.ns, check=False
    )
    if not (WORK / "new/genesis.toml").exists():
        return Verdict(False, f"no genesis: {' '.join(said.split())}")
    described = since(start)
    await_snapshot(leader)
    node.start()
    took = wait(lambda: _is_level(node), 75)
    has_snapshot = "the snapshot is complete" in node.log()
    way = "a snapshot" if has_snapshot else "blocks"
    return Verdict(took is not None and has_snapshot, f"genesis {after(described)}; level {after(took)}, by {way}")


@scenario
def far_lossy(lab: Lab) -> Verdict:
    """Over round trips of 0.3 s with 10 % loss each way, a newcomer chases 500 blocks and ten more a second."""
    _long_chain(lab, 500, 100)
    lab.internet.delay(150)
    lab.internet.drop("numgen random mod 100 < 10")
    node = lab.node().start()
    took = wait(lambda: _is_level(node), 100)
    lab.show(node)
    return Verdict(took is not None, f"level {after(took)}")


@scenario
def far_refill(lab: Lab) -> Verdict:
    """Over round trips of 1.5 s and QUIC, a follower replaces a lost file of 1,024 blocks."""
    leader = _long_chain(lab, 2200, 20, epoch_blocks=100)
    node = lab.node()
    node.flags = ["--set=node.archive=true"]
    need(follows(node.start(), leader), "a follower")
    (node.stop().dir / "data/blocks/0000001024.blocks").unlink()
    lab.internet.delay(FAR_ONE_WAY_MS)
    node.start([leader.address(transport=QUIC)])
    took = wait(lambda: node.rpc("getblock", 2047) and node.rpc("getblock", 1024), 40)
    return Verdict(took is not None, f"readable again {after(took)}")


@scenario
def far_restart(lab: Lab) -> Verdict:
    """Four validators are round trips of 1.5 s apart. One is killed, and recovers its signatures from the others."""
    nodes = lab.public(4)
    lab.internet.delay(FAR_ONE_WAY_MS)
    lab.launch(nodes)
    victim = nodes[3].kill().resume()
    took = wait(lambda: any(line.startswith("[+] signing") for line in victim.health()), 40)
    paid = pay(lab, nodes, rate=2, seconds=5, double_spends=0.5)
    return Verdict(took is not None and paid.good, f"signs {after(took)}; {paid.text}")


@scenario
def outrun(lab: Lab) -> Verdict:
    """The chain grows faster than a newcomer's line of 200 kbit/s. It says so, and catches up on a better one."""
    _long_chain(lab, 1000, 10)
    node = lab.node()
    node.site.limit("200kbit", "200kbit")
    node.start()
    told = wait(lambda: all("its line or its peers" in text for text in (node.log(), node.healthcheck())), 70)
    lab.show(node)
    node.site.limit("10mbit", "10mbit")
    took = wait(lambda: _is_level(node), 60)
    return Verdict(told is not None and took is not None, f"names its line {after(told)}; then level {after(took)}")


@benchmark
def contested(lab: Lab) -> Verdict:
    """Seven validators 50 ms apart settle double spends, with the last release and then with this one."""
    nodes = lab.public(7, old=True)
    lab.internet.delay(50)
    lab.launch(nodes)
    results = []
    for bin_dir in (nodes[0].bin_dir, lab.bin_dir):
        for node in nodes:
            node.stop().bin_dir = bin_dir
        for node in nodes:
            node.resume()
        need(wait(lambda: all(len(node.peers()) == 6 and not node.complaints() for node in nodes), 60), "a network")
        results.append(pay(lab, nodes, rate=6, seconds=40, double_spends=1.0))
    old, new = results
    good = new.good and new.settling_p50_ms <= 1.1 * old.settling_p50_ms
    return Verdict(good, f"median {new.settling_p50_ms:.0f} ms, with the last release {old.settling_p50_ms:.0f} ms")
