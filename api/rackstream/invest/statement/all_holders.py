"""Writes every holder's statement into a folder, with a summary.

1. Read each share's events once, and check them against its supply.
2. Draft all statements. This comes first, because nodes keep a block's state only for minutes.
3. Add the daily income to one statement at a time, and write it.
4. Write the summary. So a folder with a summary is complete.
"""

import csv
import io
from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.base.files.atomic import write_atomically
from rackstream.chain.call_program import MAX_CALLS
from rackstream.chain.contracts import totals
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import abridged, counted, csv_text
from rackstream.domain.types import Address
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.rates import DailyRates
from rackstream.invest.statement.files import write
from rackstream.invest.statement.income_statement import IncomeStatement, Period, Share
from rackstream.invest.statement.reader import Draft, PeriodBooks
from rackstream.invest.statement.tables import Row, decimal
from rackstream.kit.progress import Progress

SUMMARY: Final = "summary.csv"

_COLUMNS: Final = (
    "holder",
    "earned_usd",
    "paid_usd",
    "interest_paid_usd",
    "lost_usd",
    "opening_unclaimed_usd",
    "closing_unclaimed_usd",
    "file",
    "name",
    "claimed_usd",
    "to_stream_usd",
    "purchases_usd",
    "sales_usd",
)


@dataclass(frozen=True, kw_only=True)
class Export:
    """The statements of one period, of the holders of `cluster_id` or of all clusters. `kind` is
    the files' format. `names` is None without a list. `say` gets progress and skipped wallets."""

    period: Period
    cluster_id: int | None
    folder: Path
    kind: str
    rates: DailyRates | None
    names: Mapping[Address, str] | None
    say: Callable[[str], None]

    async def write(self, platform: Platform) -> int:
        """Return the number of statements. Raises OSError, and a `StatementReader`'s errors."""
        if self.cluster_id is not None:
            await platform.share(self.cluster_id)
        self.folder.mkdir(parents=True, exist_ok=True)
        to = await platform.client.scanned_head()
        books = PeriodBooks(platform, self.period, to)
        drafts = await self._drafts(books, await _shares_by_holder(platform, books, to))

        (self.folder / SUMMARY).unlink(missing_ok=True)
        summary = io.StringIO()
        writer = csv.writer(summary, lineterminator="\n")
        writer.writerow(_COLUMNS)
        progress = Progress("Statements written", len(drafts), self.say)
        unnamed = []
        for draft in drafts:
            statement = replace(await books.finish(draft), rates=self.rates).named(self.names or {})
            if self.names is not None and not statement.name:
                unnamed.append(statement.holder)
            # Among thousands, the short addresses of single statements could collide.
            name = f"statement-{self.period.name.replace(' ', '-')}-{statement.holder}.{self.kind}"
            first_file, *_ = write(statement, self.kind, self.folder / name)
            writer.writerow(_summary_row(statement, first_file))
            progress.advance()
        write_atomically(self.folder / SUMMARY, summary.getvalue().encode())
        if unnamed:
            count = counted(len(unnamed), "holder")
            self.say(f"The list has no name for {count}: {', '.join(abridged(unnamed))}.")
        return len(drafts)

    async def _drafts(self, books: PeriodBooks, shares: dict[Address, list[Share]]) -> list[Draft]:
        lenders = await books.lent.lenders()
        recoveries = await books.recoveries()
        taxed = defaultdict[Address, set[Share]](set)
        skipped = {}
        for wallet, held in shares.items():
            for share in held:
                holder = recoveries.taxed(share.cluster_id, wallet)
                taxed[holder].add(share)
                if holder != wallet and self._is_wanted(share):
                    skipped[wallet] = holder
        for wallet, holder in sorted(skipped.items()):
            self.say(f"Skipped {wallet}: it was lost, and replaced by {holder}.")
        holders = {holder for holder, own in taxed.items() if any(map(self._is_wanted, own))}
        if books.pledged is not None:
            share_lenders, loan_wallets = await books.pledged.lenders_and_wallets()
            lenders |= share_lenders
            holders -= loan_wallets
        progress = Progress("Holders read", len(holders), self.say)

        async def draft_for(holder: Address) -> Draft | None:
            progress.advance()
            try:
                draft = await books.draft(holder, taxed[holder], lenders)
            except NotFound as lost:
                self.say(f"Skipped {holder}: it was lost, and replaced by {lost.limit}.")
                return None
            return draft if self._has_content(draft.statement) else None

        drafts = await map_concurrently(draft_for, sorted(holders, key=str.lower), MAX_CALLS)
        return list(filter(None, drafts))

    def _is_wanted(self, share: Share) -> bool:
        return self.cluster_id in (None, share.cluster_id)

    def _has_content(self, statement: IncomeStatement) -> bool:
        """Whether the holder had any shares, income, payment or trade in the period."""
        return bool(statement.paid or statement.trades or statement.transfers) or any(
            row.opening_units or row.closing_units or row.closing_usd6 for row in statement.balances
        )


async def _shares_by_holder(
    platform: Platform, books: PeriodBooks, to: Block
) -> dict[Address, list[Share]]:
    """Find the tokens that each wallet ever held, or from which it was assigned income."""
    found = defaultdict(list)
    for address, cluster_id in (await books.clusters_by_share()).items():
        share = await books.share(cluster_id)
        ledger = await books.ledger(share)
        # If the node omitted an issue, that holder would silently get no statement.
        supply = totals.share_supply(platform.contract("ClusterShare", address), 0)
        issued = sum(supply.change(event) for event in ledger.events if event.name == "Transfer")
        if issued != (reported := await supply.state(to.number)):
            raise totals.MissingEvents(
                f"cluster {cluster_id}", "shares", issued, reported, show=totals.IN_SHARES
            )
        assignments = (event for event in ledger.events if event.name == "IncomeAssigned")
        for wallet in ledger.receivers | {event.fields["payee"] for event in assignments}:
            found[wallet].append(share)
    return found


def _summary_row(statement: IncomeStatement, file: Path) -> Row:
    amounts = (
        statement.earned_usd6,
        statement.paid_usd6,
        statement.interest_paid_usd6,
        statement.lost_usd6,
        sum(balance.opening_usd6 for balance in statement.balances),
        sum(balance.closing_usd6 for balance in statement.balances),
    )
    # These come last, for programs that read the other columns by position.
    later = (
        statement.claimed_usd6,
        statement.to_stream_usd6,
        statement.traded_usd6(EntryKind.PURCHASE),
        statement.traded_usd6(EntryKind.SALE),
    )
    name = csv_text(statement.name)
    return statement.holder, *map(_usd, amounts), file.name, name, *map(_usd, later)


def _usd(usd6: int) -> str:
    return f"{decimal(usd6):f}"
