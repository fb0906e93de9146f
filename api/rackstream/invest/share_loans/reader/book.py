"""Rebuilds loan offers and each loan's history from ShareLoans events, without doing any I/O."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import Groups
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans.contract import LoanOffer, RepaymentSource, ShareLoanId
from rackstream.own.shares.recoveries import Recoveries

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
    """An offer, and the amount that can still be borrowed from it."""

    id: bytes
    terms: LoanOffer
    left_usd6: int
    is_cancelled: bool = False
    is_lapsed: bool = False

    @property
    def is_withdrawn(self) -> bool:
        """Whether its maker has cancelled the offer, or an auction has ended it."""
        return self.is_cancelled or self.is_lapsed

    def is_open(self, now: int) -> bool:
        return self.left_usd6 > 0 and not self.is_withdrawn and now < self.terms.expires_at

    @property
    def smallest_usd6(self) -> int:
        return max(1, min(self.terms.min_usd6, self.left_usd6))


@dataclass(frozen=True, slots=True)
class LoanEntry:
    """An event of the ShareLoans contract, with its Unix time."""

    event: DecodedEvent
    time: int


@dataclass(slots=True)
class LoanHistory:
    """One borrower's newest loan in a cluster. `entries` also has the events of earlier loans.

    Attributes:
        offer: The offer that the loan was taken from.
        collected_at: When money last left the loan wallet. If none has, when the loan began.
        notice_ends_at: The deadline if the lender has demanded repayment of the open loan; else 0.
        asked_until: When the borrower's asking price for the shares expires; 0 without one.
        is_released: Whether shares were released after the loan was repaid.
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

    @property
    def lenders(self) -> set[Address]:
        """All wallets that have made or been given one of the borrower's loans."""
        events = (entry.event for entry in self.entries)
        return {
            event.fields["lender"] for event in events if event.name in ("Borrowed", "Assigned")
        }

    def record(self, entry: LoanEntry) -> None:
        self.entries.append(entry)
        name = entry.event.name
        fields = entry.event.fields
        if name == "Repaid":
            if fields["source"] == RepaymentSource.FORGIVENESS:
                self.forgiven_usd6 += fields["interestUsd6"] + fields["principalUsd6"]
            else:
                self.interest_paid_usd6 += fields["interestUsd6"]
                self.principal_paid_usd6 += fields["principalUsd6"]
            if not fields["debtUsd6"]:
                self.is_open = False
                self.notice_ends_at = 0
                self.asked_until = 0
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
    """All offers and loans, oldest first. `owed_usd6` is owed to lenders whose payout failed.

    The `Groups` fields are indexes. `standing` has the open offers by cluster, `running` has the
    open loans by cluster, and `parties` has all loans by borrower and by lender.
    """

    offers: dict[bytes, PostedLoanOffer] = field(default_factory=dict)
    loans: dict[ShareLoanId, LoanHistory] = field(default_factory=dict)
    owed_usd6: dict[Address, int] = field(default_factory=dict)
    standing: Groups[int, bytes, PostedLoanOffer] = field(default_factory=Groups)
    running: Groups[int, ShareLoanId, LoanHistory] = field(default_factory=Groups)
    parties: Groups[Address, ShareLoanId, None] = field(default_factory=Groups)
    sales: Groups[Address, tuple[int, int], LoanEntry] = field(default_factory=Groups)
    """The sales of collateral, each listed under both its buyer and its borrower."""
    makers: Groups[Address, ClusterId, None] = field(default_factory=Groups)
    """The clusters in which each account has offered a loan."""
    recoveries: Recoveries = field(default_factory=Recoveries)
    lapsed: Sequence[PostedLoanOffer] = ()
    """The standing offers that an auction has ended."""

    def open_offers(self, now: int, cluster_id: int | None = None) -> Iterator[PostedLoanOffer]:
        for cluster in self.standing.names() if cluster_id is None else [cluster_id]:
            yield from (offer for offer in self.standing.of(cluster).values() if offer.is_open(now))

    def open_loans(self, cluster_id: int | None = None) -> Iterator[LoanHistory]:
        for cluster in self.running.names() if cluster_id is None else [cluster_id]:
            yield from self.running.of(cluster).values()

    def after(self, entries: Sequence[LoanEntry]) -> ShareLoanBook:
        """Return a copy of the book with these events applied."""
        book = ShareLoanBook(
            offers=dict(self.offers),
            loans=dict(self.loans),
            owed_usd6=dict(self.owed_usd6),
            standing=Groups(self.standing),
            running=Groups(self.running),
            parties=Groups(self.parties),
            sales=Groups(self.sales),
            makers=Groups(self.makers),
        )
        for entry in entries:
            book._apply(entry, self)
        posted = (entry.event.fields for entry in entries if "offerId" in entry.event.fields)
        for cluster_id in {book.offers[fields["offerId"]].terms.cluster_id for fields in posted}:
            standing = book.standing.edit(cluster_id)
            for offer in [o for o in standing.values() if not o.is_open(entries[-1].time)]:
                del standing[offer.id]
        return book

    def with_recoveries(self, recoveries: Recoveries) -> ShareLoanBook:
        """Return the book as the contract reads it: a lost wallet's loans are its replacement's."""
        if not recoveries.replacements:
            return self
        book = self.after(())
        book.recoveries = recoveries
        for cluster_id, lost, _ in recoveries.replacements:
            wallet = recoveries.current(cluster_id, lost)
            for loan_id in (key for key in self.parties.of(lost) if key.cluster_id == cluster_id):
                book.parties.edit(wallet)[loan_id] = None
                if (loan := book.loans[loan_id]).lender == lost:
                    book.loans[loan_id] = replace(loan, lender=wallet)
                    book._group(book.loans[loan_id])
        return book

    def with_lapsed(self, offer_ids: Sequence[bytes]) -> ShareLoanBook:
        if not offer_ids:
            return self
        lapsed = [replace(self.offers[key], is_lapsed=True) for key in offer_ids]
        book = replace(
            self, offers=dict(self.offers), standing=Groups(self.standing), lapsed=lapsed
        )
        for offer in lapsed:
            book._put_offer(offer)
        return book

    def owner_of(self, loan: ShareLoanId) -> Address:
        """Return the wallet that acts for a loan's borrower."""
        return self.recoveries.current(*loan)

    def _apply(self, entry: LoanEntry, before: ShareLoanBook) -> None:
        name = entry.event.name
        fields = entry.event.fields
        if name == "OfferPosted":
            terms = LoanOffer(*fields["offer"])
            self._put_offer(PostedLoanOffer(fields["offerId"], terms, terms.amount_usd6))
            self.makers.edit(terms.maker)[terms.cluster_id] = None
        elif name == "OfferCancelled":
            self._put_offer(replace(self.offers[fields["offerId"]], is_cancelled=True))
        elif name == "PaymentDeferred":
            self.owed_usd6[fields["lender"]] = fields["owedUsd6"]
        elif name == "OwedPaid":
            # Part of the payment can remain owed until a lost wallet is replaced.
            if left := self.owed_usd6.pop(fields["lender"]) - fields["amountUsd6"]:
                self.owed_usd6[fields["lender"]] = left
        else:
            loan_id = ShareLoanId(fields["clusterId"], fields["borrower"])
            loan = self.loans.get(loan_id)
            if loan is not None and loan is before.loans.get(loan_id):
                loan = self.loans[loan_id] = replace(loan, entries=list(loan.entries))
            if name == "Borrowed":
                loan = self._begin(loan_id, fields, entry.time)
            for party in (fields["buyer"], fields["borrower"]) if name == "Sold" else ():
                self.sales.edit(party)[entry.event.position] = entry
            # A loan wallet can pay out money that was sent to it, without ever having had a loan.
            if loan is not None:
                loan.record(entry)
                self._group(loan)

    def _begin(self, loan_id: ShareLoanId, fields: dict[str, Any], time: int) -> LoanHistory:
        offer = replace(self.offers[fields["offerId"]], left_usd6=fields["leftUsd6"])
        self._put_offer(offer)
        loan = LoanHistory(
            id=loan_id,
            wallet=fields["wallet"],
            lender=fields["lender"],
            offer=offer,
            borrowed_usd6=fields["amountUsd6"],
            borrowed_at=time,
            collected_at=time,
        )
        if earlier := self.loans.pop(loan_id, None):
            loan.entries = earlier.entries
        self.loans[loan_id] = loan
        return loan

    def _group(self, loan: LoanHistory) -> None:
        running = self.running.edit(loan.id.cluster_id)
        if loan.is_open:
            running[loan.id] = loan
        else:
            running.pop(loan.id, None)
        for party in (loan.id.borrower, loan.lender):
            if loan.id not in self.parties.of(party):
                self.parties.edit(party)[loan.id] = None

    def _put_offer(self, offer: PostedLoanOffer) -> None:
        self.offers[offer.id] = self.standing.edit(offer.terms.cluster_id)[offer.id] = offer
