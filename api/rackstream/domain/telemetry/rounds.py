"""Rounds decide which reporter proposes an epoch's report, and when the next one takes over."""

from typing import Final

from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import ROUND_SECONDS, Address, Epoch

HAND_OVER_SECONDS: Final = 20
"""How long a later round waits for the previous round's report to be mined."""


def proposer_of(reporters: tuple[Address, ...], epoch: Epoch, round_: int) -> Address:
    """The proposer of a round: reporters take turns in the chain's order, by epoch and round."""
    return reporters[(epoch + round_) % len(reporters)]


def round_at(now: int, epoch: Epoch) -> int:
    """Return the round of `epoch` at the Unix time `now`. It is negative until the epoch ends."""
    return (now - epoch_end(epoch)) // ROUND_SECONDS


def sender_at(reporters: tuple[Address, ...], epoch: Epoch, now: int) -> Address | None:
    """The only reporter that may start to post an epoch's report at the Unix time `now`, on a chain
    where mining takes time. None while the previous round's transaction may be on its way."""
    round_ = round_at(now, epoch)
    is_handing_over = 0 <= round_at(now - HAND_OVER_SECONDS, epoch) < round_
    if is_handing_over and len(reporters) > 1:
        return None
    return proposer_of(reporters, epoch, round_)
