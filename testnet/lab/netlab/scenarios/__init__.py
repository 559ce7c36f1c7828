"""All scenarios, one file for each subject."""

from dataclasses import replace

from netlab.scenario import Scenario
from netlab.scenarios import (
    addresses,
    crowd,
    far,
    joining,
    lines,
    nat,
    newcomer,
    outages,
    relays,
    restarts,
    restores,
    strangers,
    transfers,
)


def catalogue() -> dict[str, Scenario]:
    """Returns the scenarios by name, in the order of their definition, and then their variants over QUIC."""
    modules = (
        nat,
        relays,
        outages,
        addresses,
        joining,
        newcomer,
        lines,
        far,
        transfers,
        restarts,
        restores,
        strangers,
        crowd,
    )
    defined = [(module, one) for module in modules for one in vars(module).values() if isinstance(one, Scenario)]
    # Near nodes prefer TCP, which would hide what QUIC loses.
    repeated = [one for module, one in defined if module in (nat, restarts, restores) and one is not restarts.quic_kill]
    scenarios = [one for _, one in defined] + [replace(one, only_quic=True) for one in (*repeated, crowd.forty)]
    return {one.name: one for one in scenarios}
