"""Builds the notices about a cluster's auction, without doing any I/O."""

from collections.abc import Iterator, Sequence

from rackstream.domain.formatting import UNIT, at_least, dollars, floor_cent, utc
from rackstream.domain.types import Address
from rackstream.finance.auctions.messages import (
    describe_next_step,
    describe_per_share,
)
from rackstream.finance.auctions.plans import ending
from rackstream.finance.auctions.reader import Sale, Stage
from rackstream.finance.loans.messages.loans import describe_unpaid
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.loans.reader.vehicles import PriceDivision
from rackstream.invest.notices.messages import reserve_note, retired_at
from rackstream.invest.notices.notice import (
    ALERT,
    INFO,
    WARNING,
    Action,
    Kind,
    Notice,
    see,
)
from rackstream.own.clusters.reader.blocks import ClusterReading


def _next_step(sale: Sale, now: int) -> Action:
    if ending(sale, now):
        label = "Make the last call" if sale.is_call_due(now) else "Close the auction"
        return see(sale.cluster_id, label, "/auction", "auction close")
    return see(sale.cluster_id, "See the bids", "/auction", "auction view")


def _due_step(sale: Sale, now: int) -> str:
    """Name what has last happened towards the closing. Each last call starts these steps anew."""
    call = sale.schedule.call_ends_at
    if sale.is_call_due(now):
        return f"call-{call}"
    if sale.stage(now) is Stage.CLOSING:
        return f"close-{call}" if call else "close"
    return f"called-{call}" if sale.can_sell(now) and sale.schedule.is_called(now) else ""


def _per_share(cluster: ClusterReading, division: PriceDivision) -> str:
    return describe_per_share(division, cluster.share.supply if cluster.share else 0)


def warn_sale(cluster: ClusterReading, sale: Sale, now: int) -> Iterator[Notice]:
    """Warn of an auction that has failed, or is under way."""
    stage = sale.stage(now)
    has_failed_earlier = stage is Stage.NONE and sale.number and sale.floor_usd6
    if stage in (Stage.FAILED, Stage.OVERDUE) or has_failed_earlier:
        yield _failed(sale, now)
    elif sale.lot and sale.division and stage in (Stage.BIDDING, Stage.CLOSING):
        yield _running(cluster, sale, sale.lot.ends_at, sale.division, now=now)


def _failed(sale: Sale, now: int) -> Notice:
    deadline = sale.lower_floor_until(now)
    floor = "is a quarter lower" if deadline else "depends on the book value"
    if sale.lot is None:
        floor = f"is {at_least(sale.floor_usd6)}"
    if deadline:
        floor += f", if it starts by {utc(deadline)}"
    text = f"The last auction of this cluster sold nothing: the next one’s floor {floor}."
    if sale.lot:
        text += " Somebody must close the last one first."
    action = _next_step(sale, now)
    kind = Kind.FAILED_AUCTION
    return Notice(kind, WARNING, sale.cluster_id, text, action, deadline=deadline, key=sale.number)


def sold(
    cluster: ClusterReading, sale: Sale, loans: LoansReading | None, trustees: Sequence[Address]
) -> Notice:
    assert sale.division is not None, "a sold cluster has a price"
    winner = sale.bids[0]
    text = (
        f"This cluster was sold for {dollars(winner.amount_usd6)} {sale.cause}, and earns nothing"
        f" more. From the sale, lenders get {dollars(sale.division.lenders_usd6)}, and holders"
        f" {_per_share(cluster, sale.division)}."
    )
    if costs_usd6 := floor_cent(sale.division.operator_usd6):
        text += f" {dollars(costs_usd6)} paid running costs, and counts as received income."
    for rank, loan in enumerate(loans.loans if loans else (), start=1):
        if loan.debt_usd6:
            text += f" Loan {rank} has ended with {describe_unpaid(loan)}."
    text += reserve_note(cluster)
    text += f" It is the operator’s duty to hand the GPUs to the buyer {winner.bidder}"
    text += "." if any(sale.document) else ", but no prospectus says how."
    if trustees:
        text += f" The cluster’s trustee is {trustees[0]}."
    action = see(cluster.id, "See the bids", "/auction", "auction view")
    return Notice(Kind.SOLD, ALERT, cluster.id, text, action, since=retired_at(cluster))


def _running(
    cluster: ClusterReading, sale: Sale, ends: int, division: PriceDivision, *, now: int
) -> Notice:
    bid = dollars(sale.bids[0].amount_usd6)
    supply = cluster.share.supply if cluster.share else 0
    until = f" until {utc(ends)}"
    if sale.stage(now) is Stage.CLOSING:
        ends = sale.schedule.next_step_until(now)
        until = ", and bidding has ended"
    step = _due_step(sale, now)
    closing = f" {describe_next_step(sale, now)}" if step else ""
    outcome = f"and the leading bid of {bid} would leave holders {_per_share(cluster, division)}"
    if kept_usd6 := sale.prepaid.unearned_usd6 - sale.prepaid.refundable_usd6:
        most = dollars(kept_usd6 * UNIT // (supply or 1))
        outcome += (
            f", plus up to {most} from the {dollars(kept_usd6)} of prepaid revenue that stays"
        )
    if sale.is_below_floor:
        so_far = f"only {bid}" if sale.bids[0].amount_usd6 else "nothing"
        outcome = f"but needs a bid of {at_least(sale.floor_usd6)}, the floor, and {so_far} is bid"
    text = f"This cluster is being auctioned{until}: a sale ends its income, {outcome}.{closing}"
    since = sale.bids[-1].at
    action = _next_step(sale, now)
    return Notice(
        Kind.AUCTION,
        ALERT,
        cluster.id,
        text,
        action,
        deadline=ends,
        since=since,
        key=sale.number,
        step=step,
    )


def bid_notices(sale: Sale, bidder: Address, now: int) -> Iterator[Notice]:
    """Yield a notice that a bid leads the current auction, has lapsed, or is outbid."""
    rank = next((rank for rank, bid in enumerate(sale.bids) if bid.bidder == bidder), None)
    if sale.lot is None or rank is None:
        return
    usd6 = sale.bids[rank].amount_usd6
    cluster_id = sale.cluster_id
    action = _next_step(sale, now)
    key = f"{sale.number}-{usd6}"
    if rank == 0 and sale.stage(now).ends_unsold:
        if usd6:
            text = f"Nothing is sold. The auction holds your {dollars(usd6)} until it is closed."
            yield Notice(Kind.LAPSED_BID, INFO, cluster_id, text, action, key=key)
    elif rank == 0:
        text = f"The auction holds your {dollars(usd6)} until it ends, or somebody bids more."
        text = f"{text} {describe_next_step(sale, now)}".rstrip()
        step = _due_step(sale, now)
        yield Notice(Kind.LEADING_BID, INFO, cluster_id, text, action, key=key, step=step)
    elif sale.stage(now) is Stage.BIDDING:
        ends = sale.lot.ends_at
        since = sale.bids[rank - 1].at
        text = f"Your bid of {dollars(usd6)} no longer leads: you can bid again until {utc(ends)}."
        yield Notice(
            Kind.OUTBID, WARNING, cluster_id, text, action, deadline=ends, since=since, key=key
        )
