"""Finding the first peer: DNS, saved peers and typed addresses."""

import contextlib
import re
import shutil
import time
from collections.abc import Mapping

from netlab.errors import need
from netlab.internet import DNS
from netlab.lab import Lab
from netlab.measure import follows
from netlab.node import GENESIS, LISTEN_ON_BOTH_IPS, Node
from netlab.scenario import Verdict, scenario
from netlab.shell import ip, spawn
from netlab.timing import after, since, wait

JOINS = "joins"


def _joiners(lab: Lab, leader: Node, cases: Mapping[str, Node], seconds: float = 40) -> Verdict:
    """Waits for running followers, given by the name of their case."""
    took: dict[str, float] = {}
    start = time.monotonic()

    def all_decided() -> bool:
        for name, node in cases.items():
            with contextlib.suppress(OSError):
                if name not in took and node.is_running() and node.height() >= leader.height() - 1:
                    took[name] = since(start)
        return all(name in took or node.has_failed() for name, node in cases.items())

    wait(all_decided, seconds)
    for name, node in cases.items():
        if name in took:
            continue
        if node.has_failed():
            lab.say(f"{name}:", node.log().strip())
        else:
            lab.say(f"{name}:", [complaint for complaint in node.complaints() if "peers:" in complaint])
    return Verdict(len(took) == len(cases), "; ".join(f"{name}: {after(took.get(name))}" for name in cases))


def _publish(lab: Lab, seed: Node) -> None:
    """Points seed.test to the present address of a node."""
    lab.internet.dns(f"host-record=seed.test,{seed.site.ip}")


@scenario
def dns_change(lab: Lab) -> Verdict:
    """The only bootstrap peer moves, and its /dns4 record follows."""
    leader = lab.node()
    (node,) = lab.at_home(1)
    _publish(lab, leader)
    lab.launch([leader])
    need(follows(node.start([leader.address("/dns4/seed.test")]), leader), "a follower")
    leader.site.move(9)
    _publish(lab, leader)
    took = follows(node, leader, 60)
    return Verdict(took is not None, f"follows again {after(took)}")


@scenario
def dns_late(lab: Lab) -> Verdict:
    """The DNS server comes up 20 s after the node."""
    leader, node = lab.public(2)
    lab.launch([leader])
    node.start([leader.address("/dns4/seed.test")])
    time.sleep(20)
    lab.show(node)
    _publish(lab, leader)
    return _joiners(lab, leader, {"joins": node})


@scenario
def resolv_conf(lab: Lab) -> Verdict:
    """resolv.conf is missing, is written after the start, changes, or begins with a dead server."""
    leader = lab.node()
    dead = lab.internet.site()
    by_ip, later, changed, second = lab.at_home(4)
    cases = {"missing, by IP": by_ip, "written later": later, "changed": changed, "first server dead": second}
    _publish(lab, leader)
    lab.internet.drop(f"ip daddr {dead.ip}")
    lab.launch([leader])
    by_ip.resolv.unlink()
    later.resolv.unlink()
    changed.resolv.write_text(f"nameserver {dead.ip}\n")
    second.resolv.write_text(f"nameserver {dead.ip}\nnameserver {DNS}\n")
    for node in cases.values():
        node.start([leader.address(None if node is by_ip else "/dns4/seed.test")])
    need(wait(lambda: later.height() + changed.height() == 0, 20), "two nodes without DNS")
    for node in (later, changed):
        node.resolv.write_text(f"nameserver {DNS}\n")
    return _joiners(lab, leader, cases, 60)


@scenario
def dns_nearby(lab: Lab) -> Verdict:
    """The DNS server is a router at a link-local address, or runs on the node's machine without a resolv.conf."""
    leader = lab.node()
    lab.launch([leader])
    by_name = leader.address("/dns4/seed.test")
    records = [f"--host-record=seed.test,{leader.site.ip}", f"--txt-record=_dnsaddr.seed.test,dnsaddr={by_name}"]
    server = ["dnsmasq", "-d", "-C", "/dev/null", "--no-resolv", "--no-hosts", "--local=/test/", *records]
    routed, local = lab.public(2)
    ip(f"addr add fe80::1/64 dev {routed.site.ns} nodad")
    # Without the server's zone, questions would leave through this interface.
    ip(
        "addr add fe80::2/64 dev eth0 nodad",
        "link add other0 up type veth peer name other1",
        "link set other1 up",
        "route add fe80::/64 dev other0 metric 1",
        ns=routed.site.ns,
    )
    routed.resolv.write_text("nameserver fe80::1%eth0\n")
    spawn("dns", *server)
    local.resolv.write_text("")
    spawn("dns", "ip", "netns", "exec", local.site.ns, *server)
    cases = {"link-local": routed, "on its machine": local}
    return _joiners(lab, leader, {name: node.start(["/dnsaddr/seed.test"]) for name, node in cases.items()})


@scenario
def dnsaddr(lab: Lab) -> Verdict:
    """Bootstrap peers in a TXT record, as other libp2p networks publish them."""
    leader = lab.node()
    lab.internet.dns(f"txt-record=_dnsaddr.seed.test,dnsaddr={leader.address()}")
    lab.launch([leader])
    forms = {
        "/dnsaddr/NAME/p2p/ID": f"/dnsaddr/seed.test/p2p/{leader.id}",
        "/dnsaddr/NAME": "/dnsaddr/seed.test",
        # libp2p takes all after the name as the ending that a record must have.
        "with /tcp/PORT": leader.address("/dnsaddr/seed.test"),
    }
    return _joiners(lab, leader, {name: lab.at_home(1)[0].start([form]) for name, form in forms.items()})


@scenario
def dns_ipv6(lab: Lab) -> Verdict:
    """A validator declared by a name with A and AAAA records; followers with only IPv6, and with broken IPv6."""
    leader = lab.node(lab.internet.site(v6=True))
    only = lab.node(lab.internet.site(v4=False, v6=True))
    broken = lab.node(lab.internet.site(v6=True))
    leader.host = "seed.test"
    leader.flags = LISTEN_ON_BOTH_IPS
    server = only.site.router_ip6
    lab.internet.dns(f"host-record=seed.test,{leader.site.ip},{leader.site.ip6}", f"listen-address={server}")
    only.resolv.write_text(f"nameserver {server}\n")
    lab.internet.drop(f"ip6 saddr {broken.site.ip6} ip6 daddr {leader.site.ip6}")
    lab.launch([leader])
    lab.say("the genesis file has", re.findall(r'"(/dns.*?)/p2p', GENESIS.read_text()))
    return _joiners(lab, leader, {"only IPv6": only.start(), "broken IPv6": broken.start()})


def _without_bootstrap(lab: Lab, offline_seconds: int) -> Verdict:
    validators = lab.public(2)
    leader = validators[0]
    seed = lab.node()
    (node,) = lab.at_home(1)
    lab.launch(validators)
    need(follows(seed.start(), leader), "the bootstrap peer")
    need(follows(node.start([seed.address()]), leader), "a follower")
    need(wait(lambda: node.has_saved_peers() and node.linked(leader), 40), "saved peers")
    node.stop()
    seed.stop()
    if offline_seconds:
        ip("route del default", ns=node.ns)
    node.resume()
    time.sleep(offline_seconds)
    ip(f"route replace default via {node.site.lan_ip}", ns=node.ns)
    took = follows(node, leader, 40)
    lab.show(node)
    return Verdict(took is not None, f"rejoins {after(took)}")


@scenario
def seeds_gone(lab: Lab) -> Verdict:
    """All bootstrap peers are gone when a follower restarts."""
    return _without_bootstrap(lab, 0)


@scenario
def seeds_gone_offline(lab: Lab) -> Verdict:
    """Like seeds-gone, and the follower's line comes up 100 s after it, as after a power cut."""
    return _without_bootstrap(lab, 100)


def _typed_forms(leader: Node, stranger: Node) -> dict[str, str]:
    """Returns each form with the words that its outcome must have."""
    host = leader.site.ip
    right = leader.address()
    return {
        f"{host}:24100": "must end with the peer's id",
        f"{leader.id}@{host}:24100": JOINS,
        f"/ip4/{host}/tcp/24100": "must end with the peer's id",
        right + "/": JOINS,
        right[1:]: JOINS,
        f" {right} ": JOINS,
        right[:-1]: "the peer id is cut off",
        f"{right},{right}": JOINS,
        f"'{right}'\n'{right}'": JOINS,
        right.replace("/p2p/", "/ipfs/"): JOINS,
        leader.address("/ip4/seed.test"): JOINS,
        leader.address(f"/dns4/{host}"): JOINS,
        leader.address("/dns/SEED.test."): JOINS,
        leader.address("/dns4/typo.test"): "DNS lookup of typo.test",
        leader.address("/ip4/127.0.0.1"): "this node itself",
        leader.address("/ip4/0.0.0.0"): "for listening",
        leader.address(transport="udp/24100"): "add /quic-v1",
        leader.address(transport="udp/24100/quic"): "write /quic-v1",
        leader.address(transport="tcp/24101"): "refused (os error",
        right.replace(leader.id, stranger.id): "the node there has the peer id",
    }


def _bootstrap_outcome(node: Node) -> str | None:
    """Returns what became of a node's only bootstrap address, or None if its operator cannot know."""
    if node.has_failed():
        return "refused: " + " ".join(node.log().split())
    states = node.rpc("getnetworkinfo")["bootstrap"]
    if node.height():
        return JOINS
    return states[0]["error"] if states else None


@scenario
def typed(lab: Lab) -> Verdict:
    """Bootstrap addresses as people type them: each must work, or be explained."""
    leader = lab.node()
    (node,) = lab.at_home(1)
    _publish(lab, leader)
    lab.launch([leader])
    forms = _typed_forms(leader, lab.node())
    wrong = 0
    for form, expected in forms.items():
        shutil.rmtree(node.dir / "data", ignore_errors=True)
        node.log_file.write_text("")
        node.flags = [f"--bootstrap={form}"]
        node.start([])
        explained = wait(lambda: _bootstrap_outcome(node), 12)
        outcome = _bootstrap_outcome(node) if explained else "nothing is said"
        wrong += expected not in (outcome or "")
        lab.say(f"{form!r}: {outcome}".replace(leader.id, "ID"))
        node.stop()
    return Verdict(not wrong, f"{wrong} of {len(forms)} forms have the wrong outcome")
