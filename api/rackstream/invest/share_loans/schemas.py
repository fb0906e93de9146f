"""JSON models of loans against shares, for the REST API and for `--json`."""

from typing import Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Bps, Hash, Model, Row
from rackstream.domain.signing.codec import to_hex
from rackstream.invest.share_loans.messages import describe_event
from rackstream.invest.share_loans.reader.book import LoanEntry
from rackstream.invest.share_loans.reader.positions import (
    FundedLoanOffer,
    LoanPhase,
    LoanPosition,
)
from rackstream.kit.json_fields import OfferSalt, UnixTime, Usd6Amount


class ListedShareLoanOffer(Row):
    """An offer to lend against shares. To borrow, pass the fields from `maker` through `salt`, in
    this order, as the argument `offer` of `ShareLoans.borrow`."""

    offer_id: Hash
    maker: Account = Field(description="The lender who made the offer.")
    taker: Account = Field(
        description="The only account that may borrow. The zero address means any holder."
    )
    cluster_id: int
    amount_usd6: BigInteger = Field(
        description="The total offered to all borrowers together, in 10⁻⁶ dollars."
    )
    min_usd6: BigInteger = Field(
        description="The smallest loan that the offer allows, in 10⁻⁶ dollars."
    )
    limit_usd6: BigInteger = Field(
        description="The most that can be borrowed per whole share, in 10⁻⁶ dollars."
    )
    rate_bps: Bps = Field(description="The rate of simple interest per 365 days, in basis points.")
    notice_days: int = Field(
        description="The number of days to repay after the lender demands repayment."
    )
    expires_at: UnixTime
    salt: OfferSalt
    left_usd6: BigInteger = Field(
        description="The part of the offer that is not borrowed yet, in 10⁻⁶ dollars."
    )
    covered_usd6: BigInteger = Field(
        description="The part of the remaining offer that the lender's balance and allowance can"
        " fund, in 10⁻⁶ dollars."
    )
    share_cover_usd6: BigInteger | None = Field(
        description="The value of a whole share as collateral, in 10⁻⁶ dollars: its book value"
        " without estimated rent, or a year's income if that is more. Compare it with `limitUsd6`."
        " Null if unknown."
    )


class ShareLoanOffersAnswer(Model):
    block: AnswerBlock
    total: int = Field(description="Number of the cluster's open offers.")
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    offers: list[ListedShareLoanOffer]


class ListedShareLoan(Row):
    """A borrower's newest loan against its shares of one cluster."""

    cluster_id: int
    borrower: Account
    holder: Account | None = Field(
        description="The borrower's wallet, or its replacement if it was lost. Null while that"
        " wallet is frozen or blocked."
    )
    lender: Account
    wallet: Account = Field(description="The address of the contract that holds the collateral.")
    phase: LoanPhase = Field(
        description="The loan's phase. `retired` means that the cluster was retired before the"
        " debt was repaid."
    )
    offer_id: Hash
    rate_bps: Bps = Field(description="The rate of simple interest per 365 days, in basis points.")
    notice_days: int = Field(
        description="The number of days to repay after the lender demands repayment."
    )
    limit_usd6: BigInteger = Field(
        description="The most that can be borrowed per share of collateral, in 10⁻⁶ dollars."
    )
    borrowed_at: UnixTime
    borrowed_usd6: Usd6Amount
    debt_usd6: BigInteger = Field(description="Principal and interest owed now, in 10⁻⁶ dollars.")
    cover_usd6: BigInteger | None = Field(
        description="The value of the collateral and its uncollected money, in 10⁻⁶ dollars. Shares"
        " count at book value, or at a year's income if that is more. Null if unknown."
    )
    interest_paid_usd6: Usd6Amount
    principal_paid_usd6: Usd6Amount
    forgiven_usd6: Usd6Amount
    collateral_units: BigInteger = Field(
        description="The shares held as collateral, in 10⁻⁶ shares."
    )
    frozen_units: BigInteger = Field(
        description="The part of the collateral that is frozen, in 10⁻⁶ shares."
    )
    uncollected_usd6: BigInteger = Field(
        description="Money earned by the collateral that has not been collected yet, in 10⁻⁶"
        " dollars."
    )
    notice_ends_at: int | None = Field(
        description="The repayment deadline, after which the collateral is auctioned, in Unix"
        " seconds. Null unless the lender has demanded repayment."
    )
    for_sale_units: BigInteger = Field(
        description="The collateral that can be bought now, in 10⁻⁶ shares."
    )
    price_usd6: BigInteger | None = Field(
        description="The current price of a whole share of the collateral, in 10⁻⁶ dollars. Null"
        " if none is for sale."
    )
    floor_usd6: BigInteger = Field(
        description="The lowest price at which a share can be sold now, in 10⁻⁶ dollars."
    )


class ShareLoansAnswer(Model):
    block: AnswerBlock
    total: int = Field(
        description="The number of loans against the cluster's shares, including repaid ones."
    )
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    share_loans: list[ListedShareLoan]


class AccountShareLoan(ListedShareLoan):
    role: Literal["borrower", "lender"]


class AccountShareLoansAnswer(Model):
    block: AnswerBlock
    deferred_usd6: BigInteger = Field(
        description="Repayments still owed to this lender because the stablecoin refused the"
        " transfer, in 10⁻⁶ dollars."
    )
    total: int = Field(description="The number of the account's loans, including repaid ones.")
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    share_loans: list[AccountShareLoan]


class ShareLoanEvent(Model):
    number: int = Field(
        description="The event's sequence number for this borrower and cluster, starting at 1."
    )
    name: str = Field(description="The event's name in the Solidity interface `IShareLoans`.")
    time: UnixTime
    transaction: Hash
    text: str = Field(description="A readable description of the event. Its wording can change.")
    arguments: dict[str, str] = Field(
        description="The event's arguments, named as in the Solidity interface `IShareLoans`."
    )


class ShareLoanAnswer(ListedShareLoan):
    block: AnswerBlock
    next: int | None = Field(
        description="Pass this as `before` to get the next page. Null on the last page."
    )
    events: list[ShareLoanEvent] = Field(
        description="The events of this loan and of the borrower's earlier loans, newest first."
    )


def listed_offer(found: FundedLoanOffer) -> ListedShareLoanOffer:
    offer = found.offer
    terms = found.offer.terms
    return ListedShareLoanOffer.from_record(
        terms, offer, found, offer_id=offer.id, limit_usd6=terms.limit_usd6_per_share
    )


def listed_loan(found: LoanPosition) -> ListedShareLoan:
    history = found.history
    terms = found.history.offer.terms
    return ListedShareLoan.from_record(
        found,
        history.id,
        history,
        terms,
        offer_id=history.offer.id,
        limit_usd6=terms.limit_usd6_per_share,
        collateral_units=found.shares,
        frozen_units=found.frozen_shares,
        notice_ends_at=history.notice_ends_at or None,
        for_sale_units=found.shares_for_sale,
        price_usd6=found.price_usd6 if found.shares_for_sale else None,
    )


def listed_event(number: int, entry: LoanEntry) -> ShareLoanEvent:
    return ShareLoanEvent(
        number=number,
        name=entry.event.name,
        time=entry.time,
        transaction=entry.event.log.tx_hash,
        text=describe_event(entry.event) or "",
        arguments={
            name: to_hex(value) if isinstance(value, bytes) else str(value)
            for name, value in entry.event.fields.items()
        },
    )
