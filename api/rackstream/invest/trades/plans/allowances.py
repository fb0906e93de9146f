"""Plans the approvals that trades need."""

from collections.abc import Callable, Sequence

from rackstream.chain.contracts import (
    ClusterShare,
    Stablecoin,
)
from rackstream.chain.plan import OutOfDate, Recheck, Step
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import price
from rackstream.domain.types import Address
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.messages import share_count
from rackstream.invest.trades.reader import (
    PostedShareOffer,
    ShareOfferReader,
)


class Allowances:
    """An account has one allowance per token, so each approval must also cover its open offers."""

    def __init__(self, platform: Platform, market: Address, offers: ShareOfferReader) -> None:
        self._platform = platform
        self._market = market
        self._offers = offers
        self._coin = platform.stablecoin

    async def for_trade(
        self, account: Address, offer: ShareOffer, units: int, share: ClusterShare, now: int
    ) -> Step | None:
        if offer.is_sale != (account == offer.maker):
            return await self.for_dollars(account, offer.quote_usd6(units))
        offered = await self._offered_units(account, offer.cluster_id, now)
        return await self._allow(account, share, units, offered, share_count)

    async def for_dollars(self, buyer: Address, cost_usd6: int) -> Step | None:
        """Build an approval, if needed, that covers both this cost and the buyer's open bids."""
        offered = await self._offered_usd6(buyer, await self._platform.now())
        return await self._allow(buyer, self._coin, cost_usd6, offered, price)

    def recheck(
        self, account: Address, trades: Sequence[tuple[ShareOffer, int]], approval: Step | None
    ) -> Recheck:
        """Build the check that the allowance will cover these trades and all open offers. An
        approval replaces the one before it, which a newer offer of the account may need."""
        first, _ = trades[0]
        sells = first.is_sale == (account == first.maker)

        async def recheck() -> None:
            now = await self._platform.now()
            token: ClusterShare | Stablecoin = self._coin
            if sells:
                token = await self._platform.share(first.cluster_id)
                offered = await self._offered_units(account, first.cluster_id, now)
                needed = sum(units for _, units in trades)
            else:
                offered = await self._offered_usd6(account, now)
                needed = sum(offer.quote_usd6(units) for offer, units in trades)
            if approval is None:
                allowed = await token.read("allowance", account, self._market)
            else:
                allowed = approval.approved_amount
            if allowed < offered + needed:
                raise OutOfDate(
                    "another of your trades or offers has left too little token allowance for this"
                    " one"
                )

        return recheck

    async def _offered_units(self, seller: Address, cluster_id: int, now: int) -> int:
        sales = await self._open_offers(seller, now, is_sale=True)
        return sum(sale.left for sale in sales if sale.terms.cluster_id == cluster_id)

    async def _offered_usd6(self, buyer: Address, now: int) -> int:
        bids = await self._open_offers(buyer, now, is_sale=False)
        return sum(bid.terms.quote_usd6(bid.left) for bid in bids)

    async def _open_offers(
        self, maker: Address, now: int, *, is_sale: bool
    ) -> list[PostedShareOffer]:
        book = await self._offers.history((await self._platform.client.block()).number)
        return [
            offer
            for offer in book.open_offers(now)
            if (offer.terms.maker, offer.terms.is_sale) == (maker, is_sale)
        ]

    async def _allow(
        self,
        account: Address,
        token: ClusterShare | Stablecoin,
        amount: int,
        offered: int,
        in_words: Callable[[int], str],
    ) -> Step | None:
        """Build an approval for `amount` plus `offered`, unless the allowance already covers both.
        `offered` is the allowance that the account's open offers need."""
        total = offered + amount
        if await token.read("allowance", account, self._market) >= total:
            return None
        text = f"First allow the market to move {in_words(total)}"
        text += f", including {in_words(offered)} for your open offers." if offered else "."
        return token.step("approve", self._market, total, text=text)
