"""Validators that cannot be dialled: their warnings, their relays and their sentries."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import links
from netlab.node import Node
from netlab.payments import pay
from netlab.scenario import Verdict, scenario, scenario_with_old
from netlab.scenarios.recovery import need_working, recovers
from netlab.shell import sysctl
from netlab.timing import after, wait


def _is_told(node: Node) -> bool:
    warns = any(line.startswith("[-] reachable:") and f"/{node.site.ip}/" in line for line in node.health())
    return warns and any("cannot dial this validator" in line for line in node.warnings())


def _is_reachable(node: Node) -> bool:
    return any(line.startswith("[+] reachable:") for line in node.health())


@scenario
def told(lab: Lab) -> Verdict:
    """Is an unreachable validator told? Behind NAT, with a closed port, and with network.external = 0.0.0.0."""
    nodes = lab.public(6) + lab.at_home(1)
    closed, mistyped, at_home = nodes[4:]
    lab.internet.drop(f"ip daddr {closed.site.ip} tcp flags == syn")
    lab.internet.drop(f"ip daddr {closed.site.ip} meta l4proto udp")
    mistyped.flags = ["--external=/ip4/0.0.0.0/tcp/24100"]
    lab.launch(nodes, addresses(nodes[:1]))
    warned = wait(lambda: _is_told(closed) and _is_told(at_home) and links(nodes) == 21, 45)
    lab.show(closed)
    # The node ignores the wrong address, so it can be dialled after all.
    is_ignored = any("network.external is ignored" in line for line in mistyped.warnings())
    is_ignored &= nodes[0].announced_hosts(mistyped) == [mistyped.site.ip] and _is_reachable(mistyped)
    others = [node for node in nodes[:4] if node.complaints() or any("cannot dial" in line for line in node.warnings())]
    has_banner = f"peers   {nodes[1].address()}\n" == next(
        line for line in nodes[1].log().splitlines(keepends=True) if line.startswith("peers ")
    )

    lab.internet.heal()  # the remedy: the port is opened
    mended = wait(lambda: _is_reachable(closed) and closed.linked(at_home) and not closed.is_relayed(at_home), 45)
    good = warned is not None and is_ignored and not others and has_banner and mended is not None
    figure = f"told {after(warned)}; {len(others)} false warnings; 0.0.0.0 ignored: {is_ignored}; banner: {has_banner}"
    return Verdict(good, f"{figure}; with an open port, reachable and without a relay {after(mended)}")


@scenario
def wrong_external(lab: Lab) -> Verdict:
    """A founder in a cloud announces a closed port, while the one in the genesis file is open."""
    nodes = lab.public(3) + lab.in_cloud(1)
    node = nodes[3]
    node.flags = [f"--external=/ip4/{node.site.ip}/tcp/24200"]
    lab.genesis(nodes)
    for one in nodes[:3]:
        one.start()
    time.sleep(10)  # so that the founder dials its peers, and not they it
    node.start()
    warned = wait(lambda: _is_told(node), 40)
    lab.show(node)
    node.stop().flags = []
    node.resume()
    mended = wait(lambda: _is_reachable(node), 45)
    return Verdict(warned is not None and mended is not None, f"told {after(warned)}; mended {after(mended)}")


@scenario
def relay_gone(lab: Lab) -> Verdict:
    """Three validators at home meet through two public followers. The relay in use dies, and an address changes."""
    relays = lab.public(2)
    nodes = lab.at_home(3)
    lab.internet.drop("meta l4proto udp")  # crossing QUIC dials can open both routers
    lab.internet.delay(25)
    lab.genesis(nodes)
    for node in (*relays, *nodes):
        node.start(addresses(relays))
    need(wait(lambda: links(nodes) == 3 and all(node.height() >= 2 for node in nodes), 60), "links and blocks")
    need_working(lab, nodes[0], nodes[1])
    route = next(peer["address"] for peer in nodes[0].peers() if peer["peer_id"] == nodes[1].id)
    next(relay for relay in relays if relay.id in route).kill()
    relinked = wait(lambda: links(nodes) == 3 and route not in [peer["address"] for peer in nodes[0].peers()], 30)
    nodes[0].site.move(10)
    recovery = recovers(lab, nodes[0], nodes[1])
    lab.show(nodes[0])
    return Verdict(relinked is not None and recovery.good, f"all linked again {after(relinked)}; {recovery.figure}")


@scenario_with_old
def old_peers_relay(lab: Lab) -> Verdict:
    """Two validators at home know only two of the last release, which pass their relay on. One restarts."""
    old = lab.public(2, old=True)
    relay = lab.node()
    homes = lab.at_home(2)
    lab.internet.drop("meta l4proto udp")  # crossing QUIC dials can open both routers
    lab.internet.delay(25)
    lab.launch([*old, relay, *homes], addresses(old))
    need(wait(lambda: homes[0].is_relayed(homes[1]), 40), "a circuit")
    need_working(lab, homes[0], old[0])
    homes[0].kill().resume()
    recovery = recovers(lab, homes[0], old[0])
    relinked = wait(lambda: homes[0].is_relayed(homes[1]), 30)
    penalty = max(peer["penalty"] for node in old for peer in node.peers())
    good = recovery.good and relinked is not None and penalty == 0
    return Verdict(good, f"{recovery.figure}; the circuit is back {after(relinked)}; {penalty} penalty points")


@scenario
def sentries(lab: Lab) -> Verdict:
    """A validator with a public address and network.reserved_only has two sentries. One fails, and it restarts."""
    nodes = lab.public(4)
    guards = lab.public(2)
    hidden = nodes[3]
    hidden.host = guards[0].site.ip  # the genesis file is public
    hidden.flags = ["--set=network.reserved=" + ",".join(addresses(guards)), "--set=network.reserved_only=true"]
    for guard in guards:
        guard.flags = [f"--set=network.reserved={hidden.id}@{hidden.site.ip}:24100"]
    allowed = ", ".join(node.site.ip for node in (*guards, hidden))
    for one, other in (("saddr", "daddr"), ("daddr", "saddr")):
        lab.internet.count(f"ip {one} {hidden.site.ip} ip {other} != {{ {allowed} }}")
    lab.internet.delay(25)
    lab.genesis(nodes)
    for node in (*nodes, *guards):
        node.start()
    need(wait(lambda: links(nodes) == 6 and hidden.height() >= 2, 60), "links and blocks")
    need_working(lab, hidden, nodes[0])
    guards[0].kill()
    hidden.stop().resume()
    recovery = recovers(lab, hidden, nodes[0])
    lab.node().start(addresses(guards[1:]))  # a newcomer asks the sentry for its peers
    time.sleep(15)
    lab.show(hidden)
    packets = lab.internet.counted()
    told = [line.split(";")[0] for line in hidden.complaints()]
    good = recovery.good and packets == 0 and told == ["[-] reachable: through 1 of its 2 reserved peers"]
    return Verdict(good, f"{recovery.figure}; {packets} packets between it and other nodes than its sentries")


@scenario
def sentries_backlog(lab: Lab) -> Verdict:
    """While a hidden sole validator is off, 10,000 payments of a shop gather at its two sentries."""
    hidden, shop, *guards = lab.public(4)
    hidden.host = guards[0].site.ip
    hidden.flags = ["--set=network.reserved=" + ",".join(addresses(guards)), "--set=network.reserved_only=true"]
    for guard in guards:
        guard.flags = [f"--set=network.reserved={hidden.id}@{hidden.site.ip}:24100"]
    lab.internet.delay(25)
    lab.genesis([hidden])
    for node in (hidden, *guards, shop):
        node.start(addresses([guard for guard in guards if guard is not node]))
    need(wait(lambda: shop.height() >= 2 and all(shop.linked(guard) for guard in guards), 60), "links and blocks")

    def waiting(node: Node) -> float:
        return node.metric("timecoin_pool_transactions") - node.metric("timecoin_pool_final_transactions")

    with ThreadPoolExecutor() as pool:
        paying = pool.submit(pay, lab, [shop], rate=1000, seconds=12)
        need(wait(lambda: shop.metric("timecoin_transactions_admitted_total") > 200, 60), "payments")
        hidden.stop()
        need(wait(lambda: all(waiting(guard) >= 10_000 for guard in guards), 30), "a backlog")
        hidden.resume()
        took = wait(lambda: waiting(shop) == 0, 60)
        paid = paying.result()
    return Verdict(took is not None and took <= 15 and paid.good, f"all are final {after(took)}")


@scenario
def sentry(lab: Lab) -> Verdict:
    """A validator whose firewall admits only its own public node."""
    nodes = lab.public(3)
    guard = lab.node()
    hidden = lab.node(guard.site, inner=True)
    sysctl("net.ipv4.ip_forward=0", ns=guard.ns)
    lab.genesis([*nodes, hidden])
    for node in (*nodes, guard):
        node.start([nodes[0].address()])
    hidden.start([guard.address(f"/ip4/{guard.site.lan_ip}")])
    took = wait(lambda: hidden.rpc("masternodestatus")["signed_last_block"], 75)
    lab.show(hidden)
    lab.say("healthcheck:", hidden.healthcheck())
    lab.say("others know it at", nodes[0].entry(hidden)["addresses"])
    return Verdict(took is not None, f"the hidden validator signs: {after(took)}")


@scenario
def peers_max(lab: Lab) -> Verdict:
    """Twelve followers join through a validator with network.peers_max = 8, and then its reserved peer does."""
    leader = lab.node()
    crowd = lab.public(12)
    friend = lab.node()
    leader.flags = ["--set=network.peers_max=8", f"--set=network.reserved={friend.address()}"]
    lab.launch([leader])
    for node in crowd:
        node.start()
    need(wait(lambda: len(leader.peers()) >= 8, 30), "a full node")
    friend.start()
    took = wait(lambda: all(node.height() > 2 for node in (*crowd, friend)) and leader.linked(friend), 60)
    time.sleep(60)  # the pauses of those that found no room grow
    counts = []
    for _ in range(30):
        time.sleep(1)
        inbound = sum(peer["inbound"] for peer in leader.peers() if peer["peer_id"] != friend.id)
        counts.append(inbound if leader.linked(friend) else 0)
    # Peers above the limit are listed during their visits.
    good = took is not None and min(counts) > 0 and statistics.median(counts) == 8
    return Verdict(good, f"all follow {after(took)}; {min(counts)} to {max(counts)} inbound peers, and the reserved")
