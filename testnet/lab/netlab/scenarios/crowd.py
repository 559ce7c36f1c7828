"""More nodes than places, and the traffic of followers."""

import statistics
import time
from collections.abc import Sequence

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.node import Node
from netlab.payments import pay
from netlab.scenario import Verdict, scenario, scenario_with_old
from netlab.timing import after, wait

FINAL = 'timecoin_transactions_final_total{{path="{}"}}'
SETTLING_SECONDS = 45
"""Time in which followers close their surplus connections, and announcements slow down."""


def _forty(lab: Lab, *, mixed: bool) -> Verdict:
    """Ten validators with 8 places each, six public followers with 24, and 24 followers at home."""
    is_old = [mixed and number % 2 == 0 for number in range(30)]
    validators = [lab.node(old=old) for old in is_old[:10]]
    followers = [
        lab.node(old=old) if number % 5 == 4 else lab.node(lab.internet.site().nat(), inner=True, old=old)
        for number, old in enumerate(is_old)
    ]
    for node in validators + followers:
        node.flags = [f"--set=network.peers_max={8 if node in validators else 24}"]
    lab.launch(validators, block_ms=2000)
    for node in followers:
        node.start(addresses(validators[:3]))
        time.sleep(0.3)
    new = [node for node in validators + followers if node.bin_dir == lab.bin_dir]
    took = wait(lambda: all(node.is_ready() for node in new), 60)
    for node in new:
        if not node.is_ready():
            lab.show(node)
    before = [_finals(node) for node in new]
    height = validators[0].height()
    paid = pay(lab, [node for node in new if node in followers][-4:], rate=3, seconds=35)
    counts = [(now[0] - then[0], now[1] - then[1]) for now, then in zip(map(_finals, new), before, strict=True)]
    lab.say("final by votes and by a block:", counts)
    share = sum(votes for votes, _ in counts) / max(1, sum(map(sum, counts)))
    good = took is not None and paid.good and validators[0].height() > height and (mixed or share >= 0.99)
    return Verdict(good, f"{len(new)} are ready {after(took)}; {share:.1%} final by votes; {paid.text}")


def _finals(node: Node) -> tuple[float, float]:
    return node.metric(FINAL.format("votes")), node.metric(FINAL.format("block"))


@scenario
def forty(lab: Lab) -> Verdict:
    """Forty nodes with few places, most of them at home, join through three validators and see payments."""
    return _forty(lab, mixed=False)


@scenario_with_old
def forty_mixed(lab: Lab) -> Verdict:
    """The same, with every second node on the last release."""
    return _forty(lab, mixed=True)


@scenario
def cloud_together(lab: Lab) -> Verdict:
    """Three followers in a cloud start at once, so that their first search finds nobody."""
    seed = lab.node()
    lab.launch([seed])
    followers = [node.start([seed.address()]) for node in lab.in_cloud(3)]
    took = wait(lambda: all(len(node.peers()) == 3 for node in followers), 30)
    return Verdict(took is not None, f"all are connected with each other {after(took)}")


def _idle(lab: Lab, count: int) -> Verdict:
    validators = lab.public(count)
    public = lab.public(5)
    at_home = lab.at_home(5)
    lab.launch(validators)
    for node in public + at_home:
        node.start(addresses(validators[:3]))
    need(wait(lambda: all(node.is_ready() for node in public + at_home), 30), "ready followers")
    time.sleep(SETTLING_SECONDS)
    before = {node: (node.site.traffic(), time.monotonic()) for node in validators + public + at_home}
    height = validators[0].height()
    time.sleep(30)
    need(validators[0].height() >= height + 28, "a block a second")
    daily = {
        node: (node.site.traffic() - carried) / (time.monotonic() - began) * 86_400 / 1e9
        for node, (carried, began) in before.items()
    }

    def describe(name: str, nodes: Sequence[Node]) -> str:
        peers = statistics.median(len(node.peers()) for node in nodes)
        figures = [daily[node] for node in nodes]
        return f"{name} {min(figures):.2f} to {max(figures):.2f} ({peers:.0f} peers)"

    figures = [describe("validators", validators), describe("public", public), describe("at home", at_home)]
    return Verdict(max(daily[node] for node in at_home) <= 2.5, "GB a day: " + ", ".join(figures))


@scenario
def idle_four(lab: Lab) -> Verdict:
    """The traffic of four validators and ten followers, without payments."""
    return _idle(lab, 4)


@scenario
def idle_twenty(lab: Lab) -> Verdict:
    """The traffic of twenty validators and ten followers, which hear them through relays."""
    return _idle(lab, 20)
