"""Validators and followers behind NAT."""

from netlab.lab import Lab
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
        node.flags = [f"--external=/ip4/{node.site.ip}/tcp/24100"]
    return whole_job(lab, nodes, nodes[0])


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
