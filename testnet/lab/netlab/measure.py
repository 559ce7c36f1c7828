"""Measures progress and connections of running nodes."""

import time
from collections.abc import Sequence

from netlab.node import Node
from netlab.timing import since, wait


def follows(node: Node, leader: Node, seconds: float = 30) -> float | None:
    """Returns the seconds until `node` had the block after the leader's present one, or None."""
    target = leader.height() + 1
    return wait(lambda: node.height() >= target, seconds)


def signs(validator: Node, observer: Node, seconds: float) -> float | None:
    """Returns the seconds until `observer` saw a new signature of the validator, or None.

    The next two blocks do not count, because their votes may be older than this call. The count of signatures covers
    128 blocks, so a longer chain can hide a new one.
    """
    start = time.monotonic()
    settled_height = observer.height() + 2
    if not wait(lambda: observer.height() >= settled_height, seconds):
        return None
    before, _ = observer.participation(validator)
    signed = wait(lambda: observer.participation(validator)[0] > before, seconds - since(start))
    return since(start) if signed else None


def links(nodes: Sequence[Node]) -> int:
    """Returns the number of connected pairs."""
    return sum(one.linked(other) for at, one in enumerate(nodes) for other in nodes[:at])


def longest_pause(node: Node, seconds: float) -> float:
    """Watches a node, and returns its longest time without a new block."""
    end = time.monotonic() + seconds
    height = node.height()
    changed = time.monotonic()
    longest = 0.0
    while (now := time.monotonic()) < end:
        longest = max(longest, now - changed)
        if (new_height := node.height()) != height:
            height = new_height
            changed = now
        time.sleep(0.2)
    return round(longest, 1)
