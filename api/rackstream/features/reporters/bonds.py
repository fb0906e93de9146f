"""Replays the reporter registry's events into its set of reporters and their bonds."""

from __future__ import annotations

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.formatting import UNIT
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.types import Address

MINIMUM_BOND_USD6: Final = 10_000 * UNIT
PENALTY_USD6: Final = 1_000 * UNIT

BOND_EVENTS: Final = (
    "ReporterRegistered",
    "BondAdded",
    "Penalised",
    "EquivocationProved",
    "ExitRequested",
    "SetScheduled",
    "SetWithdrawn",
    "SetActivated",
)


@dataclass
class Bonds:
    """The reporters' operators. `applicants` have registered, and have never been in a set."""

    members: Sequence[Address] = ()
    scheduled: Sequence[Address] = ()
    applicants: list[Address] = field(default_factory=list)
    usd6: dict[Address, int] = field(default_factory=dict)

    def is_bonded(self, operator: Address) -> bool:
        """Whether the operator's bond covers the penalty of one more lost dispute."""
        return self.usd6[operator] >= PENALTY_USD6

    @property
    def unbonded(self) -> list[Address]:
        return [member for member in self.members if not self.is_bonded(member)]

    def apply(self, event: DecodedEvent) -> None:
        fields = event.fields
        match event.name:
            case "ReporterRegistered":
                self.usd6[fields["operator"]] = fields["bondUsd6"]
                self.applicants.append(fields["operator"])
            case "BondAdded":
                self.usd6[fields["operator"]] = fields["bondUsd6"]
            case "Penalised" | "EquivocationProved":
                self.usd6[fields["operator"]] -= fields["forfeitedUsd6"]
            case "ExitRequested":
                self._drop_applicants([fields["operator"]])
            case "SetScheduled":
                self.scheduled = fields["operators"]
            case "SetWithdrawn":
                self.scheduled = ()
            case "SetActivated":
                self.members = fields["operators"]
                self.scheduled = ()
                self._drop_applicants(self.members)

    def _drop_applicants(self, operators: Sequence[Address]) -> None:
        self.applicants = [other for other in self.applicants if other not in operators]


class BondReader:
    def __init__(self, platform: Platform) -> None:
        self._book: FollowedBook[Bonds] | None = None
        if record := platform.deployment.find("ReporterRegistry"):
            registry = platform.contract("ReporterRegistry")
            events = FollowedEvents(registry, BOND_EVENTS, record.block)
            self._book = FollowedBook(events, Bonds(), _after)

    @cached(BLOCKS_KEPT)
    async def at(self, block: Block) -> Bonds:
        return await self._book.at(block.number) if self._book else Bonds()


async def _after(before: Bonds, events: Sequence[DecodedEvent]) -> Bonds:
    bonds = deepcopy(before)
    for event in events:
        bonds.apply(event)
    return bonds
