"""Reads from the index the history that pages show: daily income, payments and holders.

If there is no index, or it cannot be read, the pages leave these sections out.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime
from typing import Final

import structlog

from rackstream.domain.errors import NotStarted, RackstreamError, StoreUnavailable
from rackstream.domain.formatting import month_starts
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, Address, ClusterId
from rackstream.host.web.machine.hours import HOURS, MachineHours
from rackstream.invest.history.reader import DAYS
from rackstream.invest.history.span import Span
from rackstream.kit.index.queries import Collection, IncomePayment, IndexQueries
from rackstream.kit.web import charts
from rackstream.own.clusters.reader.blocks import HoldingReading

_log = structlog.get_logger("rackstream.web")

NEWEST_PAYMENTS: Final = 10


@dataclass(frozen=True)
class ClusterHistory:
    """A cluster's newest hours and batches of paid requests, up to `block`. `hours` is None until
    an hour is final."""

    block: int
    hours: MachineHours | None
    collections: Sequence[Collection]


@dataclass(frozen=True)
class AccountHistory:
    """An account's income in 10⁻⁶ dollars up to `block`. `periods` has the label and the
    income of each day or month of `span`, oldest first. `years` has all calendar years."""

    block: int
    span: Span
    periods: Mapping[str, int]
    years: Mapping[int, int]
    payments: Sequence[IncomePayment]
    has_more_payments: bool

    @property
    def total(self) -> int:
        return sum(self.periods.values())

    @property
    def chart(self) -> str:
        columns = [{"holders": usd6} for usd6 in self.periods.values()]
        text = f"Your income by {self.span.unit}, as in the table."
        return charts.bars(columns, list(self.periods), text)


async def cluster_history(
    queries: IndexQueries | None, cluster_id: ClusterId, last_hours: int = HOURS
) -> ClusterHistory | None:
    if queries is None:
        return None
    try:
        async with queries.together() as index:
            position = await index.position()
            hours = await index.cluster_hours(cluster_id, last_hours, position)
            collections = await index.collections(cluster_id, NEWEST_PAYMENTS, position)
    except (StoreUnavailable, NotStarted) as error:
        _left_out(error)
        return None
    return ClusterHistory(position.number, MachineHours(hours) if hours else None, collections)


async def account_history(
    queries: IndexQueries | None,
    account: Address,
    holdings: Sequence[HoldingReading] = (),
    span: str = "",
    loan_wallets: Iterable[Address] = (),
) -> AccountHistory | None:
    """Read an account's income since the oldest cluster of `holdings` went live."""
    if queries is None:
        return None
    epochs = [holding.cluster.registered.first_epoch for holding in holdings]
    # Income can arrive in the hour before the first measured one.
    live_at = [(epoch - 1) * EPOCH_SECONDS for epoch in epochs if epoch]
    try:
        async with queries.together() as index:
            position = await index.position()
            now = position.time
            today = now // DAY_SECONDS
            midnights = [day * DAY_SECONDS for day in range(today - DAYS + 1, today + 2)]
            starts = month_starts(min([now, *live_at]), now)
            bounds = {_date(second): second for second in sorted({*starts, *midnights})}
            found = [
                period
                for wallet in {account, *loan_wallets}
                for period in await index.account_periods(wallet, list(bounds), position)
            ]
            payments = await index.payments(account, limit=NEWEST_PAYMENTS + 1)
    except (StoreUnavailable, NotStarted) as error:
        _left_out(error)
        return None
    earned = sorted((bounds[row.day], row.shares_usd6) for row in found if row.shares_usd6)
    if not earned and not payments:
        return None
    first = earned[0][0] if earned else now
    shown = Span.chosen(span, now - first)
    shown_starts = shown.select(midnights[:-1], month_starts(first, now)[:-1])
    periods = dict.fromkeys(map(shown.label, shown_starts), 0)
    years = Counter[int]()
    for start, usd6 in earned:
        years[_date(start).year] += usd6
        if start >= shown_starts[0]:
            periods[shown.label(start)] += usd6
    return AccountHistory(
        block=position.number,
        span=shown,
        periods=periods,
        years=years,
        payments=payments[:NEWEST_PAYMENTS],
        has_more_payments=len(payments) > NEWEST_PAYMENTS,
    )


def _date(second: int) -> date:
    return datetime.fromtimestamp(second, UTC).date()


def _left_out(error: RackstreamError) -> None:
    _log.warning("page without history", code=error.code, reason=error.message)
