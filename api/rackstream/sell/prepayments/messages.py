"""Builds the sentences about prepaid revenue that the terminal and the web pages show."""

from typing import Final

from rackstream.chain.explain import Reverts
from rackstream.domain.formatting import CENT, dollars, utc
from rackstream.domain.revenue.prepayments import Prepaid

REVERTS: Final[Reverts] = {
    "Prepayments_NotEarning": "Cluster {clusterId} is not live yet or is retired, so it cannot be"
    " prepaid.",
    "Prepayments_AmountOutOfRange": "A prepayment must be {minUsd6} to {maxUsd6}, not"
    " {amountUsd6}.",
    "Prepayments_InvalidPeriod": "The period from {startsAt} to {endsAt} cannot be prepaid. It must"
    " end within the next {maxSeconds}, and cannot be longer than that.",
    "Prepayments_InvalidRefundAddress": (
        "A refund to {refundTo} would be lost. Choose another refund address."
    ),
    "Prepayments_AlreadyPaid": "You have already used this reference, for prepayment {number}.",
    "Prepayments_PaymentShort": "The stablecoin delivered only {receivedUsd6} of {amountUsd6}.",
    "Prepayments_UnknownPrepayment": "There is no prepayment {number}: the cluster has {count}.",
    "Prepayments_NothingToRefund": "No refund is due for prepayment {number} of cluster"
    " {clusterId}.",
    "Prepayments_NotTheRefundAddress": "Only {refundTo} can redirect this refund, not {caller}.",
}


def describe_prepaid(prepaid: Prepaid) -> list[str]:
    """Say how much is prepaid, until when, and who gets it after a sale. Empty if none is held."""
    sentences = []
    unearned = dollars(prepaid.unearned_usd6)
    if prepaid.refunds:
        sentences.append(f"The cluster is retired, so {unearned} of prepayments is due for refund.")
    elif ends_at := prepaid.ends_at:
        sentences.append(f"{unearned} of revenue is prepaid, for the time until {utc(ends_at)}.")
        sentences.append(f"If the cluster is sold or retired, {_after_a_sale(prepaid)}.")
    if prepaid.due_usd6 >= CENT:
        due = dollars(prepaid.due_usd6)
        sentences.append(f"{due} of prepaid revenue is earned, and is awaiting release.")
    return sentences


def describe_for_bidder(prepaid: Prepaid) -> list[str]:
    if prepaid.stops_at or not prepaid.unearned_usd6:
        return []
    return [
        *describe_prepaid(prepaid),
        "The buyer gets none of this money. Check in the terms of sale whether the buyer must still"
        " serve these customers.",
    ]


def _after_a_sale(prepaid: Prepaid) -> str:
    kept = "goes to its operator, lenders and holders"
    if not prepaid.refundable_usd6:
        return f"the rest is not refunded: it {kept}"
    if prepaid.refundable_usd6 == prepaid.unearned_usd6:
        return "the rest is refunded"
    return f"up to {dollars(prepaid.refundable_usd6)} is refunded, and the rest {kept}"
