"""Sums up a statement, so that an accountant can reconcile it with the one before."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from rackstream.invest.portfolios.holdings.movements import Movement, MovementKind
from rackstream.invest.statement.income_statement import (
    Balance,
    ClusterMonths,
    EarnedDay,
    MonthTotal,
    Payout,
    Period,
    Share,
    Transfer,
)

_PRICED: Final = (MovementKind.TRADE, MovementKind.ALLOTMENT)


def transfers_of(period: Period, share: Share, movements: Iterable[Movement]) -> list[Transfer]:
    return [
        Transfer(period.time(movement.time), share, movement)
        for movement in movements
        if movement.kind not in _PRICED and period.contains(movement.time)
    ]


def balance_of(
    period: Period,
    share: Share,
    *,
    movements: Sequence[Movement],
    payouts: Sequence[Payout],
    earned: Iterable[Sequence[int]],
) -> Balance:
    """`movements` and `payouts` are those of all time. `earned` has each source's total income at
    the period's midnights."""
    seconds = period.seconds
    during = [movement for movement in movements if movement.time in seconds]
    claims = [(int(paid.at.timestamp()), paid.amount_usd6) for paid in payouts if paid.is_claim]
    ends = [(totals[0], totals[-1]) for totals in earned]
    claimed_before = sum(usd6 for time, usd6 in claims if time < seconds.start)
    return Balance(
        share=share,
        opening_units=sum(moved.units for moved in movements if moved.time < seconds.start),
        traded_units=sum(moved.units for moved in during if moved.kind in _PRICED),
        transferred_units=sum(moved.units for moved in during if moved.kind not in _PRICED),
        opening_usd6=sum(opening for opening, _ in ends) - claimed_before,
        earned_usd6=sum(closing - opening for opening, closing in ends),
        claimed_usd6=sum(usd6 for time, usd6 in claims if time in seconds),
    )


def month_totals(
    earned: Iterable[EarnedDay], paid: Iterable[Payout], clusters: Iterable[ClusterMonths]
) -> list[MonthTotal]:
    """Each month of `clusters` gets a row, even without any amount."""
    earnings = Counter[tuple[str, Share]]()
    income = Counter[tuple[str, Share]]()
    other = Counter[tuple[str, Share]]()
    for day in earned:
        earnings[f"{day.day:%Y-%m}", day.share] += day.amount_usd6
    for payout in paid:
        sums = income if payout.is_claim else other
        sums[f"{payout.at:%Y-%m}", payout.share] += payout.amount_usd6
    held = [(month, cluster.share) for cluster in clusters for month in cluster.months]
    totals = (
        MonthTotal(*key, earnings[key], income[key], other[key])
        for key in dict.fromkeys([*held, *(earnings + income + other)])
    )
    return sorted(totals, key=lambda total: (total.month, total.share.cluster_id))
