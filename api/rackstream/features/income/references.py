"""Reads a cluster's past payments, so that `pay`, `prepay` and `import` never repeat one."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Final

from rackstream.chain.contracts import DecodedEvent, totals
from rackstream.chain.contracts.prepayments import Prepayments, read_prepaid
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import is_sales_line, line_id, payment_id, unpack_line
from rackstream.domain.terms import ordinary_risk
from rackstream.errors import EventsUnavailable
from rackstream.features.income.repeats import PastWires, Wire
from rackstream.features.income.sources import PayerReader
from rackstream.features.income.statements.lines import Line, Paid
from rackstream.types import DAY_SECONDS, Address, ClusterId

_MAX_TIMED: Final = 100
"""Only this many payments are compared by their arrival, because each can take a request."""


async def paid_with(platform: Platform, cluster_id: int, reference: bytes) -> Counter[Address]:
    """Sum what each account has paid, imported or prepaid under a reference, for whichever days.
    Raises MissingEvents."""
    key = payment_id(reference)
    paid = Counter[Address]()
    for event in await totals.income(platform, cluster_id).events():
        if payment_id(event.fields["ref"]) == key:
            paid[event.fields["payer"]] += event.fields["amountUsd6"]
    for prepayment in (await read_prepaid(platform, cluster_id)).prepayments:
        if payment_id(prepayment.ref) == key:
            paid[prepayment.payer] += prepayment.amount_usd6
    return paid


async def guard_against_repeat(
    platform: Platform, plan: Plan, *, cluster_id: int, payer: Address, new: Wire
) -> Plan:
    """Make a plan need `--again` if the payer has paid the same amount on about the same day. A
    cluster's officers forward the same customers' money, so they count as one payer."""
    try:
        block = await platform.client.scanned_head()
        officers = await PayerReader(platform).officers(ClusterId(cluster_id), block.number)
        payers = officers if payer in officers else {payer}
        payments = await _read(platform, cluster_id, amounts={new.usd6}, payers=payers)
    except totals.MissingEvents, EventsUnavailable:
        risk = ordinary_risk("the node lacks past events, so this was not checked for a repeat.")
        return replace(plan, terms=[*plan.terms, risk])
    past = PastWires(wire for paid in payments.values() for wire in paid.wires)
    earlier = past.repeated_by(new)
    if earlier is None or plan.done_before:
        return plan
    return replace(plan, done_before=f"This money may be paid twice: {earlier.describe()}.")


async def read_payments(
    platform: Platform, cluster_id: int, lines: Sequence[Line]
) -> dict[bytes, Paid]:
    """Read all past payments to a cluster, summed by the hash of their reference (`line_id`).
    A prepayment counts in full, and its releases do not. Raises MissingEvents."""
    await platform.cluster(cluster_id)
    aliases = {
        line_id(alias) for line in lines for alias in line.aliases if alias != line.reference
    }
    return await _read(
        platform,
        cluster_id,
        amounts={line.usd6 for line in lines},
        aliases=aliases,
        listed=aliases | {line.id for line in lines},
    )


async def _read(
    platform: Platform,
    cluster_id: int,
    *,
    amounts: Collection[int],
    aliases: Collection[bytes] = (),
    listed: Collection[bytes] = (),
    payers: Collection[Address] | None = None,
) -> dict[bytes, Paid]:
    """Only payments of these `amounts` get `wires`, and only the `aliases` get `on_day`. Without
    `payers`, everybody's payments are read."""
    payments: dict[bytes, Paid] = {}
    timed = []
    releaser = platform.find(Prepayments)
    for event in reversed(await totals.income(platform, cluster_id).events()):
        if releaser and event.fields["payer"] == releaser.address:
            continue
        if payers is not None and event.fields["payer"] not in payers:
            continue
        key = payment_id(event.fields["ref"])
        usd6 = event.fields["amountUsd6"]
        paid = payments.setdefault(key, Paid())
        paid.top_ups_usd6 = paid.usd6
        paid.usd6 += usd6
        if stated := unpack_line(event.fields["ref"]):
            _, paid.days = stated
            paid.periods.add(paid.days)
            if usd6 in amounts and not is_sales_line(key):
                paid.wires.append(Wire.for_days(usd6, paid.days))
        days = stated[1] if stated else None
        if usd6 in amounts and (days is None or len(days) > 1):
            timed.append((paid, event, days))
        if key in aliases and paid.on_day is None:
            paid.on_day = await _time_of(platform, event) // DAY_SECONDS
    for paid, event, days in timed[:_MAX_TIMED]:
        second = await _time_of(platform, event)
        paid.wires.append(Wire.sent_at(event.fields["amountUsd6"], second, days))
    for prepayment in (await read_prepaid(platform, cluster_id)).prepayments:
        if payers is not None and prepayment.payer not in payers:
            continue
        key = payment_id(prepayment.ref)
        paid = payments.setdefault(key, Paid())
        paid.usd6 += prepayment.amount_usd6
        paid.is_prepayment = True
        paid.wires.append(Wire.of_prepayment(prepayment))
        paid.on_day = paid.on_day or prepayment.deposited_at // DAY_SECONDS
        # A statement seldom has a prepayment's exact days. They serve only to find overlaps.
        if key not in listed:
            paid.days = paid.days or prepayment.days
    return payments


async def _time_of(platform: Platform, event: DecodedEvent) -> int:
    return event.log.time or (await platform.client.block(event.log.block_number)).time
