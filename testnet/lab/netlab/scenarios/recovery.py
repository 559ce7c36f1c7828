"""The test that several scenarios apply to a validator after a fault."""

import time

from netlab.errors import need
from netlab.lab import Lab
from netlab.measure import signs
from netlab.node import Node
from netlab.payments import send
from netlab.scenario import Verdict
from netlab.timing import after, since

RECOVERY_SECONDS_MAX = 30
"""Time from a fault until the validator must have voted and paid."""


def need_working(lab: Lab, validator: Node, observer: Node) -> None:
    """Ends the scenario with a lab error unless the validator votes and pays."""
    need(signs(validator, observer, 30), "a vote before the fault")
    need(send(lab, validator, 20), "a payment before the fault")


def recovers(lab: Lab, validator: Node, observer: Node) -> Verdict:
    """Asks for a vote that `observer` sees, and then a final payment at the validator. The time runs from this call."""
    start = time.monotonic()
    voted = signs(validator, observer, RECOVERY_SECONDS_MAX)
    # A late payment still gets a few seconds, so that the figure tells "late" from "never".
    paid = since(start) if send(lab, validator, max(5, RECOVERY_SECONDS_MAX - since(start))) else None
    good = voted is not None and paid is not None and paid <= RECOVERY_SECONDS_MAX
    return Verdict(good, f"votes {after(voted)}, pays {after(paid)}")
