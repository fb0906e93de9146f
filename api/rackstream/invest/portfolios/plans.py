"""Plans a purchase of shares in several clusters, from the open offers.

Each purchase has a tag. It is appended to each trade's calldata, where the contract ignores it. If
the same purchase is requested again, the planner finds the earlier trades by that tag, and plans
only the remaining ones. The tag is on chain, so this works from any machine, at any later time.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.explain import HOW_TO_APPLY
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, Summary
from rackstream.chain.views import Block
from rackstream.domain.formatting import (
    UNIT,
    at_least,
    cents_down,
    dollars,
    in_region,
    percent,
    price,
)
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.terms import Risk, prefixed, risks_in
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.offerings.delivery_risks import read_share_warnings
from rackstream.invest.notices.notice import Kind
from rackstream.invest.portfolios.allocation import (
    MIN_TRADE_USD6,
    ClusterSupply,
    Seller,
    allocate,
)
from rackstream.invest.portfolios.reader import PARALLEL, ClusterProfile, PortfolioReader
from rackstream.invest.trades.book_value import LARGE_PREMIUM_PERCENT, BookValue, loss_facts
from rackstream.invest.trades.messages import (
    OUT_OF_DATE,
    TradeRefused,
    describe_rule,
    share_count,
)
from rackstream.invest.trades.orders import Take, average_of, cost_of, units_of
from rackstream.invest.trades.plans.checks import money_obstacle, require_ranges
from rackstream.invest.trades.plans.other_offers import Deal
from rackstream.invest.trades.plans.planner import TradePlanner
from rackstream.invest.trades.reader import CoveredOffer, ShareTrade
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.income.reader import newest_block
from rackstream.own.shares.reader import transfer_refusal

MAX_USD6: Final = 10**9 * UNIT
MAX_PREMIUM_PERCENT: Final = 100_000
OFFERS_A_CLUSTER: Final = 10

_AVOIDED: Final = (Kind.DEFAULT, Kind.AUCTION, Kind.OBJECTION, Kind.FAILED_OFFERING)
"""A cluster with a notice of one of these kinds is skipped, because its book value is then a poor
guide to its return."""

_MIN_LIFE_SECONDS: Final = 600
"""Offers that expire sooner than this are skipped, since the buyer needs time to sign."""


@dataclass(frozen=True, slots=True)
class Purchase:
    """A request to spread `budget_usd6` across clusters. Invalid values raise TradeRefused."""

    buyer: Address
    budget_usd6: int
    cap_percent: int = 40
    premium_percent: int = LARGE_PREMIUM_PERCENT
    name: str = ""

    def __post_init__(self) -> None:
        require_ranges(
            TradeRefused,
            ("amount", self.budget_usd6, MIN_TRADE_USD6, MAX_USD6, price),
            ("cap for each operator", self.cap_percent, 1, 100, "{} %".format),
            ("premium", self.premium_percent, 0, MAX_PREMIUM_PERCENT, "{} %".format),
        )

    @property
    def cap_usd6(self) -> int:
        return self.budget_usd6 * self.cap_percent // 100

    @property
    def tag(self) -> bytes:
        text = f"rackstream portfolio buy {self.buyer.lower()} {self.budget_usd6} {self.name}"
        return keccak256(text.encode(errors="replace"))[:16]


@dataclass(frozen=True, slots=True)
class Proposal:
    """The remaining trades of a purchase. `skipped` has the reason for each cluster left out."""

    purchase: Purchase
    block: Block
    takes: Mapping[ClusterProfile, Sequence[Take]]
    earlier: Sequence[ShareTrade]
    skipped: Mapping[ClusterId, str]
    warnings: Sequence[str] = ()

    @property
    def risks(self) -> list[Risk]:
        return risks_in(self.warnings)

    @property
    def all_takes(self) -> list[Take]:
        return [take for takes in self.takes.values() for take in takes]

    @property
    def spent_usd6(self) -> int:
        return sum(trade.amount_usd6 for trade in self.earlier)

    @property
    def cost_usd6(self) -> int:
        return cost_of(self.all_takes)

    @property
    def unplaced_usd6(self) -> int:
        return max(self.purchase.budget_usd6 - self.spent_usd6 - self.cost_usd6, 0)

    @property
    def sufficient_cap_percent(self) -> int | None:
        """Return the cap per operator that would allow spending the whole budget. Return None if
        raising the cap would not help."""
        operators = {cluster.operators for cluster in self.takes}
        cap = -(-100 // len(operators)) if operators else 0
        return cap if cap > self.purchase.cap_percent else None

    @property
    def notes(self) -> list[str]:
        purchase = self.purchase
        notes = list(self.warnings)
        if self.earlier:
            notes.append(
                f"This purchase of {price(purchase.budget_usd6)} has already bought shares for"
                f" {at_least(self.spent_usd6)}. To buy as much again, give the new purchase a name."
            )
        if self.takes:
            notes.append(
                f"You pay {at_least(self.cost_usd6)}. No operator gets more than"
                f" {dollars(purchase.cap_usd6)} ({purchase.cap_percent} %) of this purchase."
                " Each trade is final, even if a later one fails."
            )
        if self.unplaced_usd6 >= MIN_TRADE_USD6:
            notes.append(
                f"{cents_down(self.unplaced_usd6)} stays in your wallet: the open offers, the"
                f" holding rules and the cap of {purchase.cap_percent} % for each operator allow no"
                " more."
            )
            if cap := self.sufficient_cap_percent:
                notes.append(f"So few operators sell that only a cap of {cap} % can spend it all.")
        return notes + [f"Cluster {key} is left out. {why}" for key, why in self.skipped.items()]


def _plan(
    steps: Sequence[Step],
    takes: Mapping[ClusterProfile, Sequence[Take]],
    terms: Sequence[str] = (),
    later: Sequence[str] = (),
) -> Plan:
    facts = []
    warnings = []
    loss_usd6 = 0
    for cluster, own in takes.items():
        book = BookValue(cluster.sheet)
        average_usd6 = average_of(units_of(own), cost_of(own))
        lot = f"{share_count(units_of(own))} at {price(average_usd6)}, book value {book.amount}"
        facts.append((f"Cluster {cluster.id}", lot))
        warnings += book.warnings(cluster.id, average_usd6, cost_of(own))
        loss_usd6 += book.loss_usd6((take.units, take.cost_usd6) for take in own)
    facts += loss_facts(loss_usd6)
    return Plan(
        steps,
        terms=[*terms, *warnings],
        later=later,
        invests_in=[cluster.id for cluster in takes],
        party="holders",
        summary=Summary("Buy", "shares across clusters", sum(map(cost_of, takes.values())), facts),
    )


class PurchasePlanner:
    """Plans purchases across several clusters. Raises NotFound if the deployment has no market."""

    def __init__(self, reader: PortfolioReader) -> None:
        self._reader = reader
        self._platform = platform = reader.platform
        self._trades = TradePlanner(platform, reader.offers)
        self._coin = platform.stablecoin

    async def propose(self, purchase: Purchase) -> Proposal:
        """Choose the trades at the newest block. The buyer does not need to have the money yet."""
        reading = await newest_block(self._platform)
        now = await self._platform.now()
        block = reading.block
        if reason := await money_obstacle(self._coin, purchase.buyer):
            raise TradeRefused(reason, value=purchase.buyer)
        earlier = await self._earlier(purchase, block)
        spent = Counter[ClusterProfile]()
        for cluster_id, trade in earlier:
            spent[await self._reader.profile(reading, cluster_id)] += trade.amount_usd6
        sales = defaultdict[ClusterId, list[CoveredOffer]](list)
        for offer in await self._reader.offers.book(block.number, now + _MIN_LIFE_SECONDS):
            terms = offer.terms
            is_available = offer.covered and terms.reserved_for in (None, purchase.buyer)
            if terms.is_sale and is_available and terms.maker != purchase.buyer:
                sales[terms.cluster_id].append(offer)
        found = await map_concurrently(
            lambda offers: self._supply(purchase, reading, offers), sales.values(), PARALLEL
        )
        supplies = [supply for supply in found if isinstance(supply, ClusterSupply)]
        takes = allocate(supplies, purchase.budget_usd6, purchase.cap_usd6, spent)
        skipped = {key: why for key, why in zip(sales, found, strict=True) if isinstance(why, str)}
        affected = defaultdict[str, list[str]](list)
        for cluster in takes:
            for text in await read_share_warnings(self._platform, cluster.id):
                affected[text].append(str(cluster.id))
        warnings = [
            prefixed(f"Cluster {' and '.join(ids)}. ", text) for text, ids in affected.items()
        ]
        return Proposal(
            purchase=purchase,
            block=block,
            takes=takes,
            earlier=[trade for _, trade in earlier],
            skipped=skipped,
            warnings=warnings,
        )

    async def plan(self, proposal: Proposal) -> Plan:
        """Plan the transactions of a proposal. Raises TradeRefused if the buyer cannot pay."""
        purchase = proposal.purchase
        if not proposal.takes:
            return Plan(note="\n".join(["Nothing is bought.", *proposal.notes]))
        terms = [
            f"Cluster {cluster.id}: {at_least(cost_of(takes))}"
            f" ({percent(cost_of(takes), purchase.budget_usd6)}), {cluster.gpu_model}"
            f"{in_region(cluster.region)}, operated by {' and '.join(cluster.operators)}."
            for cluster, takes in proposal.takes.items()
        ]
        steps = await self._trades.steps(purchase.buyer, proposal.all_takes, purchase.tag)
        plan = _plan(steps, proposal.takes, terms=[*terms, *proposal.notes])
        return await self._with_other_offers(plan, purchase.buyer, proposal.takes)

    async def resume(self, purchase: Purchase, shown: Mapping[bytes, int], made: int) -> Plan:
        """Plan the remaining trades of a proposal that a page showed, or raise TradeRefused.

        `shown` maps each offer id of the proposal to the shares to buy. `made` is the number of
        trades that this purchase had already made when the page showed the proposal.
        """
        client = self._platform.client
        if await client.nonce_of(purchase.buyer, "pending") > await client.nonce_of(purchase.buyer):
            raise TradeRefused("Your wallet has a pending transaction. Wait until it is confirmed.")
        block = await client.block()
        earlier = [trade for _, trade in await self._earlier(purchase, block)]
        done = {trade.offer_id for trade in earlier[made:]}
        left = {offer_id: units for offer_id, units in shown.items() if offer_id not in done}
        if not left:
            return Plan(note="All trades of this plan are made.")
        takes = await self._trades.still_open(left)
        total = cost_of(takes) + sum(trade.amount_usd6 for trade in earlier)
        is_purchase = takes[0].offer.terms.is_sale
        if not (is_purchase and done <= shown.keys() and total <= purchase.budget_usd6):
            raise TradeRefused(OUT_OF_DATE)
        steps = await self._trades.steps(purchase.buyer, takes, purchase.tag)
        reading = await newest_block(self._platform)
        by_cluster = defaultdict[ClusterProfile, list[Take]](list)
        for take in takes:
            cluster = await self._reader.profile(reading, take.offer.terms.cluster_id)
            by_cluster[cluster].append(take)
        later = ["You sign each trade in turn."] if len(takes) > 1 else []
        plan = _plan(steps, by_cluster, later=later)
        return await self._with_other_offers(plan, purchase.buyer, by_cluster)

    async def _with_other_offers(
        self, plan: Plan, buyer: Address, takes: Mapping[ClusterProfile, Sequence[Take]]
    ) -> Plan:
        for own in takes.values():
            plan = await self._trades.with_other_offers(plan, Deal.of(buyer, own))
        return plan

    async def _earlier(
        self, purchase: Purchase, block: Block
    ) -> list[tuple[ClusterId, ShareTrade]]:
        """Find the trades already made for this purchase, oldest first."""
        offers = self._reader.offers
        buyer = purchase.buyer
        traded = await offers.trades_of(await offers.history(block.number), buyer)
        bought = [(cluster_id, trade) for cluster_id, trade in traded if trade.buyer == buyer]

        async def is_tagged(trade: ShareTrade) -> bool:
            calldata = await self._platform.client.calldata(trade.tx_hash, trade.block_number)
            # Search the whole input, since a Safe wraps the call.
            return purchase.tag in calldata

        tagged = await map_concurrently(is_tagged, [trade for _, trade in bought], PARALLEL)
        return [found for found, is_ours in zip(bought, tagged, strict=True) if is_ours]

    async def _supply(
        self, purchase: Purchase, reading: BlockReader, sales: Sequence[CoveredOffer]
    ) -> ClusterSupply | str:
        """Collect the cheapest offers that the buyer can take in a cluster. If the cluster must be
        skipped, return the reason instead."""
        platform = self._platform
        buyer = purchase.buyer
        identity = self._platform.identity
        cluster = await self._reader.profile(reading, sales[0].terms.cluster_id)
        for notice in await self._reader.accounts.notices.read(reading, cluster.id):
            if notice.kind in _AVOIDED:
                return notice.text
        share = (await platform.share(cluster.id)).address
        min_holding, max_holding, max_holders, *_ = await identity.read("limitsOf", share)
        held = await identity.read("investorHolding", share, buyer)
        if not held and 0 < max_holders <= await identity.read("holdersOf", share):
            return "It has as many holders as it may have."
        own = await identity.attestation_of(buyer)
        if own is None:
            raise TradeRefused(f"This wallet is not admitted. {HOW_TO_APPLY}", value=buyer)
        sellers = dict[Address, Seller]()
        offers = list[CoveredOffer]()
        reasons = list[str]()
        supply = ClusterSupply(
            cluster=cluster,
            offers=offers,
            sellers=sellers,
            held=held,
            min_holding=min_holding,
            max_holding=max_holding,
        )
        highest = cluster.book_usd6 * (100 + purchase.premium_percent) // 100
        for offer in sorted(sales, key=lambda offer: offer.terms.price_usd6):
            terms = offer.terms
            if len(offers) == OFFERS_A_CLUSTER or terms.price_usd6 > highest:
                reasons.append(
                    f"Its price of {price(terms.price_usd6)} is more than"
                    f" {purchase.premium_percent} % above the book value of"
                    f" {price(cluster.book_usd6)}."
                )
                break
            if terms.maker not in sellers:
                sellers[terms.maker] = await self._seller(offer, share)
            alone = replace(supply, offers=[offer]).fill(purchase.cap_usd6)
            if sellers[terms.maker].investor == own.investor_id:
                reasons.append("The offer is from another of your wallets.")
            elif not alone:
                reasons.append(
                    "None of its offers fits both its holding limits and your cap per operator."
                )
            elif rule := await transfer_refusal(
                platform, cluster.id, terms.maker, buyer, alone[0].units
            ):
                reasons.append(describe_rule(rule))
            elif reason := await money_obstacle(self._coin, terms.maker):
                reasons.append(reason)
            else:
                offers.append(offer)
        return supply if offers else reasons[0]

    async def _seller(self, offer: CoveredOffer, share: Address) -> Seller:
        identity = self._platform.identity
        maker = offer.terms.maker
        known = await identity.attestation_of(maker)
        return Seller(
            await self._reader.offers.makers_funds(offer.terms, NEXT_BLOCK),
            await identity.read("investorHolding", share, maker),
            known.investor_id if known else maker.encode(),
        )
