"""Why a lease cannot be rented or changed, in words and with what would pass."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final

from rackstream.chain import roles
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.views import ClusterStatus
from rackstream.deployment.system import System
from rackstream.errors import ContractReverted, InvalidInput
from rackstream.features.leases.contract import LeaseOffer
from rackstream.features.leases.reader.book import PostedLeaseOffer
from rackstream.formatting import utc
from rackstream.types import EPOCH_SECONDS

MAX_LEASE_GPUS: Final = 2_048

_WORDS: Final = {
    "ERC721NonexistentToken": "there is no lease {tokenId}",
    "ERC721InsufficientApproval": "{operator} does not hold lease {tokenId}",
    "ERC721InvalidReceiver": "{receiver} cannot hold a lease",
    "Leases_NotTheHolder": "lease {leaseId} is held by {holder}, not by {caller}",
    "Leases_Over": "it is too late for that: the end of lease {leaseId} is {untilEpoch}",
    "Leases_NotAnOperator": "{account} is not the operator of cluster {clusterId}",
    "Leases_NotLive": "cluster {clusterId} is not live",
    "Leases_NothingOverdue": "no hour of lease {leaseId} is overdue",
    "OfferBook_NotTheMaker": "the offer was posted by {maker}, not by {caller}",
    "OfferBook_NotOpen": "the offer is rented out or cancelled",
    "OfferBook_OutOfRange": "{name} is {value}, must be {minimum} to {maximum}",
}


class LeaseRefused(InvalidInput):
    """The transaction was not sent."""


def hour_text(epoch: int) -> str:
    """The start of an hour."""
    return utc(epoch * EPOCH_SECONDS)


@contextmanager
def in_words() -> Iterator[None]:
    """Turn the contract's usual errors into LeaseRefused."""
    try:
        yield
    except ContractReverted as refusal:
        fields: dict[str, Any] = dict(refusal.arguments)
        if refusal.name not in _WORDS:
            raise
        is_hours = str(fields.get("name")).endswith("Epoch")
        for name in fields.keys() & (
            ("value", "minimum", "maximum") if is_hours else ("untilEpoch",)
        ):
            fields[name] = hour_text(fields[name])
        raise LeaseRefused(_WORDS[refusal.name].format(**fields)) from refusal


def require_within_offer(
    posted: PostedLeaseOffer, gpus: int, hours: range, lessee: str, now: int
) -> None:
    """Raise LeaseRefused unless the offer's terms allow this lease at the Unix second `now`."""
    offer, first = posted.offer, posted.first_epoch(now)
    if not posted.gpus_left:
        raise LeaseRefused(_WORDS["OfferBook_NotOpen"])
    if not posted.is_open(now):
        raise LeaseRefused("the offer has expired", value=now, limit=offer.expires_at)
    if offer.taker not in (ZERO_ADDRESS, lessee):
        raise LeaseRefused(
            f"the offer is reserved for {offer.taker}", value=lessee, limit=offer.taker
        )
    if gpus > (most := min(posted.gpus_left, MAX_LEASE_GPUS)):
        raise LeaseRefused(
            f"at most {most:,} GPUs can be rented, not {gpus:,}", value=gpus, limit=most
        )
    if hours.start < first or hours.stop > offer.until_epoch:
        raise LeaseRefused(
            f"the offer has the {offer.until_epoch - first:,} hours from {hour_text(first)} to"
            f" {hour_text(offer.until_epoch)}, not {hour_text(hours.start)} to"
            f" {hour_text(hours.stop)}",
            value=[hours.start, hours.stop],
            limit=[first, offer.until_epoch],
        )
    if len(hours) < offer.min_hours:
        raise LeaseRefused(
            f"the shortest lease has {offer.min_hours:,} hours, not {len(hours):,}",
            value=len(hours),
            limit=offer.min_hours,
        )


def require_cluster_rentable(system: System, offer: LeaseOffer, now: int) -> None:
    """Raise LeaseRefused if the state of the offer's cluster prevents new leases."""
    cluster_id = offer.cluster_id
    status = ClusterStatus(system.registry.statusOf(cluster_id))
    if status is not ClusterStatus.LIVE:
        raise LeaseRefused(f"cluster {cluster_id} is {status.name.lower()}")
    if system.oracle.isStale(cluster_id, block_identifier="pending"):
        raise LeaseRefused(f"the measurements of cluster {cluster_id} are late or disputed")
    if not system.authority.hasRole(roles.over(roles.OPERATOR, cluster_id), offer.maker).isMember:
        raise LeaseRefused(f"{offer.maker} no longer operates cluster {cluster_id}")
    if now < (paused_until := int(system.waterfall.inflowPausedUntil())):
        raise LeaseRefused(f"new leases are paused until {utc(paused_until)}")
