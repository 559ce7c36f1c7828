"""Validators and followers behind NAT."""

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, links
from netlab.scenario import Verdict, scenario
from netlab.scenarios.whole_job import whole_job
from netlab.timing import after, wait


@scenario
def all_public(lab: Lab) -> Verdict:
    """Four validators with public addresses, for comparison."""
    nodes = lab.public(4)
    return whole_job(lab, nodes, nodes[0])


@scenario
def nat_one(lab: Lab) -> Verdict:
    """One validator of four and a follower behind NAT without forwarding."""
    nodes = lab.public(3) + lab.at_home(1)
    return whole_job(lab, nodes, nodes[0], lab.at_home(1))


@scenario
def nat_two(lab: Lab) -> Verdict:
    """Two validators of four behind NAT."""
    nodes = lab.public(2) + lab.at_home(2)
    return whole_job(lab, nodes, nodes[0])


@scenario
def nat_three(lab: Lab) -> Verdict:
    """Three validators of four behind NAT."""
    nodes = lab.public(1) + lab.at_home(3)
    return whole_job(lab, nodes, nodes[0])


@scenario
def cloud_founders(lab: Lab) -> Verdict:
    """Four validators behind 1:1 NAT without network.external, all named in the genesis file."""
    nodes = lab.in_cloud(4)
    verdict = whole_job(lab, nodes, None)
    lab.say("announced:", nodes[0].entry(nodes[1])["addresses"])
    return verdict


@scenario
def cloud(lab: Lab) -> Verdict:
    """Four validators behind 1:1 NAT with open ports, of which only one is a bootstrap peer."""
    nodes = lab.in_cloud(4)
    return whole_job(lab, nodes, nodes[0])


@scenario
def cloud_external(lab: Lab) -> Verdict:
    """Like cloud, with network.external, for comparison."""
    nodes = lab.in_cloud(4)
    for node in nodes:
        node.flags = [f"--external=/ip4/{node.site.ip}/{node.transport}"]
    return whole_job(lab, nodes, nodes[0])


@scenario
def cloud_followers(lab: Lab) -> Verdict:
    """A validator and three followers behind 1:1 NAT learn their public addresses, and must tell their only seed."""
    seed = lab.node()
    validator, *followers = lab.in_cloud(4)
    lab.launch([seed, validator], addresses([seed]))
    warned = wait(lambda: any("cannot dial" in line for line in validator.warnings()), 16) is not None
    for node in followers:
        need(follows(node.start(addresses([seed])), seed), "a follower")
    took = wait(lambda: links(followers) == 3, 20)
    figure = (
        f"the followers find one another {after(took)}; the validator is {'not ' * (not warned)}told to open a port"
    )
    return Verdict(took is not None and not warned, figure)


@scenario
def one_address(lab: Lab) -> Verdict:
    """Twelve followers behind one public address start at once."""
    leader = lab.node()
    site = lab.internet.site().nat()
    crowd = [lab.node(site, inner=True) for _ in range(12)]
    lab.launch([leader])
    for node in crowd:
        node.start()
    took = wait(lambda: all(node.height() > 2 and node.linked(leader) for node in crowd), 60)
    return Verdict(took is not None, f"all 12 follow {after(took)}")
