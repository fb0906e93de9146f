"""Tells why an account's shares moved: by a trade, an allotment, or a transfer without a price."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.types import Address
from rackstream.invest.history.dated import Dated
from rackstream.invest.portfolios.ledger import SUBSCRIBING, TRADING, LedgerEntry


class MovementKind(StrEnum):
    TRADE = "trade"
    ALLOTMENT = "allotment"
    ISSUE = "issue"
    TRANSFER_IN = "transfer in"
    TRANSFER_OUT = "transfer out"


@dataclass(frozen=True, slots=True, kw_only=True)
class Movement:
    """A change of an account's shares. What left it is negative. Only a trade has dollars."""

    kind: MovementKind
    time: int
    units: int
    usd6: int
    counterparty: Address
    tx_hash: bytes


def movements_of(
    wallets: Collection[Address], transfers: Iterable[Dated], entries: Sequence[LedgerEntry]
) -> Iterator[Movement]:
    """Match a share's `Transfer` events with the account's ledger of the same cluster. Transfers
    between the account's own `wallets` are left out."""
    trades: dict[tuple[bytes, int], list[int]] = {}
    for entry in entries:
        if entry.kind in TRADING:
            trades.setdefault((entry.tx_hash, entry.units), []).append(entry.usd6)
    subscribed = sum(entry.units for entry in entries if entry.kind in SUBSCRIBING)
    for time, event in transfers:
        sender = event.fields["from"]
        receiver = event.fields["to"]
        units = event.fields["value"] * ((receiver in wallets) - (sender in wallets))
        if not units:
            continue
        usd6 = 0
        if amounts := trades.get((event.log.tx_hash, units)):
            kind = MovementKind.TRADE
            usd6 = amounts.pop(0)
        elif sender == ZERO_ADDRESS and units <= subscribed:
            kind = MovementKind.ALLOTMENT
            subscribed -= units
        elif sender == ZERO_ADDRESS:
            kind = MovementKind.ISSUE
        else:
            kind = MovementKind.TRANSFER_IN if units > 0 else MovementKind.TRANSFER_OUT
        yield Movement(
            kind=kind,
            time=time,
            units=units,
            usd6=usd6,
            counterparty=sender if units > 0 else receiver,
            tx_hash=event.log.tx_hash,
        )
