"""Lists the notices about an account's loans against shares, as borrower and as lender."""

from collections.abc import Iterator

from rackstream.domain.formatting import CENT, at_least, rough_price, rough_share_count, utc
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, Address
from rackstream.invest.notices.notice import ALERT, INFO, WARNING, Action, Kind, Notice
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.share_loans.reader.positions import (
    LoanPhase,
    LoanPosition,
    ShareLoanReader,
)
from rackstream.invest.share_loans.sold_collateral import sold_collateral
from rackstream.invest.trades.messages import estimate


def loan_notices(account: AccountReading) -> Iterator[Notice]:
    for loan in account.borrowed:
        if loan.phase in (LoanPhase.CALLED, LoanPhase.AUCTION):
            yield _warn_call(loan, account.owner)
    for loan in account.own_loans:
        yield from (notice for notice in _warn_sales(loan) if notice.is_news(account.block.time))
        if loan.awaits_release:
            yield _tell_unreleased(loan)
    for loan in account.lent_to_others:
        if loan.phase is LoanPhase.RUNNING and loan.shortfall_usd6 >= CENT:
            yield _warn_uncovered(loan)


async def read_stalled_auctions(reader: ShareLoanReader, account: AccountReading) -> list[Notice]:
    """Tell a lender of each auction whose price a keeper would have lowered an hour ago."""
    notices = []
    for loan in account.lent_to_others:
        stored = loan.stored
        is_overdue = account.block.time > stored.lower_from_at + EPOCH_SECONDS
        if loan.phase is not LoanPhase.AUCTION or not is_overdue:
            continue
        lowered_usd6 = await reader.lowered_price(loan.history, account.block)
        if lowered_usd6 and stored.is_worth_lowering_to(lowered_usd6):
            notices.append(_warn_stalled(loan, lowered_usd6))
    return notices


def _warn_stalled(loan: LoanPosition, lowered_usd6: int) -> Notice:
    cluster_id, borrower = loan.history.id
    text = (
        f"You are owed {at_least(loan.debt_usd6)}, and the auction still asks"
        f" {rough_price(loan.stored.auction_usd6_per_share)} per share. Its price only falls if"
        f" somebody lowers it, at most once a day: now to {rough_price(lowered_usd6)}."
    )
    action = _action("Lower the price", "rackstream share-loan lower-price", loan)
    since = loan.stored.lower_from_at
    key = f"{borrower}-{since}"
    return Notice(Kind.STALLED_AUCTION, WARNING, cluster_id, text, action, since=since, key=key)


def see_loan(loan: LoanPosition) -> Action:
    return _action("See the loan", "rackstream share-loan view", loan)


def withdraw_price(loan: LoanPosition) -> Action:
    return _action("Withdraw your price", "rackstream share-loan set-price --price 0", loan)


def _action(label: str, command: str, loan: LoanPosition) -> Action:
    cluster_id, borrower = loan.history.id
    path = f"/cluster/{cluster_id}/share-loans/{borrower}"
    return Action(label, path, f"{command} {cluster_id} --borrower {borrower}")


def _warn_call(loan: LoanPosition, owner: Address) -> Notice:
    cluster_id, borrower = loan.history.id
    ends = loan.stored.notice_ends_at
    text = f"The lender demands repayment of {at_least(loan.debt_usd6)}."
    text += f" Your collateral of {rough_share_count(loan.shares)}"
    if loan.cover_usd6 is not None:
        text += f", worth {estimate(loan.cover_usd6)},"
    start_usd6 = max(loan.stored.auction_usd6_per_share, loan.floor_usd6)
    if loan.phase is LoanPhase.CALLED:
        text += f" is auctioned from {utc(ends)}, starting at {rough_price(start_usd6)} per share."
        deadline = ends
        since = ends - loan.stored.notice_days * DAY_SECONDS
    else:
        text += (
            f" is being auctioned, now at {rough_price(loan.price_usd6 or start_usd6)} per share."
        )
        deadline = None
        since = ends
    if loan.history.lender == owner:
        text += " You are the lender yourself, so forgive the debt to keep it."
        action = _action("Forgive the debt", "rackstream share-loan forgive", loan)
    else:
        text += " Repay everything to keep it, or set your own price to sell part of it."
        action = _action("Repay the loan", "rackstream share-loan repay", loan)
    key = f"{borrower}-{ends}"
    return Notice(
        Kind.CALLED_LOAN, ALERT, cluster_id, text, action, deadline=deadline, since=since, key=key
    )


def _warn_sales(loan: LoanPosition) -> Iterator[Notice]:
    """Sum up the collateral that others have bought, for this loan and for each earlier one."""
    cluster_id, borrower = loan.history.id
    action = see_loan(loan)
    for sold in sold_collateral(loan):
        key = f"{borrower}-{sold.loan_number}"
        since = sold.last_sale_at
        yield Notice(
            Kind.SOLD_COLLATERAL, WARNING, cluster_id, sold.text, action, since=since, key=key
        )


def _tell_unreleased(loan: LoanPosition) -> Notice:
    """Name the collateral of a repaid loan that no keeper has returned yet."""
    cluster_id, borrower = loan.history.id
    text = f"Your loan is repaid, but its wallet still holds {rough_share_count(loan.shares)}."
    action = _action("Release them", "rackstream share-loan release", loan)
    return Notice(Kind.UNRELEASED, INFO, cluster_id, text, action, key=borrower)


def _warn_uncovered(loan: LoanPosition) -> Notice:
    cluster_id, borrower = loan.history.id
    text = (
        f"You are owed {at_least(loan.debt_usd6)}, but the collateral is worth only"
        f" {estimate(loan.cover_usd6 or 0)}. Nothing else secures the loan."
    )
    action = _action("Call the loan", "rackstream share-loan call", loan)
    return Notice(Kind.UNCOVERED_LOAN, WARNING, cluster_id, text, action, key=borrower)
