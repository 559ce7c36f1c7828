"""All scenarios, one file for each subject."""

from netlab.scenario import Scenario
from netlab.scenarios import (
    addresses,
    far,
    joining,
    lines,
    nat,
    newcomer,
    outages,
    relays,
    restarts,
    strangers,
    transfers,
)


def catalogue() -> dict[str, Scenario]:
    """Returns the scenarios by name, in the order of their definition."""
    modules = (nat, relays, outages, addresses, joining, newcomer, lines, far, transfers, restarts, strangers)
    return {one.name: one for module in modules for one in vars(module).values() if isinstance(one, Scenario)}
