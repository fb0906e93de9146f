"""Rounds decide which reporter proposes an epoch's report, and when the next one takes over."""

from __future__ import annotations

from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.types import ROUND_SECONDS, Address, Epoch


def proposer_of(reporters: tuple[Address, ...], epoch: Epoch, round_: int) -> Address:
    """The proposer of a round: reporters take turns in the chain's order, by epoch and round."""
    return reporters[(epoch + round_) % len(reporters)]


def round_at(now: int, epoch: Epoch) -> int:
    """Return the round of `epoch` at the Unix time `now`. It is negative until the epoch ends."""
    return (now - epoch_end(epoch)) // ROUND_SECONDS
