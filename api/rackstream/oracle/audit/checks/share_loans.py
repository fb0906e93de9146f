"""Checks loans against shares, by replaying them and comparing with the contract's figures.

If a repayment differs from the replay, the replay adopts the amounts on chain and continues.
"""

from collections import Counter
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.formatting import UNIT, utc
from rackstream.domain.revenue.debt_service import INTEREST_SCALE
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.oracle.audit.checks.cash import check_cash
from rackstream.oracle.audit.checks.event_stream import EventStream, TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section, Unit

_EVENTS: Final = (
    "OfferPosted",
    "Borrowed",
    "Repaid",
    "Assigned",
    "Called",
    "CallWithdrawn",
    "PriceLowered",
    "PriceAsked",
    "Sold",
    "PaymentDeferred",
    "OwedPaid",
)
_SALE = 2
_REFINANCING = 3
"""The values for a sale and a refinancing in the enum IShareLoans.RepaymentSource."""

_START_MULTIPLE: Final = 6
_PARALLEL: Final = 8

_LoanId = tuple[ClusterId, Address]


@dataclass(slots=True)
class _Loan:
    """A borrower's loan in one cluster. `interest` ÷ INTEREST_SCALE is the unpaid interest.

    Two fields are kept only to check the next event of the same transaction. `sold_for` is the
    price paid for collateral. `refinanced` is the debt that a new loan has repaid.
    """

    lender: Address = ZERO_ADDRESS
    rate_bps: int = 0
    notice_days: int = 0
    limit: int = 0
    principal: int = 0
    interest: int = 0
    counted_at: int = 0
    auction_from: int = 0
    auction_price: int = 0
    ask: int = 0
    ask_until: int = 0
    sold_for: int = 0
    refinanced: int = 0

    def interest_at(self, now: int) -> int:
        return self.interest + self.principal * self.rate_bps * (now - self.counted_at)

    def debt_up(self, now: int) -> int:
        return self.principal - (-self.interest_at(now) // INTEREST_SCALE)


class ShareLoanCheck:
    """Checks the loans against the shares of `clusters` up to block `to`."""

    def __init__(self, platform: Platform, clusters: Sequence[ClusterId], to: Block) -> None:
        self._platform = platform
        self._client = platform.client
        self._record = platform.deployment.find("ShareLoans")
        self._clusters = set(clusters)
        self._to = to
        self._offers: dict[bytes, Any] = {}
        self._loans: dict[_LoanId, _Loan] = {}
        self._deferred = Counter[Address]()

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """Yield a finding per loan event, per loan, and per lender with a deferred payment.

        Raises Unavailable or ChainError.
        """
        if self._record is None:
            return
        contract = Contract(self._client, self._record.address, "ShareLoans")
        block = self._to.number
        async for event in EventStream(
            self._client, {contract: _EVENTS}, self._record.block, block
        ):
            if finding := self._apply(event):
                yield finding
        for totals in await map_concurrently(
            lambda loan: self._totals(contract, loan), list(self._loans), _PARALLEL
        ):
            yield totals
        for lender, owed in self._deferred.items():
            line = Line("deferred", owed, await contract.read("owedUsd6", lender, block=block))
            yield AuditFinding(Section.SHARE_LOANS, f"lender {lender}", Place(block), [line])
        if owed_usd6 := self._deferred.total():
            yield await check_cash(
                self._platform,
                Section.SHARE_LOANS,
                "deferred payments to all lenders",
                holder=contract.address,
                owed_usd6=owed_usd6,
                block=block,
            )

    def _apply(self, event: TimedEvent) -> AuditFinding | None:
        fields = event.event.fields
        if event.name in ("PaymentDeferred", "OwedPaid"):
            sign = -1 if event.name == "OwedPaid" else 1
            self._deferred[fields["lender"]] += sign * fields["amountUsd6"]
        elif event.name == "OfferPosted":
            self._offers[fields["offerId"]] = fields["offer"]
        elif fields["clusterId"] in self._clusters:
            loan_id = fields["clusterId"], fields["borrower"]
            if lines := self._step(loan_id, event):
                subject = f"{_subject(loan_id)}, {event.name} at {utc(event.time)}"
                return AuditFinding(Section.SHARE_LOANS, subject, event.place, lines)
        return None

    def _step(self, loan_id: _LoanId, event: TimedEvent) -> list[Line]:
        """Apply an event to its loan, and return the audit's comparisons for that event."""
        fields = event.event.fields
        now = event.time
        loan = self._loans.setdefault(loan_id, _Loan())
        match event.name:
            case "Borrowed":
                return self._borrowed(loan_id, fields, now)
            case "Repaid":
                lines = _repaid(loan, fields, now)
                if not fields["debtUsd6"]:
                    self._loans[loan_id] = _Loan(refinanced=loan.refinanced)
                return lines
            case "Called":
                loan.auction_from = fields["noticeEndsAt"]
                loan.auction_price = fields["priceUsd6PerShare"]
                ends = now + loan.notice_days * DAY_SECONDS
                return [
                    Line("end of notice", utc(ends), utc(loan.auction_from), Unit.TEXT),
                    Line("first price", loan.limit * _START_MULTIPLE, loan.auction_price),
                ]
            case "PriceLowered":
                before = loan.auction_price
                loan.auction_price = fields["priceUsd6PerShare"]
                return [Line.at_least("price", before - before // 5, loan.auction_price)]
            case "Sold":
                return _sold(loan, fields, now)
            case "CallWithdrawn":
                loan.auction_from = loan.auction_price = 0
            case "PriceAsked":
                loan.ask, loan.ask_until = fields["priceUsd6PerShare"], fields["untilAt"]
            case _:
                loan.lender = fields["lender"]
        return []

    def _borrowed(self, loan_id: _LoanId, fields: Mapping[str, Any], now: int) -> list[Line]:
        before = self._loans[loan_id]
        amount = fields["amountUsd6"]
        loan = self._loans[loan_id] = _Loan(fields["lender"], principal=amount, counted_at=now)
        offer = self._offers.get(fields["offerId"])
        if offer is not None:
            loan.rate_bps = offer.rateBps
            loan.notice_days = offer.noticeDays
            loan.limit = offer.limitUsd6PerShare
        return [
            Line("lender", offer.maker if offer else "no such offer", loan.lender, Unit.TEXT),
            Line("debt before", before.debt_up(now), 0),
            Line("paid out", amount - before.refinanced, fields["paidOutUsd6"]),
        ]

    async def _totals(self, contract: Contract, loan_id: _LoanId) -> AuditFinding:
        loan = self._loans[loan_id]
        block = self._to.number
        stored = await contract.read("loanOf", *loan_id, block=block)
        interest = stored.interest + (
            stored.principalUsd6 * stored.rateBps * (self._to.time - stored.countedAt)
        )
        debt = stored.principalUsd6 - (-interest // INTEREST_SCALE)
        lines = [
            Line("lender", loan.lender, stored.lender, Unit.TEXT),
            Line("principal", loan.principal, stored.principalUsd6),
            Line("debt", loan.debt_up(self._to.time), debt),
        ]
        return AuditFinding(Section.SHARE_LOANS, _subject(loan_id), Place(block), lines)


def _subject(loan_id: _LoanId) -> str:
    return f"cluster {loan_id[0]}, loan of {loan_id[1]}"


def _repaid(loan: _Loan, fields: Mapping[str, Any], now: int) -> list[Line]:
    """Replay a repayment. It pays the interest, rounded down, and then the principal. Anything left
    over counts as interest."""
    amount = fields["interestUsd6"] + fields["principalUsd6"]
    interest = loan.interest_at(now)
    debt = loan.debt_up(now)
    principal = min(max(0, amount - interest // INTEREST_SCALE), loan.principal)
    lines = [
        Line("lender", loan.lender, fields["lender"], Unit.TEXT),
        Line("interest", amount - principal, fields["interestUsd6"]),
        Line("principal", principal, fields["principalUsd6"]),
        Line("debt left", debt - amount, fields["debtUsd6"]),
    ]
    if fields["source"] == _SALE:
        lines.append(Line("repaid by the sale", min(loan.sold_for, debt), amount))
    loan.refinanced = amount if fields["source"] == _REFINANCING else 0
    loan.principal -= fields["principalUsd6"]
    loan.interest = max(0, interest - fields["interestUsd6"] * INTEREST_SCALE)
    loan.counted_at = now
    return lines


def _sold(loan: _Loan, fields: Mapping[str, Any], now: int) -> list[Line]:
    """Check that sold collateral was for sale, and that the buyer paid the asking price."""
    price = fields["priceUsd6PerShare"]
    loan.sold_for = fields["amountUsd6"]
    auction = loan.auction_price if now >= loan.auction_from else 0
    offered = [price for price in (auction, loan.ask if now < loan.ask_until else 0) if price]
    return [
        Line.at_least("price", min(offered), price)
        if offered
        else Line("price", "not for sale", price),
        Line("paid", -(-fields["shares"] * price // UNIT), loan.sold_for),
    ]
