"""Keeps `pay` and `prepay` from repeating a payment, and from mistaking a new one for a repeat."""

from dataclasses import replace
from typing import NamedTuple

from rackstream.base.option_names import option
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, EventsUnavailable
from rackstream.domain.formatting import price
from rackstream.domain.revenue.outside_income import rows_of
from rackstream.domain.terms import ordinary_risk
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.own.income.ledger.entries import Entry, Ledger, read_ledger, share_days
from rackstream.own.income.statements.lines import describe_days


class NewPayment(NamedTuple):
    """A payment by hand. `days` are those that the payer states, since 1970."""

    cluster_id: int
    payer: Address
    usd6: int
    reference: bytes
    days: range | None


async def find_repeat(platform: Platform, new: NewPayment) -> Plan | None:
    """Return an empty plan if a payment with this reference was made. Raises Conflict if that had
    another amount or other days, and MissingEvents."""
    if not any(new.reference):
        return None
    ledger = await read_ledger(platform, new.cluster_id, new.payer, {new.usd6})
    past = [paid for paid in ledger.of_rows(rows_of(new.reference)) if _is_own(ledger, paid, new)]
    if not past:
        return None
    earlier = replace(past[0], usd6=sum(paid.usd6 for paid in past))
    if earlier.usd6 == new.usd6 and any(_agrees(paid, new.days) for paid in past):
        return Plan(note=f"nothing sent: this reference is already paid ({earlier.describe()})")
    days = f" for {describe_days(new.days)}" if new.days else ""
    raise Conflict(
        f"{earlier.describe()} with this reference, so it cannot also stand for"
        f" {price(new.usd6)}{days}. Give each payment its own {option('ref')}",
        value=new.usd6,
        limit=earlier.usd6,
    )


def _agrees(paid: Entry, days: range | None) -> bool:
    """A bank's row has the wire's day, where its invoice has a period."""
    if not (paid.days and days):
        return True
    is_wire_and_period = (len(paid.days) == 1) != (len(days) == 1)
    return share_days(paid.days, days) or (is_wire_and_period and paid.is_near(days))


async def guard_against_repeat(platform: Platform, plan: Plan, new: NewPayment) -> Plan:
    """Make a plan need `--again` if it may pay the same money under another name."""
    try:
        ledger = await read_ledger(platform, new.cluster_id, new.payer, {new.usd6})
    except MissingEvents, EventsUnavailable:
        risk = ordinary_risk("the node lacks past events, so this was not checked for a repeat.")
        return replace(plan, terms=[*plan.terms, risk])
    today = await platform.now() // DAY_SECONDS
    for paid in ledger.of_amount(new.usd6):
        if not plan.done_before and _may_repeat(ledger, paid, new, today):
            return replace(plan, done_before=f"This money may be paid twice: {paid.describe()}.")
    return plan


def _may_repeat(ledger: Ledger, paid: Entry, new: NewPayment, today: int) -> bool:
    """Two payments by hand with different references are different money."""
    if any(new.reference) and paid.row in rows_of(new.reference):
        return True
    is_named = paid.source is None and paid.has_reference
    if not _is_own(ledger, paid, new) or (is_named and any(new.reference)):
        return False
    days = new.days or range(today, today + 1)
    # A period is usually paid after its end.
    is_paid_now = len(days) > 1 and len(paid.dates) == 1 and paid.is_near(range(today, today + 1))
    return paid.is_near(days) or is_paid_now


def _is_own(ledger: Ledger, paid: Entry, new: NewPayment) -> bool:
    return paid.is_trusted if ledger.is_officer else paid.payer == new.payer
