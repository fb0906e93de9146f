"""Replays the reporter registry's events into its set of reporters and their bonds."""

from collections.abc import Sequence
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import Address
from rackstream.kit.caches import BLOCKS_KEPT, cached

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
    """The reporters' operators. `applicants` have registered, and have never been in a set. Those
    in `leaving` have asked for their bond back."""

    members: Sequence[Address] = ()
    scheduled: Sequence[Address] = ()
    applicants: list[Address] = field(default_factory=list)
    leaving: set[Address] = field(default_factory=set)
    usd6: dict[Address, int] = field(default_factory=dict)

    def lacking_usd6(self, operator: Address) -> int:
        """Return what an operator must add to its bond before a new set can include it."""
        return max(MINIMUM_BOND_USD6 - self.usd6[operator], 0)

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
                self.leaving.discard(fields["operator"])
            case "BondAdded":
                self.usd6[fields["operator"]] = fields["bondUsd6"]
            case "Penalised" | "EquivocationProved":
                self.usd6[fields["operator"]] -= fields["forfeitedUsd6"]
            case "ExitRequested":
                self.leaving.add(fields["operator"])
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
        self._events: FollowedEvents | None = None
        self._book: FollowedBook[Bonds] | None = None
        if record := platform.deployment.find("ReporterRegistry"):
            registry = platform.contract("ReporterRegistry")
            self._events = FollowedEvents(registry, BOND_EVENTS, record.block)
            self._book = FollowedBook(self._events, Bonds(), _after)

    @cached(BLOCKS_KEPT)
    async def at(self, block: Block) -> Bonds:
        return await self._book.at(block.number) if self._book else Bonds()

    async def last_penalty(self, block: Block, operator: Address) -> tuple[int, int] | None:
        """Return the amount and Unix time of a penalty, if it was the last change of the bond."""
        if self._events is None:
            return None
        events = reversed(await self._events.until(block.number))
        last = next((event for event in events if event.fields.get("operator") == operator), None)
        if last is None or last.name not in ("Penalised", "EquivocationProved"):
            return None
        return last.fields["forfeitedUsd6"], await self._events.time_of(last)


async def _after(before: Bonds, events: Sequence[DecodedEvent]) -> Bonds:
    bonds = deepcopy(before)
    for event in events:
        bonds.apply(event)
    return bonds
