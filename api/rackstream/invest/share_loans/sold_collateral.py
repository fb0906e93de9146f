"""Sums up the collateral that others have bought, for the borrower's notice and the loan's page."""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from rackstream.domain.formatting import at_least, cents_down, share_count
from rackstream.invest.share_loans.reader.book import LoanEntry
from rackstream.invest.share_loans.reader.positions import LoanPosition
from rackstream.invest.trades.messages import estimate
from rackstream.invest.trades.orders import average_of


class SoldCollateral(NamedTuple):
    """The sales during one of a borrower's loans in a cluster, which are numbered from 1."""

    loan_number: int
    is_newest: bool
    last_sale_at: int
    text: str


def sold_collateral(
    loan: LoanPosition, *, for_borrower: bool = True, count: Callable[[int], str] = share_count
) -> Iterator[SoldCollateral]:
    """Describe the sales of each earlier loan, and then those of this one. `count` formats shares.
    By default they are exact, so that those sold and those kept add up to the collateral."""
    by_loan = defaultdict[int, list[LoanEntry]](list)
    newest = 0
    for entry in loan.history.entries:
        if entry.event.name == "Borrowed":
            newest += 1
        elif entry.event.name == "Sold" and entry.event.fields["buyer"] != loan.holder:
            by_loan[newest].append(entry)
    for number, sales in by_loan.items():
        text = _describe_sales(sales, "your" if for_borrower else "the", count)
        if number == newest and for_borrower:
            text += f" {_describe_rest(loan, sales[-1], count)}"
        yield SoldCollateral(number, number == newest, sales[-1].time, text)


def _describe_sales(sales: Sequence[LoanEntry], whose: str, count: Callable[[int], str]) -> str:
    units = sum(sale.event.fields["shares"] for sale in sales)
    usd6 = sum(sale.event.fields["amountUsd6"] for sale in sales)
    return (
        f"Buyers took {count(units)} of {whose} collateral for {cents_down(usd6)}, at"
        f" {estimate(average_of(units, usd6))} per share."
    )


def _describe_rest(loan: LoanPosition, last_sale: LoanEntry, count: Callable[[int], str]) -> str:
    if loan.debt_usd6:
        return f"You still owe {at_least(loan.debt_usd6)}, against {count(loan.shares)}."
    entries = loan.history.entries
    later = (entry.event for entry in entries[entries.index(last_sale) :])
    released = sum(event.fields["shares"] for event in later if event.name == "Released")
    return f"The loan is repaid, and you keep {count(loan.shares + released)}."
