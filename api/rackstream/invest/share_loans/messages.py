"""User-facing sentences about loans against shares, including the contract's errors."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from rackstream.chain.contracts import ZERO_ADDRESS, DecodedEvent
from rackstream.chain.explain import Reverts
from rackstream.chain.plan import Summary
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import (
    at_least,
    ceil_cent,
    cents,
    cents_down,
    percent,
    price,
    rough_price,
    rough_share_count,
    shares,
    utc,
)
from rackstream.domain.terms import Risk, TermKind, grave_risk
from rackstream.invest.share_loans.contract import LoanOffer, RepaymentSource
from rackstream.invest.share_loans.reader.positions import LoanPhase, LoanPosition
from rackstream.invest.trades.messages import share_count
from rackstream.invest.trades.reader import short_id
from rackstream.kit.review import Proceeds

_Sentence = Callable[[Mapping[str, Any]], str]

NO_DEBT: Final = "Nothing is owed on this loan."
NOT_FOR_SALE: Final = "No shares of this loan are for sale."
BLOCKED: Final = "The stablecoin’s issuer has blocked a party to this payment."

BORROWING_TERMS: Final = (
    "Shares in a loan wallet cannot vote.",
    Risk(
        "Only full repayment stops an auction. Without buyers its price keeps falling, until all"
        " the shares go for the debt that is left, however small.",
        TermKind.ORDINARY_RISK,
        heading="You can lose all the shares",
    ),
    Risk(
        "That auction also runs while the cluster is being sold, and can end far below what the"
        " sale pays for the shares.",
        TermKind.ORDINARY_RISK,
    ),
)

_SOURCES: Final = {
    RepaymentSource.INCOME: "The shares’ income paid",
    RepaymentSource.PAYMENT: "A payment covered",
    RepaymentSource.SALE: "The sale paid",
    RepaymentSource.REFINANCING: "A new loan paid",
    RepaymentSource.FORGIVENESS: "The lender forgave",
}


class ShareLoanRefused(Conflict):
    """The transaction would fail now. `limit` is the closest amount that would work, if any."""

    code = "share-loan-refused"


def rate(bps: int) -> str:
    return percent(bps, 10_000)


def describe_offer(offer: LoanOffer) -> str:
    text = (
        f"You offer to lend {price(offer.amount_usd6)} against shares of cluster"
        f" {offer.cluster_id}, at most {price(offer.limit_usd6_per_share)} per share, at"
        f" {rate(offer.rate_bps)} a year with {offer.notice_days} days’ notice. The offer is open"
        f" until {utc(offer.expires_at)}."
    )
    if offer.min_usd6:
        text += f" The smallest loan is {price(offer.min_usd6)}."
    if offer.reserved_for:
        text += f" Only {offer.taker} can borrow."
    return text + " Only the shares and their income secure the loan."


def describe_borrowing(offer: LoanOffer, amount_usd6: int, shares: int, debt_usd6: int) -> str:
    """Describe a new loan to its borrower. `debt_usd6` is the debt of their current loan."""
    text = f"You borrow {price(amount_usd6)} at {rate(offer.rate_bps)} a year"
    text += f", and move {share_count(shares)} to your loan wallet." if shares else "."
    if debt_usd6:
        text += f" About {price(debt_usd6)} of it repay your present loan."
    return (
        f"{text} The income of the shares there repays the loan. The lender can call it with"
        f" {offer.notice_days} days’ notice. If you do not repay in time, shares are auctioned,"
        f" starting at {price(offer.start_usd6_per_share)} each and a fifth less every day."
    )


def describe_too_little(debt_usd6: int) -> str:
    return (
        f"A new loan must repay your present one, on which you owe {at_least(debt_usd6)}. Borrow"
        " that amount plus what you want to receive."
    )


def describe_quote(offer: LoanOffer, amount_usd6: int, *, pledged: int, debt_usd6: int) -> str:
    """Describe a loan while its amount is typed. `debt_usd6` is the debt of the current loan."""
    interest = at_least(offer.monthly_interest_usd6(amount_usd6))
    cost = f"and pay {interest} of interest in 30 days."
    if not debt_usd6:
        return f"You pledge {share_count(pledged)}, {cost}"
    received = cents_down(max(amount_usd6 - ceil_cent(debt_usd6), 0))
    return f"You receive {received}. You pledge {share_count(pledged)} in all, {cost}"


def warn_below_floor(price_usd6: int, floor_usd6: int) -> list[Risk]:
    """Warn a borrower who asks less than the floor, which protects only the lender."""
    if price_usd6 >= floor_usd6:
        return []
    text = (
        f"To protect the lender, buyers pay at least {price(floor_usd6)} now. As the debt is"
        f" repaid, that falls to your price of {price(price_usd6)}."
    )
    return [grave_risk(text, heading="Price below the floor")]


def cover_fact(cover_usd6: int | None) -> tuple[str, str]:
    return "The collateral is worth", "unknown" if cover_usd6 is None else cents(cover_usd6)


def summarise_borrowing(
    offer: LoanOffer,
    amount_usd6: int,
    *,
    pledged: int,
    added: int,
    cover_usd6: int | None,
    debt_usd6: int,
    left_usd6: int,
) -> Summary:
    """`pledged` is all share units that will secure the loan, of which `added` are new. The loan
    leaves `left_usd6` of its offer."""
    pledge = share_count(pledged)
    if added < pledged:
        pledge += f" in all, {shares(added)} more than now" if added else ", as now"
    facts = [
        ("You pledge", pledge),
        cover_fact(cover_usd6),
        ("Interest", f"{rate(offer.rate_bps)} a year"),
        ("Time to repay, if the lender asks", f"{offer.notice_days} days"),
        ("To borrow more", _describe_more(amount_usd6, left_usd6)),
    ]
    if debt_usd6:
        repaid_usd6 = ceil_cent(debt_usd6)
        facts[:0] = [
            ("Repays your present loan", cents(repaid_usd6)),
            ("You receive", cents_down(max(amount_usd6 - repaid_usd6, 0))),
        ]
    return Proceeds("Borrow", "against shares of", amount_usd6, facts, offer.cluster_id)


def _describe_more(amount_usd6: int, left_usd6: int) -> str:
    """A loan cannot grow. A new one replaces it, so its offer must cover both amounts."""
    if left_usd6 > amount_usd6:
        return "replace this loan with a larger one"
    return "you need another offer, large enough to replace this loan"


def warn_part_repayment(position: LoanPosition, left_usd6: int) -> list[Risk]:
    """Warn that repaying only a part of a called loan does not stop the auction."""
    if not left_usd6 or position.phase not in (LoanPhase.CALLED, LoanPhase.AUCTION):
        return []
    return [
        grave_risk(
            "this does not stop the auction, and lowers its floor. Without earlier buyers, all"
            f" {share_count(position.shares)} can go for little more than the {price(left_usd6)}"
            " that are left. Repay everything to keep them."
        )
    ]


def describe_phase(position: LoanPosition) -> str:
    """Describe a loan's phase, and the collateral that is for sale."""
    ends = utc(position.stored.notice_ends_at)
    is_released = position.history.is_released and not position.shares
    released = ", and its shares are released" if is_released else ""
    text = {
        LoanPhase.RUNNING: "The loan is running.",
        LoanPhase.CALLED: f"The loan is called: unless it is repaid, shares are sold from {ends}.",
        LoanPhase.AUCTION: f"The notice ended at {ends}.",
        LoanPhase.RETIRED: "The cluster is retired: its proceeds repay the loan.",
        LoanPhase.REPAID: f"The loan is repaid{released}.",
    }[position.phase]
    if position.shares_for_sale:
        text += (
            f" Up to {rough_share_count(position.shares_for_sale)} can be bought at"
            f" {rough_price(position.price_usd6)} each."
        )
    if position.frozen_shares:
        text += f" A legal order has frozen {rough_share_count(position.frozen_shares)}."
    if position.holder is None:
        text += " The borrower’s wallet is frozen or blocked."
    return text


def describe_outcome(events: Iterable[DecodedEvent]) -> str:
    return " ".join(filter(None, map(describe_event, events))) or "The network has confirmed it."


def describe_receipt(borrowed: DecodedEvent) -> str:
    """Describe a new loan on a page, whose reader is the borrower."""
    fields = borrowed.fields
    text = f"You received {cents_down(fields['paidOutUsd6'])}"
    if fields["shares"]:
        text += f", and {share_count(fields['shares'])} went to your loan wallet"
    if fields["paidOutUsd6"] < fields["amountUsd6"]:
        text += f". The rest of the {cents(fields['amountUsd6'])} repaid your earlier loan"
    return f"{text}."


def describe_event(event: DecodedEvent) -> str | None:
    """Describe an event in a sentence; None for an event that users are not shown."""
    sentence = _EVENTS.get(event.name)
    return sentence(event.fields) if sentence else None


def _repaid(f: Mapping[str, Any]) -> str:
    rest = f"{at_least(f['debtUsd6'])} are left" if f["debtUsd6"] else "The loan is repaid"
    return (
        f"{_SOURCES[f['source']]} {price(f['interestUsd6'])} of interest and"
        f" {price(f['principalUsd6'])} of principal. {rest}."
    )


def _borrowed(f: Mapping[str, Any]) -> str:
    added = f", and {share_count(f['shares'])} went to the loan wallet" if f["shares"] else ""
    return (
        f"{f['lender']} lent {price(f['amountUsd6'])}. {price(f['paidOutUsd6'])} were paid out to"
        f" {f['borrower']}{added}."
    )


def _asked(f: Mapping[str, Any]) -> str:
    if not f["priceUsd6PerShare"]:
        return "The borrower withdrew the price."
    return f"The borrower asks {price(f['priceUsd6PerShare'])} per share until {utc(f['untilAt'])}."


def _not_the_holder(f: Mapping[str, Any]) -> str:
    if f["holder"] == ZERO_ADDRESS:
        return "The borrower’s wallet is frozen or blocked."
    return f"Only the borrower can do this: {f['holder']}."


class LoanWalletNotAdmitted(ShareLoanRefused):
    """The wallet that would hold the collateral has no KYC admission yet."""

    code = "loan-wallet-not-admitted"


def not_attested(wallet: object, cluster_id: int | None = None, borrower: str = "ADDRESS") -> str:
    return (
        f"Your loan wallet {wallet}, which will hold the pledged shares, is not admitted as yours."
        " Request that when you borrow on the platform’s pages. Or ask your KYC provider to run"
        f" `rackstream share-loan admit {cluster_id or 'CLUSTER'} --borrower {borrower}`."
    )


_EVENTS: Final[Mapping[str, _Sentence]] = {
    "OfferPosted": lambda f: f"Offer {short_id(f['offerId'])} is posted.",
    "OfferCancelled": lambda f: f"Offer {short_id(f['offerId'])} is cancelled.",
    "Borrowed": _borrowed,
    "Repaid": _repaid,
    "SurplusPaid": lambda f: f"{price(f['amountUsd6'])} went to the borrower at {f['payee']}.",
    "PaymentDeferred": lambda f: (
        f"The stablecoin refused to pay the lender, for whom {price(f['owedUsd6'])} are kept."
    ),
    "OwedPaid": lambda f: f"{price(f['amountUsd6'])} were paid to {f['lender']}.",
    "Released": lambda f: f"{share_count(f['shares'])} were released to {f['receiver']}.",
    "Assigned": lambda f: f"The loan was assigned to {f['lender']}.",
    "Called": lambda f: (
        f"The lender called the loan. Unless it is repaid, an auction starts at"
        f" {utc(f['noticeEndsAt'])}, at {price(f['priceUsd6PerShare'])} per share."
    ),
    "CallWithdrawn": lambda _: "The lender withdrew the call.",
    "PriceLowered": lambda f: f"The auction’s price fell to {price(f['priceUsd6PerShare'])}.",
    "PriceAsked": _asked,
    "Sold": lambda f: (
        f"{f['buyer']} bought {share_count(f['shares'])} at {price(f['priceUsd6PerShare'])} each,"
        f" {price(f['amountUsd6'])} in all."
    ),
}

REVERTS: Final[Reverts] = {
    "ShareLoans_NoShare": "The cluster has no shares yet.",
    "ShareLoans_NotLive": "The cluster is not live.",
    "ShareLoans_Stale": (
        "The cluster’s metrics are stale. You can borrow once they are up to date again."
    ),
    "ShareLoans_Retired": "The cluster is retired: its shares are no longer sold.",
    "ShareLoans_OwnOffer": "You cannot lend to yourself.",
    "ShareLoans_NotTheHolder": _not_the_holder,
    "ShareLoans_NotTheLender": lambda f: f"Only the lender can do this: {f['lender']}.",
    "ShareLoans_InvalidLender": lambda f: f"{f['lender']} cannot be a lender.",
    "ShareLoans_WalletNotAttested": lambda f: not_attested(f["wallet"]),
    "ShareLoans_TooSmall": lambda f: f"The loan must be at least {price(f['minimumUsd6'])}.",
    "ShareLoans_OverLimit": lambda f: (
        f"You can borrow at most {price(f['limitUsd6'])} against these shares."
    ),
    "ShareLoans_PaymentShort": "The stablecoin moved {receivedUsd6} instead of {amountUsd6}.",
    "ShareLoans_NoDebt": NO_DEBT,
    "ShareLoans_InDebt": lambda f: f"{price(f['debtUsd6'])} is still owed. Repay the loan first.",
    "ShareLoans_NothingToCollect": "The loan wallet has nothing that could be paid now.",
    "ShareLoans_NoCollateral": "The loan wallet has no shares that can be transferred.",
    "ShareLoans_NothingOwed": "This lender has no payment to claim.",
    "ShareLoans_AlreadyCalled": lambda f: (
        f"The lender has already demanded repayment, which is due by {utc(f['noticeEndsAt'])}."
    ),
    "ShareLoans_NotCalled": "The lender has not called the loan for repayment.",
    "ShareLoans_TooEarly": lambda f: f"The price cannot be lowered until {utc(f['lowerFromAt'])}.",
    "ShareLoans_CollateralFrozen": "The price cannot be lowered while shares are frozen or locked.",
    "ShareLoans_AtFloor": lambda f: (
        f"The price is at its floor of {price(f['floorUsd6PerShare'])}. To sell for less, the"
        " lender must forgive part of the loan."
    ),
    "ShareLoans_NotForSale": NOT_FOR_SALE,
    "ShareLoans_PriceTooHigh": lambda f: f"The price rose to {price(f['priceUsd6PerShare'])}.",
}
