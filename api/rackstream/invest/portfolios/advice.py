"""Fits a cluster's notices to one reader, who is offered only the orders that it may send."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from rackstream.domain.formatting import UNIT, dollars
from rackstream.domain.types import ClusterId
from rackstream.finance.auctions.messages import describe_opening_bid
from rackstream.finance.auctions.reader import Stage, enforceable_loan
from rackstream.finance.votes.voter import read_voter
from rackstream.finance.votes.waiting import WaitingVote
from rackstream.invest.notices.notice import INFO, Action, Kind, Notice, see
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.market.loan_notices import see_loan
from rackstream.invest.share_loans.reader.positions import LoanPosition


async def for_account(
    reader: NoticeReader, account: AccountReading, notices: Sequence[Notice]
) -> list[Notice]:
    lent = {loan.cluster_id for loan in account.loans if loan.owed_usd6}
    # A cluster's own pending funds come before a sale.
    curable = {notice.cluster_id for notice in notices if notice.action.wallet_route}

    async def fitted(notice: Notice) -> Notice:
        cluster_id = ClusterId(notice.cluster_id or 0)
        if notice.action.is_proposal:
            return await _for_proposer(reader, account, cluster_id, notice)
        if notice.kind in (Kind.DEFAULT, Kind.FAILED_AUCTION) and cluster_id in lent - curable:
            return await _for_lender(reader, account, cluster_id, notice)
        if notice.kind in (Kind.FAILED_OFFERING, Kind.SHORT_DELIVERY):
            return _for_subscriber(account, notice)
        return notice

    return [await fitted(notice) for notice in notices]


async def _for_proposer(
    reader: NoticeReader, account: AccountReading, cluster_id: ClusterId, notice: Notice
) -> Notice:
    block = account.block
    votes = await reader.votes.votes(cluster_id, block)
    if votes is None or (await read_voter(reader.votes, votes, account.owner, block)).can_propose:
        return notice
    text = (
        f"{notice.text} You have too few votes to propose this: ask a larger holder or the trustee."
    )
    return replace(
        notice, text=text, action=see(cluster_id, "See the votes", "/votes", "vote list")
    )


async def _for_lender(
    reader: NoticeReader, account: AccountReading, cluster_id: ClusterId, notice: Notice
) -> Notice:
    block = account.block
    sale = await reader.sale(block, cluster_id)
    if sale is None or not sale.defaulted or sale.stage(block.time) is not Stage.NONE:
        return notice
    if not await enforceable_loan(sale, account.owner, sale.defaulted.values(), block.number):
        reason = "You cannot force a sale now. The agent of a loan in default can."
        return replace(notice, text=f"{notice.text} {reason}")
    command = f"rackstream auction enforce {cluster_id} --amount {sale.opening_bid_usd6 // UNIT}"
    action = Action("Force a sale", f"/cluster/{cluster_id}/auction", command)
    text = f"{notice.text} You can open an auction. {describe_opening_bid(sale)}"
    return replace(notice, text=text, action=action, step="enforce")


def _for_subscriber(account: AccountReading, notice: Notice) -> Notice:
    for row in account.subscriptions:
        if row.reading.cluster_id == notice.cluster_id:
            refund_usd6 = row.reading.subscription.refunded_usd6 + row.reading.refundable_usd6
            own = f"You get {dollars(refund_usd6)} back"
            if refund_usd6 and not row.reading.refundable_usd6:
                own = f"You have already received your {dollars(refund_usd6)}"
            if row.lost_advance_usd6:
                own += f", and lose {dollars(row.lost_advance_usd6)} of your advance"
            return replace(notice, text=f"{notice.text} {own}.")
    return notice


def without_remedy(notice: Notice) -> Notice:
    """Only holders can replace the operator."""
    return replace(notice, action=notice.evidence or notice.action, evidence=None)


def for_voter(
    notices: Sequence[Notice],
    waiting: Sequence[WaitingVote],
    pledged: Mapping[ClusterId, LoanPosition],
) -> Iterator[Notice]:
    """Adapt the notices about votes to one holder. Drop or downgrade those that need no action. In
    the clusters in `pledged`, add a hint that shares used as collateral cannot vote."""
    asked = {vote.course.id[:10]: vote for vote in waiting}
    pending = {notice.key for notice in notices if notice.kind is Kind.DELEGATION}
    for notice in notices:
        if vote := asked.get(str(notice.key)):
            notice = _as_request(notice, vote)
        if notice.kind is Kind.VOTE and not (vote or notice.key in pending):
            text = f"{notice.text} You have no vote to cast."
            yield replace(notice, severity=INFO, text=text, deadline=None)
        elif notice.kind in (Kind.DELEGATION, Kind.OBJECTION) and notice.cluster_id in pledged:
            hint = "Shares in your loan wallet count only if you repay and release them first."
            action = notice.action
            if notice.kind is Kind.DELEGATION and not vote:
                # The holder has nothing else to delegate.
                action = see_loan(pledged[ClusterId(notice.cluster_id or 0)])
            yield replace(notice, text=f"{notice.text} {hint}", action=action)
        elif notice.kind is not Kind.DELEGATION or vote:
            yield notice


def _as_request(notice: Notice, vote: WaitingVote) -> Notice:
    """Ask for the step that this holder has yet to take, if the notice is about that step."""
    if notice.kind is Kind.DELEGATION:
        action = notice.action._replace(label="Delegate", command=vote.course.command or "")
        return replace(notice, headline="Delegate to vote", action=action)
    if notice.kind is Kind.VOTE and not vote.must_delegate:
        action = notice.action._replace(label="Open the vote")
        return replace(notice, headline="Vote", action=action)
    return notice
