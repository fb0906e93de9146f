"""Recomputes each cluster's loans, refinancings and auctions from their events.

1. Replay each facility's debt, and compare it with the facility's own figures.
2. Each deposit into a refinancing must be paid in full to the old loan.
3. Each bid must be at least 2 % above the previous bid. If the previous bid was below the floor
   price, the new bid must reach the floor instead. If the cluster is sold, the last bidder must be
   the buyer, and must pay at least the floor.
4. The price must go to the loans by seniority, then to the operator's unpaid cost, then to the
   holders. Compare this split with the Vehicle's event and with what each contract received.
"""

from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.chain.contracts import (
    ZERO_ADDRESS,
    CapitalProceeds,
    ClusterShare,
    Contract,
)
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.domain.revenue.financing_limits import next_bid_up
from rackstream.domain.signing.eip712 import word
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.checks.event_stream import EventStream, TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section, Unit
from rackstream.oracle.audit.sellers import Seller, seller_of

_LOAN_EVENTS: Final = ("LoanOpened", "Lent", "ServiceBooked", "Repaid")
_AUCTION_EVENTS: Final = ("FloorSet", "AuctionOpened", "BidPlaced", "AuctionClosed")


@dataclass(slots=True)
class _Loan:
    """A loan, rebuilt from its events. `repaid` sums each payer's direct repayments, which did not
    come from the cluster's income."""

    debt: DebtReplay = field(default_factory=DebtReplay)
    lent: int = 0
    booked: int = 0
    paid_to: Address | None = None
    repaid: Counter[Address] = field(default_factory=Counter)


@dataclass(slots=True)
class _Financing:
    """The replayed state of a cluster's loans, by seniority, and of its last auction.

    Attributes:
        owed_at_close: Each loan's debt when the auction closed, plus the income it had booked.
        stated: The Vehicle's ClusterWoundUp event, which states how the price was split.
    """

    cluster_id: ClusterId
    loans: dict[Address, _Loan]
    leader: Address = ZERO_ADDRESS
    bid: int | None = None
    floor: int = 0
    closed: TimedEvent | None = None
    owed_at_close: dict[Address, int] = field(default_factory=dict)
    stated: TimedEvent | None = None


class FinancingCheck:
    """Checks the loans and auctions of `clusters` up to block `to`."""

    def __init__(self, platform: Platform, clusters: Sequence[ClusterId], to: Block) -> None:
        self._platform = platform
        self._clusters = clusters
        self._to = to
        self._start = platform.block_of("ClusterRegistry")

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """Yield a finding for each loan, each sale, and each bid that outbids another. Raises
        Unavailable or ChainError."""
        for cluster_id in self._clusters:
            try:
                seller = await seller_of(self._platform, cluster_id, self._to.number)
                if seller is not None:
                    async for finding in self._cluster(cluster_id, seller):
                        yield finding
            except (ContractReverted, UndecodableAnswer) as error:
                yield AuditFinding(
                    Section.FINANCING,
                    f"cluster {cluster_id}",
                    Place(self._to.number),
                    reason=f"its Vehicle or a facility does not answer ({error.code})",
                    remedy="ask the registrar whether these contracts are genuine",
                )

    async def _cluster(self, cluster_id: ClusterId, seller: Seller) -> AsyncIterator[AuditFinding]:
        block = self._to.number
        addresses = await seller.vehicle.read("facilities", block=block)
        facilities = [Contract(self._platform.client, address, "Facility") for address in addresses]
        financing = _Financing(cluster_id, {address: _Loan() for address in addresses})
        wanted: dict[Contract, Sequence[str]] = dict.fromkeys(facilities, _LOAN_EVENTS)
        wanted[seller.vehicle] = ("ClusterWoundUp",)
        if seller.auction is not None:
            wanted[seller.auction] = _AUCTION_EVENTS
        async for event in EventStream(self._platform.client, wanted, self._start, block):
            if event.address in financing.loans:
                _apply_to_loan(financing.loans[event.address], event)
            else:
                for finding in _apply_to_auction(financing, event):
                    yield finding
        for rank, facility in enumerate(facilities, 1):
            subject = f"cluster {cluster_id}, loan {rank}"
            yield AuditFinding(
                Section.FINANCING, subject, Place(block), await self._loan(financing, facility)
            )
        if financing.closed is not None:
            yield await self._sale(financing, financing.closed, seller)
        elif financing.stated is not None:
            yield AuditFinding(
                Section.FINANCING,
                f"cluster {cluster_id}, sale of {utc(financing.stated.time)}",
                financing.stated.place,
                reason="no auction was found; Vehicles before release 0.4.0 sell without one",
                remedy="ask the trustee for the terms of sale",
            )

    async def _loan(self, financing: _Financing, facility: Contract) -> list[Line]:
        loan = financing.loans[facility.address]
        state = await facility.read("loan", block=self._to.number)
        lines = [
            Line("lent", loan.lent, state.lentUsd6),
            Line("paid by income", loan.booked, state.bookedUsd6),
            Line("paid otherwise", loan.repaid.total(), state.repaidUsd6),
            Line("principal", loan.debt.principal, state.principalUsd6),
        ]
        if loan.paid_to is not None and loan.paid_to in financing.loans:
            arrived = financing.loans[loan.paid_to].repaid[facility.address]
            lines.append(Line("repaid of the refinanced loan", loan.lent, arrived))
        return lines

    async def _sale(
        self, financing: _Financing, closed: TimedEvent, seller: Seller
    ) -> AuditFinding:
        """Recompute how the winning bid is divided, and compare with what each party got."""
        waterfall = self._platform.waterfall
        capital = self._platform.get(CapitalProceeds)
        auction = closed.address
        log = closed.event.log
        assigned = Counter[Address]()
        received = Counter[str]()
        shortfall = 0
        async for event in EventStream(
            self._platform.client,
            {
                waterfall: ("TrancheAssigned", "IncomeDistributed", "IncomeReceived"),
                capital: ("ProceedsReceived",),
            },
            self._start,
            log.block_number,
            [word(financing.cluster_id)],
        ):
            fields = event.event.fields
            is_before = event.event.position < closed.event.position
            if fields.get("payer") == auction:
                received[event.name] += fields["amountUsd6"]
            elif is_before and event.name == "TrancheAssigned":
                assigned[fields["tranche"]] += fields["amountUsd6"]
            elif is_before and event.name == "IncomeDistributed":
                shortfall = fields["shortfallUsd6"]

        left = bid = financing.bid or 0
        lines = [Line("buyer", financing.leader, closed.event.fields["buyer"], Unit.TEXT)]
        lines += [Line.at_least("floor", financing.floor, bid)] if financing.floor else []
        for rank, (address, loan) in enumerate(financing.loans.items(), 1):
            part = min(left, financing.owed_at_close[address] - assigned[address])
            lines.append(Line(f"loan {rank}", part, loan.repaid[auction]))
            left -= part
        lenders = bid - left
        operator = min(left, shortfall)
        holders = left - operator
        if not received["ProceedsReceived"] and not await self._supply(seller):
            # Without holders, their part goes back to the buyer.
            holders = 0
        lines += [
            Line("operator", operator, received["IncomeReceived"]),
            Line("holders", holders, received["ProceedsReceived"]),
            Line("price", lenders + operator + holders, closed.event.fields["priceUsd6"]),
        ]
        stated = financing.stated.event.fields if financing.stated else {}
        lines += [
            Line(f"{name}, as stated", part, stated.get(f"{name}Usd6", "not stated"))
            for name, part in (("lenders", lenders), ("operator", operator), ("holders", holders))
        ]
        subject = f"cluster {financing.cluster_id}, sale of {utc(closed.time)}"
        return AuditFinding(Section.FINANCING, subject, closed.place, lines)

    async def _supply(self, seller: Seller) -> int:
        share = await seller.vehicle.read("share", block=self._to.number)
        return await ClusterShare(self._platform.client, share).total_supply(block=self._to.number)


def _apply_to_loan(loan: _Loan, event: TimedEvent) -> None:
    fields = event.event.fields
    loan.debt.advance(event.time)
    if event.name == "LoanOpened":
        loan.debt.rate_bps = fields["terms"].rateBps
    elif event.name == "Lent":
        loan.paid_to = fields["payee"]
        loan.lent += fields["amountUsd6"]
        loan.debt.principal += fields["amountUsd6"]
    else:
        loan.debt.repay(fields["amountUsd6"])
        if event.name == "Repaid":
            loan.repaid[fields["payer"]] += fields["amountUsd6"]
        else:
            loan.booked += fields["amountUsd6"]


def _apply_to_auction(financing: _Financing, event: TimedEvent) -> Iterator[AuditFinding]:
    fields = event.event.fields
    if event.name == "FloorSet":
        financing.floor = fields["floorUsd6"]
    elif event.name == "AuctionOpened":
        financing.bid = None
    elif event.name == "BidPlaced":
        if (before := financing.bid) is not None:
            minimum = next_bid_up(before)
            minimum = financing.floor if before < financing.floor else minimum
            yield AuditFinding(
                Section.FINANCING,
                f"cluster {financing.cluster_id}, bid of {fields['bidder']} at {utc(event.time)}",
                event.place,
                [Line.at_least("bid", minimum, fields["bidUsd6"])],
            )
        financing.leader, financing.bid = fields["bidder"], fields["bidUsd6"]
    elif event.name == "AuctionClosed":
        financing.closed = event
        for address, loan in financing.loans.items():
            loan.debt.advance(event.time)
            financing.owed_at_close[address] = loan.debt.owed_up + loan.booked
    else:
        financing.stated = event
