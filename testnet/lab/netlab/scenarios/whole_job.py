"""The test that several scenarios apply to their topology."""

from collections.abc import Sequence

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, links
from netlab.node import Node
from netlab.payments import pay
from netlab.scenario import Verdict
from netlab.timing import wait


def whole_job(lab: Lab, validators: Sequence[Node], seed: Node | None, followers: Sequence[Node] = ()) -> Verdict:
    """Asks for blocks, a change of the rules, payments and double spends, with 25 ms between sites.

    `seed` is the only bootstrap peer. Without one, the genesis file names all validators.

    In the short epochs, absent weight fades (V-6). A step is 1/240 of a bond
    here, and a scenario has at most 12 epochs, so fading cannot make up for a validator that is cut off.
    """
    through = addresses([seed]) if seed else None
    first = validators[0]
    lab.internet.delay(25)
    if not lab.try_launch(validators, through, epoch_blocks=15):
        lab.show(first)
        lab.show(validators[-1])
        return Verdict(False, f"no block in 60 s; {links(validators)} links")
    for node in followers:
        need(follows(node.start(through), first), "a follower")
    paid = pay(lab, [*validators, *followers], seconds=20, double_spends=0.1)
    wait(lambda: first.rpc("getblockchaininfo")["rules"]["set"] > 1, 60)
    chain = first.rpc("getblockchaininfo")
    rule_set = chain["rules"]["set"]
    lab.show(validators[-1])
    lab.say("signed:", [first.entry(node).get("participation") for node in validators])
    figure = f"{links(validators)} links, rule set {rule_set} in epoch {chain['epoch']}, {paid.text}"
    return Verdict(paid.good and rule_set > 1, figure)
