"""Retirement of a cluster, and the proceeds for its final holders."""

from __future__ import annotations

from enum import IntEnum

from ape.api import AccountAPI

from rackstream.chain.views import ClusterStatus
from rackstream.deployment.system import System
from rackstream.operations.clusters import require_cluster, share_of
from rackstream.operations.events import events_of
from rackstream.operations.income import approve


class ProceedsKind(IntEnum):
    """ICapitalProceeds.ProceedsKind."""

    SALE = 0
    INSURANCE = 1
    OTHER = 2


def retire(system: System, cluster_id: int, issuer: AccountAPI) -> list[str]:
    """Retire a cluster and close its share's books; returns the steps that were still necessary."""
    done = []
    if require_cluster(system, cluster_id).status != ClusterStatus.RETIRED:
        system.registry.retire(cluster_id, sender=issuer)
        done.append("retired")
    share = share_of(system, cluster_id)
    if not share.booksClosed():
        share.closeBooks(sender=issuer)
        done.append("books closed")
    return done


def deposit_proceeds(
    system: System,
    cluster_id: int,
    amount_usd6: int,
    kind: ProceedsKind,
    reference: bytes,
    payer: AccountAPI,
) -> None:
    """Deposit proceeds (10⁻⁶ dollars) for the final holders of a retired cluster.

    Raises DeploymentError if the payer's balance is too low.
    """
    require_cluster(system, cluster_id)
    capital = system.capital
    approve(system, capital, amount_usd6, payer, "deposit")
    capital.depositProceeds(cluster_id, amount_usd6, int(kind), reference, sender=payer)


def claim_capital(system: System, cluster_id: int, owner: str, sender: AccountAPI) -> int:
    """Pay out `owner`'s part of the proceeds; returns 10⁻⁶ dollars, 0 if there is none."""
    require_cluster(system, cluster_id)
    if int(system.capital.claimableCapitalUsd6(cluster_id, owner)) == 0:
        return 0
    receipt = system.capital.claimCapital(cluster_id, owner, sender=sender)
    return sum(
        int(event.amountUsd6) for event in events_of(system.capital, receipt, "CapitalClaimed")
    )
