"""Plans borrowing against shares, repayments, and the release or sale of the collateral."""

from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from rackstream.chain.contracts import ClusterShare
from rackstream.chain.plan import NEXT_BLOCK, SENDING_SECONDS, Plan, Summary
from rackstream.chain.sending.repeats import once
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import UNIT, at_least, dollars, price, shares, utc
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, UINT64_MAX, Address
from rackstream.finance.offerings.delivery_risks import read_share_warnings
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.share_loans import messages as words
from rackstream.invest.share_loans.contract import RepaymentSource, ShareLoanId
from rackstream.invest.share_loans.messages import ShareLoanRefused
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.reader.book import PostedLoanOffer
from rackstream.invest.share_loans.reader.positions import LoanPosition
from rackstream.invest.trades.messages import describe_rule, estimate, share_count
from rackstream.invest.trades.plans.checks import find_offer, require_ranges
from rackstream.invest.trades.plans.other_offers import Deal
from rackstream.invest.trades.plans.planner import DEFAULT_HOURS, MAX_HOURS
from rackstream.invest.trades.plans.price_guard import with_price_guard
from rackstream.invest.trades.reader import ShareOfferReader
from rackstream.kit.review import Proceeds
from rackstream.own.income.reader import newest_block
from rackstream.own.shares.lost_payees import require_reachable

_NO_COLLATERAL: Final = "ShareLoans_NoCollateral"
_NOT_ADMITTED: Final = "ShareLoans_WalletNotAttested"
_TOO_MANY_SHARES: Final = ("ERC20InsufficientAllowance", "ERC20InsufficientBalance")


@dataclass(frozen=True, slots=True, kw_only=True)
class _Pledge:
    """The shares that secure a new loan: `pledged` in all, of which `added` are new. `debt_usd6` is
    the debt of the present loan, which the new one repays."""

    share: ClusterShare
    wallet: Address
    is_wallet_admitted: bool
    added: int
    pledged: int
    debt_usd6: int


async def plan_borrowing(
    context: ShareLoanContext,
    offer_id: str,
    amount_usd6: int,
    units: int | None = None,
    borrower: Address | None = None,
) -> Plan:
    """Plan to borrow from an offer, adding `units` shares (default: just enough) as collateral.

    If the account has replaced a lost wallet, pass that wallet as `borrower` to add to its loan.
    """
    require_ranges(
        ShareLoanRefused,
        ("amount", amount_usd6, 1, UINT64_MAX, price),
        ("number of shares", units or 0, 0, UINT64_MAX, shares),
    )
    offer = find_offer(offer_id, context.book.offers.values(), ShareLoanRefused)
    loan = await context.loan_id(offer.terms.cluster_id, borrower)

    async def borrowed_before(_: int) -> str | None:
        earlier = (await context.reopened()).book.loans.get(loan)
        if earlier and earlier.is_open and earlier.offer.id == offer.id:
            return f"You have already borrowed {price(earlier.borrowed_usd6)} from this offer."
        return None

    planning = _plan_borrowing(context, offer, loan, amount_usd6, units)
    return await once(context.platform, planning, borrowed_before)


async def quote_borrowing(
    context: ShareLoanContext, offer_id: str, amount_usd6: int, units: int | None
) -> str:
    """Describe the loan of `plan_borrowing`, and raise its refusals. The loan wallet need not be
    admitted yet, because a page offers that as the next step."""
    with suppress(words.LoanWalletNotAdmitted):
        await plan_borrowing(context, offer_id, amount_usd6, units)
    offer = find_offer(offer_id, context.book.offers.values(), ShareLoanRefused)
    loan = await context.loan_id(offer.terms.cluster_id)
    pledge = await _find_pledge(context, offer, loan, amount_usd6, units)
    return words.describe_quote(
        offer.terms, amount_usd6, pledged=pledge.pledged, debt_usd6=pledge.debt_usd6
    )


async def _find_pledge(
    context: ShareLoanContext,
    offer: PostedLoanOffer,
    loan: ShareLoanId,
    amount_usd6: int,
    units: int | None,
) -> _Pledge:
    """Check a loan against the offer, the lender's funds and the borrower's shares."""
    terms = offer.terms
    if 0 < offer.left_usd6 < amount_usd6 and not offer.is_withdrawn:
        raise ShareLoanRefused(
            f"The offer has {price(offer.left_usd6)} left. Borrow at most that amount.",
            limit=offer.left_usd6,
        )
    # Simulate with too many shares: the contract checks offer and parties before it rejects them.
    probe = terms, loan.borrower, UINT64_MAX, amount_usd6
    end = await context.simulate("borrow", *probe, until=(*_TOO_MANY_SHARES, _NOT_ADMITTED))
    debt = await context.contract.debt_usd6(loan, block=NEXT_BLOCK)
    stored = await context.contract.loan_of(loan, block=NEXT_BLOCK)
    if amount_usd6 < (least := debt + stored.interest_up(SENDING_SECONDS)):
        raise ShareLoanRefused(words.describe_too_little(least), limit=least)
    await context.require_payable(terms.maker, context.account)
    if amount_usd6 > (funds := await context.reader.funds_of(terms.maker, NEXT_BLOCK)):
        raise ShareLoanRefused(
            f"The lender’s wallet can fund only {price(funds)} now.", limit=funds
        )
    share = await context.share_of(loan.cluster_id)
    added = await _shares_to_add(context, offer, loan, share, amount_usd6, units)
    wallet = await context.contract.wallet_of(loan)
    can_receive = await context.platform.identity.can_receive(wallet, block=NEXT_BLOCK)
    return _Pledge(
        share=share,
        wallet=wallet,
        is_wallet_admitted=can_receive and not (end and end.name == _NOT_ADMITTED),
        added=added,
        pledged=added + await share.balance_of(wallet),
        debt_usd6=debt,
    )


async def _plan_borrowing(
    context: ShareLoanContext,
    offer: PostedLoanOffer,
    loan: ShareLoanId,
    amount_usd6: int,
    units: int | None,
) -> Plan:
    terms = offer.terms
    pledge = await _find_pledge(context, offer, loan, amount_usd6, units)
    if not pledge.is_wallet_admitted:
        raise words.LoanWalletNotAdmitted(words.not_attested(pledge.wallet, *loan))
    if rule := await context.why_not(loan.cluster_id, context.account, pledge.wallet, pledge.added):
        raise ShareLoanRefused(describe_rule(rule, "borrower", "loan wallet"))
    share = pledge.share
    approval = None
    if await share.read("allowance", context.account, context.contract.address) < pledge.added:
        text = f"First allow the loan contract to move {share_count(pledge.added)}."
        approval = share.step("approve", context.contract.address, pledge.added, text=text)
    share_cover_usd6 = await context.reader.values.cover_down(context.moment.head, loan.cluster_id)
    cover_usd6 = None if share_cover_usd6 is None else pledge.pledged * share_cover_usd6 // UNIT
    outlook = await _outlook(context, offer, loan, share, amount_usd6, pledge.pledged)
    if cover_usd6 is not None:
        outlook = f"As collateral, the shares are worth {estimate(cover_usd6)}. {outlook}"
    arguments = terms, loan.borrower, pledge.added, amount_usd6
    refunds = await read_share_warnings(context.platform, loan.cluster_id, buys=False)
    return await context.plan(
        words.describe_borrowing(terms, amount_usd6, pledge.added, pledge.debt_usd6),
        "borrow",
        *arguments,
        approval=approval,
        terms=[outlook, *words.BORROWING_TERMS, *refunds],
        summary=words.summarise_borrowing(
            terms,
            amount_usd6,
            pledged=pledge.pledged,
            added=pledge.added,
            cover_usd6=cover_usd6,
            debt_usd6=pledge.debt_usd6,
            left_usd6=offer.left_usd6 - amount_usd6,
        ),
    )


async def _outlook(
    context: ShareLoanContext,
    offer: PostedLoanOffer,
    loan: ShareLoanId,
    share: ClusterShare,
    amount_usd6: int,
    held: int,
) -> str:
    """Describe how the shares' income compares with the interest, and the risks of an auction."""
    terms = offer.terms
    reading = await newest_block(context.platform)
    value = await context.reader.values.read(loan.cluster_id, reading.block)
    assert value is not None, "the borrower has shares"
    per_day = await context.reader.values.income_per_day_down(reading, loan.cluster_id, held)
    interest = at_least(terms.monthly_interest_usd6(amount_usd6))
    if per_day is None:
        text = (
            f"The interest is {interest} in 30 days. The shares’ income per day is not known yet."
        )
    else:
        text = (
            f"The shares are expected to earn {dollars(30 * per_day)} in 30 days, and the interest"
            f" is {interest}."
        )
    min_holding, *_ = await context.platform.identity.read("limitsOf", share.address)
    if min_holding:
        text += (
            f" An auction can sell up to {share_count(2 * min_holding)} more than the debt needs."
        )
    trade = value.last_trade
    if trade and trade.price_usd6 > terms.start_usd6_per_share:
        text += f" The auction’s start is below the last large trade, at {price(trade.price_usd6)}."
    return text


async def _shares_to_add(
    context: ShareLoanContext,
    offer: PostedLoanOffer,
    loan: ShareLoanId,
    share: ClusterShare,
    amount_usd6: int,
    units: int | None,
) -> int:
    terms = offer.terms
    wallet = await context.contract.wallet_of(loan)
    min_holding, *_ = await context.platform.identity.read("limitsOf", share.address)
    held = await share.read("availableBalanceOf", wallet)
    available = await share.read("availableBalanceOf", context.account)
    needed = max(terms.collateral_up(amount_usd6, min_holding) - held, 0)
    given = min(needed, available) if units is None else units
    if given < needed:
        limit_usd6 = terms.limit_down(held + given, min_holding)
        uncounted = ""
        if min_holding:
            uncounted = (
                f", of which the minimum holding of {shares(min_holding)} does not count as"
                f" collateral"
            )
        raise ShareLoanRefused(
            f"A loan of {price(amount_usd6)} needs {share_count(held + needed)}"
            f"{uncounted}. With {share_count(held + given)} you can borrow"
            f" {price(limit_usd6)}.",
            limit=limit_usd6,
        )
    return int(given)


async def plan_repayment(
    context: ShareLoanContext, loan: ShareLoanId, amount_usd6: int | None = None
) -> Plan:
    """Plan to repay `amount_usd6` of a loan, or all of it if that is None."""
    planning = _plan_repayment(context, loan, amount_usd6)
    if amount_usd6 is None:
        return await planning
    done = f"repaid {price(amount_usd6)} of this loan"
    history = context.repayments(done, loan, RepaymentSource.PAYMENT, amount_usd6)
    return await once(context.platform, planning, history)


async def _plan_repayment(
    context: ShareLoanContext, loan: ShareLoanId, amount_usd6: int | None
) -> Plan:
    position = await context.position(loan)
    debt = position.debt_usd6
    stored = position.stored
    if not debt:
        raise ShareLoanRefused(words.NO_DEBT, value=loan.borrower)
    if amount_usd6 is None or amount_usd6 >= debt:
        # The contract takes only what is owed. Allow a day's interest in case mining is slow.
        due = debt
        max_usd6 = debt + stored.interest_up(DAY_SECONDS)
        text = f"You repay the whole loan: {price(debt)}, and the interest until it is confirmed."
    else:
        require_ranges(ShareLoanRefused, ("amount", amount_usd6, 1, debt, price))
        due = max_usd6 = amount_usd6
        text = f"You repay {price(due)} of the {price(debt)} that are owed."
    if context.account == position.history.lender:
        raise ShareLoanRefused(
            "You are the lender, and would pay yourself. To reduce the debt, forgive it instead."
        )
    await context.require_payable(context.account)
    if due > (held := await context.platform.stablecoin.balance_of(context.account)):
        texts = [f"The repayment is {price(due)}, but you have only {price(held)}."]
        if position.uncollected_usd6:
            texts.append(
                f"Collecting the collateral’s income would repay"
                f" {price(min(position.uncollected_usd6, debt))}."
            )
        raise ShareLoanRefused(" ".join(texts), value=due, limit=held, lacks_dollars=True)
    approval = await context.dollar_approval(max_usd6, max_usd6 - due)
    warnings = words.warn_part_repayment(position, debt - due)
    facts = [("Debt afterwards", at_least(debt - due))]
    if due < debt:
        facts.append(words.cover_fact(position.cover_usd6))
    return await context.plan(
        text,
        "repay",
        *loan,
        max_usd6,
        approval=approval,
        terms=warnings,
        summary=Summary("Repay", "the loan against shares of", due, facts, loan.cluster_id),
    )


async def plan_collection(context: ShareLoanContext, loan: ShareLoanId) -> Plan:
    text = "The loan wallet’s income pays interest, then principal, then the borrower."
    title = "Collect the collateral’s income"
    return await context.plan(
        text, "collect", *loan, skip_on="ShareLoans_NothingToCollect", title=title
    )


async def plan_release(context: ShareLoanContext, loan: ShareLoanId) -> Plan:
    is_released = loan in context.book.loans and context.book.loans[loan].is_released
    # A release can leave shares behind.
    if is_released and await context.simulate("release", *loan, until=(_NO_COLLATERAL,)):
        raise ShareLoanRefused("This is already done: the loan wallet has no shares left.")
    text = "The shares in the loan wallet go back to the borrower, with what they have earned."
    return await context.plan(
        text, "release", *loan, skip_on=_NO_COLLATERAL, title="Release the shares"
    )


async def plan_release_to(
    context: ShareLoanContext, loan: ShareLoanId, receiver: Address, units: int | None = None
) -> Plan:
    """Plan to send a repaid loan's shares to another investor. `units` defaults to all."""
    position = await context.position(loan)
    held = position.shares - position.frozen_shares
    units = held if units is None else units

    async def plan() -> Plan:
        if not held:
            raise ShareLoanRefused("The loan wallet has no shares that can be sent.", value=units)
        require_ranges(ShareLoanRefused, ("number of shares", units, 1, held, shares))
        if rule := await context.why_not(loan.cluster_id, position.history.wallet, receiver, units):
            raise ShareLoanRefused(describe_rule(rule, "loan wallet", "receiver"))
        await require_reachable(context.platform, context.account, receiver)
        text = f"You send {given}, without payment."
        arguments = *loan, receiver, units
        return await context.plan(text, "releaseTo", *arguments, title="Give the shares away")

    given = f"{share_count(units)} from your loan wallet to {receiver}"
    history = context.history(f"sent {given}", loan, "Released", receiver=receiver, shares=units)
    return await once(context.platform, plan(), history)


async def plan_price(
    context: ShareLoanContext, loan: ShareLoanId, price_usd6: int, hours: int = DEFAULT_HOURS
) -> Plan:
    """Plan to offer a loan's collateral for sale. A price of 0 withdraws the offer."""
    require_ranges(
        ShareLoanRefused,
        ("price", price_usd6, 0, UINT64_MAX, price),
        ("number of hours", hours, 1, MAX_HOURS, str),
    )
    position = await context.position(loan)
    until = context.moment.time + hours * EPOCH_SECONDS
    arguments = *loan, price_usd6, until
    if not price_usd6:
        text = "You withdraw your price."
        return await context.plan(text, "setPrice", *arguments, title="Withdraw your price")
    text = f"You offer the loan’s shares at {price(price_usd6)} each until {utc(until)}."
    text += " Buyers can take as many as repay the loan"
    if min_holding := position.stored.least_holding:
        text += f", and {share_count(min_holding)} more. If fewer would remain, all"
    paid_usd6 = max(price_usd6, position.floor_usd6)
    units = _shares_for_sale_up(position, paid_usd6)
    facts = [
        ("If it is taken", f"{share_count(units)} at {price(paid_usd6)}"),
        ("Open until", utc(until)),
    ]
    total_usd6 = units * paid_usd6 // UNIT
    plan = await context.plan(
        f"{text}.",
        "setPrice",
        *arguments,
        terms=words.warn_below_floor(price_usd6, position.floor_usd6),
        summary=Proceeds("Offer", "to sell collateral of", total_usd6, facts, loan.cluster_id),
    )
    deal = Deal(
        account=context.account,
        cluster_id=loan.cluster_id,
        buys=False,
        units=units,
        worst_usd6=price_usd6,
        average_usd6=paid_usd6,
    )
    platform = context.platform
    return await with_price_guard(
        plan, deal, platform, offers=ShareOfferReader(platform), notices=NoticeReader(platform)
    )


def _shares_for_sale_up(position: LoanPosition, price_usd6: int) -> int:
    """Return the most shares that buyers can take at this price, as the contract counts them."""
    held = position.shares - position.frozen_shares
    min_holding = position.stored.least_holding
    units = -(-position.debt_usd6 * UNIT // price_usd6) + min_holding
    return units if units + min_holding <= held else held


async def wallet_attestation(
    context: ShareLoanContext, loan: ShareLoanId
) -> tuple[Address, dict[str, Any] | None]:
    """Return the wallet that holds the loan's collateral, and a KYC attestation for that wallet.

    The attestation copies the borrower's details. It is None if the loan wallet is already admitted
    with these details. Raises NotFound if the borrower's current wallet is frozen or not admitted.
    """
    identity = context.platform.identity
    wallet = await context.contract.wallet_of(loan)
    holder = await context.contract.holder_of(loan)
    if holder is None or not await identity.can_receive(holder):
        raise NotFound(
            f"{loan.borrower} is frozen, or is not currently admitted as an investor",
            value=loan.borrower,
        )
    own = await identity.read("attestationOf", holder)
    known = await identity.read("attestationOf", wallet)
    if known._replace(
        wallet=own.wallet, issuedAt=own.issuedAt
    ) == own and await identity.can_receive(wallet):
        return wallet, None
    issued_at = (await identity.client.block()).time
    return wallet, dict(own._asdict(), wallet=wallet, issuedAt=issued_at)
