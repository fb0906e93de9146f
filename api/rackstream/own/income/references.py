"""Reads a cluster's past payments, so that `pay`, `prepay` and `import` never repeat one.

Two kinds of payment go to two contracts, and are joined again here:

| payment | first transaction | second transaction |
|---|---|---|
| with a part that is kept back | deposits that part | pays the rest |
| a prepayment whose period has begun | pays the earned part | deposits the rest |
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from rackstream.chain.contracts import DecodedEvent, totals
from rackstream.chain.contracts.prepayments import Prepayments, read_prepaid
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import EventsUnavailable
from rackstream.domain.revenue.outside_income import (
    is_sales_line,
    line_id,
    pack_kept_back,
    payment_id,
    unpack_line,
)
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.terms import ordinary_risk
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.own.income.repeats import PastWires, Wire
from rackstream.own.income.sources import PayerReader
from rackstream.own.income.statements.lines import Line, Paid

_MAX_TIMED: Final = 100
"""Only this many payments are compared by their arrival, because each can take a request."""


class DirectPayment(NamedTuple):
    """An `IncomeReceived` event. `usd6` includes the part that was kept back."""

    event: DecodedEvent
    usd6: int

    @property
    def payer(self) -> Address:
        return Address(self.event.fields["payer"])

    @property
    def ref(self) -> bytes:
        return bytes(self.event.fields["ref"])


@dataclass(slots=True)
class PastPayments:
    """Both lists are oldest first. They leave out releases, and a part that was kept back from a
    payment that has not followed yet."""

    direct: list[DirectPayment] = field(default_factory=list)
    prepayments: list[Prepayment] = field(default_factory=list)
    _kept_usd6: dict[tuple[Address, bytes], int] = field(default_factory=dict)
    _counts: Counter[tuple[Address, bytes]] = field(default_factory=Counter)

    def kept_back_ref(self, payer: Address, ref: bytes) -> bytes:
        """Return the reference for the kept part of the payer's next payment with `ref`."""
        return pack_kept_back(ref, self._counts[payer, pack_kept_back(ref, 0)])

    def kept_back_usd6(self, payer: Address, ref: bytes) -> int:
        """Return what is already kept back from the payer's next payment with `ref`."""
        return self._kept_usd6.get((payer, self.kept_back_ref(payer, ref)), 0)

    def add_deposit(self, deposit: Prepayment) -> None:
        if deposit.is_kept_back:
            self._kept_usd6[deposit.payer, deposit.ref] = deposit.amount_usd6
        else:
            self.prepayments.append(deposit)

    def add_income(self, event: DecodedEvent) -> None:
        """Add the next event, after all deposits."""
        payment = DirectPayment(event, event.fields["amountUsd6"])
        kept_usd6 = self.kept_back_usd6(payment.payer, payment.ref)
        self._counts[payment.payer, pack_kept_back(payment.ref, 0)] += 1
        self.direct.append(payment._replace(usd6=payment.usd6 + kept_usd6))

    def join_earned_parts(self) -> None:
        """Move each payment of a prepayment's first days into that prepayment."""
        places = {
            (rest.payer, payment_id(rest.ref), rest.starts_at): place
            for place, rest in enumerate(self.prepayments)
        }
        others = []
        for payment in self.direct:
            key, days = unpack_line(payment.ref) or (b"", range(0))
            place = places.pop((payment.payer, key, days.stop * DAY_SECONDS), None)
            if place is None:
                others.append(payment)
                continue
            rest = self.prepayments[place]
            self.prepayments[place] = replace(
                rest,
                amount_usd6=rest.amount_usd6 + payment.usd6,
                starts_at=days.start * DAY_SECONDS,
            )
        self.direct = others


async def read_past_payments(platform: Platform, cluster_id: int) -> PastPayments:
    """Raises MissingEvents."""
    past = PastPayments()
    releaser = platform.find(Prepayments)
    events = await totals.income(platform, cluster_id).events()
    for deposit in (await read_prepaid(platform, cluster_id)).prepayments:
        past.add_deposit(deposit)
    for event in events:
        if not (releaser and event.fields["payer"] == releaser.address):
            past.add_income(event)
    past.join_earned_parts()
    return past


async def paid_with(platform: Platform, cluster_id: int, reference: bytes) -> Counter[Address]:
    """Sum what each account has paid, imported or prepaid under a reference, for whichever days.
    Raises MissingEvents."""
    key = payment_id(reference)
    paid = Counter[Address]()
    past = await read_past_payments(platform, cluster_id)
    for payment in past.direct:
        if payment_id(payment.ref) == key:
            paid[payment.payer] += payment.usd6
    for prepayment in past.prepayments:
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
    past = await read_past_payments(platform, cluster_id)
    for event, usd6 in reversed(past.direct):
        if payers is not None and event.fields["payer"] not in payers:
            continue
        key = payment_id(event.fields["ref"])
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
            timed.append((paid, event, usd6, days))
        if key in aliases and paid.on_day is None:
            paid.on_day = await time_of(platform, event) // DAY_SECONDS
    for paid, event, usd6, days in timed[:_MAX_TIMED]:
        paid.wires.append(Wire.sent_at(usd6, await time_of(platform, event), days))
    for prepayment in past.prepayments:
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


async def time_of(platform: Platform, event: DecodedEvent) -> int:
    return event.log.time or (await platform.client.block(event.log.block_number)).time
