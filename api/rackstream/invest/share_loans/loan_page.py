"""Derives what a loan's page shows: the visitor's orders, the auction's course and the history."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final

from rackstream.domain.formatting import (
    CENT,
    UNIT,
    ceil_cent,
    dollars,
    rough_price,
    rough_share_count,
    short,
)
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.invest.share_loans.contract import RepaymentSource
from rackstream.invest.share_loans.reader.book import LoanEntry
from rackstream.invest.share_loans.reader.positions import LoanPhase, LoanPosition

_REPAYMENTS: Final = {
    RepaymentSource.INCOME: "Income repaid",
    RepaymentSource.PAYMENT: "Repaid",
    RepaymentSource.SALE: "The sale repaid",
    RepaymentSource.REFINANCING: "A new loan repaid",
    RepaymentSource.FORGIVENESS: "The lender forgave",
}


def possible_orders(position: LoanPosition, account: Address | None, now: int) -> list[str]:
    """List the wallet routes that would work for `account`. Without one, list those that work for
    a stranger."""
    stored = position.stored
    is_called = position.phase in (LoanPhase.CALLED, LoanPhase.AUCTION)
    is_running = position.phase is LoanPhase.RUNNING
    is_lender = account == position.history.lender
    can_sell = account is not None and account == position.holder and (is_running or is_called)
    can_fall = (
        position.phase is LoanPhase.AUCTION
        and stored.auction_usd6_per_share > position.floor_usd6
        and not position.frozen_shares
    )
    works = {
        "repay": position.debt_usd6 and not is_lender,
        "release": position.awaits_release,
        "set-price": can_sell,
        "withdraw-price": can_sell and stored.ask_usd6_per_share and stored.ask_until > now,
        "call": is_lender and is_running,
        "withdraw-call": is_lender and is_called,
        "buy": position.shares_for_sale and position.uncollected_usd6 < position.debt_usd6,
        "collect": position.uncollected_usd6,
        "lower": can_fall and stored.lower_from_at <= now,
    }
    return [route for route, is_possible in works.items() if is_possible]


def shares_kept(position: LoanPosition, price_usd6: int) -> int:
    """Estimate the shares that remain once sales at this price have repaid the loan."""
    owed_usd6 = max(position.debt_usd6 - position.uncollected_usd6, 0)
    return max(position.shares - -(-owed_usd6 * UNIT // price_usd6), 0)


def falls_below_at(position: LoanPosition, price_usd6: int) -> int | None:
    """Return the earliest time at which the auction of a called loan sells below this price; None
    if its floor prevents that."""
    stored = position.stored
    if not stored.notice_ends_at or not 0 < position.floor_usd6 < price_usd6:
        return None
    asked_usd6 = stored.auction_usd6_per_share
    time = stored.lower_from_at - DAY_SECONDS
    while asked_usd6 >= price_usd6:
        asked_usd6 = asked_usd6 * 4 // 5
        time += DAY_SECONDS
    return time


@dataclass(frozen=True, slots=True)
class HistoryLine:
    """An event in few words. If it `is_income`, it sums up collections of one month."""

    time: int
    text: str
    usd6: int | None = None
    is_income: bool = False

    @property
    def month(self) -> str:
        return f"{datetime.fromtimestamp(self.time, UTC):%b %Y}"

    def __str__(self) -> str:
        if self.usd6 is None:
            return self.text
        return f"{self.text} {'under $0.01' if 0 < self.usd6 < CENT else dollars(self.usd6)}"


def history_lines(entries: Iterable[LoanEntry]) -> list[HistoryLine]:
    """Describe a loan's events, newest first. A keeper collects income daily, so collections that
    follow each other share a line."""
    lines: list[HistoryLine] = []
    for line in map(_line, entries):
        last = lines[-1] if lines else None
        if last and line.is_income and (last.text, last.month) == (line.text, line.month):
            lines[-1] = replace(line, usd6=(last.usd6 or 0) + (line.usd6 or 0))
        else:
            lines.append(line)
    return lines[::-1]


def _line(entry: LoanEntry) -> HistoryLine:
    fields = entry.event.fields
    match entry.event.name:
        case "Borrowed":
            return HistoryLine(entry.time, "Borrowed", fields["amountUsd6"])
        case "SurplusPaid":
            return HistoryLine(entry.time, "Surplus paid to the borrower", fields["amountUsd6"])
        case "Repaid":
            usd6 = fields["interestUsd6"] + fields["principalUsd6"]
            is_income = fields["source"] == RepaymentSource.INCOME
            if not is_income:
                usd6 = ceil_cent(usd6)
            return HistoryLine(entry.time, _REPAYMENTS[fields["source"]], usd6, is_income)
    return HistoryLine(entry.time, _describe(entry))


def _describe(entry: LoanEntry) -> str:
    fields = entry.event.fields
    price_usd6 = fields.get("priceUsd6PerShare", 0)
    each = rough_price(price_usd6)
    shares = rough_share_count(fields.get("shares", 0))
    return {
        "Called": "Called",
        "CallWithdrawn": "Call withdrawn",
        "PriceLowered": f"Price fell to {each}",
        "PriceAsked": f"Offered at {each}" if price_usd6 else "Price withdrawn",
        "Sold": f"Sold {shares} at {each}",
        "Released": f"Released {shares}",
        "Assigned": f"Assigned to {short(fields.get('lender', ''))}",
    }[entry.event.name]
