"""Lines that filter, lose, slow down or delay packets, and the traffic on an idle one."""

import os
import time
from collections.abc import Sequence

from netlab.errors import need
from netlab.lab import Lab
from netlab.measure import follows, longest_pause
from netlab.node import QUIC, Node
from netlab.payments import pay
from netlab.scenario import Verdict, scenario
from netlab.scenarios.whole_job import whole_job
from netlab.timing import after, wait

MINUTES_PER_DAY = 1440
IDLE_GB_PER_DAY_MAX = 1.4
"""Half of the 2.8 GB that release 0.2.0 uses."""


def _blocked(lab: Lab, protocol: str) -> Verdict:
    lab.internet.drop(f"meta l4proto {protocol}")
    nodes = lab.public(4)
    for node in nodes:  # a genesis file has only TCP addresses
        node.flags = ["--bootstrap", nodes[0].address(transport=QUIC)]
    return whole_job(lab, nodes, None)


@scenario
def udp_blocked(lab: Lab) -> Verdict:
    """No UDP passes."""
    return _blocked(lab, "udp")


@scenario
def tcp_blocked(lab: Lab) -> Verdict:
    """No TCP passes."""
    return _blocked(lab, "tcp")


@scenario
def mtu(lab: Lab) -> Verdict:
    """Packets above 1,400 bytes silently vanish on one validator's line, as in a badly set up tunnel."""
    nodes = lab.public(4)
    victim = nodes[3]
    lab.internet.cut(victim.site, "meta length > 1400")
    lab.internet.delay(25)
    lab.genesis(nodes)
    for node in nodes:
        node.start()
    need(wait(lambda: nodes[0].height() > 1, 40), "first blocks")
    pay(lab, nodes[:3], seconds=10)
    pause = longest_pause(victim, 60)
    lab.show(victim)
    lab.say([peer["address"].split("/p2p")[0] for peer in victim.peers()])
    return Verdict(pause < 10, f"at height {victim.height()} of {nodes[0].height()}, longest pause {pause} s")


@scenario
def loss(lab: Lab) -> Verdict:
    """Four validators 50 ms apart lose 0, 1 and 5 % of their packets."""
    nodes = lab.public(4)
    lab.internet.delay(50)
    lab.launch(nodes)
    results = {}
    for percent in (0, 1, 5):
        lab.internet.heal()
        if percent:
            lab.internet.drop(f"numgen random mod 100 < {percent}")
        results[percent] = pay(lab, nodes, seconds=25)
    good = all(paid.good and paid.p50_ms < 1000 for paid in results.values())
    return Verdict(good, "; ".join(f"{percent} %: {paid.text}" for percent, paid in results.items()))


@scenario
def slow_uplink(lab: Lab) -> Verdict:
    """One validator of four sends at 1 Mbit/s, then at 256 kbit/s, under 20 payments a second."""
    nodes = lab.public(4)
    lab.internet.delay(25)
    lab.launch(nodes)
    results = {}
    for rate in ("1mbit", "256kbit"):
        nodes[3].site.limit(rate, "16mbit")
        results[rate] = pay(lab, nodes, rate=20, seconds=20)
        lab.say("it signed", nodes[0].entry(nodes[3])["participation"])
    good = all(paid.good for paid in results.values())
    return Verdict(good, "; ".join(f"{rate}: {paid.text}" for rate, paid in results.items()))


def _slow_fetch(lab: Lab, block_ms: int, validators: int = 1) -> Verdict:
    node, leader, *others = lab.public(1 + validators)
    lab.launch([leader, *others], block_ms=block_ms)
    pay(lab, [leader], rate=400, seconds=10)
    sizes = [leader.rpc("getblock", height)["size"] for height in range(1, leader.height() + 1)]
    node.site.limit("256kbit", "256kbit")
    took = follows(node.start(), leader, 115)
    lab.show(node)
    chain = f"{sum(sizes) // 1000} kB (largest block {max(sizes) // 1000} kB, {sum(sizes) // 32000} s of the line)"
    figure = f"{chain}: fetched {after(took)}, {node.site.traffic() // 1000} kB moved"
    if any("the clock is" in line for line in node.warnings()):
        return Verdict(False, f"{figure}, but it blames its clock")
    return Verdict(took is not None, figure)


@scenario
def slow_sync(lab: Lab) -> Verdict:
    """A follower on 256 kbit/s fetches the blocks of ten busy seconds."""
    return _slow_fetch(lab, 1000)


@scenario
def slow_block(lab: Lab) -> Verdict:
    """Like slow-sync, in larger blocks, one of which takes the line more than 10 s."""
    return _slow_fetch(lab, 5000)


@scenario
def slow_block_of_four(lab: Lab) -> Verdict:
    """Like slow-block, from four validators, whose answers share the line."""
    return _slow_fetch(lab, 5000, validators=4)


@scenario
def distance(lab: Lab) -> Verdict:
    """Seven validators 50 ms apart. A payment needs three one-way delays: itself, Prepare and Commit."""
    nodes = lab.public(7)
    lab.internet.delay(50)
    lab.launch(nodes)
    time.sleep(10)
    paid = pay(lab, nodes, rate=10, seconds=60)
    pings = sorted(peer["ping_us"] for node in nodes for peer in node.peers() if peer["ping_us"] is not None)
    lab.say(f"median round trip {pings[len(pings) // 2] / 1000:.0f} ms; load of the machine {os.getloadavg()[0]:.1f}")
    return Verdict(paid.good and paid.p50_ms < 225, f"{paid.text}: {paid.p50_ms / 50:.1f} one-way delays")


def _connections_per_peer(lab: Lab, nodes: Sequence[Node]) -> str:
    """Counts connections from outside the nodes. Several QUIC connections of one pair look like one."""
    udp_pairs = lab.internet.udp_pairs()
    counts = []
    for node in nodes:
        peers = [other.site for other in nodes if other is not node and node.linked(other)]
        tcp = [node.site.tcp_connections(peer) for peer in peers]
        quic = [(node.site.ip, peer.ip) in udp_pairs for peer in peers]
        lab.say(f"{node.name}: {sum(tcp)} TCP and {sum(quic)} QUIC connections for {len(peers)} peers")
        counts += [by_tcp + by_quic for by_tcp, by_quic in zip(tcp, quic, strict=True)]
    if not counts:
        return "no connections"
    return f"{sum(counts) / len(counts):.2f} connections per peer, at most {max(counts)}"


@scenario
def idle(lab: Lab) -> Verdict:
    """Traffic of seven validators and a follower without payments, both directions, with headers."""
    validators = lab.public(7)
    follower = lab.node()
    nodes = [*validators, follower]
    lab.internet.delay(50)
    lab.launch(validators)
    follower.start()
    time.sleep(45)
    lab.internet.watch_udp()
    before = [node.site.traffic() for node in nodes]
    time.sleep(60)
    daily_gb = [(node.site.traffic() - old) * MINUTES_PER_DAY / 1e9 for node, old in zip(nodes, before, strict=True)]
    traffic = f"{sum(daily_gb[:7]) / 7:.2f} GB a day for a validator, {daily_gb[7]:.2f} for a follower"
    return Verdict(max(daily_gb) <= IDLE_GB_PER_DAY_MAX, f"{traffic}; {_connections_per_peer(lab, nodes)}")
