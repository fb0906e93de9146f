"""Plans a private offer to each investor of a list, for the shares that it has not bought yet.

1. Compare the list with the seller's private offers, past and open.
2. Check every row that needs an offer, and refuse the whole list if one cannot buy.
3. Cancel the open offers that no longer agree with the list.
4. Plan again, because an investor can buy until its offer is cancelled. Then post the new offers.
"""

from collections.abc import Sequence
from dataclasses import astuple, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.batches import read_each
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, rechecked
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import abridged, counted, price, share_count, shares, utc
from rackstream.domain.types import UINT64_MAX, ClusterId
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.trades import messages as words
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.list_sales import Allocation, ListSale, describe_progress
from rackstream.invest.trades.messages import TradeRefused
from rackstream.invest.trades.plans.allowances import Allowances
from rackstream.invest.trades.plans.checks import money_obstacle, require_ranges
from rackstream.invest.trades.plans.other_offers import Deal, with_other_offers
from rackstream.invest.trades.plans.planner import TradePlanner
from rackstream.invest.trades.plans.price_guard import with_price_guard
from rackstream.invest.trades.reader import PostedShareOffer, ShareOfferReader, short_id
from rackstream.kit.review import Proceeds
from rackstream.own.shares.issuing import beyond_max_holders
from rackstream.own.shares.reader import transfer_refusal
from rackstream.own.shares.wallet_lists import BadRows

MAX_INVESTORS: Final = 1_000
"""Each offer is a transaction of its own."""

_STEP_GAS: Final = 120_000
_PARALLEL: Final = 16
_HOW_TO_ADMIT: Final = "A KYC provider admits a list with `rackstream investor admit --csv FILE`."


class ListPlanner:
    def __init__(self, platform: Platform, sale: ListSale) -> None:
        require_ranges(
            TradeRefused,
            ("number of investors", len(sale.units), 1, MAX_INVESTORS, "{:,}".format),
            ("price", sale.price_usd6, 1, UINT64_MAX, price),
        )
        self._platform = platform
        self._sale = sale
        self._offers = ShareOfferReader(platform)
        self._trades = TradePlanner(platform, self._offers)
        self._allowances = Allowances(platform, self._trades.market.address, self._offers)

    async def allocations(self) -> list[Allocation]:
        return self._sale.allocations(await self._trades.book(), await self._platform.now())

    @rechecked
    async def plan(self) -> Plan:
        """Raises TableRefused for rows that cannot buy, and TradeRefused for the seller."""
        sale = self._sale
        allocations = await self.allocations()
        new = [row for row in allocations if row.unpaid and not row.right_offer(sale.price_usd6)]
        outdated = [
            offer
            for row in allocations
            for offer in row.open_offers
            if offer is not row.right_offer(sale.price_usd6)
        ]
        unlisted = sale.unlisted(await self._trades.book(), await self._platform.now())
        await self._require_no_replaced_wallet(new, unlisted)
        await self._require_buyers(allocations, new)
        posts = [self._post(row) for row in new]
        if outdated:
            later = [step.text for step in posts]
            plan = Plan([self._cancel(offer) for offer in outdated], later=later)
        else:
            plan = Plan.of(await self._approval(allocations, new), *posts)
        if not plan.steps:
            return replace(plan, note=_describe_open(unlisted))
        plan = replace(plan, terms=[describe_progress(allocations)])
        return await self._reviewed(plan, allocations, new) if new else plan

    def _offer(self, row: Allocation, units: int) -> ShareOffer:
        sale = self._sale
        return ShareOffer(
            maker=sale.seller,
            taker=row.wallet,
            cluster_id=ClusterId(sale.cluster_id),
            is_sale=True,
            shares=units,
            min_shares=0,
            price_usd6=sale.price_usd6,
            expires_at=sale.expires_at,
            salt=len(row.offers),
        )

    def _post(self, row: Allocation) -> Step:
        offer = self._offer(row, row.unpaid)
        cost = price(offer.quote_usd6(row.unpaid))
        text = f"Offer {share_count(row.unpaid)} for {cost} to {row.wallet}."
        step = self._trades.market.step("post", astuple(offer), text=text)
        return replace(step, gas=_STEP_GAS, skip_on="OfferBook_AlreadyPosted")

    def _cancel(self, offer: PostedShareOffer) -> Step:
        text = (
            f"Cancel offer {short_id(offer.id)}, to {words.describe_remainder(offer)} to"
            f" {offer.terms.taker}."
        )
        step = self._trades.market.step("cancel", astuple(offer.terms), text=text)
        return replace(step, gas=_STEP_GAS, skip_on="OfferBook_NotOpen")

    async def _approval(
        self, allocations: Sequence[Allocation], new: Sequence[Allocation]
    ) -> Step | None:
        """Cover the offers that stay open too, in case their allowance was taken back."""
        if not any(row.unpaid for row in allocations):
            return None
        units = sum(row.unpaid for row in new)
        offer = self._offer(allocations[0], units)
        share = await self._platform.share(offer.cluster_id)
        now = await self._platform.now()
        return await self._allowances.for_trade(offer.maker, offer, units, share, now)

    async def _require_no_replaced_wallet(
        self, new: Sequence[Allocation], unlisted: Sequence[Allocation]
    ) -> None:
        """An investor whose row has got another wallet could otherwise buy its shares twice."""
        if not new or not unlisted:
            return
        wallets = [row.wallet for row in (*new, *unlisted)]
        known = await read_each(
            self._platform.identity, "attestationOf", of=wallets, block="latest"
        )
        rows = {known[row.wallet].investorId: row for row in new}
        bad = BadRows()
        for old in unlisted:
            investor = known[old.wallet].investorId
            if any(investor) and investor in rows:
                bad.refuse(rows[investor].row, _describe_replaced(old))
        bad.require_none()

    async def _require_buyers(
        self, allocations: Sequence[Allocation], new: Sequence[Allocation]
    ) -> None:
        bad = BadRows()
        for row in allocations:
            if row.bought > row.units:
                bad.refuse(
                    row.row,
                    f"{row.wallet} has already bought {share_count(row.bought)} from you, more than"
                    f" its allocation of {shares(row.units)}. Give its new total, including these",
                )
        share = await self._platform.share(self._sale.cluster_id)
        await self._require_shares(share, sum(row.unpaid for row in allocations))
        if new:
            seller = self._sale.seller
            if reason := await money_obstacle(self._platform.stablecoin, seller):
                raise TradeRefused(reason, value=seller)
            refusals = await map_concurrently(self._refusal, new, _PARALLEL)
            for row, refusal in zip(new, refusals, strict=True):
                if refusal:
                    bad.refuse(row.row, refusal)
            bad.require_none()
            await self._require_places(share, [row for row in allocations if row.unpaid])
        bad.require_none()

    async def _require_shares(self, share: ClusterShare, units: int) -> None:
        """Offers lock no shares, so the seller may have sold those of its open offers since."""
        seller = self._sale.seller
        if units > (held := await share.read("availableBalanceOf", seller, block=NEXT_BLOCK)):
            raise TradeRefused(
                f"The list has {share_count(units)} that are not paid for, but {seller} can sell"
                f" only {shares(held)}.",
                value=units,
                limit=held,
            )

    async def _refusal(self, row: Allocation) -> str | None:
        sale = self._sale
        if row.wallet == sale.seller:
            return "this is the seller’s own wallet. Remove the row"
        transfer = sale.cluster_id, sale.seller, row.wallet, row.unpaid
        if rule := await transfer_refusal(self._platform, *transfer):
            return words.describe_rule(rule, if_not_admitted=_HOW_TO_ADMIT)
        return await money_obstacle(self._platform.stablecoin, row.wallet)

    async def _require_places(self, share: ClusterShare, unpaid: Sequence[Allocation]) -> None:
        """Each buyer may fit below the limit on holders, although all of them together do not."""
        wallets = [row.wallet for row in unpaid]
        known = await read_each(
            self._platform.identity, "attestationOf", of=wallets, block="latest"
        )
        investors = {wallet: known[wallet].investorId for wallet in wallets}
        bad = BadRows()
        for wallet, reason in (await beyond_max_holders(self._platform, share, investors)).items():
            bad.refuse(self._sale.rows[wallet], reason)
        bad.require_none()

    async def _reviewed(
        self, plan: Plan, allocations: Sequence[Allocation], new: Sequence[Allocation]
    ) -> Plan:
        """Review the new offers as one offer of all their shares."""
        sale = self._sale
        units = sum(row.unpaid for row in new)
        whole = self._offer(new[0], units)
        facts = [
            ("If all pay", f"{share_count(units)} at {price(sale.price_usd6)}"),
            ("Open until", utc(sale.expires_at)),
            ("Only for", f"{counted(len(new), 'investor')} of the list"),
        ]
        usd6 = sum(whole.quote_usd6(row.unpaid) for row in new)
        book = await self._trades.book()
        now = await self._platform.now()
        quotes = await self._offers.quotes(book, sale.cluster_id, now, NEXT_BLOCK)
        plan = replace(
            plan,
            terms=[*plan.terms, *words.warn_maker(whole, quotes)],
            invests_in=[sale.cluster_id],
            summary=Proceeds("Offer", "to sell shares of", usd6, facts, sale.cluster_id),
        )
        deal = Deal.at(whole, sale.seller, units)
        plan = await with_other_offers(
            plan,
            deal,
            self._offers,
            await self._platform.client.block(),
            left_out={offer.id for row in allocations for offer in row.open_offers},
        )
        notices = NoticeReader(self._platform)
        return await with_price_guard(
            plan, deal, self._platform, offers=self._offers, notices=notices
        )


def _describe_replaced(old: Allocation) -> str:
    state = f"has bought {share_count(old.bought)}" if old.bought else "has an open offer"
    return (
        f"this investor’s other wallet {old.wallet} {state} from you, but is not in the list. Add"
        f" it with the number {shares(old.bought)}, and give this row only the shares that the"
        " investor is still to buy"
    )


def _describe_open(unlisted: Sequence[Allocation]) -> str | None:
    wallets = [row.wallet for row in unlisted if row.open_offers]
    if not wallets:
        return None
    return (
        f"Wallets that are not in the list still have open offers: {', '.join(abridged(wallets))}."
        " To withdraw one, list its wallet with the shares that it has bought, or with 0."
    )
