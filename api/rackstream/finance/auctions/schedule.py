"""Computes when a running auction takes bids, needs a last call, and can be closed.

Since contract release 0.9.0, a forced sale closes only after a public last call. The call leaves a
day to cure the default or to bid, and then three days to close. If those pass, it takes a new call.
"""

from dataclasses import dataclass
from typing import Final

from rackstream.domain.types import DAY_SECONDS

BIDDING_SECONDS: Final = 30 * DAY_SECONDS
"""The time for bids, and for the lower floor after a failure. Mirrors Auction.BIDDING_SECONDS."""

CLOSING_SECONDS: Final = 14 * DAY_SECONDS
"""The time for closing, or for a last call, after bidding ends. Mirrors Auction.CLOSING_SECONDS."""

CALL_SECONDS: Final = DAY_SECONDS
"""The time from a last call until the sale can close. Mirrors Auction.EXTENSION_SECONDS."""

CALL_CLOSING_SECONDS: Final = 3 * DAY_SECONDS
"""The time for closing that follows. Mirrors Auction.CALL_CLOSING_SECONDS."""


@dataclass(frozen=True, slots=True)
class Schedule:
    """The dates of a running auction, in Unix seconds.

    Attributes:
        ends_at: The end of bidding, unless a last call reopens it.
        call_ends_at: A day after the newest last call; 0 before the first. None if the sale needs
            no call, because it is not forced or its contracts are older.
    """

    ends_at: int
    call_ends_at: int | None = None

    @property
    def bidding_ends_at(self) -> int:
        return max(self.ends_at, self.call_ends_at or 0)

    @property
    def lapses_at(self) -> int:
        """From then on, the auction can only end unsold."""
        return max(self.ends_at + CLOSING_SECONDS, self._call_lapses_at)

    def needs_call(self, now: int) -> bool:
        """Whether the sale cannot close without a new last call. Late bids can outlast a call."""
        return self.call_ends_at is not None and self._call_lapses_at <= max(now, self.ends_at)

    def is_called(self, now: int) -> bool:
        """Whether a last call was made that lets the sale close."""
        return self.call_ends_at is not None and not self.needs_call(now)

    def next_step_from(self, now: int) -> int:
        """The time from which the last call can be made, or else the sale can be closed."""
        if self.needs_call(now):
            return max(self.ends_at - CALL_SECONDS, self._call_lapses_at)
        return self.bidding_ends_at

    def next_step_until(self, now: int) -> int:
        return self._call_lapses_at if self.is_called(now) else self.ends_at + CLOSING_SECONDS

    @property
    def _call_lapses_at(self) -> int:
        return self.call_ends_at + CALL_CLOSING_SECONDS if self.call_ends_at else 0
