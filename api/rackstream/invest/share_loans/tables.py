"""Builds tables of loan offers, loans against shares, and their collateral."""

from collections.abc import Iterator, Sequence
from typing import Final

from rackstream.domain.formatting import at_least, counted, price, shares, utc
from rackstream.invest.share_loans.messages import describe_event, describe_phase, rate
from rackstream.invest.share_loans.reader.positions import (
    FundedLoanOffer,
    LoanPhase,
    LoanPosition,
)
from rackstream.invest.share_loans.reader.share_value import ShareValue
from rackstream.invest.trades.messages import estimate
from rackstream.invest.trades.reader import short_id
from rackstream.kit.cli.tables import Table, facts_of, money, numbers, table_of

ENTRIES_SHOWN: Final = 30


def offers_table(cluster_id: int, offers: Sequence[FundedLoanOffer]) -> Table:
    table = table_of(f"Loan offers in cluster {cluster_id}", "offer", "lender")
    numbers(table, "dollars", "limit\nper share", "cover\nper share", "per year", "notice")
    table.add_column("until (UTC)")
    table.optional = ("lender", "until (UTC)")
    remarks = []
    for funded in offers:
        offer = funded.offer
        terms = offer.terms
        table.add_row(
            short_id(offer.id),
            terms.maker,
            price(offer.left_usd6),
            price(terms.limit_usd6_per_share),
            cover_cell(funded.share_cover_usd6, terms.limit_usd6_per_share),
            rate(terms.rate_bps),
            counted(terms.notice_days, "day"),
            utc(terms.expires_at).removesuffix(" UTC"),
        )
        if limits := "; ".join(_limits(funded)):
            remarks.append(f"{short_id(offer.id)}: {limits}.")
    table.caption = "\n".join(remarks)
    return table


def _limits(funded: FundedLoanOffer) -> Iterator[str]:
    offer = funded.offer
    if offer.terms.reserved_for:
        yield f"only for {offer.terms.taker}"
    if offer.terms.min_usd6:
        yield f"at least {price(offer.smallest_usd6)}"
    if funded.covered_usd6 < offer.left_usd6:
        yield f"[bold]{price(funded.covered_usd6)} can be borrowed now[/bold]"


def loans_table(cluster_id: int, positions: Sequence[LoanPosition]) -> Table:
    table = table_of(f"Loans against shares of cluster {cluster_id}", "borrower", "lender")
    numbers(table, "debt", "cover", "shares", "per year")
    table.add_column("state")
    table.optional = ("lender",)
    for position in positions:
        table.add_row(
            position.history.id.borrower,
            position.history.lender,
            at_least(position.debt_usd6),
            cover_cell(position.cover_usd6, position.debt_usd6),
            shares(position.shares),
            rate(position.stored.rate_bps),
            position.phase,
        )
    unusual = filter(_needs_remark, positions)
    remarks = (f"{loan.history.id.borrower}: {describe_phase(loan)}" for loan in unusual)
    table.caption = "\n".join(remarks)
    return table


def _needs_remark(loan: LoanPosition) -> bool:
    """Whether the loan's phase alone does not tell its state."""
    is_calm = loan.phase in (LoanPhase.RUNNING, LoanPhase.REPAID) and loan.holder is not None
    return not is_calm or bool(loan.shares_for_sale or loan.frozen_shares)


def value_table(value: ShareValue, per_day_usd6: int | None) -> Table:
    table = facts_of("One share")
    trade = value.last_trade
    last = f"{price(trade.price_usd6)} at {utc(trade.time)}" if trade else "none yet"
    table.add_row("last trade of $1,000 or more", last)
    table.add_row("income per day", "–" if per_day_usd6 is None else price(per_day_usd6))
    table.add_row("book value", estimate(value.book_usd6))
    table.add_row("cover", cover_cell(value.cover_usd6))
    return table


def loan_table(position: LoanPosition) -> Table:
    loan = position.history
    terms = position.history.offer.terms
    table = facts_of(f"Loan of {loan.id.borrower} in cluster {loan.id.cluster_id}")
    for row in (
        ("state", describe_phase(position)),
        ("debt", at_least(position.debt_usd6)),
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
    table = facts_of("Latest events")
    for entry in position.history.entries[-ENTRIES_SHOWN:]:
        table.add_row(utc(entry.time), describe_event(entry.event))
    return table


def collateral_table(loans: Sequence[LoanPosition]) -> Table:
    table = table_of("Shares in loan wallets", "cluster")
    numbers(table, "shares", "debt", "cover", "income to collect")
    table.add_column("state")
    for loan in loans:
        table.add_row(
            str(loan.history.id.cluster_id),
            shares(loan.shares),
            at_least(loan.debt_usd6),
            cover_cell(loan.cover_usd6, loan.debt_usd6),
            money(loan.uncollected_usd6),
            loan.phase,
        )
    unusual = filter(_needs_remark, loans)
    remarks = (f"Cluster {loan.history.id.cluster_id}: {describe_phase(loan)}" for loan in unusual)
    table.caption = "\n".join(remarks)
    return table


def cover_cell(cover_usd6: int | None, owed_usd6: int = 0) -> str:
    """Format a cover, in red if it is below the debt or limit that it secures."""
    if cover_usd6 is None:
        return "unknown"
    text = estimate(cover_usd6)
    return f"[red]{text}[/red]" if cover_usd6 < owed_usd6 else text
