"""Computes the position of an account's loans to one cluster."""

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from rackstream.domain.formatting import at_least, cents
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.finance.loans.reader.loans import LentReading
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.holdings.lending import Lending
from rackstream.invest.portfolios.holdings.worth import Basis, ValuedTransfer
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.positions import (
    ClusterValue,
    KeyNote,
    LossNote,
    Position,
    PositionKind,
)


class LoanPart(NamedTuple):
    """A wallet's part of a loan. `seniority` counts from 0. `lending` is None if the node omits
    events."""

    lent: LentReading
    seniority: int
    lending: Lending | None = None
    transfers: Sequence[ValuedTransfer] = ()


def value_loans(
    account: AccountReading, cluster: ClusterValue, parts: Sequence[LoanPart]
) -> Position:
    def covered_down(sheet: BalanceSheet) -> int:
        return sum(sheet.covered_down(part.seniority, part.lent.owed_usd6) for part in parts)

    owed = sum(part.lent.owed_usd6 for part in parts)
    worth = covered_down(cluster.sheet.impaired())
    position = replace(
        _cash_of(account, cluster, parts),
        book_usd6=worth,
        worth_usd6=worth,
        unmarketable_usd6=worth,
    )
    if cluster.is_in_default and owed:
        at_bid = cluster.leading_bid.lenders_usd6 if cluster.leading_bid else 0
        position = replace(
            position,
            bid_usd6=covered_down(replace(cluster.sheet, hardware_usd6=at_bid)),
            unmarketable_usd6=0,
            basis=Basis.BOOK if worth < owed else Basis.DUE,
            written_down_usd6=owed - worth,
            is_in_default=True,
        )
        part = f"{cents(worth)} of {at_least(owed)} owed" if worth < owed else "all that is owed"
        position = position.with_note(KeyNote(f"{cluster.default_note} That covers {part}."))
    principal = sum(part.lending.unpaid_principal_usd6 for part in parts if part.lending)
    if cluster.is_retired and (lost := min(principal, owed - worth)):
        note = LossNote(f"{cents(lost)} of the principal stayed unpaid.")
        position = replace(position, lost_usd6=lost).with_note(note)
    if not all(part.lending for part in parts):
        position = position.with_note("Interest and transfers are unknown: the node omits events.")
    return position.with_transfers([transfer for part in parts for transfer in part.transfers])


def _cash_of(account: AccountReading, cluster: ClusterValue, parts: Sequence[LoanPart]) -> Position:
    deposits = account.entries_in(cluster.id, EntryKind.LOAN)
    waiting = sum(part.lent.claimable_usd6 for part in parts)
    interest = sum(part.lending.interest_usd6 for part in parts if part.lending)
    held_units = sum(part.lent.vault_shares for part in parts)
    return Position(
        kind=PositionKind.LOAN,
        cluster_id=cluster.id,
        paid_usd6=-sum(entry.usd6 for entry in deposits),
        returned_usd6=sum(part.lent.claimed_usd6 for part in parts) + waiting - interest,
        income_usd6=interest,
        waiting_usd6=waiting,
        is_retired=cluster.is_retired,
        is_cost_known=held_units == sum(entry.units for entry in deposits),
    )
