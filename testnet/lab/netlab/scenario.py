"""The form of a scenario."""

from collections.abc import Callable
from dataclasses import dataclass

from netlab.lab import Lab


@dataclass(frozen=True)
class Verdict:
    """Whether the product behaved well, and the figure that shows it."""

    good: bool
    figure: str


@dataclass(frozen=True)
class Scenario:
    """A function that builds a setting, causes a fault and judges the product."""

    play: Callable[[Lab], Verdict]
    needs_old: bool
    seconds_max: int = 170
    only_quic: bool = False

    @property
    def name(self) -> str:
        return self.play.__name__.replace("_", "-") + "-quic" * self.only_quic

    @property
    def summary(self) -> str:
        """The first line of the function's docstring."""
        return (self.play.__doc__ or "").partition("\n")[0] + " Over QUIC only." * self.only_quic


def scenario(play: Callable[[Lab], Verdict]) -> Scenario:
    """Declares a scenario."""
    return Scenario(play, needs_old=False)


def long_scenario(play: Callable[[Lab], Verdict]) -> Scenario:
    """Declares a scenario that has to outwait long times of the product."""
    return Scenario(play, needs_old=False, seconds_max=360)


def scenario_with_old(play: Callable[[Lab], Verdict]) -> Scenario:
    """Declares a scenario that has nodes of the last release."""
    return Scenario(play, needs_old=True)


def benchmark(play: Callable[[Lab], Verdict]) -> Scenario:
    """Declares a scenario that takes a series of measurements, beside the last release."""
    return Scenario(play, needs_old=True, seconds_max=600)
