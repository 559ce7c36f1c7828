"""Faults combined with restarts, followers and nodes of the last release."""

import time

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, links, signs
from netlab.node import QUIC
from netlab.scenario import Verdict, scenario, scenario_with_old
from netlab.scenarios.recovery import RECOVERY_SECONDS_MAX, need_working, recovers
from netlab.timing import after, since, wait

SIGNING_AFTER_KILL_SECONDS_MAX = 15


@scenario
def quic_kill(lab: Lab) -> Verdict:
    """A validator on QUIC only is killed and restarted at once, while its peers keep the dead connections."""
    nodes = lab.public(4)
    victim = nodes[3]
    victim.flags = [f"--listen=/ip4/0.0.0.0/{QUIC}"]
    lab.internet.cut(victim.site, "meta l4proto tcp")
    lab.internet.delay(25)
    lab.launch(nodes, [node.address(transport=QUIC) for node in nodes[:3]])
    need(wait(lambda: links(nodes) == 6, 30), "all links")
    need_working(lab, victim, nodes[0])
    victim.kill().resume()
    start = time.monotonic()
    took = signs(victim, nodes[0], RECOVERY_SECONDS_MAX)
    time.sleep(max(0, RECOVERY_SECONDS_MAX - since(start)))  # the warning can come after the first vote
    blames_key = any("node.key" in line for line in victim.warnings())
    lab.show(victim)
    good = took is not None and took <= SIGNING_AFTER_KILL_SECONDS_MAX and not blames_key
    return Verdict(good, f"signs again {after(took)}; its log {'blames' if blames_key else 'does not blame'} node.key")


@scenario_with_old
def old_peers_new_ip(lab: Lab) -> Verdict:
    """A validator's home router gets a new address, and all its peers run the last release."""
    peers = lab.public(3, old=True)
    (node,) = lab.at_home(1)
    lab.internet.delay(25)
    lab.launch([*peers, node], addresses(peers))
    need(wait(lambda: links([*peers, node]) == 6, 30), "all links")
    need_working(lab, node, peers[0])
    node.site.move(10)
    verdict = recovers(lab, node, peers[0])
    lab.show(node)
    return verdict


@scenario
def lan_restart(lab: Lab) -> Verdict:
    """Four validators in one LAN meet through a private bootstrap peer, which feeds a public follower and restarts."""
    office = lab.internet.site().nat()
    nodes = [lab.node(office, inner=True) for _ in range(4)]
    follower = lab.node()
    seed = nodes[0]
    for node in nodes:
        node.host = str(node.private_ip)
    seed.flags = [f"--bootstrap={follower.address()}"]  # the follower cannot dial into the LAN
    lab.genesis(nodes)
    follower.start([])
    for node in nodes:
        node.start([seed.address(f"/ip4/{seed.private_ip}")])
    if not wait(lambda: links(nodes) == 6 and all(node.height() >= 2 for node in (*nodes, follower)), 60):
        lab.show(nodes[3])
        return Verdict(False, f"after 60 s, {links(nodes)} of 6 links, and the follower at height {follower.height()}")
    seed.stop().resume()
    recovery = recovers(lab, seed, nodes[1])
    followed = follows(follower, nodes[1])
    relinked = wait(lambda: links(nodes) == 6, 10)
    lab.show(seed)
    lab.say("packets of the follower to private addresses:", lab.internet.strays(follower.site))
    good = recovery.good and followed is not None and relinked is not None
    return Verdict(good, f"{recovery.figure}; then the follower follows {after(followed)}; {links(nodes)} of 6 links")


@scenario
def cloud_restart(lab: Lab) -> Verdict:
    """A cloud validator restarts with a new public address while the only bootstrap peer, a follower, is down."""
    validators = lab.public(3) + lab.in_cloud(1)
    observer = validators[0]
    mover = validators[3]
    seed = lab.node()
    lab.internet.delay(25)
    lab.genesis(validators)
    seed.start([])
    for node in validators:
        node.start([seed.address()])
    need(wait(lambda: links(validators) == 6 and mover.has_saved_peers(), 50), "all links, and saved peers")
    need_working(lab, mover, observer)
    seed.stop()
    mover.stop()
    old_ip = mover.site.ip
    mover.site.move(10)
    mover.resume()
    recovery = recovers(lab, mover, observer)

    def is_known_at_new_address() -> bool:
        hosts = observer.announced_hosts(mover)
        return mover.site.ip in hosts and old_ip not in hosts

    known = wait(is_known_at_new_address, 30)
    lab.show(mover)
    figure = f"{recovery.figure}; it is at {mover.site.ip} and announces {observer.announced_hosts(mover)}"
    return Verdict(recovery.good and known is not None, figure)


@scenario
def many_addresses(lab: Lab) -> Verdict:
    """A validator restarts with 180 local addresses. Its peers, and a follower that joins by it, must identify it."""
    nodes = lab.public(4)
    follower = lab.node()
    crowded = nodes[3]
    peers = [*nodes[:3], follower]
    lab.launch(nodes)
    need_working(lab, crowded, nodes[0])
    crowded.stop()
    crowded.site.add_addresses(range(10, 189))
    crowded.resume()
    follower.start([crowded.address()])
    recovery = recovers(lab, crowded, nodes[0])

    def identifying() -> int:
        return sum(any(seen["peer_id"] == crowded.id and seen["agent"] for seen in peer.peers()) for peer in peers)

    identified = wait(lambda: identifying() == len(peers), 20)
    followed = follows(follower, nodes[0], 20)
    lab.show(crowded)
    good = recovery.good and identified is not None and followed is not None
    figure = f"{identifying()} of {len(peers)} peers identify it; the follower follows {after(followed)}"
    return Verdict(good, f"{recovery.figure}; {figure}")
