"""Reconstructs a cluster's accrued income at past times, with hindsight.

A paid invoice counts from the hours that earned it. Money that waited for a distribution is left
out, because no event records it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate

from rackstream.chain.contracts.totals import after_costs_usd6
from rackstream.domain.revenue.balance_sheet import AccruedIncome, Deductions
from rackstream.domain.revenue.ledger.accruals import Accruals
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.history.dated import Dated, between, count_until, sum_of


@dataclass(frozen=True)
class PastIncome:
    """`fundings` are the share's `StreamFunded` events."""

    accruals: Accruals
    distributions: Sequence[Dated]
    fundings: Sequence[Dated]

    def at(self, time: int, deductions: Deductions) -> AccruedIncome:
        epoch = epoch_at(time)
        # The ledger knows only a payment's hour. Its distribution tells whether it came later.
        later = between(self.distributions, time, epoch_end(epoch))
        later_usd6 = sum_of(later, "operatorUsd6") + sum(
            after_costs_usd6(one.event) for one in later
        )
        ahead_usd6 = self.accruals.unearned_usd6(epoch) - self.accruals.owed_usd6(epoch)
        ahead_usd6 -= min(self.accruals.paid_usd6(epoch), max(later_usd6, 0))
        return AccruedIncome(
            unstreamed_usd6=self._unstreamed_down(time),
            uninvoiced_usd6=max(-ahead_usd6, 0),
            unearned_usd6=max(ahead_usd6, 0),
            deductions=deductions,
        )

    def _unstreamed_down(self, time: int) -> int:
        assigned_usd6 = self._assigned_usd6[count_until(self.distributions, time)]
        recent = (
            funding
            for day_count, alike in self._fundings_by_days.items()
            for funding in between(alike, time - (day_count + 1) * DAY_SECONDS, time)
        )
        count = count_until(self.fundings, time)
        funded_usd6: int = self.fundings[count - 1].event.fields["fundedUsd6"] if count else 0
        return assigned_usd6 - funded_usd6 + sum(_left_down(funding, time) for funding in recent)

    @cached_property
    def _fundings_by_days(self) -> dict[int, list[Dated]]:
        """Grouped, so that one long funding does not widen the search among hourly ones."""
        groups: dict[int, list[Dated]] = {}
        for funding in self.fundings:
            day_count = (funding.event.fields["endsAt"] - funding.time) // DAY_SECONDS
            groups.setdefault(day_count, []).append(funding)
        return groups

    @cached_property
    def _assigned_usd6(self) -> list[int]:
        return [0, *accumulate(event.fields["holdersUsd6"] for _, event in self.distributions)]


def _left_down(funding: Dated, time: int) -> int:
    end: int = funding.event.fields["endsAt"]
    usd6: int = funding.event.fields["amountUsd6"]
    return usd6 * max(end - time, 0) // (end - funding.time)
