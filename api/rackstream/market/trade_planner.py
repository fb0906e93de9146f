"""Encodes the transactions that post, take and cancel offers, for commands and wallets alike."""

from __future__ import annotations

from dataclasses import dataclass, replace

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import (
    ZERO_ADDRESS,
    ClusterRegistry,
    ClusterShare,
    HolderDesk,
    Stablecoin,
)
from rackstream.chain.deployments import Deployment
from rackstream.chain.share_market import ShareMarket, ShareOffer, share_market_in
from rackstream.chain.views import ClusterStatus
from rackstream.errors import ContractReverted, NotFound, UnknownCluster
from rackstream.formatting import price, shares
from rackstream.market import trade_wording as words
from rackstream.market.plans import (
    DEFAULT_HOURS,
    MAX_HOURS,
    NEXT_BLOCK,
    TradePlan,
    TradeStep,
    find_offer,
    next_block_time,
    require_ranges,
)
from rackstream.market.share_offers import PostedShareOffer, ShareOfferReader, short_id
from rackstream.market.trade_check import TradeCheck, money_obstacle
from rackstream.market.trade_wording import TradeRefused, share_count
from rackstream.types import EPOCH_SECONDS, UINT32_MAX, UINT64_MAX, Address, ClusterId


@dataclass(frozen=True, slots=True)
class OfferDraft:
    """An offer as its maker asks for it. Quantities are in 10⁻⁶ shares."""

    cluster_id: int
    is_sale: bool
    shares: int
    price_usd6: int
    hours: int = DEFAULT_HOURS
    min_shares: int = 0
    taker: Address | None = None


class TradePlanner:
    """Sends nothing. Its methods raise TradeRefused, so that nothing is approved in vain.

    Raises NotFound if the deployment has no ShareMarket.
    """

    def __init__(
        self, client: ChainClient, deployment: Deployment, offers: ShareOfferReader | None = None
    ) -> None:
        market = share_market_in(client, deployment)
        if market is None:
            raise NotFound(
                f"Chain {deployment.chain_id} has no market for shares. `rackstream run deploy`"
                " adds it, signed by any account."
            )
        self.market: ShareMarket = market
        self._client = client
        self._deployment = deployment
        self._offers = offers or ShareOfferReader(client, deployment)
        self._coin = Stablecoin(client, deployment.stablecoin_address())

    async def post(self, maker: Address, draft: OfferDraft) -> TradePlan:
        """Post an offer that the maker's wallet covers now."""
        _check_draft(draft)
        share = await self._traded_share(draft.cluster_id)
        now, posted = await next_block_time(self._client), await self._posted()
        offer = ShareOffer(
            maker,
            draft.taker or ZERO_ADDRESS,
            ClusterId(draft.cluster_id),
            draft.is_sale,
            draft.shares,
            draft.min_shares,
            draft.price_usd6,
            now + draft.hours * EPOCH_SECONDS,
            len(posted) & UINT32_MAX,
        )
        if reason := await self._makers_obstacle(offer):
            raise TradeRefused(reason, value=draft.shares)
        action = self._step(self.market.encode_post(offer), words.describe_offer(offer))
        await self._simulate(action, maker)
        same = (
            f"You have already posted this as offer {short_id(one.id)}."
            for one in posted
            if not one.is_cancelled
            and now < one.terms.expires_at
            and replace(one.terms, expires_at=offer.expires_at, salt=offer.salt) == offer
        )
        approval = await self._approval(maker, offer, offer.shares, share, now)
        return TradePlan(action, approval, next(same, None))

    async def take(self, taker: Address, offer_id: str, units: int | None) -> TradePlan:
        """Trade `units` of an offer; if None, all that is left."""
        offer, now = await self._find(offer_id), await next_block_time(self._client)
        terms, units = offer.terms, offer.left if units is None else units
        share = await self._traded_share(terms.cluster_id)
        funds = await self._offers.makers_funds(terms, NEXT_BLOCK)
        done_before = await self._taken_before(offer, taker)
        check = TradeCheck(self._deployment, share, offer, taker, funds)
        try:
            await check.require_possible(units, now)
        except TradeRefused as refusal:
            # Somebody who repeats an interrupted trade must not conclude that it failed.
            text = f"{refusal.message} {done_before or ''}".strip()
            raise TradeRefused(text, value=units, limit=refusal.limit) from None
        action = self._step(
            self.market.encode_take(terms, units), words.describe_take(terms, units)
        )
        approval = await self._approval(taker, terms, units, share, now)
        if approval is None:
            await self._simulate(action, taker)
        return TradePlan(action, approval, done_before)

    async def cancel(self, maker: Address, offer_id: str) -> TradePlan:
        """Withdraw what is left of an offer."""
        offer = await self._find(offer_id)
        text = f"You cancel offer {short_id(offer.id)}, which has {share_count(offer.left)} left."
        action = self._step(self.market.encode_cancel(offer.terms), text)
        await self._simulate(action, maker)
        return TradePlan(action)

    async def _makers_obstacle(self, offer: ShareOffer) -> str | None:
        maker, cost = offer.maker, offer.quote_usd6(offer.shares)
        if not cost:
            return f"The price of {share_count(offer.shares)} comes to zero."
        if not offer.is_sale and cost > (held := await self._coin.balance_of(maker)):
            return f"The offer needs {price(cost)}, and the buyer has {price(held)}."
        if offer.reserved_for:
            transfer = (*offer.seller_and_buyer(offer.taker), offer.shares)
        else:
            # The other party is unknown. A transfer to oneself meets the rules for the maker alone.
            transfer = maker, maker, offer.shares if offer.is_sale else 0
        desk = HolderDesk(self._client, self._deployment.address_of("HolderDesk"))
        rule = await desk.read("whyNot", offer.cluster_id, *transfer, block=NEXT_BLOCK)
        other_party = "receiver" if offer.is_sale else "sender"
        if rule and (offer.reserved_for or other_party not in rule):
            return words.describe_rule(rule)
        return await money_obstacle(self._coin, maker)

    async def _approval(
        self, account: Address, offer: ShareOffer, units: int, share: ClusterShare, now: int
    ) -> TradeStep | None:
        """An account has one allowance for all its trades. It must also cover the open offers."""
        is_seller = offer.is_sale == (account == offer.maker)
        own = [
            one
            for one in await self._posted()
            if one.is_open(now) and (one.terms.maker, one.terms.is_sale) == (account, is_seller)
        ]
        if is_seller:
            offered = sum(one.left for one in own if one.terms.cluster_id == offer.cluster_id)
        else:
            offered = sum(one.terms.quote_usd6(one.left) for one in own)
        total = offered + (units if is_seller else offer.quote_usd6(units))
        token = share if is_seller else self._coin
        if await token.read("allowance", account, self.market.address) >= total:
            return None
        in_words = share_count if is_seller else price
        text = f"First allow the market to move {in_words(total)}"
        text += f", including {in_words(offered)} for your open offers." if offered else "."
        return TradeStep(token.address, token.encode("approve", self.market.address, total), text)

    async def _taken_before(self, offer: PostedShareOffer, taker: Address) -> str | None:
        parties = offer.terms.seller_and_buyer(taker)
        newest = (await self._client.block()).number
        taken = sum(
            one.shares
            for one in await self._offers.trades(offer.terms.cluster_id, newest)
            if one.offer_id == offer.id and (one.seller, one.buyer) == parties
        )
        return f"You have already traded {share_count(taken)} of this offer." if taken else None

    async def _find(self, text: str) -> PostedShareOffer:
        return find_offer(text, await self._posted(), TradeRefused)

    async def _posted(self) -> list[PostedShareOffer]:
        return await self._offers.posted((await self._client.block()).number)

    async def _traded_share(self, cluster_id: int) -> ClusterShare:
        registry = ClusterRegistry(self._client, self._deployment.address_of("ClusterRegistry"))
        if not 1 <= cluster_id <= await registry.cluster_count():
            raise UnknownCluster(cluster_id)
        cluster = await registry.cluster(cluster_id)
        if cluster.status is ClusterStatus.RETIRED:
            raise TradeRefused(words.RETIRED, value=cluster_id)
        if cluster.share is None:
            raise TradeRefused("The cluster has no shares yet.", value=cluster_id)
        return ClusterShare(self._client, cluster.share)

    def _step(self, data: bytes, text: str) -> TradeStep:
        return TradeStep(self.market.address, data, text)

    async def _simulate(self, step: TradeStep, sender: Address) -> None:
        try:
            await self._client.call(step.to, step.data, sender=sender, block=NEXT_BLOCK)
        except ContractReverted as refusal:
            raise TradeRefused(words.describe_revert(refusal), value=sender) from refusal


def _check_draft(draft: OfferDraft) -> None:
    require_ranges(
        TradeRefused,
        ("number of shares", draft.shares, 1, UINT64_MAX, shares),
        ("price", draft.price_usd6, 1, UINT64_MAX, price),
        ("smallest trade", draft.min_shares, 0, draft.shares, shares),
        ("number of hours", draft.hours, 1, MAX_HOURS, str),
    )
