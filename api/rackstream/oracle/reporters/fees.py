"""Computes each reporter's fee for a month, from events alone.

1. An hour counts once all its posted metrics are final, unless a dispute blamed the reporters.
2. It counts once for each member of the set that signed its report, if that member was bonded when
   the report was posted. Signatures are not counted: a report holds only the fastest ones.
"""

from calendar import monthrange, timegm
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import date

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.platform import Platform
from rackstream.domain.errors import InvalidInput
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import Address
from rackstream.oracle.reporters.bonds import BOND_EVENTS, Bonds


@dataclass(frozen=True, slots=True)
class Fee:
    operator: Address
    hours: int
    amount_usd6: int


@dataclass(frozen=True, slots=True, kw_only=True)
class FeeStatement:
    """A UTC month as of `block`. `pending_hours` have metrics that can still change the result."""

    month: str
    block: int
    rate_usd6: int
    is_month_over: bool
    final_hours: int
    blamed_hours: int
    pending_hours: int
    fees: list[Fee]
    total_usd6: int


async def read_fees(
    platform: Platform, month: date, rate_usd6: int, block: int | None = None
) -> FeeStatement:
    """Compute the statement at `block`, by default the newest. Raises InvalidInput."""
    at = await platform.client.scanned_head()
    if block is not None:
        if block > at.number:
            text = f"block {block} does not exist yet: the newest is {at.number}"
            raise InvalidInput(text, value=block, limit=at.number)
        at = await platform.client.block(block)
    first = timegm((month.year, month.month, 1, 0, 0, 0)) // 3_600
    epochs = range(first, first + 24 * monthrange(month.year, month.month)[1])

    async def events(contract: str, *names: str) -> list[DecodedEvent]:
        found = platform.contract(contract).newest_first(
            names, from_block=platform.block_of(contract)
        )
        return [
            event
            async for event in found
            if event.log.block_number <= at.number and event.fields.get("epoch", first) in epochs
        ]

    registry = platform.contract("ReporterRegistry")
    bonds = registry.newest_first(BOND_EVENTS, from_block=platform.block_of("ReporterRegistry"))
    reports = await events("MetricsOracle", "ReportersChanged", "ReportPosted")
    served = _hours_served([*[event async for event in bonds], *reports])
    figures = await events("MetricsOracle", "FiguresPosted", "FiguresFinal")
    final = {_subject(event) for event in figures if event.name == "FiguresFinal"}
    pending = {epoch for _, epoch in set(map(_subject, figures)) - final}
    rulings = await events("Disputes", "DisputeSettled")
    blamed = {event.fields["epoch"] for event in rulings if event.fields["blamed"]}
    paid = {epoch for _, epoch in final} - blamed - pending
    hours = {operator: len(served[operator] & paid) for operator in sorted(served)}
    return FeeStatement(
        month=f"{month:%Y-%m}",
        block=at.number,
        rate_usd6=rate_usd6,
        is_month_over=epoch_at(at.time) >= epochs.stop,
        final_hours=len(paid),
        blamed_hours=len(blamed),
        pending_hours=len(pending - blamed),
        fees=[Fee(operator, count, count * rate_usd6) for operator, count in hours.items()],
        total_usd6=sum(hours.values()) * rate_usd6,
    )


def _subject(event: DecodedEvent) -> tuple[int, int]:
    return event.fields["clusterId"], event.fields["epoch"]


def _hours_served(events: Iterable[DecodedEvent]) -> dict[Address, set[int]]:
    """Map each operator to the epochs that were reported while it was a bonded member."""
    bonds = Bonds()
    members_of_set = {}
    served = defaultdict[Address, set[int]](set)
    for event in sorted(events, key=lambda event: (event.log.block_number, event.log.index)):
        if event.name == "ReportersChanged":
            members_of_set[event.fields["reporterSetId"]] = bonds.members
        elif event.name == "ReportPosted":
            for member in filter(bonds.is_bonded, members_of_set[event.fields["reporterSetId"]]):
                served[member].add(event.fields["epoch"])
        else:
            bonds.apply(event)
    return served
