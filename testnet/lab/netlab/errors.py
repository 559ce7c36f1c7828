"""Errors that prevent a verdict on the product."""


class LabError(Exception):
    """A failure of the lab, or of the setting that a scenario starts from."""


class CommandError(LabError):
    """A command that failed or did not end in time."""


def need(value: object, what: str) -> None:
    """Ends the scenario with a lab error unless `value` is true."""
    if not value:
        raise LabError(f"the setting was not reached: {what}")
