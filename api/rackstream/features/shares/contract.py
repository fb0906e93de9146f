"""Types of the contracts that decide who may hold shares."""

from __future__ import annotations

from enum import IntEnum


class HoldingRefusal(IntEnum):
    """IHoldingRules.Refusal: why an account cannot send or receive shares."""

    NONE = 0
    SENDER_BLOCKED = 1
    SENDER_LOCKED = 2
    RECEIVER_NOT_ATTESTED = 3
    RECEIVER_BLOCKED = 4
    COUNTRY_EXCLUDED = 5
    SENDER_BELOW_MINIMUM = 6
    RECEIVER_BELOW_MINIMUM = 7
    RECEIVER_ABOVE_MAXIMUM = 8
    TOO_MANY_HOLDERS = 9
