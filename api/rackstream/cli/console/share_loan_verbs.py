"""The console's verb for loans against shares."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console, RenderableType
from rich.table import Table

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.cli.console.wallets import address_of
from rackstream.deployment.network import query_chain
from rackstream.features.share_loans.messages import describe_event, describe_phase, rate
from rackstream.features.share_loans.plans.desk import ShareLoanDesk
from rackstream.features.share_loans.reader.positions import FundedLoanOffer, LoanPosition
from rackstream.features.share_loans.reader.share_value import ShareValue, ShareValueReader
from rackstream.features.trades.reader import short_id
from rackstream.formatting import price, shares, utc
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.operations.clusters import require_cluster
from rackstream.operations.command_line import open_record
from rackstream.types import Address, ClusterId

ENTRIES_SHOWN: Final = 30


class ShareLoanVerbs:
    """See InvestorConsole, which guards them."""

    def __init__(self, directory: Path | str | None, output: Console) -> None:
        self._directory = directory
        self._output = output

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {"share_loans": self.share_loans}

    def usages(self) -> Sequence[tuple[str, Callable[..., None]]]:
        """For `help()`."""
        return (("share_loans(1)", self.share_loans),)

    def share_loans(self, cluster_id: int, who: object = None) -> None:
        """Offers and open loans against a cluster's shares. With `who`, that borrower's loan."""
        record = open_record(self._directory)
        require_cluster(record.system(), cluster_id)
        deployment = record.deployment
        borrower = None if who is None else Address(address_of(who))

        async def read(client: ChainClient) -> list[RenderableType]:
            desk = await ShareLoanDesk.open(client, deployment, borrower or ZERO_ADDRESS)
            if borrower is not None:
                return await _of_borrower(desk, cluster_id)
            values = ShareValueReader(client, deployment)
            value = await values.read(ClusterId(cluster_id), await client.block())
            return await _of_cluster(desk, cluster_id) + ([_value(value)] if value else [])

        for part in query_chain(record.chain_id, read, origin=deployment.origin):
            self._output.print(part)


async def _of_cluster(desk: ShareLoanDesk, cluster_id: int) -> list[RenderableType]:
    reader, book = desk.reader, desk.book
    funded = await reader.offers(book, desk.moment)
    offers = [one for one in funded if one.offer.terms.cluster_id == cluster_id]
    loans = [one for one in book.loans.values() if one.is_open and one.id.cluster_id == cluster_id]
    positions = await reader.positions(loans, desk.moment)
    return [
        _offers(cluster_id, offers) if offers else f"Cluster {cluster_id} has no offers of loans.",
        _loans(cluster_id, positions) if loans else f"Cluster {cluster_id} has no open loans.",
    ]


async def _of_borrower(desk: ShareLoanDesk, cluster_id: int) -> list[RenderableType]:
    loan = await desk.loan_id(cluster_id)
    if loan in desk.book.loans:
        position = await desk.position(loan)
        return [_loan(position), _history(position)]
    wallet = await desk.contract.wallet_of(loan)
    state = "is" if await desk.identity.can_receive(wallet) else "is not"
    return [
        f"{loan.borrower} has no loan in cluster {cluster_id}.",
        f"Its loan wallet {wallet} {state} attested.",
    ]


def _offers(cluster_id: int, offers: Sequence[FundedLoanOffer]) -> Table:
    table = table_of(f"Offers of loans in cluster {cluster_id}")
    # An id that continues on the next line cannot be copied.
    table.add_column("offer", no_wrap=True)
    numbers(table, "dollars", "a share", "a year")
    table.add_column("terms", overflow="fold")
    for funded in offers:
        offer, terms = funded.offer, funded.offer.terms
        notes = [f"by {terms.maker}", f"until {utc(terms.expires_at)}"]
        notes.append(f"{terms.notice_days} days’ notice")
        if terms.reserved_for:
            notes.append(f"only for {terms.taker}")
        if terms.min_usd6:
            notes.append(f"at least {price(offer.smallest_usd6)}")
        if funded.covered_usd6 < offer.left_usd6:
            notes.append(f"[bold]{price(funded.covered_usd6)} can be borrowed now[/bold]")
        amounts = price(offer.left_usd6), price(terms.limit_usd6_per_share), rate(terms.rate_bps)
        table.add_row(short_id(offer.id), *amounts, "\n".join(notes))
    return table


def _loans(cluster_id: int, positions: Sequence[LoanPosition]) -> Table:
    table = table_of(f"Loans against shares of cluster {cluster_id}", "borrower, lender")
    numbers(table, "debt", "shares", "a year")
    table.add_column("state", overflow="fold")
    for one in positions:
        table.add_row(
            f"{one.history.id.borrower}\n{one.history.lender}",
            price(one.debt_usd6),
            shares(one.shares),
            rate(one.stored.rate_bps),
            describe_phase(one),
        )
    return table


def _value(value: ShareValue) -> Table:
    table, trade = table_of("One share", "measure", "dollars"), value.last_trade
    last = f"{price(trade.price_usd6)} at {utc(trade.time)}" if trade else "none yet"
    table.add_row("last trade", last)
    table.add_row("income of 30 days, at today’s rate", price(value.month_usd6))
    table.add_row("book value", price(value.book_usd6))
    return table


def _loan(position: LoanPosition) -> Table:
    loan, terms = position.history, position.history.offer.terms
    table = table_of(f"Loan of {loan.id.borrower} in cluster {loan.id.cluster_id}", "", "")
    table.show_header = False
    for row in (
        ("state", describe_phase(position)),
        ("debt", price(position.debt_usd6)),
        ("borrowed", f"{price(loan.borrowed_usd6)} at {utc(loan.borrowed_at)}"),
        ("interest paid", price(loan.interest_paid_usd6)),
        ("principal repaid", price(loan.principal_paid_usd6)),
        ("forgiven", price(loan.forgiven_usd6)),
        ("lender", loan.lender),
        ("terms", f"{rate(terms.rate_bps)} a year, {terms.notice_days} days’ notice"),
        ("an auction starts at", f"{price(terms.start_usd6_per_share)} a share"),
        ("loan wallet", loan.wallet),
        ("shares in it", shares(position.shares)),
        ("income to collect", price(position.uncollected_usd6)),
    ):
        table.add_row(*row)
    return table


def _history(position: LoanPosition) -> Table:
    table = table_of("Latest events", "time", "event")
    for entry in position.history.entries[-ENTRIES_SHOWN:]:
        table.add_row(utc(entry.time), describe_event(entry.event))
    return table
