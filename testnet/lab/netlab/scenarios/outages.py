"""Home lines that fail, forget their connections or change their address."""

import time
from collections.abc import Callable

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, longest_pause
from netlab.payments import pay, send
from netlab.scenario import Verdict, scenario
from netlab.shell import run, sysctl
from netlab.sites import Site
from netlab.timing import after


def _outage(lab: Lab, fault: Callable[[Site], None]) -> Verdict:
    """Causes a fault at one home. 40 s later, the validator there must vote and take payments as before."""
    nodes = lab.public(3) + lab.at_home(1)
    node = nodes[3]
    lab.internet.delay(25)
    lab.launch(nodes, addresses(nodes[:3]))
    time.sleep(5)
    took = send(lab, node)
    need(took, "a payment")
    lab.say("before the fault, a payment there is final", after(took))
    fault(node.site)
    pause = longest_pause(node, 40)
    votes_before, blocks_before = nodes[0].participation(node)
    took = send(lab, node)
    time.sleep(20)
    votes_after, blocks_after = nodes[0].participation(node)
    votes = votes_after - votes_before
    blocks = blocks_after - blocks_before
    lab.show(node)
    lab.say("healthcheck:", node.healthcheck())
    # No port is forwarded to this validator, so it rightly warns that it cannot be dialled.
    complaints = [line for line in node.complaints() if not line.startswith("[-] reachable:")]
    good = pause < 25 and took is not None and took < 2 and votes >= 0.8 * blocks and not complaints
    later = f"later a payment is final {after(took)}, and it signs {votes} of {blocks} blocks"
    return Verdict(good, f"{pause} s without blocks; {later}")


@scenario
def nat_new_ip(lab: Lab) -> Verdict:
    """A validator's home router gets a new public address."""
    return _outage(lab, lambda site: site.move(10))


@scenario
def nat_forgets(lab: Lab) -> Verdict:
    """A home router silently forgets its mappings."""

    def forget(site: Site) -> None:
        sysctl("net.netfilter.nf_conntrack_tcp_loose=0", ns=site.ns)
        run("conntrack", "-F", ns=site.ns)

    return _outage(lab, forget)


@scenario
def two_new_ips(lab: Lab) -> Verdict:
    """Two validators of four get new public addresses, 25 s apart. Payments then go to the other two."""
    nodes = lab.public(2) + lab.at_home(2)
    lab.internet.delay(25)
    lab.launch(nodes, addresses(nodes[:2]))
    time.sleep(5)
    for node in nodes[2:]:
        node.site.move(10)
        time.sleep(25)
    height = nodes[0].height()
    time.sleep(20)
    blocks = nodes[0].height() - height
    paid = pay(lab, nodes[:2], rate=5, seconds=10)
    lab.show(nodes[0])
    return Verdict(paid.good and paid.p50_ms < 300, f"{blocks} blocks in 20 s, {paid.text}")


@scenario
def short_cuts(lab: Lab) -> Verdict:
    """The lines of eight followers fail for 4 to 18 s. Afterwards each must pass a payment on."""
    leader = lab.node()
    nodes = lab.at_home(8)
    lab.internet.delay(25)
    lab.launch([leader])
    for node in nodes:
        need(follows(node.start(), leader), "a follower")
    for node in nodes:
        lab.internet.cut(node.site)
        time.sleep(2)
    time.sleep(2)
    lab.internet.heal()
    time.sleep(30)
    mute = [18 - 2 * at for at, node in enumerate(nodes) if node.complaints() or not send(lab, node, 10)]
    return Verdict(not mute, f"{len(mute)} of 8 are impaired 30 s later (after cuts of {mute} s)")
