"""Guards a trader against a ruinous price. Every way to sell shares of a cluster uses this guard.

It compares the price with the market and with the book value. A bad price is a grave risk, which
the trader must accept before signing.
"""

from collections.abc import Iterator
from dataclasses import replace

from rackstream.chain.plan import NEXT_BLOCK, Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainError
from rackstream.domain.formatting import price
from rackstream.domain.terms import Risk, cost_risk, ordinary_risk
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades.accrued_terms import describe_accrued, sellers_risks
from rackstream.invest.trades.book_value import loss_facts, read_book_value
from rackstream.invest.trades.messages import FAR_PERCENT
from rackstream.invest.trades.plans.other_offers import Deal
from rackstream.invest.trades.reader import CoveredOffer, Quotes, ShareOfferReader
from rackstream.own.income.reader import newest_block


async def with_price_guard(
    plan: Plan, deal: Deal, platform: Platform, *, offers: ShareOfferReader, notices: NoticeReader
) -> Plan:
    """Add the book value to a trade's summary, and a buyer's immediate loss. Warn of a bad price,
    and of income that a seller gives away."""
    summary = plan.summary
    assert summary is not None, "every trade has a summary"
    history = await offers.history((await platform.client.block()).number)
    quotes = await offers.quotes(history, deal.cluster_id, await platform.now(), NEXT_BLOCK)
    comparisons = list(_compare_with_market(deal, quotes))
    warnings = [cost_risk(f"{comparison} Check the price.") for comparison in comparisons]
    try:
        book = await read_book_value(notices, await newest_block(platform), deal.cluster_id)
    except ChainError:
        unknown = ordinary_risk(
            "the book value could not be read, so the price is not compared with it. Income that"
            " has not reached the holders goes to the buyer."
        )
        return replace(plan, terms=[*warnings, *plan.terms, unknown])
    if book is None:
        return replace(plan, terms=[*warnings, *plan.terms])
    if bad := book.warnings(deal.cluster_id, deal.average_usd6, summary.usd6, buys=deal.buys):
        warnings = [_extended(warning, comparisons) for warning in bad]
    risks = [] if deal.buys else sellers_risks(book.sheet, deal.units, deal.average_usd6)
    facts = [*summary.facts, ("Book value per share", book.text)]
    if deal.buys:
        facts += loss_facts(book.loss_usd6(deal.lots or [(deal.units, summary.usd6)]))
    return replace(
        plan,
        summary=replace(summary, facts=facts),
        terms=[*risks, *warnings, *plan.terms, *describe_accrued(book.sheet)],
    )


def _extended(warning: Risk, comparisons: list[str]) -> Risk:
    """Make one risk of all that is wrong with a price."""
    text = " ".join([warning.text, *comparisons])
    return cost_risk(text, heading=warning.heading, cluster_id=warning.cluster_id)


def _compare_with_market(deal: Deal, quotes: Quotes) -> Iterator[str]:
    """Yield a sentence for each market price that is far from the deal's worst price.

    A sale is also compared with a higher ask, because one bidder alone can set a low bid.
    """
    usd6 = deal.worst_usd6
    ask_usd6 = quotes.ask_usd6 or _price_of(quotes.ask)
    bid_usd6 = quotes.bid_usd6 or _price_of(quotes.bid)
    if deal.buys:
        prices = {"lowest ask": ask_usd6}
    else:
        higher_usd6 = quotes.ask_usd6 if (quotes.ask_usd6 or 0) > usd6 else None
        prices = {"best bid": bid_usd6, "lowest ask": higher_usd6}
    for name, market_usd6 in {**prices, "last large trade": quotes.last_usd6}.items():
        if market_usd6 and 100 * abs(usd6 - market_usd6) >= FAR_PERCENT * market_usd6:
            percent = 100 * abs(usd6 - market_usd6) // market_usd6
            side = "above" if usd6 > market_usd6 else "below"
            yield f"{price(usd6)} is {percent:,}% {side} the {name}, {price(market_usd6)}."


def _price_of(best: CoveredOffer | None) -> int | None:
    """In a thin market, the best offer stands in for the market price."""
    return best.terms.price_usd6 if best else None
