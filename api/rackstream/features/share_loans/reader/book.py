"""Offers of loans and the history of each loan, from the events of ShareLoans. No I/O."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any, Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.features.share_loans.contract import LoanOffer, RepaymentSource, ShareLoanId
from rackstream.formatting import SECONDS_A_DAY
from rackstream.types import Address

OFFER_EVENTS: Final = ("OfferPosted", "OfferCancelled")
LENDER_EVENTS: Final = ("PaymentDeferred", "OwedPaid")
LOAN_EVENTS: Final = (
    "Borrowed",
    "Repaid",
    "SurplusPaid",
    "Released",
    "Assigned",
    "Called",
    "CallWithdrawn",
    "PriceLowered",
    "PriceAsked",
    "Sold",
)


@dataclass(frozen=True, slots=True)
class PostedLoanOffer:
    """An offer, and the dollars that were not borrowed."""

    id: bytes
    terms: LoanOffer
    left_usd6: int
    is_cancelled: bool = False

    def is_open(self, now: int) -> bool:
        return self.left_usd6 > 0 and not self.is_cancelled and now < self.terms.expires_at

    @property
    def smallest_usd6(self) -> int:
        """The smallest loan that can be taken."""
        return max(1, min(self.terms.min_usd6, self.left_usd6))


@dataclass(frozen=True, slots=True)
class LoanEntry:
    """One of LOAN_EVENTS, and its Unix second. IShareLoans describes the fields."""

    event: DecodedEvent
    time: int


@dataclass(slots=True)
class LoanHistory:
    """All loans of one borrower in one cluster. The other attributes are those of the newest.

    Attributes:
        offer: The offer that it was taken from.
        collected_at: When money last left the loan wallet; at first, when the loan began.
        notice_ends_at: 0 unless it is open and called.
        asked_until: When the borrower's price ends; 0 without one.
        is_released: Whether shares were released after it was repaid.
    """

    id: ShareLoanId
    wallet: Address
    lender: Address
    offer: PostedLoanOffer
    borrowed_usd6: int
    borrowed_at: int
    collected_at: int
    entries: list[LoanEntry] = field(default_factory=list)
    interest_paid_usd6: int = 0
    principal_paid_usd6: int = 0
    forgiven_usd6: int = 0
    notice_ends_at: int = 0
    asked_until: int = 0
    is_open: bool = True
    is_released: bool = False

    def latest_day(self, now: int) -> Iterator[LoanEntry]:
        """The newest loan's entries of the last 24 hours, newest first."""
        for entry in reversed(self.entries):
            if now - entry.time > SECONDS_A_DAY or entry.event.name == "Borrowed":
                return
            yield entry

    def repaid_at(self, source: RepaymentSource, amount_usd6: int | None, now: int) -> int | None:
        """When exactly this amount was repaid from this source, within the last 24 hours."""
        for entry in self.latest_day(now):
            fields = entry.event.fields
            is_same = fields.get("source") == source
            if is_same and fields["interestUsd6"] + fields["principalUsd6"] == amount_usd6:
                return entry.time
        return None

    def record(self, entry: LoanEntry) -> None:
        self.entries.append(entry)
        name, fields = entry.event.name, entry.event.fields
        if name == "Repaid":
            if fields["source"] == RepaymentSource.FORGIVENESS:
                self.forgiven_usd6 += fields["interestUsd6"] + fields["principalUsd6"]
            else:
                self.interest_paid_usd6 += fields["interestUsd6"]
                self.principal_paid_usd6 += fields["principalUsd6"]
            if not fields["debtUsd6"]:
                self.is_open, self.notice_ends_at, self.asked_until = False, 0, 0
        elif name in ("Called", "CallWithdrawn"):
            self.notice_ends_at = fields.get("noticeEndsAt", 0)
        elif name == "PriceAsked":
            self.asked_until = fields["untilAt"]
        elif name == "Released":
            self.is_released = True
        elif name == "Assigned":
            self.lender = fields["lender"]
        if name == "SurplusPaid" or fields.get("source") == RepaymentSource.INCOME:
            self.collected_at = entry.time


@dataclass(slots=True)
class ShareLoanBook:
    """All offers and loans, oldest first. `owed_usd6` is what the stablecoin refused to lenders."""

    offers: dict[bytes, PostedLoanOffer] = field(default_factory=dict)
    loans: dict[ShareLoanId, LoanHistory] = field(default_factory=dict)
    owed_usd6: dict[Address, int] = field(default_factory=dict)

    def open_offers(self, now: int) -> Iterator[PostedLoanOffer]:
        return (offer for offer in self.offers.values() if offer.is_open(now))

    def apply(self, event: DecodedEvent, time: int) -> None:
        """Book the next event of OFFER_EVENTS, LENDER_EVENTS or LOAN_EVENTS."""
        name, fields = event.name, event.fields
        if name == "OfferPosted":
            terms = LoanOffer(*fields["offer"])
            offer = PostedLoanOffer(fields["offerId"], terms, terms.amount_usd6)
            self.offers[offer.id] = offer
        elif name == "OfferCancelled":
            self._change_offer(fields["offerId"], is_cancelled=True)
        elif name == "PaymentDeferred":
            self.owed_usd6[fields["lender"]] = fields["owedUsd6"]
        elif name == "OwedPaid":
            del self.owed_usd6[fields["lender"]]
        else:
            loan_id = ShareLoanId(fields["clusterId"], fields["borrower"])
            if name == "Borrowed":
                self._begin(loan_id, fields, time)
            # A loan wallet can pay out gifts without ever having had a loan.
            if loan := self.loans.get(loan_id):
                loan.record(LoanEntry(event, time))

    def _begin(self, loan_id: ShareLoanId, fields: dict[str, Any], time: int) -> None:
        offer = self._change_offer(fields["offerId"], left_usd6=fields["leftUsd6"])
        loan = LoanHistory(
            loan_id, fields["wallet"], fields["lender"], offer, fields["amountUsd6"], time, time
        )
        if earlier := self.loans.pop(loan_id, None):
            loan.entries = earlier.entries
        self.loans[loan_id] = loan

    def _change_offer(self, offer_id: bytes, **changes: Any) -> PostedLoanOffer:
        self.offers[offer_id] = replace(self.offers[offer_id], **changes)
        return self.offers[offer_id]
