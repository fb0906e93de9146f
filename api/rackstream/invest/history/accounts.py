"""Draws up a cluster's monthly accounts from its money events."""

from collections.abc import Iterator, Sequence
from itertools import pairwise
from operator import attrgetter
from typing import Final

from rackstream.chain.views import ClusterSpec
from rackstream.domain.revenue.outlook.accounts import MonthAccounts
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.finance.loans.reader.loans import depreciated_down
from rackstream.invest.history.books import Books, Sale
from rackstream.invest.history.dated import in_periods, sum_of

_AMOUNT: Final = "amountUsd6"


def month_ends(starts: Sequence[int], now: int) -> list[int]:
    """Return the last second of each month between these starts, but no later than `now`."""
    return [min(start - 1, now) for start in starts[1:]]


def monthly_accounts(
    books: Books,
    ends: Sequence[int],
    *,
    revenues_usd6: Sequence[int],
    specs: Sequence[ClusterSpec],
    sale: Sale,
) -> Iterator[MonthAccounts]:
    """Yield the accounts of the months that end at these Unix times, from the cluster's first.
    `specs` has the specification at each month's end."""
    loan_events = sorted(
        (dated for _, events in books.debts for dated in events), key=attrgetter("time")
    )
    debts = pairwise([0, *books.debts_up(ends)])
    reserve_usd6 = 0
    for (start, end), revenue_usd6, spec, (debt_before, debt_usd6), *events in zip(
        pairwise([0, *ends]),
        revenues_usd6,
        specs,
        debts,
        *(in_periods(dated, ends) for dated in (books.distributions, books.reserve_draws)),
        *(in_periods(dated, ends) for dated in (loan_events, sale.proceeds, sale.arrears)),
        strict=True,
    ):
        distributed, drawn, of_loans, sold, arrears = events
        repaid = [dated for dated in of_loans if dated.event.name == "Repaid"]
        from_sale = [dated for dated in repaid if dated.event.fields["payer"] == sale.seller]
        lent_usd6 = sum_of([dated for dated in of_loans if dated.event.name == "Lent"], _AMOUNT)
        paid_usd6 = sum_of(distributed, "tranchesUsd6") + sum_of(repaid, _AMOUNT)
        reserve_usd6 += sum_of(distributed, "reserveUsd6") - sum_of(drawn, _AMOUNT)
        yield MonthAccounts(
            revenue_usd6=revenue_usd6,
            resale_usd6=sum_of([*sold, *from_sale, *arrears], _AMOUNT),
            running_cost_usd6=sum_of(distributed, "operatorUsd6") + sum_of(drawn, _AMOUNT),
            interest_usd6=debt_usd6 - debt_before + paid_usd6 - lent_usd6,
            depreciation_usd6=_book_usd6(books, spec, start) - _book_usd6(books, spec, end),
            debt_usd6=debt_usd6,
            reserve_balance_usd6=reserve_usd6,
            payouts_usd6=sum_of(distributed, "holdersUsd6") + sum_of(sold, _AMOUNT),
        )


def _book_usd6(books: Books, spec: ClusterSpec, time: int) -> int:
    """Return the hardware's book value. It is zero from the cluster's last hour on."""
    cluster = books.cluster.registered
    if 0 < cluster.last_epoch <= epoch_at(time):
        return 0
    return depreciated_down(cluster, spec, books.loans.hardware if books.loans else None, time)
