"""Builds user-facing sentences about leases, including those for the Leases contract's errors."""

from typing import Final

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.explain import Reverts
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import counted, price, utc
from rackstream.domain.terms import ordinary_risk
from rackstream.domain.types import EPOCH_SECONDS

NOT_RECOVERABLE: Final = ordinary_risk(
    "A lease cannot be recovered. If you lose your key, only a spare wallet can save the"
    " rent. Name one with `rackstream lease set-spare`."
)


class LeaseRefused(InvalidInput):
    """A lease transaction would fail, so it was not sent."""


def hour_text(epoch: int) -> str:
    return utc(epoch * EPOCH_SECONDS)


def describe_outcome(event: DecodedEvent) -> str:
    fields = event.fields
    lease = f"Lease {fields['leaseId']}"
    if event.name == "Rented":
        gpus = counted(fields["gpus"], "GPU")
        start = hour_text(fields["fromEpoch"])
        return f"{lease} is yours: {gpus} from {start}."
    if event.name == "KeySet":
        return f"{lease} has your SSH key. Its page names the host once the GPUs are assigned."
    end = hour_text(fields["untilEpoch"])
    refund = price(fields["refundUsd6"])
    return f"{lease} ends at {end}. Its refund is {refund}."


REVERTS: Final[Reverts] = {
    "Leases_NotLive": "Cluster {clusterId} is not live.",
    "Leases_Stale": (
        "The measurements of cluster {clusterId} are late or disputed. Try again later."
    ),
    "Leases_NotAnOperator": "{account} is not the operator of cluster {clusterId}.",
    "Leases_PaymentShort": "The stablecoin moved {receivedUsd6} instead of {amountUsd6}.",
    "Leases_NotTheHolder": "Lease {leaseId} is held by {holder}, not by {caller}.",
    "Leases_Over": lambda error: (
        f"It is too late for that: the end of lease {error['leaseId']} is"
        f" {hour_text(error['untilEpoch'])}."
    ),
    "Leases_GpusNotAscending": "The ids of the GPUs must be distinct and in ascending order.",
    "Leases_WrongStart": lambda error: (
        f"The statement does not start at the first unsettled hour of lease {error['leaseId']},"
        f" {hour_text(error['settledUntilEpoch'])}."
    ),
    "Leases_NothingOverdue": "No hour of lease {leaseId} is overdue for settlement.",
    "Leases_NothingDue": "No rent is due to cluster {clusterId}.",
    "Leases_NothingOwed": "No refund is owed to {holder}.",
    "ERC721NonexistentToken": "There is no lease {tokenId}.",
    "ERC721InsufficientApproval": "{operator} does not hold lease {tokenId}.",
    "ERC721IncorrectOwner": "Lease {tokenId} is held by {owner}, not by {sender}.",
    "ERC721InvalidReceiver": "{receiver} cannot hold a lease.",
    "ERC721InvalidOwner": "{owner} cannot hold a lease.",
    "ERC721InvalidSender": "{sender} cannot transfer a lease.",
    "ERC721InvalidApprover": "{approver} may not approve a transfer of this lease.",
    "ERC721InvalidOperator": "{operator} cannot be allowed to transfer leases.",
}
