"""How long the subscribers of an offering cannot sell their shares."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from rackstream.formatting import SECONDS_A_DAY, utc

_CLASSES: Final = ("retail", "professional", "institutional")


def describe_lock_up(charter: Sequence[Any], limits: Sequence[Any], now: int) -> list[str]:
    """The lock-ups that have not ended at `now`, one a line.

    `charter` is the Vehicle's `Charter`, `limits` the share's `HoldingLimits` in force. The Vehicle
    locks all shares until the cluster is live. Then the earlier day of the two applies.
    """
    days = [(int(a), int(b)) for a, b in zip(charter[5][3], limits[3], strict=True)]
    waiting = [
        name
        for name, (agreed, in_force) in zip(_CLASSES, days, strict=True)
        if in_force > max(agreed, now // SECONDS_A_DAY)
    ]
    lines = []
    if waiting:
        who = (
            "nobody can"
            if len(waiting) == len(days)
            else f"{' and '.join(waiting)} investors cannot"
        )
        lines.append(f"{who} sell or transfer shares until the cluster is live")
    for name, both in zip(_CLASSES, days, strict=True):
        if (until := min(both) * SECONDS_A_DAY) > now:
            lines.append(f"{name} investors cannot sell or transfer before {utc(until)}")
    return lines
