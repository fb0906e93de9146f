"""Reads a cluster's newest auction, and the money that bidders can withdraw."""

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ZERO_ADDRESS, At, DecodedEvent
from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ChainError, NotFound
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.debt_service import first_floor_up, interest_up, next_floor_up
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.domain.types import ZERO_DIGEST, Address, ClusterId
from rackstream.finance.auctions.schedule import (
    BIDDING_SECONDS,
    CALL_CLOSING_SECONDS,
    CALL_SECONDS,
    CLOSING_SECONDS,
    Schedule,
)
from rackstream.finance.auctions.waiting import Waiting, WaitingReader, cure_usd6
from rackstream.finance.loans.contract import MIN_DEFAULT_USD6, Facility
from rackstream.finance.loans.reader.loans import LoanReader, LoansReading
from rackstream.finance.loans.reader.vehicles import PriceDivision, divide_price, facilities_of
from rackstream.finance.offerings.contract import Vehicle, first_block, offered_by
from rackstream.kit.caches import cached
from rackstream.own.clusters.governance import Auction, Lot, governance_of
from rackstream.sell.leases.reader.cache import LeaseCache

_EVENTS: Final = ("FloorSet", "BidPlaced", "AuctionClosed", "AuctionExpired")
_PARALLEL_CALLS: Final = 8


class Stage(StrEnum):
    NONE = "none"
    """No auction is running, and none has sold the cluster."""
    BIDDING = "bidding"
    CLOSING = "closing"
    """Bidding has ended. A forced sale may still need its last call, which reopens the bidding."""
    FAILED = "failed"
    """No bid reached the floor price, so the auction can only end unsold."""
    OVERDUE = "overdue"
    """Nobody closed the auction in time, so it can only end unsold."""
    CURED = "cured"
    """The default that caused the auction is over, so the auction can only end unsold."""
    SOLD = "sold"

    @property
    def ends_unsold(self) -> bool:
        return self in (Stage.FAILED, Stage.OVERDUE, Stage.CURED)


@dataclass(frozen=True, slots=True)
class Bid:
    bidder: Address
    amount_usd6: int
    at: int


@dataclass(frozen=True, slots=True)
class Appraisal:
    """Figures for judging a bid. By default, keepers do not close an auction whose bid is below
    `fair_usd6`. If `is_floor` is true, the contract enforces this minimum too. A payment of
    `cure_usd6` would keep all loans out of default for a day. After distributing the cluster's
    `waiting` money, only `rest_usd6` of that would be needed."""

    book_usd6: int
    fair_usd6: int
    cure_usd6: int
    is_floor: bool
    waiting: Waiting
    rest_usd6: int
    could_cure_itself: bool

    @classmethod
    def of(cls, reading: LoansReading, waiting: Waiting, floor_usd6: int | None) -> Appraisal:
        loans = reading.loans
        fair = floor_usd6 or first_floor_up(reading.value_usd6, reading.hardware.price_paid_usd6)
        return cls(
            book_usd6=reading.value_usd6,
            fair_usd6=fair,
            cure_usd6=sum(cure_usd6(loan, waiting.now) for loan in loans if loan.is_in_default),
            is_floor=floor_usd6 is not None,
            waiting=waiting,
            rest_usd6=sum(waiting.cures_usd6(loans)),
            could_cure_itself=waiting.could_cure(loans),
        )

    @property
    def waiting_usd6(self) -> int:
        return self.waiting.money.total_usd6


@dataclass(frozen=True, slots=True)
class Sale:
    """A cluster's Auction at a block.

    Attributes:
        number: The newest auction's number; 0 if there was none.
        lot: The running auction; None if no auction is running. It ends when its bidding does.
        schedule: The running auction's dates.
        was_forced: Whether the cluster was sold because lenders enforced a default.
        bids: The newest auction's bids, the highest first.
        division: How the price was split, or how the leading bid would be split if it won now.
        defaulted: The loans in default, by rank.
        refundable_usd6: The amounts that bidders can withdraw.
        appraisal: None unless an auction is running, or can start because a loan is in default.
        prepaid: Read only if there is an appraisal.
        ceiling_usd6: The most to expect after auctions that ended unsold; None without any.
        lower_until: If the newest auction has failed, the Unix time at which its lower floor ends.
        opening_bid_usd6: The lowest first bid with which a lender can force a sale and close it.
        document: The SHA-256 of the running or completed sale's terms. Zeros if there are none.
    """

    cluster_id: ClusterId
    vehicle: Vehicle
    auction: Auction
    number: int
    lot: Lot | None
    schedule: Schedule
    is_sold: bool
    was_forced: bool
    min_bid_usd6: int
    bids: Sequence[Bid]
    division: PriceDivision | None
    defaulted: Mapping[int, Address]
    refundable_usd6: Mapping[Address, int]
    appraisal: Appraisal | None
    prepaid: Prepaid
    ceiling_usd6: int | None
    lower_until: int
    opening_bid_usd6: int
    document: bytes

    @property
    def cause(self) -> str:
        """Why a sold cluster was sold, as words to follow "sold"."""
        return "after a loan default" if self.was_forced else "in a voluntary auction"

    @property
    def floor_usd6(self) -> int:
        """The lowest sale price that the contract allows; 0 if it has none, or cannot sell now."""
        return self.appraisal.fair_usd6 if self.appraisal and self.appraisal.is_floor else 0

    @property
    def is_below_floor(self) -> bool:
        """Whether an auction is running and its leading bid is below the floor price."""
        return self.lot is not None and self.lot.bid_usd6 < self.floor_usd6

    def stage(self, now: int) -> Stage:
        if self.lot is None:
            return Stage.SOLD if self.is_sold else Stage.NONE
        if self.lot.facility is not None and not self.defaulted:
            return Stage.CURED
        if now < self.lot.ends_at:
            return Stage.BIDDING
        if self.is_below_floor:
            return Stage.FAILED
        return Stage.CLOSING if now < self.schedule.lapses_at else Stage.OVERDUE

    def can_sell(self, now: int) -> bool:
        """Whether the leading bid buys the cluster, unless it is outbid or a default is cured."""
        return self.stage(now) in (Stage.BIDDING, Stage.CLOSING) and not self.is_below_floor

    def is_call_due(self, now: int) -> bool:
        """Whether the sale needs a last call, and anybody can make it now."""
        schedule = self.schedule
        is_possible = schedule.next_step_from(now) <= now
        return self.can_sell(now) and schedule.needs_call(now) and is_possible

    def ceiling_at(self, now: int) -> int | None:
        """Like `ceiling_usd6`, but count an auction that has failed and is not closed yet."""
        if self.stage(now) is not Stage.FAILED:
            return self.ceiling_usd6
        return min(next_floor_up(self.floor_usd6), self.ceiling_usd6 or self.floor_usd6)

    def lower_floor_until(self, now: int) -> int | None:
        """Return the Unix time until which a new auction would start lower, after a failure."""
        until = self.lower_until
        if self.lot and self.stage(now) is Stage.FAILED:
            until = self.schedule.ends_at + BIDDING_SECONDS
        return until if self.floor_usd6 and now < until else None

    def concerns(self, bidder: Address) -> bool:
        """Whether the wallet has bid in the running auction, or has bought the cluster."""
        if self.is_sold:
            return self.bids[0].bidder == bidder
        return self.lot is not None and any(bid.bidder == bidder for bid in self.bids)

    def winning_division(self, now: int) -> PriceDivision | None:
        """Return how the leading bid's price would be split; None if no bid can buy the cluster."""
        return self.division if self.can_sell(now) else None


class AuctionReader:
    """Reads auctions and caches their events. Its methods raise Unavailable or ChainError."""

    def __init__(self, platform: Platform, leases: LeaseCache | None = None) -> None:
        self._platform = platform
        self.waiting = WaitingReader(platform, leases)
        self._loans = LoanReader(platform)
        self._events: dict[tuple[Address, Sequence[str]], FollowedEvents] = {}

    @cached()
    async def sale(self, cluster_id: ClusterId, block: Block) -> Sale | None:
        """Read the state of a cluster's auction. Returns None if it has no Auction contract."""
        platform = self._platform
        at = block.number
        vehicle = await offered_by(platform, cluster_id, at)
        if vehicle is None or (governance := await governance_of(vehicle, block=at)) is None:
            return None
        auction = governance.auction
        number, lot, min_bid, defaulted = await asyncio.gather(
            auction.read("count", block=at),
            auction.lot(block=at),
            auction.read("minBidUsd6", block=at),
            _defaulted(vehicle, at),
        )
        schedule = await _schedule(auction, lot, at)
        lot = replace(lot, ends_at=schedule.bidding_ends_at) if lot else None
        followed = self._followed(auction, *_EVENTS)
        events = await _with_leading_bid(followed, number, lot, at) if number else []
        placed = [event for event in events if event.name == "BidPlaced"]
        bids = [
            Bid(event.fields["bidder"], event.fields["bidUsd6"], await followed.time_of(event))
            for event in reversed(placed)
            if event.fields["number"] == number
        ]
        bidders = list({event.fields["bidder"]: None for event in placed})
        amounts = await map_concurrently(
            lambda bidder: auction.refundable_usd6(bidder, block=at), bidders, _PARALLEL_CALLS
        )
        is_sold = any(event.name == "AuctionClosed" for event in events)
        ceiling_usd6, lower_until = await _after_unsold(followed, events)
        was_forced = False
        document = lot.document if lot else ZERO_DIGEST
        division = None
        if lot is not None:
            division = await divide_price(platform, vehicle, cluster_id, lot.bid_usd6, at)
        elif is_sold:
            opening = await self._last_event(auction, "AuctionOpened", number, at)
            was_forced = opening.fields["facility"] != ZERO_ADDRESS
            document = opening.fields["document"]
            paid = (await self._last_event(vehicle, "ClusterWoundUp", 1, at)).fields
            division = PriceDivision(paid["lendersUsd6"], paid["operatorUsd6"], paid["holdersUsd6"])
        is_at_stake = not is_sold and (lot or defaulted)
        loans = await self._loans.read(cluster_id, block) if is_at_stake else None
        appraisal = None
        prepaid = Prepaid()
        if loans:
            prepaid = await read_prepaid(platform, cluster_id, block)
            waiting = Waiting(now=block.time)
            if defaulted:
                waiting = await self.waiting.read(block, cluster_id)
            appraisal = Appraisal.of(loans, waiting, await auction.floor_usd6(block=at))
        return Sale(
            cluster_id=cluster_id,
            vehicle=vehicle,
            auction=auction,
            number=number,
            lot=lot,
            schedule=schedule,
            is_sold=is_sold,
            was_forced=was_forced,
            min_bid_usd6=min_bid,
            bids=bids,
            division=division,
            defaulted=defaulted,
            refundable_usd6={
                bidder: usd6 for bidder, usd6 in zip(bidders, amounts, strict=True) if usd6
            },
            appraisal=appraisal,
            prepaid=prepaid,
            ceiling_usd6=ceiling_usd6,
            lower_until=lower_until,
            opening_bid_usd6=_opening_bid_up(loans, min(defaulted)) if loans and defaulted else 0,
            document=document,
        )

    async def openings(self, auction: Auction, block: Block) -> list[DecodedEvent]:
        return await self._followed(auction, "AuctionOpened").until(block.number)

    async def _last_event(
        self, contract: Auction | Vehicle, name: str, count: int, at: int
    ) -> DecodedEvent:
        """Return the newest of the `count` events that the contract is known to have emitted."""
        followed = self._followed(contract, name)
        events = await followed.until(at)
        if len(events) < count:
            await followed.read_again()
            events = await followed.until(at)
        if len(events) < count:
            raise ChainError(f"the RPC node did not return all {name} events: try another node")
        return events[-1]

    def _followed(self, contract: Auction | Vehicle, *names: str) -> FollowedEvents:
        start = first_block(self._platform)
        key = contract.address, names
        return self._events.setdefault(key, FollowedEvents(contract, names, start))


async def _schedule(auction: Auction, lot: Lot | None, at: int) -> Schedule:
    if lot is None:
        return Schedule(ends_at=0)
    call_ends_at = await auction.last_call_ends_at(block=at) if lot.facility else None
    return Schedule(lot.ends_at, call_ends_at)


def _opening_bid_up(reading: LoansReading, rank: int) -> int:
    """Sum the debt ahead of a loan, with interest until an auction must close, in whole dollars."""
    seconds = BIDDING_SECONDS + CLOSING_SECONDS + CALL_SECONDS + CALL_CLOSING_SECONDS
    usd6 = sum(
        loan.debt_usd6 + interest_up(loan.state.principal_usd6, loan.state.terms.rate_bps, seconds)
        for loan in reading.loans[: rank - 1]
    )
    return -(-usd6 // UNIT) * UNIT


async def enforceable_loan(
    sale: Sale, lender: Address, defaulted: Iterable[Address], at: At
) -> Address | None:
    """Return the first of these defaulted loans for which `lender` may force a sale."""
    wait = await sale.auction.read("LENDER_WAIT_SECONDS")
    for loan in defaulted:
        if await Facility(sale.auction.client, loan).read("mayEnforce", lender, wait, block=at):
            return loan
    return None


async def _after_unsold(
    followed: FollowedEvents, events: Sequence[DecodedEvent]
) -> tuple[int | None, int]:
    """Return a sale's `ceiling_usd6` and `lower_until`. An auction that a cure has cut short says
    nothing about the price."""
    prices_usd6: list[int] = []
    floor_usd6 = 0
    ends_at = 0
    lower_until = 0
    for event in events:
        if event.name == "FloorSet":
            floor_usd6 = event.fields["floorUsd6"]
            lower_until = 0
        elif event.name == "BidPlaced":
            ends_at = event.fields["endsAt"]
        elif event.name == "AuctionExpired" and await followed.time_of(event) >= ends_at:
            if event.fields["bidUsd6"] < floor_usd6:
                prices_usd6.append(next_floor_up(floor_usd6))
                lower_until = ends_at + BIDDING_SECONDS
            elif floor_usd6:
                prices_usd6 = [event.fields["bidUsd6"]]
    return min(prices_usd6, default=None), lower_until


async def _with_leading_bid(
    followed: FollowedEvents, number: int, lot: Lot | None, at: int
) -> list[DecodedEvent]:
    """Read the events, and check them against auction `number`, which has at least one bid."""
    for is_repeated in (False, True):
        if is_repeated:
            await followed.read_again()
        events = await followed.until(at)
        placed = (event.fields for event in events if event.name == "BidPlaced")
        amounts = [bid["bidUsd6"] for bid in placed if bid["number"] == number]
        if amounts and (lot is None or amounts[-1] == lot.bid_usd6):
            return events
    raise ChainError(
        f"the RPC node did not return all bids of auction {number}: try another node", value=number
    )


async def _defaulted(vehicle: Vehicle, at: int) -> dict[int, Address]:
    """Find the defaulted loans that can force a sale. Returns their addresses, keyed by rank."""
    facilities = await facilities_of(vehicle, at)
    states = await asyncio.gather(*(facility.is_in_default(block=at) for facility in facilities))
    return {
        rank: facility.address
        for rank, (facility, is_in_default) in enumerate(zip(facilities, states, strict=True), 1)
        if is_in_default and await facility.debt_usd6(block=at) >= MIN_DEFAULT_USD6
    }


async def read_sale(platform: Platform, cluster_id: int) -> tuple[Sale, Block]:
    """Read a cluster's auction at the newest block. Raises UnknownCluster, NotFound."""
    await platform.cluster(cluster_id)
    block = await platform.client.scanned_head()
    sale = await AuctionReader(platform).sale(ClusterId(cluster_id), block)
    if sale is None:
        raise NotFound(
            f"cluster {cluster_id} cannot be sold by auction: its shares were not sold in an"
            f" offering, or its contracts are older than release 0.4.0",
            value=cluster_id,
        )
    return sale, block
