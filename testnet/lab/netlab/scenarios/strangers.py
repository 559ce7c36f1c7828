"""Strangers join a running network with its genesis file, one bootstrap address and no other setting."""

import time
from collections.abc import Callable

from netlab.errors import need
from netlab.lab import Lab, addresses
from netlab.measure import follows, signs
from netlab.node import Node
from netlab.scenario import Verdict, scenario
from netlab.scenarios.recovery import recovers
from netlab.shell import run
from netlab.timing import after, wait

OUTAGE_SECONDS = 20


def _joins(lab: Lab, make: Callable[[], Node]) -> Verdict:
    """The stranger follows, bonds and signs. It must recover from a new address, and from an outage."""
    founders = lab.public(3) + lab.at_home(1)
    observer = founders[0]
    stranger = make()
    lab.internet.delay(25)
    need(lab.try_launch(founders, addresses(founders[:3]), epoch_blocks=8), "first blocks")
    followed = follows(stranger.start(addresses([observer])), observer)
    need(followed, "a follower")
    wallet = [stranger.bin_dir / "time-cli", "--dev"]
    run(*wallet, "bond", 1000, "--validator-key", stranger.dir / "validator.key", ns=stranger.ns)
    signed = wait(lambda: observer.participation(stranger)[0] > 0 and stranger.linked(founders[3]), 50)
    lab.show(stranger)
    if signed is None:
        return Verdict(False, "no signature, or no link with the founder at home, 50 s after the bond")
    need(signs(stranger, observer, 15), "steady votes")
    stranger.site.move(10)
    moved = recovers(lab, stranger, observer)
    lab.internet.cut(stranger.site)
    time.sleep(OUTAGE_SECONDS)
    lab.internet.heal()
    returned = recovers(lab, stranger, observer)
    lab.show(stranger)
    figure = f"follows {after(followed)}, signs {after(signed)}"
    return Verdict(moved.good and returned.good, f"{figure}; new address: {moved.figure}; outage: {returned.figure}")


@scenario
def stranger_home(lab: Lab) -> Verdict:
    """A stranger at home follows, validates, gets a new address and loses its line."""
    return _joins(lab, lambda: lab.at_home(1)[0])


@scenario
def stranger_cloud(lab: Lab) -> Verdict:
    """Like stranger-home, behind 1:1 NAT."""
    return _joins(lab, lambda: lab.in_cloud(1)[0])


@scenario
def stranger_docker(lab: Lab) -> Verdict:
    """Like stranger-home, in Docker's default network on a public host."""
    return _joins(lab, lab.in_docker)
