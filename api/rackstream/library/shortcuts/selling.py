"""Sells a cluster on a local chain, through the real contracts.

1. The holders vote for the sale. If the price does not cover the debt, a lender enforces a default.
2. While the floor is above the price, the auction fails, and step 1 opens one with a lower floor.
3. The buyer's bid wins the auction, which pays the lenders, the operator and the holders.
4. The last hour is reported, the reserve is distributed, and the income finishes streaming.

A cluster without an offering has no auction: its issuer retires it, and the buyer pays operator and
holders. Each stage reads the chain first, so the same call continues after an interruption.
"""

import hashlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Final

from rackstream.chain import roles
from rackstream.chain.contracts import CapitalProceeds
from rackstream.chain.contracts.prepayments import read_prepaid, release_steps
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus, ProceedsKind
from rackstream.domain.errors import Conflict, Malformed
from rackstream.domain.formatting import price
from rackstream.domain.types import Address
from rackstream.finance.auctions import plans as auctions
from rackstream.finance.auctions.reader import Sale, Stage, read_sale
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.plans import consents
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.reader.vehicles import PriceDivision
from rackstream.finance.offerings.contract import Office, offered_by
from rackstream.finance.votes import plans as votes
from rackstream.finance.votes.reader import read_votes
from rackstream.library.shortcuts import sale_report
from rackstream.library.shortcuts.business_days import distribution
from rackstream.library.shortcuts.fast_forward import FastForward, require_fast_forward
from rackstream.library.shortcuts.repeated_days import RepeatedDays
from rackstream.library.shortcuts.role_play import RolePlay, StandIn
from rackstream.library.shortcuts.sale_route import (
    MAX_AUCTIONS,
    ByDefault,
    ByVote,
    choose_route,
    first_bid_usd6,
    too_low,
)
from rackstream.own.clusters.plans import retire
from rackstream.own.income.plans.proceeds import paid_proceeds, plan_proceeds_deposit
from rackstream.own.platform.reader import members_of
from rackstream.sell.prepayments.plans import refund_step

_BUYER: Final = StandIn.BUYER.address
_TERMS_OF_SALE: Final = hashlib.sha256(b"terms of sale").digest()
_MAX_PRICE_USD6: Final = 10**17


class SoldBy(StrEnum):
    VOTE = "vote"
    DEFAULT = "default"
    ISSUER = "issuer"


@dataclass(frozen=True, kw_only=True)
class CompletedSale:
    """`start` and `end` are Unix times. `is_idle` means that there was no day to repeat."""

    sold_by: SoldBy
    division: PriceDivision
    last_distribution: sale_report.LastDistribution
    unpaid_debt_usd6: int
    start: int
    end: int
    is_idle: bool
    auctions: Sequence[sale_report.OpenedAuction]
    shortfalls: Sequence[sale_report.UnpaidLender]
    prepaid_released_usd6: int
    prepaid_refunded_usd6: int
    other_clusters: Sequence[int]


async def sell(
    platform: Platform, cluster_id: int, price_usd6: int, say: Callable[[str], None]
) -> CompletedSale:
    """Raises InvalidInput or Conflict before anything is sent, if this sale cannot succeed."""
    await require_fast_forward(platform, "simulate a sale")
    if not (await platform.cluster(cluster_id)).first_epoch:
        raise Conflict(
            f"cluster {cluster_id} has never been live, so it cannot be sold", value=cluster_id
        )
    if price_usd6 > _MAX_PRICE_USD6:
        raise Malformed("dollars", price(price_usd6), f"at most {price(_MAX_PRICE_USD6)}")
    seller = _Seller(
        platform=platform,
        parties=await RolePlay.start(platform),
        days=await RepeatedDays.read(platform, say),
        cluster_id=cluster_id,
        price_usd6=price_usd6,
    )
    start = await platform.now()
    vehicle = await offered_by(platform, cluster_id)
    sold_by, division = await (seller.auction() if vehicle else seller.sell_directly())
    last_distribution = await seller.wind_down(division)
    prepaid = await read_prepaid(platform, cluster_id)
    return CompletedSale(
        sold_by=sold_by,
        division=division,
        last_distribution=last_distribution,
        unpaid_debt_usd6=(await vehicle.financing()).debt_usd6 if vehicle else 0,
        start=start,
        end=await platform.now(),
        is_idle=cluster_id not in seller.days.days,
        auctions=await sale_report.read_auctions(platform, vehicle) if vehicle else [],
        shortfalls=await sale_report.read_shortfalls(platform, vehicle) if vehicle else [],
        prepaid_released_usd6=sale_report.released_early_usd6(prepaid),
        prepaid_refunded_usd6=sum(held.refunded_usd6 for held in prepaid.prepayments),
        other_clusters=[
            other
            for other in range(1, await platform.registry.cluster_count() + 1)
            if (await platform.cluster(other)).status is ClusterStatus.LIVE
        ],
    )


@dataclass(frozen=True, kw_only=True)
class _Seller:
    platform: Platform
    parties: RolePlay
    days: RepeatedDays
    cluster_id: int
    price_usd6: int

    async def sell_directly(self) -> tuple[SoldBy, PriceDivision]:
        platform = self.platform
        deposited_usd6 = await self._deposited_usd6()
        paid_usd6 = sum(await paid_proceeds(platform, _BUYER, self.cluster_id, _TERMS_OF_SALE))
        # A price that the running costs take whole leaves no deposit.
        is_paid = bool(deposited_usd6) or paid_usd6 >= self.price_usd6
        if is_paid:
            self._require_same_price(paid_usd6 or deposited_usd6)
        issuer = await platform.registry.read("issuerOf", self.cluster_id)
        await self.parties.act(issuer, retire, self.cluster_id)
        if not is_paid:
            await self.parties.top_up(_BUYER, self.price_usd6)
            deposit = partial(
                plan_proceeds_deposit, kind=ProceedsKind.SALE, reference=_TERMS_OF_SALE
            )
            await self.parties.act(_BUYER, deposit, self.cluster_id, self.price_usd6)
        holders_usd6 = await self._deposited_usd6()
        return SoldBy.ISSUER, PriceDivision(0, self.price_usd6 - holders_usd6, holders_usd6)

    async def _deposited_usd6(self) -> int:
        proceeds = await self.platform.get(CapitalProceeds).read("proceeds", self.cluster_id)
        return int(proceeds.receivedUsd6)

    async def auction(self) -> tuple[SoldBy, PriceDivision]:
        sale, _ = await read_sale(self.platform, self.cluster_id)
        if not sale.is_sold:
            if await self._can_win(sale):
                await self._finish_auction()
            else:
                await self._hold_auctions(sale)
        sale, _ = await read_sale(self.platform, self.cluster_id)
        if not sale.is_sold or sale.division is None:
            raise Conflict(
                "the auction has ended without a sale, perhaps because the loans are no longer"
                " in default. Try the sale again to see the current minimum price",
                value=self.cluster_id,
            )
        self._require_same_price(sale.bids[0].amount_usd6)
        await self._refund_bids(sale)
        return SoldBy.DEFAULT if sale.was_forced else SoldBy.VOTE, sale.division

    def _require_same_price(self, paid_usd6: int) -> None:
        if paid_usd6 != self.price_usd6:
            message = f"cluster {self.cluster_id} was already sold, for {price(paid_usd6)}"
            raise Conflict(message, value=self.price_usd6, limit=paid_usd6)

    async def _can_win(self, sale: Sale) -> bool:
        """Whether a running auction can sell at the price. Raises if it will sell at another."""
        stage = sale.stage(await self.platform.now())
        if stage not in (Stage.BIDDING, Stage.CLOSING):
            return False
        leading_usd6 = sale.bids[0].amount_usd6
        if stage is Stage.BIDDING and self.price_usd6 >= sale.min_bid_usd6:
            return True
        if sale.is_below_floor:
            return False
        if leading_usd6 == self.price_usd6:
            return True
        leading = price(leading_usd6)
        if stage is Stage.BIDDING:
            reason = f"a bid of {leading} leads the running auction"
            raise too_low(self.price_usd6, sale.min_bid_usd6, reason)
        message = f"bidding has ended, and a bid of {leading} has won. Sell for exactly that price"
        raise Conflict(message, value=self.price_usd6, limit=leading_usd6)

    async def _hold_auctions(self, sale: Sale) -> None:
        """Open auctions until one sells, or until the default is cured."""
        day = self.days.days.get(self.cluster_id)
        route = await choose_route(self.platform, sale, self.price_usd6, day)
        if sale.lot is not None:
            sale = await self._finish_auction()
        for _ in range(MAX_AUCTIONS):
            await self._refund_bids(sale)
            if isinstance(route, ByDefault):
                await self._enforce(route)
            else:
                await self._wind_up(route, sale)
            sale = await self._finish_auction()
            if sale.is_sold or (isinstance(route, ByDefault) and not sale.defaulted):
                return

    async def _refund_bids(self, sale: Sale) -> None:
        refunds = (auctions.withdrawal(sale, bidder) for bidder in sale.refundable_usd6)
        await self.parties.send(_BUYER, *refunds)

    async def _enforce(self, route: ByDefault) -> None:
        await self.days.wait_until(route.at)
        bid_usd6 = await first_bid_usd6(self.platform, self.cluster_id, route.rank)
        await self.parties.top_up(route.agent, bid_usd6)
        await self.parties.act(route.agent, auctions.enforce, self.cluster_id, route.rank, bid_usd6)

    async def _wind_up(self, route: ByVote, sale: Sale) -> None:
        vehicle = sale.vehicle
        # Each auction needs a vote of its own, and equal proposals would have the same id.
        document = (int.from_bytes(_TERMS_OF_SALE) + sale.number).to_bytes(32)
        terms = _BUYER, self.price_usd6, int(ProceedsKind.SALE), document
        call = VehicleCall.to(vehicle, "windUp", *terms)
        sponsor = await vehicle.sponsor()
        if not (await vehicle.consent_of(call.target, call.data, Office.HOLDERS)).agreed:
            await self._hold_vote(route, sponsor, call)
        trustees = await members_of(self.platform, roles.over(roles.TRUSTEE, self.cluster_id))
        for party in (sponsor, *trustees[:1]):
            await self.parties.act(party, consents.agree, self.cluster_id, call)
        await self.parties.top_up(_BUYER, self.price_usd6)
        await self.parties.act(_BUYER, consents.execute, self.cluster_id, call.id.hex())

    async def _hold_vote(self, route: ByVote, sponsor: Address, call: VehicleCall) -> None:
        act = self.parties.act
        cluster_id = self.cluster_id
        for voter in route.voters:
            await act(voter, votes.delegate, cluster_id, voter)
        text = f"Sell the cluster for {price(self.price_usd6)}"
        await act(sponsor, votes.propose, cluster_id, [votes.HoldersAnswer(call)], text)
        found, _ = await read_votes(self.platform, cluster_id)
        governor = found.seat.governor
        proposal = next(known for known in found.proposals if call.data in known.calldatas[0])
        await self.days.wait_until(proposal.snapshot_at + 1)
        for voter in route.voters:
            if not await governor.read("hasVoted", proposal.id, voter):
                await act(voter, votes.cast, cluster_id, proposal.hex_id, "for")
        await self.days.wait_until(await governor.read("proposalDeadline", proposal.id) + 1)
        await act(sponsor, votes.execute, cluster_id, proposal.hex_id)

    async def _finish_auction(self) -> Sale:
        """Bid if the price is high enough, make a forced sale's last call, and close it."""
        sale, _ = await read_sale(self.platform, self.cluster_id)
        is_open = sale.stage(await self.platform.now()) is Stage.BIDDING
        if is_open and await self._can_win(sale) and sale.bids[0].amount_usd6 != self.price_usd6:
            await self.parties.top_up(_BUYER, self.price_usd6)
            await self.parties.act(_BUYER, auctions.bid, self.cluster_id, self.price_usd6)
        while True:
            sale, _ = await read_sale(self.platform, self.cluster_id)
            now = await self.platform.now()
            if sale.lot is None:
                return sale
            if auctions.ending(sale, now):
                await self.parties.act(_BUYER, auctions.close, self.cluster_id)
            elif sale.can_sell(now):
                await self.days.wait_until(sale.schedule.next_step_from(now))
            else:
                await self.days.wait_until(sale.lot.ends_at)

    async def wind_down(self, division: PriceDivision) -> sale_report.LastDistribution:
        """Pay out everything that the retired cluster still holds."""
        platform = self.platform
        cluster_id = self.cluster_id
        before = await platform.waterfall.state(cluster_id)
        _, last_epoch = await platform.registry.epoch_range(cluster_id)
        forward = await FastForward.start(platform, self.days.say)
        await forward.idle_until_final(cluster_id, last_epoch)
        tranches = await platform.waterfall.tranches(cluster_id)
        loans = [Facility(platform.client, tranche.address) for tranche in tranches]
        prepaid = await read_prepaid(platform, cluster_id)
        await self.parties.send(
            _BUYER,
            *release_steps(platform, cluster_id, prepaid.due),
            *(refund_step(platform, cluster_id, prepaid, held) for held in prepaid.refunds),
            *distribution(platform, cluster_id, loans),
        )
        share = await platform.share(cluster_id)
        if ends := await share.stream_ends():
            await self.days.wait_until(max(end for end, _ in ends))
        after = await platform.waterfall.state(cluster_id)
        return sale_report.LastDistribution.between(before, after, division)
