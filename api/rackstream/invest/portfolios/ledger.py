"""Lists an account's trades, subscriptions, refunds and loans to clusters, based on events."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans.reader.book import ShareLoanBook
from rackstream.invest.trades.reader import ShareTrade


class EntryKind(StrEnum):
    PURCHASE = "purchase"
    SALE = "sale"
    SUBSCRIPTION = "subscription"
    WITHDRAWAL = "withdrawal"
    REFUND = "refund"
    LOAN = "loan"
    SUPPORT = "debt payment"


SUBSCRIBING: Final = (EntryKind.SUBSCRIPTION, EntryKind.WITHDRAWAL)
TRADING: Final = (EntryKind.PURCHASE, EntryKind.SALE)


@dataclass(frozen=True, slots=True)
class LedgerEntry:
    """How one transaction changed an account's shares (`units`) and dollars. Outflows are negative.
    For a loan to a cluster, `units` counts the loan's vault shares."""

    time: int
    cluster_id: ClusterId
    kind: EntryKind
    units: int
    usd6: int
    tx_hash: bytes


def trade_entries(
    owner: Address, trades: Iterable[tuple[ClusterId, ShareTrade]]
) -> Iterator[LedgerEntry]:
    for cluster_id, trade in trades:
        kind, sign = (EntryKind.PURCHASE, 1) if trade.buyer == owner else (EntryKind.SALE, -1)
        amounts = sign * trade.shares, -sign * trade.amount_usd6
        yield LedgerEntry(trade.time, cluster_id, kind, *amounts, trade.tx_hash)


def collateral_entries(owner: Address, book: ShareLoanBook) -> Iterator[LedgerEntry]:
    """Yield an entry for each sale of loan collateral in which `owner` was buyer or borrower."""
    for sale in book.sales.of(owner).values():
        fields = sale.event.fields
        tx_hash = sale.event.log.tx_hash
        for party, kind, sign in ("buyer", EntryKind.PURCHASE, 1), ("borrower", EntryKind.SALE, -1):
            if fields[party] == owner:
                amounts = sign * fields["shares"], -sign * fields["amountUsd6"]
                yield LedgerEntry(sale.time, fields["clusterId"], kind, *amounts, tx_hash)


def financing_entry(
    event: DecodedEvent, time: int, cluster_id: ClusterId, price_usd6: int
) -> LedgerEntry:
    """Convert a subscription, withdrawal, refund, deposit or repayment into a ledger entry."""
    fields = event.fields
    shares = fields.get("shares", 0)
    match event.name:
        case "Deposit":
            change = EntryKind.LOAN, shares, -fields["assets"]
        case "Repaid":
            change = EntryKind.SUPPORT, 0, -fields["amountUsd6"]
        case "SharesSubscribed":
            change = EntryKind.SUBSCRIPTION, shares * UNIT, -shares * price_usd6
        case "SubscriptionWithdrawn":
            change = EntryKind.WITHDRAWAL, -shares * UNIT, shares * price_usd6
        case _:
            change = EntryKind.REFUND, 0, fields["amountUsd6"]
    return LedgerEntry(time, cluster_id, *change, event.log.tx_hash)
