"""Reads what a completed sale took, and what it cost lenders and operator."""

from dataclasses import dataclass

from rackstream.chain.platform import Platform
from rackstream.chain.views import WaterfallState
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.domain.types import Address
from rackstream.finance.loans.reader.vehicles import PriceDivision, facilities_of
from rackstream.finance.offerings.contract import Vehicle, first_block
from rackstream.own.clusters.governance import governance_of


@dataclass(frozen=True, kw_only=True)
class OpenedAuction:
    number: int
    start: int
    floor_usd6: int
    is_sold: bool


@dataclass(frozen=True, kw_only=True)
class UnpaidLender:
    loan: int
    lender: Address
    unpaid_usd6: int


@dataclass(frozen=True, kw_only=True)
class LastDistribution:
    """Who got a retired cluster's reserve, and the running cost that remains unpaid."""

    reserve_usd6: int
    reserve_to_operator_usd6: int
    reserve_to_lenders_usd6: int
    reserve_to_holders_usd6: int
    unpaid_operator_usd6: int

    @classmethod
    def between(
        cls, before: WaterfallState, after: WaterfallState, division: PriceDivision
    ) -> LastDistribution:
        """The waterfall splits the reserve together with any last income. Here the reserve counts
        as the first money after the price, so it goes to the most senior claims."""
        reserve = before.reserve_assigned - before.reserve_drawn
        from_price = min(before.undistributed, division.operator_usd6)
        assigned = after.operator_assigned - before.operator_assigned - from_price
        operator = min(reserve, max(assigned, 0))
        lenders = min(reserve - operator, after.tranches_assigned - before.tranches_assigned)
        return cls(
            reserve_usd6=reserve,
            reserve_to_operator_usd6=operator,
            reserve_to_lenders_usd6=lenders,
            reserve_to_holders_usd6=reserve - operator - lenders,
            unpaid_operator_usd6=after.operator_shortfall,
        )


async def read_auctions(platform: Platform, vehicle: Vehicle) -> list[OpenedAuction]:
    """List all auctions of a sold cluster, oldest first."""
    governance = await governance_of(vehicle)
    assert governance is not None, "its auction has sold the cluster"
    events = await governance.auction.events(
        ["FloorSet", "AuctionOpened"],
        from_block=first_block(platform),
        to_block=(await platform.client.block()).number,
    )
    openings = [event for event in events if event.name == "AuctionOpened"]
    floors = {
        event.fields["number"]: event.fields["floorUsd6"]
        for event in events
        if event.name == "FloorSet"
    }
    return [
        OpenedAuction(
            number=number,
            start=(await platform.client.block(opening.log.block_number)).time,
            floor_usd6=floors.get(number, 0),
            is_sold=number == len(openings),
        )
        for number, opening in enumerate(openings, start=1)
    ]


async def read_shortfalls(platform: Platform, vehicle: Vehicle) -> list[UnpaidLender]:
    """Split each loan's unpaid debt among its present lenders, rounded down."""
    block = (await platform.client.block()).number
    shortfalls = []
    for rank, facility in enumerate(await facilities_of(vehicle), start=1):
        transfers = await facility.events(
            ["Transfer"], from_block=first_block(platform), to_block=block
        )
        for lender in dict.fromkeys(transfer.fields["to"] for transfer in transfers):
            if usd6 := await facility.owed_usd6(await facility.balance_of(lender)):
                shortfalls.append(UnpaidLender(loan=rank, lender=lender, unpaid_usd6=usd6))
    return shortfalls


def released_early_usd6(prepaid: Prepaid) -> int:
    """The prepaid revenue that a retired cluster kept without having earned it."""
    return sum(
        max(held.released_usd6 - held.earned_down_usd6(prepaid.stops_at or prepaid.now), 0)
        for held in prepaid.prepayments
    )
