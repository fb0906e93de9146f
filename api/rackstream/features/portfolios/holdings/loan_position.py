"""Computes the position of an account's loans to one cluster."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.features.loans.reader.loans import LentReading
from rackstream.features.portfolios.account import AccountReading
from rackstream.features.portfolios.holdings.lending import Lending
from rackstream.features.portfolios.holdings.worth import Basis, ValuedTransfer
from rackstream.features.portfolios.ledger import EntryKind
from rackstream.features.portfolios.positions import ClusterValue, Position, PositionKind
from rackstream.formatting import cents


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

    loans = [part.lent for part in parts]
    lendings = [part.lending for part in parts if part.lending]
    deposits = account.entries_in(cluster.id, EntryKind.LOAN)
    owed = sum(loan.owed_usd6 for loan in loans)
    received = sum(loan.claimed_usd6 + loan.claimable_usd6 for loan in loans)
    interest = sum(lending.interest_usd6 for lending in lendings)
    worth = covered_down(cluster.sheet.impaired())
    is_in_default = cluster.is_in_default and owed > 0
    bid = worth
    lost = 0
    notes = []
    if is_in_default:
        at_bid = cluster.leading_bid.lenders_usd6 if cluster.leading_bid else 0
        bid = covered_down(replace(cluster.sheet, hardware_usd6=at_bid))
        notes.append(f"{cluster.default_note} That covers {cents(worth)} of {cents(owed)} owed.")
    if cluster.is_retired:
        lost = min(sum(lending.unpaid_principal_usd6 for lending in lendings), owed - worth)
    if lost:
        notes.append(f"{cents(lost)} of the principal stayed unpaid.")
    if len(lendings) < len(parts):
        notes.append("Interest and transfers are unknown: the node omits events.")
    held_units = sum(loan.vault_shares for loan in loans)
    return Position(
        kind=PositionKind.LOAN,
        cluster_id=cluster.id,
        paid_usd6=-sum(entry.usd6 for entry in deposits),
        returned_usd6=received - interest,
        income_usd6=interest,
        book_usd6=covered_down(cluster.sheet),
        worth_usd6=worth,
        bid_usd6=bid,
        lost_usd6=lost,
        notes=notes,
        waiting_usd6=sum(loan.claimable_usd6 for loan in loans),
        is_in_default=is_in_default,
        is_retired=cluster.is_retired,
        basis=Basis.BOOK if is_in_default and worth < owed else Basis.DUE,
        is_cost_known=held_units == sum(entry.units for entry in deposits),
    ).with_transfers([transfer for part in parts for transfer in part.transfers])
