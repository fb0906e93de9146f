"""Reads offers of shares and their trades from the ShareMarket's events."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import record_of
from rackstream.chain.contracts import ZERO_ADDRESS, At, ClusterShare, DecodedEvent
from rackstream.chain.followed_events import FollowedBook, FollowedEvents, Groups
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.formatting import UNIT
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.trades.collateral import CollateralReader, CollateralSale
from rackstream.invest.trades.contract import ShareMarket, ShareOffer
from rackstream.invest.trades.lapsed_offers import read_lapsed
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.shares.contract import HoldingRefusal

ID_DIGITS: Final = 20
"""Users name an offer by this many hex digits of its id. With fewer, an attacker could craft
another offer whose id begins with the same digits."""

REAL_USD6: Final = 1_000 * UNIT
"""The minimum value of the offers or the trade behind a market price. It keeps small offers and
trades from moving the price."""

_MAX_SMALLEST_USD6: Final = 10 * REAL_USD6
"""An offer whose minimum trade exceeds this sets no price, since hardly anybody can take it."""

_PARALLEL: Final = 32

_Side = tuple[Address, ClusterId, bool]


def short_id(offer_id: bytes) -> str:
    return to_hex(offer_id)[: 2 + ID_DIGITS]


@dataclass(frozen=True, slots=True)
class PostedShareOffer:
    """An offer, and the number of its shares that remain."""

    id: bytes
    terms: ShareOffer
    left: int
    is_cancelled: bool = False
    is_lapsed: bool = False

    @property
    def is_withdrawn(self) -> bool:
        """Whether its maker has cancelled the offer, or an auction has ended it."""
        return self.is_cancelled or self.is_lapsed

    def is_open(self, now: int) -> bool:
        return self.left > 0 and not self.is_withdrawn and now < self.terms.expires_at


@dataclass(frozen=True, slots=True)
class CoveredOffer:
    """An open offer. `left` shares remain, and its maker has funds for `covered` of them.

    It `is_overlapping` if the maker's offers on this side of the cluster's market rest on the same
    shares or dollars, so that they cannot all be taken.
    """

    id: bytes
    terms: ShareOffer
    left: int
    covered: int
    is_overlapping: bool = False

    @property
    def covered_funds(self) -> int:
        """The shares, or the dollars of a buy offer, that the covered part needs."""
        return self.covered if self.terms.is_sale else self.terms.quote_usd6(self.covered)


@dataclass(frozen=True, slots=True)
class ShareTrade:
    """A trade. `number` is its position among its cluster's trades, counting from 1."""

    number: int
    offer_id: bytes
    seller: Address
    buyer: Address
    shares: int
    price_usd6: int
    amount_usd6: int
    time: int
    tx_hash: bytes
    block_number: int


@dataclass(frozen=True, slots=True)
class Quotes:
    """A cluster's market prices, and its best funded public offers to sell and to buy.

    Attributes:
        ask_usd6, bid_usd6: The price per share of the last offer needed to buy (ask) or sell (bid)
            shares worth REAL_USD6, taking the best offers first.
        last_usd6, last_at: The price and the time of the last trade worth at least REAL_USD6.
            The price can be manipulated.
    """

    ask: CoveredOffer | None
    bid: CoveredOffer | None
    ask_usd6: int | None
    bid_usd6: int | None
    last_usd6: int | None
    last_at: int | None


@dataclass(frozen=True, slots=True)
class TradeBook:
    """All offers (oldest first) and trades, with indexes.

    For each cluster, the indexes hold the offers that may be open, the trades, and the last trade
    worth at least REAL_USD6. For each account, they hold its trades, and the clusters whose shares
    it has offered to buy. `lapsed` has the standing offers that an auction has ended.
    """

    offers: dict[bytes, PostedShareOffer] = field(default_factory=dict)
    standing: Groups[int, bytes, PostedShareOffer] = field(default_factory=Groups)
    trades: Groups[int, int, DecodedEvent] = field(default_factory=Groups)
    last_real: dict[int, int] = field(default_factory=dict)
    parties: Groups[Address, tuple[ClusterId, int], None] = field(default_factory=Groups)
    bidders: Groups[Address, ClusterId, None] = field(default_factory=Groups)
    lapsed: Sequence[PostedShareOffer] = ()

    def open_offers(self, now: int, cluster_id: int | None = None) -> list[PostedShareOffer]:
        clusters = self.standing.names() if cluster_id is None else [cluster_id]
        offers = (offer for cluster in clusters for offer in self.standing.of(cluster).values())
        return [offer for offer in offers if offer.is_open(now)]

    def offered_clusters(self, now: int) -> list[int]:
        return sorted(
            cluster_id
            for cluster_id in self.standing.names()
            if any(offer.is_open(now) for offer in self.standing.of(cluster_id).values())
        )

    def after(self, events: Iterable[DecodedEvent], now: int) -> TradeBook:
        """A new book with these events applied. The last event happened at the second `now`."""
        book = TradeBook(
            offers=dict(self.offers),
            standing=Groups(self.standing),
            trades=Groups(self.trades),
            last_real=dict(self.last_real),
            parties=Groups(self.parties),
            bidders=Groups(self.bidders),
        )
        for cluster_id in {book._apply(event) for event in events}:
            standing = book.standing.edit(cluster_id)
            for offer in [offer for offer in standing.values() if not offer.is_open(now)]:
                del standing[offer.id]
        return book

    def with_lapsed(self, offer_ids: Sequence[bytes]) -> TradeBook:
        if not offer_ids:
            return self
        lapsed = [replace(self.offers[key], is_lapsed=True) for key in offer_ids]
        book = replace(
            self, offers=dict(self.offers), standing=Groups(self.standing), lapsed=lapsed
        )
        for offer in lapsed:
            book.offers[offer.id] = book.standing.edit(offer.terms.cluster_id)[offer.id] = offer
        return book

    def _apply(self, event: DecodedEvent) -> int:
        """Apply an event, and return the id of the cluster that it concerns."""
        offer_id = event.fields["offerId"]
        if event.name == "OfferPosted":
            terms = ShareOffer(*event.fields["offer"])
            offer = PostedShareOffer(offer_id, terms, terms.shares)
            if not terms.is_sale:
                self.bidders.edit(terms.maker)[terms.cluster_id] = None
        elif event.name == "Traded":
            offer = replace(self.offers[offer_id], left=event.fields["sharesLeft"])
            cluster_id = offer.terms.cluster_id
            number = len(self.trades.of(cluster_id)) + 1
            self.trades.edit(cluster_id)[number] = event
            if event.fields["amountUsd6"] >= REAL_USD6:
                self.last_real[cluster_id] = number
            for party in (event.fields["seller"], event.fields["buyer"]):
                self.parties.edit(party)[cluster_id, number] = None
        else:
            offer = replace(self.offers[offer_id], is_cancelled=True)
        self.offers[offer_id] = self.standing.edit(offer.terms.cluster_id)[offer_id] = offer
        return offer.terms.cluster_id


class ShareOfferReader:
    """Reads share offers and trades. Finds none if the platform has no ShareMarket contract."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self.collateral = CollateralReader(platform)
        self._events: FollowedEvents | None = None
        self._books: FollowedBook[TradeBook] | None = None
        if market := platform.find(ShareMarket):
            names = ["OfferPosted", "OfferCancelled", "Traded"]
            self._events = FollowedEvents(market, names, platform.block_of(market.ABI))
            self._books = FollowedBook(self._events, TradeBook(), self._after)

    async def _after(self, book: TradeBook, events: Sequence[DecodedEvent]) -> TradeBook:
        return book.after(events, await self._time_of(events[-1]))

    async def _time_of(self, event: DecodedEvent) -> int:
        assert self._events is not None, "the event is from there"
        return await self._events.time_of(event)

    async def book(self, block: int, now: int, cluster_id: int | None = None) -> list[CoveredOffer]:
        """List the offers open at time `now`, with how much of each its maker can fund."""
        return await self.covered((await self.history(block)).open_offers(now, cluster_id), block)

    async def history(self, block: int) -> TradeBook:
        if self._books is None:
            return TradeBook()
        book = await self._books.at(block)
        market = self._platform.get(ShareMarket)
        return book.with_lapsed(await read_lapsed(self._platform, market, book.standing, block))

    async def best_offers(
        self,
        offers: Iterable[PostedShareOffer],
        block: At,
        *,
        is_sale: bool,
        taker: Address | None = None,
    ) -> AsyncIterator[CoveredOffer]:
        """Yield the sell or buy offers that `taker` (default: anyone) can take, best price first. A
        maker's balance is read only when needed. It funds that maker's best offers first."""
        side = [
            offer
            for offer in offers
            if offer.terms.is_sale == is_sale
            and offer.terms.maker != taker
            and offer.terms.reserved_for in (None, taker)
        ]
        funds: dict[Address, int] = {}
        for offer in sorted(side, key=lambda offer: offer.terms.price_usd6, reverse=not is_sale):
            terms = offer.terms
            if terms.maker not in funds:
                funds[terms.maker] = await self.makers_funds(terms, block)
            if covered := covered_shares(offer, funds[terms.maker]):
                found = CoveredOffer(offer.id, terms, offer.left, covered)
                funds[terms.maker] -= found.covered_funds
                yield found

    async def quotes(
        self, book: TradeBook, cluster_id: int, now: int, block: At, taker: Address | None = None
    ) -> Quotes:
        """Read the prices of the offers that `taker` (default: anyone) can take."""
        offers = book.open_offers(now, cluster_id)

        async def quote(is_sale: bool) -> tuple[CoveredOffer | None, int | None]:
            best = None
            depth = 0
            async for offer in self.best_offers(offers, block, is_sale=is_sale, taker=taker):
                best = best or offer
                if await self._sets_prices(offer, block):
                    depth += offer.terms.quote_usd6(offer.covered)
                if depth >= REAL_USD6:
                    return best, offer.terms.price_usd6
            return best, None

        (ask, ask_usd6), (bid, bid_usd6) = await asyncio.gather(quote(True), quote(False))
        last = book.trades.of(cluster_id).get(book.last_real.get(cluster_id, 0))
        last_usd6 = last.fields["priceUsd6PerShare"] if last else None
        last_at = await self._time_of(last) if last else None
        return Quotes(
            ask=ask,
            bid=bid,
            ask_usd6=ask_usd6,
            bid_usd6=bid_usd6,
            last_usd6=last_usd6,
            last_at=last_at,
        )

    async def _sets_prices(self, offer: CoveredOffer, block: At) -> bool:
        """Whether the offer's minimum trade is small enough to count towards market prices."""
        platform = self._platform
        terms = offer.terms
        if not (smallest := min(terms.min_shares, offer.left)):
            return True
        share = (await platform.registry.cluster(terms.cluster_id, block=block)).share
        limit = (await platform.identity.read("limitsOf", share, block=block)).maxHolding
        return terms.quote_usd6(smallest) <= _MAX_SMALLEST_USD6 and not 0 < limit < smallest

    async def covered(self, offers: Sequence[PostedShareOffer], block: At) -> list[CoveredOffer]:
        """Compute how much of each offer its maker can fund, and sort the offers by cluster.

        Within a cluster, sell offers come before buy offers. On each side, funded offers come
        first. Further ties go to public offers over reserved ones, and then to the best price.
        """
        # Each maker's funds are read once, however many offers it has.
        sides = {_side(offer.terms): offer.terms for offer in offers}
        found = await map_concurrently(
            lambda terms: self.makers_funds(terms, block), sides.values(), _PARALLEL
        )
        funds = dict(zip(sides, found, strict=True))
        book = [
            CoveredOffer(
                offer.id, offer.terms, offer.left, covered_shares(offer, funds[_side(offer.terms)])
            )
            for offer in offers
        ]
        return sorted(_mark_overlaps(book, funds), key=_rank)

    async def makers_funds(self, offer: ShareOffer, block: At) -> int:
        """How many shares (or dollars, for a buy offer) the market can transfer from the maker."""
        platform = self._platform
        maker = offer.maker
        cluster = await platform.registry.cluster(offer.cluster_id, block=block)
        if cluster.share is None or cluster.status is ClusterStatus.RETIRED:
            return 0
        share = ClusterShare(platform.client, cluster.share)
        # Check only the maker's rules: a seller's lock-up, a buyer's admission and country.
        token = share if offer.is_sale else platform.stablecoin
        if offer.is_sale:
            balance = "availableBalanceOf"
            parties = (maker, ZERO_ADDRESS)
        else:
            balance = "balanceOf"
            parties = (ZERO_ADDRESS, maker)
        held, approved, (refusal, _), can_send = await asyncio.gather(
            token.read(balance, maker, block=block),
            token.read(
                "allowance", maker, platform.deployment.address_of(ShareMarket.ABI), block=block
            ),
            platform.identity.read_all("refusalOf", share.address, *parties, 0, 0, 0, block=block),
            # A recovered wallet stays admitted. Only its share refuses it.
            share.read("canSend", maker, block=block),
        )
        return int(min(held, approved)) if can_send and refusal == HoldingRefusal.NONE else 0

    async def trades(
        self, cluster_id: int, block: int, limit: int | None = None
    ) -> list[ShareTrade]:
        return await self.trades_in(await self.history(block), cluster_id, limit, None)

    async def trades_in(
        self, book: TradeBook, cluster_id: int, limit: int | None, before: int | None
    ) -> list[ShareTrade]:
        """List up to `limit` of a cluster's trades with a number below `before`, newest first."""
        count = len(book.trades.of(cluster_id))
        newest = count if before is None else min(count, before - 1)
        numbers = range(newest, 0, -1)[:limit]
        return [await self._trade_in(book, cluster_id, number) for number in numbers]

    async def _trade_in(self, book: TradeBook, cluster_id: int, number: int) -> ShareTrade:
        event = book.trades.of(cluster_id)[number]
        return _trade(number, event, await self._time_of(event))

    async def trades_of(
        self, book: TradeBook, account: Address
    ) -> list[tuple[ClusterId, ShareTrade]]:
        """List an account's purchases and sales with their clusters, oldest first."""
        return [
            (cluster_id, await self._trade_in(book, cluster_id, number))
            for cluster_id, number in book.parties.of(account)
        ]

    async def last_real_trade(self, cluster_id: int, block: int) -> ShareTrade | None:
        """Find the cluster's newest trade that was large enough to set a price (REAL_USD6)."""
        book = await self.history(block)
        before = book.last_real.get(cluster_id, 0) + 1
        return next(iter(await self.trades_in(book, cluster_id, 1, before)), None)


def covered_shares(offer: PostedShareOffer, funds: int) -> int:
    """The shares that the maker's `funds` cover; 0 if that is less than the smallest trade."""
    terms = offer.terms
    max_units = min(offer.left, funds if terms.is_sale else terms.shares_for(funds))
    return max_units if funds and max_units >= min(terms.min_shares, offer.left) else 0


def _mark_overlaps(
    offers: Sequence[CoveredOffer], funds: Mapping[_Side, int]
) -> list[CoveredOffer]:
    needed = Counter[_Side]()
    for offer in offers:
        needed[_side(offer.terms)] += offer.covered_funds
    short = {side for side in needed if needed[side] > funds[side]}
    return [
        replace(offer, is_overlapping=offer.covered > 0 and _side(offer.terms) in short)
        for offer in offers
    ]


def _side(terms: ShareOffer) -> _Side:
    return terms.maker, terms.cluster_id, terms.is_sale


def _rank(offer: CoveredOffer) -> tuple[int, ...]:
    terms = offer.terms
    price = terms.price_usd6 if terms.is_sale else -terms.price_usd6
    is_reserved = terms.reserved_for is not None
    return terms.cluster_id, not terms.is_sale, not offer.covered, is_reserved, price


def _trade(number: int, event: DecodedEvent, time: int) -> ShareTrade:
    price = event.fields["priceUsd6PerShare"]
    return record_of(
        ShareTrade,
        event.fields,
        number=number,
        price_usd6=price,
        time=time,
        tx_hash=event.log.tx_hash,
        block_number=event.log.block_number,
    )


class TradeCache:
    """Caches share offers and trades by block, for the pages and the REST API."""

    def __init__(self, platform: Platform) -> None:
        self.reader = ShareOfferReader(platform)

    @cached()
    async def offers(self, block: Block, cluster_id: int) -> list[CoveredOffer]:
        """List a cluster's open offers, with how much of each its maker can fund."""
        offers = (await self.book(block)).open_offers(block.time, cluster_id)
        return await self.reader.covered(offers, block.number)

    async def offers_by(self, block: Block, maker: Address) -> list[CoveredOffer]:
        offers = (await self.book(block)).open_offers(block.time)
        own = [offer for offer in offers if offer.terms.maker == maker]
        return await self.reader.covered(own, block.number)

    @cached()
    async def collateral(self, block: Block, cluster_id: int) -> list[CollateralSale]:
        """List a cluster's collateral for sale, the cheapest first."""
        return await self.reader.collateral.for_sale(block, cluster_id)

    @cached()
    async def quotes(self, block: Block, cluster_id: int, taker: Address | None = None) -> Quotes:
        return await self.reader.quotes(
            await self.book(block), cluster_id, block.time, block.number, taker
        )

    async def best_offers(
        self, block: Block, cluster_id: int, *, is_sale: bool, taker: Address | None = None
    ) -> AsyncIterator[CoveredOffer]:
        """List the sell or buy offers open to `taker` (default: anyone), best first."""
        offers = (await self.book(block)).open_offers(block.time, cluster_id)
        return self.reader.best_offers(offers, block.number, is_sale=is_sale, taker=taker)

    async def trades(
        self, block: Block, cluster_id: int, limit: int, before: int | None = None
    ) -> list[ShareTrade]:
        return await self.reader.trades_in(await self.book(block), cluster_id, limit, before)

    @cached(BLOCKS_KEPT)
    async def book(self, block: Block) -> TradeBook:
        return await self.reader.history(block.number)
