"""Defines `Health`, the result of a reporter's readiness checks."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

MAX_CLOCK_LAG_SECONDS: Final = 60
"""The most that the reporter's clock may lag behind the newest block's time. If it lagged more, the
reporter would reject the agents' samples because their times would seem to be in the future."""


@dataclass(frozen=True, slots=True)
class Health:
    """A reporter's readiness. `failures` maps each failed check to its problem."""

    failures: Mapping[str, str]
    is_registered: bool = False
    block_number: int | None = None
    now: int | None = None

    @property
    def is_ready(self) -> bool:
        return not self.failures
