"""Plans a lender's transactions: offering, calling, forgiving and assigning loans."""

from dataclasses import dataclass

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.plan import Plan, Summary
from rackstream.chain.sending.repeats import once, same_offer
from rackstream.domain.formatting import price, utc
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import (
    DAY_SECONDS,
    EPOCH_SECONDS,
    UINT32_MAX,
    UINT64_MAX,
    Address,
    ClusterId,
)
from rackstream.finance.offerings.delivery_risks import read_share_warnings
from rackstream.invest.share_loans import messages as words
from rackstream.invest.share_loans.contract import (
    START_MULTIPLE,
    LoanOffer,
    RepaymentSource,
    ShareLoanId,
)
from rackstream.invest.share_loans.messages import ShareLoanRefused
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.trades.messages import estimate
from rackstream.invest.trades.plans.checks import find_offer, require_ranges
from rackstream.invest.trades.plans.planner import DEFAULT_HOURS, MAX_HOURS
from rackstream.invest.trades.reader import short_id
from rackstream.own.shares.lost_payees import require_reachable


@dataclass(frozen=True, slots=True)
class LoanOfferDraft:
    cluster_id: int
    amount_usd6: int
    limit_usd6_per_share: int
    rate_bps: int
    notice_days: int
    hours: int = DEFAULT_HOURS
    min_usd6: int = 0
    taker: Address | None = None


async def plan_offer(context: ShareLoanContext, draft: LoanOfferDraft) -> Plan:
    """Plan to post a loan offer. The lender must have the money now."""
    require_ranges(
        ShareLoanRefused,
        ("amount", draft.amount_usd6, 1, UINT64_MAX, price),
        ("limit per share", draft.limit_usd6_per_share, 1, UINT64_MAX // START_MULTIPLE, price),
        ("rate", draft.rate_bps, 0, 10_000, words.rate),
        ("notice in days", draft.notice_days, 7, 90, str),
        ("smallest loan", draft.min_usd6, 0, draft.amount_usd6, price),
        ("number of hours", draft.hours, 1, MAX_HOURS, str),
    )
    await context.share_of(draft.cluster_id)
    now = context.moment.time
    offer = LoanOffer(
        maker=context.account,
        taker=draft.taker or ZERO_ADDRESS,
        cluster_id=ClusterId(draft.cluster_id),
        amount_usd6=draft.amount_usd6,
        min_usd6=draft.min_usd6,
        limit_usd6_per_share=draft.limit_usd6_per_share,
        rate_bps=draft.rate_bps,
        notice_days=draft.notice_days,
        expires_at=now + draft.hours * EPOCH_SECONDS,
        salt=len(context.book.offers) & UINT32_MAX,
    )
    await context.simulate("post", offer)
    await context.require_payable(context.account)
    if offer.amount_usd6 > (held := await context.platform.stablecoin.balance_of(context.account)):
        raise ShareLoanRefused(
            f"The offer needs {price(offer.amount_usd6)}, but you have only {price(held)}.",
            value=offer.amount_usd6,
            limit=held,
            lacks_dollars=True,
        )

    async def posted_before(_: int) -> str | None:
        posted = {
            short_id(other.id): other.terms
            for other in (await context.reopened()).book.offers.values()
            if not other.is_withdrawn and now < other.terms.expires_at
        }
        return same_offer(offer, posted)

    cover_usd6 = await context.reader.values.cover_down(context.moment.head, offer.cluster_id)
    planning = context.plan(
        words.describe_offer(offer),
        "post",
        offer,
        approval=await context.dollar_approval(offer.amount_usd6),
        terms=[
            *_warn_limit(offer, cover_usd6),
            *await read_share_warnings(context.platform, offer.cluster_id, is_offer=True),
        ],
        invests_in=[offer.cluster_id],
        party="holders",
        summary=Summary(
            "Offer",
            "loans against shares of",
            offer.amount_usd6,
            [
                ("Terms", words.describe_offer(offer)),
                ("Cover per share", "unknown" if cover_usd6 is None else estimate(cover_usd6)),
            ],
            offer.cluster_id,
        ),
    )
    return await once(context.platform, planning, posted_before)


def _warn_limit(offer: LoanOffer, cover_usd6: int | None) -> list[Risk]:
    if cover_usd6 is None:
        return [ordinary_risk("a share’s value is not known, so your limit is not checked.")]
    if offer.limit_usd6_per_share <= cover_usd6:
        return []
    text = (
        f"You lend up to {price(offer.limit_usd6_per_share)} against a share that is worth"
        f" {estimate(cover_usd6)}. A borrower can keep your money, and leave you the shares."
    )
    return [grave_risk(text, heading="Limit above a share’s value", cluster_id=offer.cluster_id)]


async def plan_cancel(context: ShareLoanContext, offer_id: str) -> Plan:
    offer = find_offer(offer_id, context.book.offers.values(), ShareLoanRefused)
    text = f"You cancel offer {short_id(offer.id)}, which has {price(offer.left_usd6)} left."
    title = f"Cancel your offer to lend {price(offer.left_usd6)}"
    return await context.plan(text, "cancel", offer.terms, title=title)


async def plan_call(context: ShareLoanContext, loan: ShareLoanId) -> Plan:
    """Plan to call a loan, which gives the borrower notice to repay it."""
    position = await context.position(loan)
    terms = position.history.offer.terms
    now = context.moment.time
    text = (
        f"You call the loan, of which {price(position.debt_usd6)} are owed. Unless it is repaid, an"
        f" auction starts at {utc(now + terms.notice_days * DAY_SECONDS)}, at"
        f" {price(terms.start_usd6_per_share)} per share."
    )
    if position.cover_usd6 is not None:
        text += f" The collateral is worth {estimate(position.cover_usd6)}."
    for offer in context.book.open_offers(now):
        is_own = (offer.terms.maker, offer.terms.cluster_id) == (context.account, loan.cluster_id)
        if is_own and offer.terms.reserved_for in (None, position.holder):
            text += (
                f" Cancel your offer {short_id(offer.id)} too: the borrower could repay you out of"
                " it, which ends the call."
            )
    return await context.plan(text, "callLoan", *loan, title="Call the loan")


async def plan_call_withdrawal(context: ShareLoanContext, loan: ShareLoanId) -> Plan:
    text = "You withdraw the call. A new call would start a new notice."
    return await context.plan(text, "withdrawCall", *loan, title="Withdraw the call")


async def plan_forgiveness(
    context: ShareLoanContext, loan: ShareLoanId, amount_usd6: int | None = None
) -> Plan:
    """Plan to forgive `amount_usd6` of a loan, or all of it if that is None."""
    position = await context.position(loan)
    max_usd6 = UINT64_MAX if amount_usd6 is None else amount_usd6
    require_ranges(ShareLoanRefused, ("amount", max_usd6, 1, UINT64_MAX, price))
    debt = position.debt_usd6
    amount = price(min(max_usd6, debt))
    text = f"You forgive {amount} of the {price(debt)} that are owed to you."
    # Allow for interest, but not for a larger loan that the borrower takes meanwhile.
    limit_usd6 = min(max_usd6, debt + debt // 100 + 1)
    planning = context.plan(text, "forgive", *loan, limit_usd6, title=f"Forgive {amount}")
    done = f"forgiven {price(max_usd6)} of this loan"
    history = context.repayments(done, loan, RepaymentSource.FORGIVENESS, max_usd6)
    return await once(context.platform, planning, history)


async def plan_assignment(context: ShareLoanContext, loan: ShareLoanId, lender: Address) -> Plan:
    await require_reachable(context.platform, context.account, lender)
    debt = price((await context.position(loan)).debt_usd6)
    text = f"You give the loan, of which {debt} are owed, to {lender}. This cannot be undone."
    terms = []
    if lender == context.book.owner_of(loan):
        forgive = f"rackstream share-loan forgive {loan.cluster_id} --borrower {loan.borrower}"
        warning = (
            "The borrower would owe the debt to itself, and the shares would stay in the loan"
            f" wallet. To end the loan, run `{forgive}` instead."
        )
        heading = "The new lender is the borrower"
        terms.append(grave_risk(warning, heading=heading, cluster_id=loan.cluster_id))
    return await context.plan(
        text, "assign", *loan, lender, terms=terms, title="Give the loan away"
    )


async def plan_owed_payment(context: ShareLoanContext, lender: Address) -> Plan:
    """Plan to pay a lender the repayments that the contract kept because their transfer failed."""
    await context.require_payable(lender)
    owed = price(context.book.owed_usd6.get(lender, 0))
    text = f"{lender} is paid the {owed} that were kept for it."
    return await context.plan(
        text, "payOwed", lender, skip_on="ShareLoans_NothingOwed", title="Pay out kept repayments"
    )
