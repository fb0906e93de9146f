"""Reads curtailments: hours in which an operator switches GPUs off to relieve the power grid."""

from collections.abc import Iterable
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.leases.contract import Leases
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import counted
from rackstream.domain.revenue.track_record import Outage
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.sell.leases.messages import hour_text

_TOLERANCE: Final = Fraction(11, 10)
"""A curtailment accounts for this much of its announced GPU time, since other GPUs fail too."""


@dataclass(frozen=True, slots=True)
class Curtailment:
    """An operator's notice that a number of GPUs (`gpus`) will be switched off during `epochs`."""

    epochs: range
    gpus: int

    def overlaps(self, epochs: range) -> bool:
        return max(self.epochs.start, epochs.start) < min(self.epochs.stop, epochs.stop)

    def __str__(self) -> str:
        return (
            f"a curtailment of {counted(self.gpus, 'GPU')} for the power grid, from"
            f" {hour_text(self.epochs.start)} until {hour_text(self.epochs.stop)}"
        )

    def accounts_for(self, outage: Outage) -> bool:
        """Whether an outage lies within the announced hours, and took no more than the GPUs."""
        hours = _hours_of(outage)
        is_within = self.epochs.start <= hours.start and hours.stop <= self.epochs.stop
        return is_within and outage.lost_gpu_seconds <= self.gpus * outage.seconds * _TOLERANCE

    def explain(self, outage: Outage) -> str:
        rest = "" if self.accounts_for(outage) else " That explains only a part of the outage."
        return f"The operator announced {self}.{rest}"


def find_cause(curtailments: Iterable[Curtailment], outage: Outage) -> Curtailment | None:
    """Return the latest curtailment that shares an hour with the outage."""
    during = (found for found in curtailments if found.overlaps(_hours_of(outage)))
    return max(during, key=lambda found: found.epochs.start, default=None)


def _hours_of(outage: Outage) -> range:
    return range(outage.start // EPOCH_SECONDS, outage.end // EPOCH_SECONDS)


class CurtailmentReader:
    """Reads operators' announcements that GPUs will be off, from the Leases contract's events."""

    def __init__(self, platform: Platform) -> None:
        self._events: FollowedEvents | None = None
        if contract := platform.find(Leases):
            self._events = FollowedEvents(
                contract, ["CurtailmentAnnounced"], platform.block_of(Leases.ABI)
            )

    async def read(self, cluster_id: int, block: int) -> list[Curtailment]:
        """List a cluster's curtailments, earliest first, without replaced or withdrawn ones."""
        events = await self._events.until(block) if self._events else []
        newest = {
            event.fields["fromEpoch"]: event.fields
            for event in events
            if event.fields["clusterId"] == cluster_id
        }
        return [
            Curtailment(range(first, fields["untilEpoch"]), fields["gpus"])
            for first, fields in sorted(newest.items())
            if fields["gpus"]
        ]
