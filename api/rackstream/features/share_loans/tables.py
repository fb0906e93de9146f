"""Builds tables of loan offers, loans against shares, and their collateral."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rackstream.features.share_loans.messages import describe_event, describe_phase, rate
from rackstream.features.share_loans.reader.positions import FundedLoanOffer, LoanPosition
from rackstream.features.share_loans.reader.share_value import ShareValue
from rackstream.features.trades.messages import estimate
from rackstream.features.trades.reader import short_id
from rackstream.formatting import price, shares, utc
from rackstream.kit.cli.tables import Table, money, numbers, table_of

ENTRIES_SHOWN: Final = 30


def offers_table(cluster_id: int, offers: Sequence[FundedLoanOffer]) -> Table:
    table = table_of(f"Loan offers in cluster {cluster_id}")
    # Never wrap an id, because it could then not be copied.
    table.add_column("offer", no_wrap=True)
    numbers(table, "dollars", "limit per share", "cover per share", "per year")
    table.add_column("terms", overflow="fold")
    for funded in offers:
        offer = funded.offer
        terms = funded.offer.terms
        notes = [f"by {terms.maker}", f"until {utc(terms.expires_at)}"]
        notes.append(f"{terms.notice_days} days’ notice")
        if terms.reserved_for:
            notes.append(f"only for {terms.taker}")
        if terms.min_usd6:
            notes.append(f"at least {price(offer.smallest_usd6)}")
        if funded.covered_usd6 < offer.left_usd6:
            notes.append(f"[bold]{price(funded.covered_usd6)} can be borrowed now[/bold]")
        table.add_row(
            short_id(offer.id),
            price(offer.left_usd6),
            price(terms.limit_usd6_per_share),
            cover_cell(funded.share_cover_usd6, terms.limit_usd6_per_share),
            rate(terms.rate_bps),
            "\n".join(notes),
        )
    return table


def loans_table(cluster_id: int, positions: Sequence[LoanPosition]) -> Table:
    table = table_of(f"Loans against shares of cluster {cluster_id}", "borrower, lender")
    numbers(table, "debt", "cover", "shares", "per year")
    table.add_column("state", overflow="fold")
    for position in positions:
        table.add_row(
            f"{position.history.id.borrower}\n{position.history.lender}",
            price(position.debt_usd6),
            cover_cell(position.cover_usd6, position.debt_usd6),
            shares(position.shares),
            rate(position.stored.rate_bps),
            describe_phase(position),
        )
    return table


def value_table(value: ShareValue, per_day_usd6: int | None) -> Table:
    table = table_of("One share", "measure", "dollars")
    trade = value.last_trade
    last = f"{price(trade.price_usd6)} at {utc(trade.time)}" if trade else "none yet"
    table.add_row("last trade of $1,000 or more", last)
    table.add_row("income per day", "–" if per_day_usd6 is None else price(per_day_usd6))
    table.add_row("book value", price(value.book_usd6))
    table.add_row("cover", cover_cell(value.cover_usd6))
    return table


def loan_table(position: LoanPosition) -> Table:
    loan = position.history
    terms = position.history.offer.terms
    table = table_of(f"Loan of {loan.id.borrower} in cluster {loan.id.cluster_id}", "", "")
    table.show_header = False
    for row in (
        ("state", describe_phase(position)),
        ("debt", price(position.debt_usd6)),
        ("cover", cover_cell(position.cover_usd6, position.debt_usd6)),
        ("borrowed", f"{price(loan.borrowed_usd6)} at {utc(loan.borrowed_at)}"),
        ("interest paid", price(loan.interest_paid_usd6)),
        ("principal repaid", price(loan.principal_paid_usd6)),
        ("forgiven", price(loan.forgiven_usd6)),
        ("lender", loan.lender),
        ("terms", f"{rate(terms.rate_bps)} a year, {terms.notice_days} days’ notice"),
        ("an auction starts at", f"{price(terms.start_usd6_per_share)} per share"),
        ("loan wallet", loan.wallet),
        ("shares in it", shares(position.shares)),
        ("income to collect", price(position.uncollected_usd6)),
    ):
        table.add_row(*row)
    return table


def history_table(position: LoanPosition) -> Table:
    table = table_of("Latest events", "time", "event")
    for entry in position.history.entries[-ENTRIES_SHOWN:]:
        table.add_row(utc(entry.time), describe_event(entry.event))
    return table


def collateral_table(loans: Sequence[LoanPosition]) -> Table:
    table = table_of("Shares in loan wallets", "cluster")
    numbers(table, "shares", "debt", "cover", "income to collect")
    table.add_column("state", overflow="fold")
    for loan in loans:
        table.add_row(
            str(loan.history.id.cluster_id),
            shares(loan.shares),
            money(loan.debt_usd6),
            cover_cell(loan.cover_usd6, loan.debt_usd6),
            money(loan.uncollected_usd6),
            describe_phase(loan),
        )
    return table


def cover_cell(cover_usd6: int | None, owed_usd6: int = 0) -> str:
    """Format a cover, in red if it is below the debt or limit that it secures."""
    if cover_usd6 is None:
        return "unknown"
    text = estimate(cover_usd6)
    return f"[red]{text}[/red]" if cover_usd6 < owed_usd6 else text
