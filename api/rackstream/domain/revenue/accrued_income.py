"""Estimates the income that a cluster's shares have earned, but that their holders have not got.
It goes to whoever holds the shares when it streams, so it belongs in their price.

1. *Streaming* income is distributed, and reaches the holders within about a day.
2. *Waiting* income is on chain, but not distributed.
3. *Uninvoiced* income is an estimate: each customer whose payment the ledger awaits owes its latest
   hourly rate for the time since its last invoice. Overdue payments are left out.

Running costs, loan payments and the reserve are deducted from the last two.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from fractions import Fraction
from typing import Final

from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.formatting import UNIT
from rackstream.types import BPS

MATERIAL_BPS: Final = 50
"""Accrued income is material from this part of a share's price on, unless income is steady."""

_STEADY_HOURS: Final = 7 * 24
"""Income is steady if no more than the income of this many hours is on its way to the holders."""

_STREAM_HOURS: Final = 28


@dataclass(frozen=True, slots=True, kw_only=True)
class Deductions:
    """What comes before the holders. `owed_usd6` is due to operator and lenders."""

    owed_usd6: int
    reserve_bps: int
    reserve_room_usd6: int

    def left_of(self, income_usd6: int) -> int:
        left_usd6 = max(income_usd6 - self.owed_usd6, 0)
        return left_usd6 - min(left_usd6 * self.reserve_bps // BPS, self.reserve_room_usd6)


@dataclass(frozen=True, slots=True, kw_only=True)
class AccruedIncome:
    """The holders' accrued income per share, rounded down. `invoiced_until` is the epoch up to
    which the customer with the most uninvoiced income has paid."""

    streaming_usd6: int
    waiting_usd6: int
    uninvoiced_usd6: int
    invoiced_until: int | None
    is_steady: bool
    is_rough: bool = False

    @property
    def total_usd6(self) -> int:
        return self.streaming_usd6 + self.waiting_usd6 + self.uninvoiced_usd6

    def is_material(self, price_usd6: int) -> bool:
        return not self.is_steady and self.total_usd6 * BPS >= price_usd6 * MATERIAL_BPS


def accrued_income(
    ledger: Ledger,
    *,
    supply: int,
    streaming_usd6: int,
    waiting_usd6: int,
    deductions: Deductions,
) -> AccruedIncome:
    """`waiting_usd6` is before deductions."""
    now = ledger.life.stop
    rate = ledger.estimate.rate if ledger.estimate else Fraction(0)
    unpaid = [series for series in ledger.awaited if series.hours.stop < now <= series.deadline]
    debts_usd6 = Counter[int]()
    for series in unpaid:
        hours = range(series.hours.stop, now)
        change = min(ledger.work.change(ledger.basis, hours), Fraction(1))
        debts_usd6[hours.start] += int(min(series.rate * change, series.part * rate) * len(hours))
    uninvoiced_usd6 = debts_usd6.total()
    for_holders_usd6 = deductions.left_of(waiting_usd6)
    expected_usd6 = deductions.left_of(waiting_usd6 + uninvoiced_usd6) - for_holders_usd6

    just_paid_usd6 = sum(
        paid.amount_usd6
        for paid in ledger.payments
        if paid.epoch >= now - _STREAM_HOURS and paid.prepaid_in is None
    )
    # A payment that has just arrived is either waiting or streaming.
    on_its_way_usd6 = max(just_paid_usd6, streaming_usd6 + waiting_usd6) + uninvoiced_usd6
    return AccruedIncome(
        streaming_usd6=streaming_usd6 * UNIT // supply,
        waiting_usd6=for_holders_usd6 * UNIT // supply,
        uninvoiced_usd6=expected_usd6 * UNIT // supply,
        invoiced_until=debts_usd6.most_common(1)[0][0] if uninvoiced_usd6 else None,
        is_steady=on_its_way_usd6 <= rate * _STEADY_HOURS,
        is_rough=ledger.is_rough,
    )
