"""Finds peers that use another version of the rules, now or after a planned switch-over.

Every 15 seconds, the reporter compares each peer's schedule (`rules` at `/readyz`) with its own,
from the epoch being reported onwards. A difference is logged, and stays in the metrics until fixed.
"""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.domain.errors import InvalidInput, Unavailable
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.rules import RuleDifference, RuleSchedule
from rackstream.domain.types import Address, Epoch
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.peers.client import Peer

_log = structlog.get_logger(__name__)

_PAUSE_SECONDS: Final = 15.0


@dataclass(kw_only=True, eq=False, repr=False)
class RulesWatch:
    """Warns when a peer's schedule of rule versions differs from this reporter's."""

    schedule: RuleSchedule
    clock: Clock
    peers: Callable[[], Sequence[Peer]]
    metrics: Metrics

    def __post_init__(self) -> None:
        self._known: dict[Address, RuleDifference | None] = {}

    async def run(self) -> None:
        while True:
            with suppress(Unavailable):
                await self.compare()
            await asyncio.sleep(_PAUSE_SECONDS)

    async def compare(self) -> None:
        """Compare with every peer once. If a peer does not answer, its last answer counts."""
        # The last finished epoch is the one being reported.
        since = Epoch(epoch_at(self.clock.now()) - 1)
        peers = self.peers()
        schedules = await asyncio.gather(*(_schedule(peer) for peer in peers))
        known = {
            peer.address: self._known[peer.address] for peer in peers if peer.address in self._known
        }
        for peer, schedule in zip(peers, schedules, strict=True):
            if schedule is None:
                continue
            difference = self.schedule.difference(schedule, since)
            if difference is not None and difference != known.get(peer.address):
                _log.warning(
                    "peer uses other rules",
                    peer=peer.address,
                    from_epoch=difference.epoch,
                    own_version=difference.own,
                    peer_version=difference.other,
                )
            known[peer.address] = difference
        self._known = known
        self.metrics.peer_rules({peer: difference is None for peer, difference in known.items()})


async def _schedule(peer: Peer) -> RuleSchedule | None:
    try:
        return await peer.rule_schedule()
    except (Unavailable, InvalidInput) as error:
        _log.info("peer's rules not received", peer=peer.address, reason=error.message)
        return None
