"""Computes the position of an account's shares and subscription in one cluster."""

from dataclasses import replace

from rackstream.domain.formatting import UNIT, dollars
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.messages import SubscriptionRow
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.holdings.worth import Basis, Holding, Lot, at_book_down
from rackstream.invest.portfolios.ledger import TRADING, EntryKind
from rackstream.invest.portfolios.positions import (
    ClusterValue,
    KeyNote,
    Position,
    PositionKind,
    held_units,
)
from rackstream.invest.trades.messages import share_count


def allotted_lot(account: AccountReading, cluster_id: ClusterId) -> Lot:
    """Return the shares of the allotted subscriptions, and what was spent on GPUs for them."""
    units = usd6 = 0
    for row in account.subscriptions:
        subscription = row.reading.subscription
        if row.reading.cluster_id == cluster_id and subscription.is_allotted:
            unspent = subscription.refunded_usd6 + row.reading.refundable_usd6 + _on_order_down(row)
            units += subscription.shares * UNIT
            usd6 += max(row.paid_usd6 - unspent - row.lost_advance_usd6, 0)
    return Lot(units, usd6)


def value_shares(
    account: AccountReading, cluster: ClusterValue, holding: Holding | None, bids: Lot
) -> Position:
    """Value an account's shares and subscription. `holding` is None if no cost is known. `bids` is
    the part of the shares that open offers would buy."""
    position = _cash_of(account, cluster)
    units = position.units
    book = at_book_down(units, cluster.sheet.impaired())
    book += cluster.streaming_usd6 * units // (cluster.sheet.supply or 1)
    position = replace(position, book_usd6=book, worth_usd6=book)
    if cluster.is_retired:
        cost = holding.cost_usd6 if holding else 0
        lost = max(cost - account.proceeds_usd6.get(cluster.id, 0), 0)
        position = replace(position, lost_usd6=lost, accrued_usd6=book, unmarketable_usd6=book)
        if book:
            position = position.with_note(
                f"{dollars(book)} of the reserve and the last income is still to come."
            )
    else:
        at_book = Holding([Lot(units, at_book_down(units, cluster.sheet), cluster.sheet.time)])
        position = _with_worth(position, holding or at_book, cluster.sheet)
        position = _with_bids(position, cluster, bids)
    bought = sum(trade.units for trade in account.entries_in(cluster.id, *TRADING))
    if not account.is_token_issue(cluster.id):
        bought += allotted_lot(account, cluster.id).units
    for row in account.subscriptions:
        if row.reading.cluster_id == cluster.id:
            position = with_subscription(position, row)
    if holding is None and position.paid_usd6:
        position = position.with_note("Shares count at book value: the node omits events.")
    is_known = units == bought and bool(position.paid_usd6 or not position.income_usd6)
    position = replace(position, is_cost_known=is_known)
    return position.with_transfers(holding.transfers if holding else [])


def _cash_of(account: AccountReading, cluster: ClusterValue) -> Position:
    """Add up trades, income and proceeds, including those of pledged shares."""
    rows = [row for row in account.page.rows if row.cluster.reading.id == cluster.id]
    loans = [loan for loan in account.own_loans if loan.history.id.cluster_id == cluster.id]
    sold = sum(sale.usd6 for sale in account.entries_in(cluster.id, EntryKind.SALE))
    waiting = sum(row.claimable.usd6 for row in rows) + sum(loan.uncollected_usd6 for loan in loans)
    pledged = sum(row.account.encumbered for row in rows) + sum(loan.shares for loan in loans)
    units = held_units(account)[cluster.id]
    return Position(
        kind=PositionKind.SHARES,
        cluster_id=cluster.id,
        paid_usd6=-sum(entry.usd6 for entry in account.entries_in(cluster.id, EntryKind.PURCHASE)),
        returned_usd6=sold + account.proceeds_usd6.get(cluster.id, 0),
        income_usd6=sum(row.earned for row in rows) + sum(loan.earned_usd6 for loan in loans),
        units=units,
        waiting_usd6=waiting + account.unclaimed_proceeds_usd6.get(cluster.id, 0),
        notes=[KeyNote(f"{share_count(pledged)} pledged.")] if pledged else [],
        is_in_default=cluster.is_in_default and units > 0,
        is_retired=cluster.is_retired,
        is_traded=any(account.entries_in(cluster.id, EntryKind.PURCHASE)),
    )


def _with_worth(position: Position, holding: Holding, sheet: BalanceSheet) -> Position:
    worth_usd6, basis = holding.worth_down(sheet)
    unimpaired_usd6, _ = holding.worth_down(replace(sheet, forced_sale_usd6=None))
    accrued_usd6 = holding.accrued_down(sheet)
    if position.units and not sheet.accrued.is_known:
        position = position.with_note("The cluster’s earned income is not known yet.")
    return replace(
        position,
        worth_usd6=worth_usd6,
        basis=basis,
        accrued_usd6=accrued_usd6,
        depreciation_usd6=holding.cost_usd6 + accrued_usd6 - unimpaired_usd6,
        written_down_usd6=unimpaired_usd6 - worth_usd6,
    )


def _with_bids(position: Position, cluster: ClusterValue, bids: Lot) -> Position:
    """Add what a sale would bring now. An auction's leading bid values the shares without a bid."""
    if position.is_in_default:
        position = position.with_note(cluster.default_note)
    unbid = position.units - bids.units
    if unbid and cluster.leading_bid:
        per_share = cluster.leading_bid.holders_usd6 * UNIT // cluster.sheet.supply
        position = replace(position, bid_usd6=bids.usd6 + unbid * per_share // UNIT)
        return position.with_note(f"The auction’s leading bid values {share_count(unbid)}.")
    position = replace(position, bid_usd6=bids.usd6, unbid_units=unbid)
    if not unbid:
        return position
    return position.with_note(f"No bid for {share_count(unbid) if bids.units else 'the shares'}.")


def with_subscription(position: Position, row: SubscriptionRow) -> Position:
    subscription = row.reading.subscription
    refundable = row.reading.refundable_usd6
    on_order = _on_order_down(row)
    has_shares = subscription.is_allotted or position.units
    if on_order and has_shares:
        position = position.with_note(
            f"{dollars(on_order)} for GPUs that are not accepted yet count at cost."
        )
    if lost := row.lost_advance_usd6:
        position = position.with_note(f"The advance of {dollars(lost)} for missing GPUs is lost.")
    return replace(
        position,
        lost_usd6=position.lost_usd6 + lost,
        lost_advance_usd6=lost,
        kind=PositionKind.SHARES if has_shares else PositionKind.SUBSCRIPTION,
        paid_usd6=position.paid_usd6 + row.paid_usd6,
        returned_usd6=position.returned_usd6 + subscription.refunded_usd6 + refundable,
        refunded_usd6=position.refunded_usd6 + subscription.refunded_usd6,
        waiting_usd6=position.waiting_usd6 + refundable,
        book_usd6=position.book_usd6 + on_order,
        worth_usd6=position.worth_usd6 + on_order,
        unmarketable_usd6=position.unmarketable_usd6 + on_order,
        basis=Basis.COST if on_order and not position.book_usd6 else position.basis,
    )


def _on_order_down(row: SubscriptionRow) -> int:
    """Return a subscriber's money that still waits for GPUs. A share's book value omits it."""
    offering = row.offering.reading
    if offering.state in (OfferingState.OPEN, OfferingState.ALLOTTING):
        return row.paid_usd6
    if not (offering.awaits_gpus and row.reading.subscription.is_allotted):
        return 0
    planned = offering.totals.planned_gpus
    return row.paid_usd6 * (planned - offering.totals.accepted_gpus) // planned
