"""The addresses that nodes announce and dial: changing, private, hidden and IPv6."""

import time
from collections.abc import Callable, Sequence

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, links
from netlab.node import LISTEN_ON_BOTH_IPS
from netlab.payments import pay
from netlab.scenario import Verdict, scenario
from netlab.scenarios.whole_job import whole_job
from netlab.shell import sysctl
from netlab.sites import Site
from netlab.timing import after, wait


@scenario
def new_ip(lab: Lab) -> Verdict:
    """The address of a validator's own interface changes five times; a peer behind NAT must find it."""
    nodes = lab.public(3) + lab.at_home(1)
    mover = nodes[2]
    lab.launch(nodes, addresses(nodes[:2]))
    for host in range(10, 15):
        mover.site.move(host)
        time.sleep(2)
    lab.say("it follows again", after(follows(mover, nodes[0], 40)))
    time.sleep(15)
    lab.say("the peer behind NAT finds it", after(wait(lambda: mover.linked(nodes[3]), 75)))
    announced = nodes[0].announced_hosts(mover)
    return Verdict(announced == [mover.site.ip], f"it is at {mover.site.ip} and announces {announced}")


def _cut_with_docker(lab: Lab, subnet: Callable[[Site], int]) -> Verdict:
    nodes = lab.public(4)
    for node in nodes:
        node.site.bridge("docker0", f"172.{subnet(node.site)}.0.1/16")
    # An overloaded machine hides the fault: distant handshakes then beat local ones by chance.
    lab.internet.delay(50)
    lab.launch(nodes)
    time.sleep(5)
    lab.say("links:", links(nodes), "announced:", nodes[0].entry(nodes[1])["addresses"])
    lab.internet.drop(f"ip daddr {{ {nodes[2].site.ip}, {nodes[3].site.ip} }}")
    time.sleep(25)
    lab.internet.heal()
    took = follows(nodes[0], nodes[0], 110)
    wait(lambda: links(nodes) == 6, 110 - (took or 110))
    lab.show(nodes[3])
    linked = links(nodes)
    good = took is not None and took < 20 and linked == 6
    return Verdict(good, f"blocks resume {after(took)}; {linked} of 6 links within 110 s")


@scenario
def docker_installed(lab: Lab) -> Verdict:
    """Four public validators on machines with Docker's 172.17.0.1; two are cut off for 25 s."""
    return _cut_with_docker(lab, lambda _site: 17)


@scenario
def docker_distinct(lab: Lab) -> Verdict:
    """Like docker-installed, with another bridge address on each machine, for comparison."""
    return _cut_with_docker(lab, lambda site: 17 + site.number)


@scenario
def docker_join(lab: Lab) -> Verdict:
    """Four public validators on machines with Docker's 172.17.0.1 meet through one bootstrap peer."""
    nodes = lab.public(4)
    for node in nodes:
        node.site.bridge("docker0", "172.17.0.1/16")
    return whole_job(lab, nodes, nodes[0])


@scenario
def netscan(lab: Lab) -> Verdict:
    """Counts the packets that a rented server sends to the private addresses of its peers."""
    validators = lab.public(3) + lab.at_home(1)
    followers = lab.at_home(3)
    server = lab.node()
    for at, node in enumerate(validators[:3]):
        node.site.bridge("docker0", f"172.{17 + at}.0.1/16")
    through = [validators[0].address()]
    lab.launch(validators, through)
    for node in followers:
        need(follows(node.start(through), validators[0]), "a follower")
    server.start(through)
    time.sleep(120)
    strays = lab.internet.strays(server.site)
    lab.say(strays)
    return Verdict(not strays, f"{sum(strays.values())} packets to {len(strays)} private addresses in 120 s")


@scenario
def allow_list(lab: Lab) -> Verdict:
    """A closed network: a firewall lists its members, and keeps an outsider with the genesis file out."""
    nodes = lab.public(4)
    outsider = lab.node()
    lab.internet.drop("ip saddr != { " + ", ".join(node.site.ip for node in nodes) + " }")
    lab.launch(nodes)
    outsider.start()
    paid = pay(lab, nodes, seconds=10)
    height = outsider.height()
    lab.internet.heal()
    lab.say("without the firewall, the outsider follows", after(follows(outsider, nodes[0])))
    return Verdict(paid.good and height == 0, paid.text)


def _ipv6(lab: Lab, flags: Sequence[str]) -> Verdict:
    nodes = [lab.node(lab.internet.site(v4=False, v6=True)) for _ in range(4)]
    for node in nodes:
        node.host = f"{node.name}.test"
        node.flags = flags
    nodes[0].flags = LISTEN_ON_BOTH_IPS
    lab.genesis(nodes)
    for node in nodes:
        node.start([nodes[0].address(f"/ip6/{nodes[0].site.ip6}")])
    took = wait(lambda: nodes[3].height() > 1, 40)
    lab.show(nodes[3])
    lab.say("announced:", nodes[0].entry(nodes[3])["addresses"])
    return Verdict(took is not None and pay(lab, nodes, seconds=5).good, f"first blocks: {after(took)}")


@scenario
def ipv6_default(lab: Lab) -> Verdict:
    """IPv6-only validators with the default configuration meet through one bootstrap peer."""
    return _ipv6(lab, [])


@scenario
def ipv6_listen(lab: Lab) -> Verdict:
    """Like ipv6-default, with /ip6/:: in network.listen."""
    return _ipv6(lab, LISTEN_ON_BOTH_IPS)


@scenario
def ipv6_off(lab: Lab) -> Verdict:
    """A follower with the default configuration starts on a machine whose IPv6 is disabled."""
    leader, node = lab.public(2)
    sysctl("net.ipv6.conf.all.disable_ipv6=1", ns=node.ns)
    lab.launch([leader])
    took = follows(node.start(), leader)
    return Verdict(took is not None, f"follows {after(took)}")
