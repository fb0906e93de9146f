"""Reads curtailments: hours in which an operator switches GPUs off to relieve the power grid."""

from __future__ import annotations

from dataclasses import dataclass

from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.leases.contract import Leases
from rackstream.chain.platform import Platform


@dataclass(frozen=True, slots=True)
class Curtailment:
    """An operator's notice that a number of GPUs (`gpus`) will be switched off during `epochs`."""

    epochs: range
    gpus: int

    def overlaps(self, epochs: range) -> bool:
        return max(self.epochs.start, epochs.start) < min(self.epochs.stop, epochs.stop)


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
