"""Plans purchases of a loan's collateral, and price cuts in its auction."""

from rackstream.chain.plan import Plan, Summary
from rackstream.chain.sending.repeats import once
from rackstream.domain.formatting import UNIT, price, shares
from rackstream.domain.types import UINT64_MAX
from rackstream.finance.offerings.delivery_risks import read_share_warnings
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.share_loans import messages as words
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.messages import ShareLoanRefused
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.share_loans.reader.positions import LoanPosition
from rackstream.invest.trades.messages import describe_rule, share_count
from rackstream.invest.trades.plans.checks import (
    Shortage,
    holding_bounds,
    nearest_passing,
    require_ranges,
)
from rackstream.invest.trades.plans.other_offers import Deal, with_other_offers
from rackstream.invest.trades.plans.price_guard import with_price_guard
from rackstream.invest.trades.reader import ShareOfferReader


async def plan_lowering(context: ShareLoanContext, loan: ShareLoanId) -> Plan:
    text = "The auction’s price falls by up to a fifth."
    return await context.plan(text, "lower", *loan, title="Lower the auction’s price")


async def plan_purchase(context: ShareLoanContext, loan: ShareLoanId, units: int) -> Plan:
    """Plan to buy `units` of collateral at the current price, capped at the quantity for sale. If
    the purchase is refused, the error names the nearest allowed quantities."""
    history = context.history("bought shares of this loan", loan, "Sold", buyer=context.account)
    return await once(context.platform, _plan_purchase(context, loan, units), history)


async def _plan_purchase(context: ShareLoanContext, loan: ShareLoanId, units: int) -> Plan:
    require_ranges(ShareLoanRefused, ("number of shares", units, 1, UINT64_MAX, shares))
    position = await context.position(loan)
    if reason := _not_for_sale(position):
        raise ShareLoanRefused(reason, value=units)
    await context.require_payable(context.account)
    wallet = position.history.wallet
    max_price = _max_price(position)
    held = await context.platform.stablecoin.balance_of(context.account)

    async def obstacle(quantity: int) -> str | None:
        if quantity > position.shares_for_sale:
            return f"At most {share_count(position.shares_for_sale)} can be bought."
        if rule := await context.why_not(loan.cluster_id, wallet, context.account, quantity):
            return describe_rule(rule, "borrower")
        if (cost := _cost_up(quantity, max_price)) > held:
            return Shortage(f"The shares cost {price(cost)}, but you have only {price(held)}.")
        return None

    # The shares for sale grow with the interest. Without a margin, a tiny debt would remain.
    max_units = min(units, _with_margin(position.shares_for_sale))
    units = min(units, position.shares_for_sale)
    if reason := await obstacle(units):
        share = await context.share_of(loan.cluster_id)
        bounds = await holding_bounds(
            context.platform.identity, share.address, wallet, context.account
        )
        bounds |= {position.shares_for_sale, held * UNIT // max_price}
        nearest = await nearest_passing(units, bounds, obstacle)
        others = " or ".join(map(share_count, nearest)) or "No other number of shares"
        text = f"{reason} {others} would be accepted."
        lacks_dollars = isinstance(reason, Shortage)
        raise ShareLoanRefused(text, value=units, limit=nearest, lacks_dollars=lacks_dollars)
    total = _cost_up(max_units, max_price)
    text = (
        f"You buy {share_count(units)} of cluster {loan.cluster_id} at {price(position.price_usd6)}"
        f" each, and pay at most {price(total)}. You get fewer if fewer are enough to repay the"
        " debt by then."
    )
    approval = await context.dollar_approval(total, total - _cost_up(units, position.price_usd6))
    plan = await context.plan(
        text,
        "buy",
        *loan,
        max_units,
        max_price,
        approval=approval,
        terms=await read_share_warnings(context.platform, loan.cluster_id),
        invests_in=[loan.cluster_id],
        party="holders",
        summary=Summary("Buy", "collateral of", total, [("Terms", text)], loan.cluster_id),
    )
    platform = context.platform
    deal = Deal(
        account=context.account,
        cluster_id=loan.cluster_id,
        buys=True,
        units=units,
        worst_usd6=position.price_usd6,
        average_usd6=position.price_usd6,
    )
    offers = ShareOfferReader(platform)
    plan = await with_other_offers(plan, deal, offers, context.moment.head)
    return await with_price_guard(
        plan, deal, platform, offers=offers, notices=NoticeReader(platform)
    )


def _not_for_sale(position: LoanPosition) -> str | None:
    if not position.shares_for_sale:
        return f"{words.NOT_FOR_SALE} {words.describe_phase(position)}"
    if position.uncollected_usd6 >= position.debt_usd6:
        return f"{words.NOT_FOR_SALE} Their income already covers the debt."
    return None


def _max_price(position: LoanPosition) -> int:
    """Return the buyer's price limit. It has a margin, because interest raises the floor price."""
    return max(position.price_usd6, _with_margin(position.floor_usd6))


def _with_margin(value: int) -> int:
    """Add a margin of 0.1 %, which covers eight hours of interest even at the highest rate."""
    return value + value // 1_000 + 1


def _cost_up(units: int, price_usd6: int) -> int:
    return -(-units * price_usd6 // UNIT)
