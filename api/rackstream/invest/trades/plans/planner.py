"""Turns an offer, a trade or a market order into a plan with its terms."""

from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import astuple, dataclass, replace
from functools import partial
from typing import Final

from rackstream.chain.contracts import (
    ZERO_ADDRESS,
    ClusterShare,
)
from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, unrepeated
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import MARKET_SECONDS, once, same_offer
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import ContractReverted, NotFound
from rackstream.domain.formatting import price, shares, utc
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX, UINT64_MAX, Address, ClusterId
from rackstream.finance.offerings.delivery_risks import read_share_warnings
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades import messages as words
from rackstream.invest.trades.contract import ShareMarket, ShareOffer
from rackstream.invest.trades.messages import TradeRefused, share_count
from rackstream.invest.trades.orders import Order, Take, cost_of, units_of
from rackstream.invest.trades.plans.allowances import Allowances
from rackstream.invest.trades.plans.checks import (
    Shortage,
    TradeCheck,
    find_offer,
    money_obstacle,
    require_ranges,
)
from rackstream.invest.trades.plans.other_offers import (
    Deal,
    describe_collateral,
    with_other_offers,
)
from rackstream.invest.trades.plans.price_guard import with_price_guard
from rackstream.invest.trades.reader import (
    CoveredOffer,
    PostedShareOffer,
    Quotes,
    ShareOfferReader,
    TradeBook,
    short_id,
)
from rackstream.own.shares.reader import transfer_refusal

DEFAULT_HOURS: Final = 24
MAX_HOURS: Final = 720


@dataclass(frozen=True, slots=True)
class OfferDraft:
    """The maker's terms for a new offer. Quantities are in 10⁻⁶ shares."""

    cluster_id: int
    is_sale: bool
    shares: int
    price_usd6: int
    hours: int = DEFAULT_HOURS
    min_shares: int = 0
    taker: Address | None = None


class TradePlanner:
    """Plans trades. If a trade would fail, the methods raise TradeRefused before the user approves
    any tokens. The constructor raises NotFound if the deployment has no ShareMarket."""

    def __init__(
        self,
        platform: Platform,
        offers: ShareOfferReader | None = None,
        notices: NoticeReader | None = None,
    ) -> None:
        market = platform.find(ShareMarket)
        if market is None:
            raise NotFound(
                f"Chain {platform.chain_id} has no market for shares. `rackstream platform"
                f" deploy` adds it. Any account can run that command."
            )
        self.market: ShareMarket = market
        self._platform = platform
        self._offers = offers or ShareOfferReader(platform)
        self._notices = notices or NoticeReader(platform)
        self._coin = platform.stablecoin
        self._allowances = Allowances(platform, market.address, self._offers)

    @unrepeated
    async def post(self, maker: Address, draft: OfferDraft, *, replaces: str = "") -> Plan:
        """Plan to post an offer. The maker must have the shares or dollars now. If the caller
        cancels the maker's offer `replaces` first, the review does not name it as open."""
        _check_draft(draft)
        now = await self._platform.now()
        posted = await self._posted()
        offer = ShareOffer(
            maker=maker,
            taker=draft.taker or ZERO_ADDRESS,
            cluster_id=ClusterId(draft.cluster_id),
            is_sale=draft.is_sale,
            shares=draft.shares,
            min_shares=draft.min_shares,
            price_usd6=draft.price_usd6,
            expires_at=now + draft.hours * EPOCH_SECONDS,
            salt=len(posted) & UINT32_MAX,
        )
        return await self.post_offer(offer, replaces=replaces)

    async def post_offer(self, offer: ShareOffer, *, replaces: str = "") -> Plan:
        """Plan to post an offer with exactly these terms. See `post`."""
        maker = offer.maker
        share = await self._traded_share(offer.cluster_id)
        now = await self._platform.now()
        if offer.expires_at <= now:
            raise TradeRefused(words.EXPIRED, value=offer.expires_at, limit=now)
        if reason := await self._makers_obstacle(offer):
            raise TradeRefused(
                reason, value=offer.shares, lacks_dollars=isinstance(reason, Shortage)
            )
        action = self.market.step("post", astuple(offer), text=words.describe_offer(offer))
        await self._simulate(action, maker)
        posted = {
            short_id(other.id): other.terms
            for other in await self._posted()
            if not other.is_withdrawn
            and other.id.hex() != replaces
            and now < other.terms.expires_at
        }
        approval = await self._allowances.for_trade(maker, offer, offer.shares, share, now)
        warnings = [
            *words.warn_maker(offer, await self._quotes(offer.cluster_id, now)),
            *await read_share_warnings(
                self._platform, offer.cluster_id, not offer.is_sale, is_offer=True
            ),
        ]
        plan = Plan.of(
            approval,
            action,
            terms=warnings,
            done_before=same_offer(offer, posted),
            invests_in=[offer.cluster_id],
            party=None if offer.is_sale else "holders",
            summary=words.summarise_offer(offer),
            recheck=self._allowances.recheck(maker, [(offer, offer.shares)], approval),
        )
        return await self._with_checks(plan, Deal.at(offer, maker, offer.shares), replaces)

    async def take(self, taker: Address, offer_id: str, units: int | None) -> Plan:
        """Plan to take `units` of an offer. None takes all that is left of the offer."""
        offer = await self._find(offer_id)
        history = partial(self._taken_before, offer, taker)
        return await once(self._platform, self._take(taker, offer, units), history)

    async def _take(self, taker: Address, offer: PostedShareOffer, units: int | None) -> Plan:
        now = await self._platform.now()
        terms = offer.terms
        units = offer.left if units is None else units
        share = await self._traded_share(terms.cluster_id)
        funds = await self._offers.makers_funds(terms, NEXT_BLOCK)
        await TradeCheck(self._platform, share, offer, taker, funds).require_possible(units, now)
        action = self.market.step(
            "take", astuple(terms), units, text=words.describe_take(terms, units)
        )
        approval = await self._allowances.for_trade(taker, terms, units, share, now)
        if approval is None:
            await self._simulate(action, taker)
        warnings = await read_share_warnings(self._platform, terms.cluster_id, terms.is_sale)
        plan = Plan.of(
            approval,
            action,
            terms=warnings,
            invests_in=[terms.cluster_id],
            party="holders" if terms.is_sale else None,
            summary=words.summarise_trade(
                terms.cluster_id, units, terms.quote_usd6(units), buys=terms.is_sale
            ),
            recheck=self._allowances.recheck(taker, [(terms, units)], approval),
        )
        return await self._with_checks(plan, Deal.at(terms, taker, units))

    async def order(
        self, taker: Address, order: Order, *, replaces: str = ""
    ) -> tuple[Plan, list[Take]]:
        """Plan a market order against the best offers. Returns the plan and its trades. For
        `replaces`, see `post`."""
        takes: list[Take] = []

        async def plan() -> Plan:
            planned, takes[:] = await self._order(taker, order, replaces)
            return planned

        history = partial(self._ordered_before, taker, order)
        return await once(self._platform, plan(), history, MARKET_SECONDS), takes

    async def _order(self, taker: Address, order: Order, replaces: str) -> tuple[Plan, list[Take]]:
        cluster_id = order.cluster_id
        in_words = price if order.is_in_dollars else share_count
        require_ranges(TradeRefused, ("amount", order.amount, 1, UINT64_MAX, in_words))
        share = await self._traded_share(cluster_id)
        now = await self._platform.now()
        book = await self.book()
        quotes = await self._quotes(cluster_id, now)
        refusals: list[TradeRefused] = []
        obstacles: list[str] = []

        async def accepts(take: Take, earlier: Sequence[Take]) -> bool:
            offer = book.offers[take.offer.id]
            funds = await self._offers.makers_funds(offer.terms, NEXT_BLOCK)
            check = TradeCheck(self._platform, share, offer, taker, funds, is_later=bool(earlier))
            try:
                await check.require_possible(take.units, now)
            except TradeRefused as refusal:
                if earlier:
                    obstacles.append(refusal.message)
                else:
                    refusals.append(refusal)
                return False
            return True

        offers = self._offers.best_offers(
            book.open_offers(now, cluster_id), NEXT_BLOCK, is_sale=order.is_purchase, taker=taker
        )
        takes = await order.fill(near_market(offers, order, quotes), accepts)
        if refusals and order.rest(takes):
            await self._require_shares(taker, order, share)
            raise refusals[0]
        if not takes:
            has_none = not (order.is_purchase or await share.balance_of(taker))
            text = words.describe_no_trade(order, taker, has_no_shares=has_none)
            if order.is_purchase:
                block = await self._platform.client.block()
                text += f" {await describe_collateral(order, taker, self._offers, block)}"
            raise TradeRefused(text.rstrip(), value=order.amount)
        terms = [
            *await read_share_warnings(self._platform, cluster_id, order.is_purchase),
            *words.warn_unfilled(order, takes, next(iter(obstacles), None)),
        ]
        if refusals:
            terms.append(f"A better offer is left out. {refusals[0].message}")
        terms.append(words.describe_order(order, takes))
        steps = await self.steps(taker, takes)
        approval = steps[0] if steps[0].is_approval else None
        trades = [(take.offer.terms, take.units) for take in takes]
        plan = Plan(
            steps,
            terms,
            invests_in=[cluster_id],
            party="holders" if order.is_purchase else None,
            summary=words.summarise_trade(
                cluster_id, units_of(takes), cost_of(takes), buys=order.is_purchase
            ),
            recheck=self._allowances.recheck(taker, trades, approval),
        )
        return await self._with_checks(plan, Deal.of(taker, takes), replaces), takes

    @staticmethod
    async def _require_shares(seller: Address, order: Order, share: ClusterShare) -> None:
        """Refuse a sale of too many shares in the order's own figures, not in those of one bid."""
        if order.is_purchase or order.is_in_dollars:
            return
        if 0 < (held := await share.read("availableBalanceOf", seller)) < order.amount:
            raise _too_few_shares(order.amount, held)

    async def still_open(self, units: Mapping[bytes, int]) -> list[Take]:
        """Rebuild the trades that a page showed. `units` maps each offer's id to its quantity.

        Raises TradeRefused if a trade is no longer possible, if purchases and sales are mixed, or
        if sales span several clusters.
        """
        book = await self.book()
        now = await self._platform.now()
        posted = [book.offers[key] for key in units if key in book.offers]
        found = await self._offers.covered([row for row in posted if row.is_open(now)], NEXT_BLOCK)
        takes = [Take(offer, units[offer.id]) for offer in found]
        sides = {take.offer.terms.is_sale or -take.offer.terms.cluster_id for take in takes}
        covered = [take for take in takes if 0 < take.units <= take.offer.covered]
        if len(covered) < len(units) or len(sides) != 1:
            raise TradeRefused(words.OUT_OF_DATE)
        return takes

    async def steps(self, taker: Address, takes: Sequence[Take], tag: bytes = b"") -> list[Step]:
        """Build an approval, if needed, and a step per trade. Each trade's calldata ends in
        `tag`."""
        first = takes[0].offer.terms
        units = units_of(takes)
        cost = cost_of(takes)
        if first.is_sale:
            if cost > (held := await self._coin.balance_of(taker)):
                text = f"The purchase costs {price(cost)}, but you have only {price(held)}."
                raise TradeRefused(text, value=cost, limit=held, lacks_dollars=True)
            approval = await self._allowances.for_dollars(taker, cost)
        else:
            share = await self._traded_share(first.cluster_id)
            if units > (held := await share.read("availableBalanceOf", taker)):
                raise _too_few_shares(units, held)
            approval = await self._allowances.for_trade(
                taker, first, units, share, await self._platform.now()
            )
        steps = [approval] if approval else []
        for take in takes:
            data = self.market.encode("take", astuple(take.offer.terms), take.units) + tag
            text = words.describe_take(take.offer.terms, take.units)
            steps.append(Step(self.market.address, data, text))
        return steps

    async def with_other_offers(self, plan: Plan, deal: Deal, replaces: str = "") -> Plan:
        replaced = [(await self._find(replaces)).id] if replaces else []
        block = await self._platform.client.block()
        return await with_other_offers(plan, deal, self._offers, block, left_out=replaced)

    async def _with_checks(self, plan: Plan, deal: Deal, replaces: str = "") -> Plan:
        """Add what else is on offer, and the warnings about the deal's price."""
        plan = await self.with_other_offers(plan, deal, replaces)
        return await with_price_guard(
            plan, deal, self._platform, offers=self._offers, notices=self._notices
        )

    async def _ordered_before(self, taker: Address, order: Order, since: int) -> str | None:
        book = await self.book()
        recent = [
            trade
            for cluster_id, trade in await self._offers.trades_of(book, taker)
            if (cluster_id, trade.buyer == taker) == (order.cluster_id, order.is_purchase)
            and trade.time > since
            and book.offers[trade.offer_id].terms.maker != taker
        ]
        if not recent:
            return None
        units = sum(deal.shares for deal in recent)
        usd6 = sum(deal.amount_usd6 for deal in recent)
        verb = "bought" if order.is_purchase else "sold"
        return (
            f"You have already {verb} {share_count(units)} of"
            f" this cluster for {words.total(usd6, buys=order.is_purchase)}"
            f" since {utc(recent[0].time)}."
        )

    async def cancel(self, maker: Address, offer_id: str) -> Plan:
        offer = await self._find(offer_id)
        text = f"You cancel offer {short_id(offer.id)}, which has {share_count(offer.left)} left."
        action = self.market.step("cancel", astuple(offer.terms), text=text)
        await self._simulate(action, maker)
        side = "sell" if offer.terms.is_sale else "buy"
        title = f"Cancel your offer to {side} at {price(offer.terms.price_usd6)}"
        return Plan.of(action, title=title)

    async def after_cancelling(self, maker: Address, offer_id: str, plan: Plan) -> Plan:
        """Put the cancellation of the maker's offer before an order's steps."""
        assert plan.summary is not None, "every order has a summary"
        cancellation = await self.cancel(maker, offer_id)
        facts = [("First step", cancellation.title), *plan.summary.facts]
        steps = [*cancellation.steps, *plan.steps]
        return replace(plan, steps=steps, summary=replace(plan.summary, facts=facts))

    async def _makers_obstacle(self, offer: ShareOffer) -> str | None:
        maker = offer.maker
        cost = offer.quote_usd6(offer.shares)
        if not cost:
            return f"The price of {share_count(offer.shares)} rounds to zero. Trade more shares."
        if not offer.is_sale and cost > (held := await self._coin.balance_of(maker)):
            return Shortage(f"The offer needs {price(cost)}, but the buyer has only {price(held)}.")
        if offer.reserved_for:
            transfer = (*offer.seller_and_buyer(offer.taker), offer.shares)
        else:
            # The taker is unknown. Simulating a transfer to oneself checks only the maker's rules.
            transfer = maker, maker, offer.shares if offer.is_sale else 0
        rule = await transfer_refusal(self._platform, offer.cluster_id, *transfer)
        other_party = "receiver" if offer.is_sale else "sender"
        if rule and (offer.reserved_for or other_party not in rule):
            return words.describe_rule(rule)
        return await money_obstacle(self._coin, maker)

    async def _taken_before(self, offer: PostedShareOffer, taker: Address, _: int) -> str | None:
        """An earlier trade counts for as long as its offer lasts."""
        parties = offer.terms.seller_and_buyer(taker)
        newest = (await self._platform.client.block()).number
        taken = sum(
            trade.shares
            for trade in await self._offers.trades(offer.terms.cluster_id, newest)
            if trade.offer_id == offer.id and (trade.seller, trade.buyer) == parties
        )
        return f"You have already traded {share_count(taken)} of this offer." if taken else None

    async def _find(self, text: str) -> PostedShareOffer:
        return find_offer(text, await self._posted(), TradeRefused)

    async def _posted(self) -> list[PostedShareOffer]:
        return list((await self.book()).offers.values())

    async def book(self) -> TradeBook:
        return await self._offers.history((await self._platform.client.block()).number)

    async def _quotes(self, cluster_id: int, now: int) -> Quotes:
        return await self._offers.quotes(await self.book(), cluster_id, now, NEXT_BLOCK)

    async def _traded_share(self, cluster_id: int) -> ClusterShare:
        cluster = await self._platform.cluster(cluster_id)
        if cluster.status is ClusterStatus.RETIRED:
            raise TradeRefused(words.RETIRED, value=cluster_id)
        if cluster.share is None:
            raise TradeRefused("The cluster has no shares yet.", value=cluster_id)
        return ClusterShare(self._platform.client, cluster.share)

    async def _simulate(self, step: Step, sender: Address) -> None:
        try:
            await self._platform.client.call(
                self.market.address, step.data, sender=sender, block=NEXT_BLOCK
            )
        except ContractReverted as refusal:
            raise TradeRefused(explain(refusal).sentence, value=sender) from refusal


async def near_market(
    offers: AsyncIterator[CoveredOffer], order: Order, quotes: Quotes
) -> AsyncIterator[CoveredOffer]:
    """Yield offers, and stop at the first that is over FAR_PERCENT worse than the market price.
    Without a market price, compare with the best offer. An order for a specific offer is exempt."""
    market = quotes.ask_usd6 if order.is_purchase else quotes.bid_usd6
    async for offer in offers:
        market = market or offer.terms.price_usd6
        if is_far(offer.terms.price_usd6, market, buys=order.is_purchase) and not order.offer_id:
            return
        yield offer


def is_far(price_usd6: int, market_usd6: int, *, buys: bool) -> bool:
    """Whether a price is so much worse than the market's that an order skips it."""
    worse_usd6 = price_usd6 - market_usd6 if buys else market_usd6 - price_usd6
    return 100 * worse_usd6 > words.FAR_PERCENT * market_usd6


def _too_few_shares(units: int, held: int) -> TradeRefused:
    text = f"The sale needs {share_count(units)}, but you can sell only {shares(held)}."
    return TradeRefused(text, value=units, limit=held)


def _check_draft(draft: OfferDraft) -> None:
    require_ranges(
        TradeRefused,
        ("number of shares", draft.shares, 1, UINT64_MAX, shares),
        ("price", draft.price_usd6, 1, UINT64_MAX, price),
        ("smallest trade", draft.min_shares, 0, draft.shares, shares),
        ("number of hours", draft.hours, 1, MAX_HOURS, str),
    )
