"""The order that the runner gives to a scenario's process, and the result that comes back."""

import json
from dataclasses import asdict, dataclass
from enum import Enum
from typing import Self

RESULT_PREFIX = "result: "


@dataclass(frozen=True)
class Job:
    """One run of one scenario. All directories are absolute."""

    scenario: str
    bin_dir: str
    old_bin_dir: str | None
    logs_dir: str | None
    log_level: str
    outer_namespaces: list[str]
    """The namespaces of the runner, which the scenario must have left."""

    def encode(self) -> str:
        return json.dumps(asdict(self))

    @classmethod
    def decode(cls, text: str) -> Self:
        return cls(**json.loads(text))


class Status(Enum):
    """The end of a run, as it is printed."""

    PASSED = "passed"
    FAILED = "FAILED"
    LAB_ERROR = "lab error"
    NEEDS_OLD = "needs --old"

    @property
    def exit_code(self) -> int:
        """0 if the product behaved well, 1 if it did not, and 2 without a verdict."""
        return {Status.PASSED: 0, Status.FAILED: 1}.get(self, 2)


@dataclass(frozen=True)
class Result:
    """A status with the scenario's figure, or with the cause of a lab error."""

    status: Status
    figure: str

    def encode(self) -> str:
        return RESULT_PREFIX + json.dumps([self.status.value, self.figure])

    @classmethod
    def decode(cls, line: str) -> Self | None:
        """Returns the result in a line of output, or None if it is a line of progress."""
        if not line.startswith(RESULT_PREFIX):
            return None
        status, figure = json.loads(line.removeprefix(RESULT_PREFIX))
        return cls(Status(status), figure)
