"""Reads a cluster's past payments from outside.

Two kinds of payment go to two contracts, and are joined again here:

| payment | first transaction | second transaction |
|---|---|---|
| with a part that is kept back | deposits that part | pays the rest |
| a prepayment whose period has begun | pays the earned part | deposits the rest |
"""

from collections import Counter
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from rackstream.chain.contracts import DecodedEvent, totals
from rackstream.chain.contracts.prepayments import Prepayments, read_prepaid
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import (
    pack_kept_back,
    payment_id,
    unpack_line,
)
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.types import DAY_SECONDS, Address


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


async def time_of(platform: Platform, event: DecodedEvent) -> int:
    return event.log.time or (await platform.client.block(event.log.block_number)).time
