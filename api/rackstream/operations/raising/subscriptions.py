"""What investors do: subscribe to shares, cancel that, get money back."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from ape.api import AccountAPI
from ape.exceptions import ContractLogicError

from rackstream.deployment.financing_contracts import offering_of
from rackstream.deployment.record import Record
from rackstream.formatting import exact_dollars
from rackstream.kit.cli.failures import describe_error
from rackstream.operations.clusters import require_cluster
from rackstream.operations.events import events_of
from rackstream.operations.income import approve
from rackstream.operations.raising.offering_refusals import OfferingRefused, require_possible
from rackstream.operations.raising.sale import subscribers


def subscribe(
    record: Record, cluster_id: int, shares: int, investor: str, payer: AccountAPI
) -> int:
    """Pay for whole shares of `investor`; returns 10⁻⁶ dollars.

    Raises OfferingRefused with the holding rule that is in the way, before anything is sent.
    """
    system, offering = record.system(), offering_of(record)
    require_cluster(system, cluster_id)
    arguments = (cluster_id, investor, shares)
    require_possible(offering, "subscribe", arguments, str(payer.address))
    price_usd6 = shares * int(offering.termsOf(cluster_id).priceUsd6)
    approve(system, offering, price_usd6, payer, "subscription")
    offering.subscribe(*arguments, sender=payer)
    return price_usd6


def subscribed(record: Record, cluster_id: int, investor: str) -> int:
    """The whole shares that `investor` has subscribed to so far."""
    subscription = offering_of(record).subscriptionOf(
        cluster_id, investor, block_identifier="pending"
    )
    return int(subscription.shares)


def withdraw(record: Record, cluster_id: int, investor: AccountAPI) -> tuple[int, int]:
    """Cancel the investor's subscription; returns its shares and price in 10⁻⁶ dollars."""
    require_cluster(record.system(), cluster_id)
    offering = offering_of(record)
    require_possible(offering, "withdraw", (cluster_id,), str(investor.address))
    receipt = offering.withdraw(cluster_id, sender=investor)
    shares = int(events_of(offering, receipt, "SubscriptionWithdrawn")[0].shares)
    return shares, shares * int(offering.termsOf(cluster_id).priceUsd6)


def refund(record: Record, cluster_id: int, investor: str, sender: AccountAPI) -> tuple[int, str]:
    """Pay an investor back what is due; returns 10⁻⁶ dollars and who got them."""
    require_cluster(record.system(), cluster_id)
    offering = offering_of(record)
    require_possible(offering, "refund", (cluster_id, investor), str(sender.address))
    receipt = offering.refund(cluster_id, investor, sender=sender)
    paid = events_of(offering, receipt, "InvestorRefunded")[0]
    return int(paid.amountUsd6), str(paid.payee)


@dataclass(frozen=True)
class Refund:
    """What happened to one investor's refund, in words."""

    text: str
    has_failed: bool = False


def refund_all(record: Record, cluster_id: int, sender: AccountAPI) -> Iterator[Refund]:
    """Pay back every investor to whom money is due, one after the other; failures, such as for a
    frozen investor, do not stop it."""
    for investor in refundable(record, cluster_id):
        try:
            amount_usd6, payee = refund(record, cluster_id, investor, sender)
        except (OfferingRefused, ContractLogicError) as error:
            yield Refund(f"{investor} not refunded: {describe_error(error)}", has_failed=True)
            continue
        yield Refund(f"{exact_dollars(amount_usd6)} paid to {payee}")


def refundable(record: Record, cluster_id: int) -> list[str]:
    """The investors to whom money is due now."""
    require_cluster(record.system(), cluster_id)
    offering = offering_of(record)
    return [
        investor
        for investor in subscribers(record, cluster_id)
        if int(offering.refundableUsd6(cluster_id, investor, block_identifier="pending"))
    ]
