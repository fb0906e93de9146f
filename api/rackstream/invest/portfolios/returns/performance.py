"""Traces a portfolio through time: the money invested, against its value plus all payouts.

The difference between the two is the gain at that time. Past values follow the rules of
`holdings/worth.py`, at past balance sheets. The holdings are those of the annual return.
"""

from bisect import bisect_right
from collections.abc import Mapping, Sequence
from copy import copy
from typing import Final, NamedTuple

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.history.books import BooksReader
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.holdings.position import allotted_lot
from rackstream.invest.portfolios.holdings.worth import Holding
from rackstream.invest.portfolios.ledger import SUBSCRIBING, EntryKind
from rackstream.invest.portfolios.returns.investment import Investment, InvestorRole
from rackstream.own.clusters.reader.blocks import BlockReader

_MAX_POINTS: Final = 53


class Point(NamedTuple):
    """A portfolio at a Unix time. `total_usd6` is its value plus all that it has paid out."""

    time: int
    invested_usd6: int
    total_usd6: int

    @property
    def gain_usd6(self) -> int:
        return self.total_usd6 - self.invested_usd6


async def read_performance(
    books: BooksReader,
    reading: BlockReader,
    account: AccountReading,
    investments: Sequence[Investment],
) -> list[Point]:
    """Return evenly spaced ends of days since the first investment, and then the present. The list
    is empty on the first day. Raises Unavailable or ChainError."""
    priced = [found for found in investments if found.ledger.has_bought]
    now = reading.block.time
    flows = [flow for found in priced for flow in found.ledger.payments]
    first = min((flow.time for flow in flows), default=now)
    days = range(first // DAY_SECONDS, now // DAY_SECONDS)
    if not days:
        return []
    step = -(-len(days) // _MAX_POINTS)
    # Start after the first step's purchases, or their jump would flatten the rest of the chart.
    purchase_days = {flow.time // DAY_SECONDS for flow in flows if flow.usd6 < 0}
    start = max(purchase_days.intersection(days[:step]), default=days.start)
    times = [(day + 1) * DAY_SECONDS - 1 for day in range(start, days.stop, step)]
    values = [await _values_down(books, reading, account, found, times) for found in priced]
    return [
        _point(priced, time, sum(worths))
        for time, *worths in zip([*times, now], *values, strict=True)
    ]


def _point(investments: Sequence[Investment], time: int, value_usd6: int) -> Point:
    """A net transfer counts as money invested if it came in, and as a payout if it went out."""
    invested_usd6 = 0
    total_usd6 = value_usd6
    for ledger in (found.ledger for found in investments):
        paid_in_usd6, received_usd6 = ledger.totals_usd6(time)
        sent_usd6 = sum(flow.usd6 for flow in ledger.transfer_flows if flow.time <= time)
        invested_usd6 += paid_in_usd6 + max(-sent_usd6, 0)
        total_usd6 += received_usd6 + max(sent_usd6, 0)
    return Point(time, invested_usd6, total_usd6)


async def _values_down(
    books: BooksReader,
    reading: BlockReader,
    account: AccountReading,
    investment: Investment,
    times: Sequence[int],
) -> list[int]:
    """Value a holding at these past times, and now. Until a cluster is live, it counts at cost."""
    first_epoch = (await reading.cluster(investment.cluster_id)).registered.first_epoch
    live = [time for time in times if 0 < first_epoch <= epoch_at(time)]
    sheets = await books.balance_sheets(reading, investment.cluster_id, live)
    values = []
    for time in times:
        if time not in sheets:
            values.append(-_point([investment], time, 0).gain_usd6)
        elif investment.role is InvestorRole.LENDER:
            values.append(_loans_down(investment, time, sheets[time]))
        else:
            holding = Holding(_latest(investment.ledger.lots_by_day, time) or [])
            worth_usd6, _ = holding.worth_down(sheets[time])
            values.append(worth_usd6 + _unspent_usd6(account, investment, time))
    return [*values, investment.value_usd6]


def _loans_down(investment: Investment, time: int, sheet: BalanceSheet) -> int:
    usd6 = 0
    for loan in investment.ledger.loans:
        if loan.lending and (latest := _latest(loan.lending.by_day, time)):
            debt, part = latest
            debt = copy(debt)
            debt.advance(time)
            usd6 += sheet.impaired().covered_down(loan.seniority, int(debt.owed_up * part))
    return usd6


def _unspent_usd6(account: AccountReading, investment: Investment, time: int) -> int:
    """Return the part of a subscription that had neither bought GPUs nor been refunded."""
    entries = list(account.entries_in(investment.cluster_id, *SUBSCRIBING, EntryKind.REFUND))
    paid_usd6 = -sum(entry.usd6 for entry in entries if entry.time <= time)
    return max(paid_usd6 - allotted_lot(account, investment.cluster_id).usd6, 0)


def _latest[State](by_day: Mapping[int, State], time: int) -> State | None:
    days = list(by_day)
    count = bisect_right(days, time // DAY_SECONDS)
    return by_day[days[count - 1]] if count else None
