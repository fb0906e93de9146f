"""Computes the position of an account's shares and subscription in one cluster."""

from __future__ import annotations

from dataclasses import replace

from rackstream.features.offerings.contract import OfferingState
from rackstream.features.offerings.messages import SubscriptionRow
from rackstream.features.portfolios.account import AccountReading
from rackstream.features.portfolios.holdings.worth import Basis, Holding, Lot, Prices
from rackstream.features.portfolios.ledger import EntryKind, LedgerEntry
from rackstream.features.portfolios.positions import Position, PositionKind, held_units
from rackstream.features.trades.messages import share_count
from rackstream.formatting import UNIT, dollars
from rackstream.types import ClusterId


def trades_in(account: AccountReading, cluster_id: ClusterId) -> list[LedgerEntry]:
    return [
        entry
        for entry in account.entries
        if entry.cluster_id == cluster_id and entry.kind in (EntryKind.PURCHASE, EntryKind.SALE)
    ]


def allotted_lot(account: AccountReading, cluster_id: ClusterId) -> Lot:
    """Return the shares of an allotted subscription, and what was spent on GPUs for them."""
    for row in account.subscriptions:
        subscription = row.reading.subscription
        if row.reading.cluster_id == cluster_id and subscription.is_allotted:
            unspent = subscription.refunded_usd6 + row.reading.refundable_usd6 + _on_order_down(row)
            return Lot(subscription.shares * UNIT, max(row.paid_usd6 - unspent, 0))
    return Lot(0, 0)


def value_shares(
    account: AccountReading,
    cluster_id: ClusterId,
    *,
    holding: Holding,
    prices: Prices,
    auction_usd6: int | None,
) -> Position:
    """Value an account's shares and subscription in one cluster.

    For the worth at the bid, shares that no bid takes count at `auction_usd6` each, if it is given.
    """
    units = held_units(account)[cluster_id]
    rows = [row for row in account.page.rows if row.cluster.reading.id == cluster_id]
    loans = [loan for loan in account.own_loans if loan.history.id.cluster_id == cluster_id]
    trades = trades_in(account, cluster_id)
    paid = -sum(min(trade.usd6, 0) for trade in trades)
    returned = sum(max(trade.usd6, 0) for trade in trades)
    returned += account.proceeds_usd6.get(cluster_id, 0)
    unexplained = units - sum(trade.units for trade in trades)
    waiting = sum(row.claimable.usd6 for row in rows) + sum(loan.uncollected_usd6 for loan in loans)
    waiting += account.unclaimed_proceeds_usd6.get(cluster_id, 0)
    kind = PositionKind.SHARES
    on_order = 0
    for row in account.subscriptions:
        if row.reading.cluster_id == cluster_id:
            subscription = row.reading.subscription
            paid = paid + row.paid_usd6
            on_order = _on_order_down(row)
            returned += subscription.refunded_usd6 + row.reading.refundable_usd6
            waiting += row.reading.refundable_usd6
            if subscription.is_allotted:
                unexplained -= subscription.shares * UNIT
            elif not units:
                kind = PositionKind.SUBSCRIPTION
    pledged = sum(row.account.encumbered for row in rows) + sum(loan.shares for loan in loans)
    # A retired cluster's shares are worth their proceeds, and need no bid.
    is_retired = cluster_id in account.proceeds_usd6
    unbid = 0 if is_retired else units - sum(bid.units for bid in prices.bids)
    due = prices.at_book(units).usd6 if is_retired else 0
    income = sum(row.earned for row in rows) + sum(loan.earned_usd6 for loan in loans)
    auctioned = 0
    auctioned_usd6 = 0
    if auction_usd6 is not None:
        auctioned = unbid
        auctioned_usd6 = auctioned * auction_usd6 // UNIT
        unbid = 0
    notes = (
        (pledged, f"{share_count(pledged)} pledged."),
        (on_order, f"{dollars(on_order)} for GPUs that are not accepted yet count at cost."),
        (unexplained > 0, f"The gain excludes {share_count(unexplained)} transferred in."),
        (unexplained < 0, f"{share_count(-unexplained)} transferred out, at that day’s value."),
        (due, f"{dollars(due)} of the reserve and the last income is still to come."),
        (auctioned, f"The auction’s leading bid values {share_count(auctioned)}."),
        (unbid, f"No bid for {share_count(unbid)}."),
    )
    position = Position(
        kind=kind,
        cluster_id=cluster_id,
        paid_usd6=paid,
        returned_usd6=returned,
        income_usd6=income,
        book_usd6=prices.at_book(units).usd6 + on_order,
        bid_usd6=sum(bid.usd6 for bid in prices.bids) + due + auctioned_usd6 + on_order,
        units=units,
        unbid_units=unbid,
        waiting_usd6=waiting,
        notes=[text for applies, text in notes if applies],
        is_cost_known=not unexplained and bool(paid or not income),
    )
    if not is_retired:
        position = _with_worth(position, holding, prices)
    if position.is_cost_known:
        return position
    return _without_transfers(position, account, holding, prices)


def _on_order_down(row: SubscriptionRow) -> int:
    """Return a subscriber's money that still waits for GPUs. A share's book value omits it."""
    offering = row.offering.reading
    if offering.state in (OfferingState.OPEN, OfferingState.ALLOTTING):
        return row.paid_usd6
    if not (offering.awaits_gpus and row.reading.subscription.is_allotted):
        return 0
    planned = offering.totals.planned_gpus
    return row.paid_usd6 * (planned - offering.totals.accepted_gpus) // planned


def _with_worth(position: Position, holding: Holding, prices: Prices) -> Position:
    worth_usd6, basis = holding.worth_down(prices)
    at_book_usd6 = prices.at_book(position.units).usd6
    if position.book_usd6 and not at_book_usd6:
        basis = Basis.COST
    return replace(position, revaluation_usd6=worth_usd6 - at_book_usd6, basis=basis)


def _without_transfers(
    position: Position, account: AccountReading, holding: Holding, prices: Prices
) -> Position:
    """Take received shares out of the gain, and add the worth of those that were sent away."""
    received_usd6 = 0
    revaluation_usd6 = 0
    if holding.has_received or not position.paid_usd6:
        trades = trades_in(account, position.cluster_id)
        proceeds_usd6 = account.proceeds_usd6.get(position.cluster_id, 0)
        bought_book_usd6 = prices.at_book(holding.bought_units).usd6
        received_usd6 = prices.at_book(position.units).usd6 - bought_book_usd6
        received_usd6 += max(position.income_usd6 - holding.income_usd6, 0)
        received_usd6 += sum(max(trade.usd6, 0) for trade in trades) - holding.sold_usd6
        received_usd6 += proceeds_usd6 * holding.received_units // (position.units or 1)
        if position.basis is not Basis.DUE:
            bought_usd6, _ = prices.worth_down(holding.lots)
            revaluation_usd6 = position.revaluation_usd6 - (bought_usd6 - bought_book_usd6)
    return replace(
        position,
        transferred_usd6=received_usd6 - holding.sent_book_usd6,
        transferred_revaluation_usd6=revaluation_usd6
        - (holding.sent_usd6 - holding.sent_book_usd6),
    )
