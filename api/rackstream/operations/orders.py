"""Freezes, forced transfers and recoveries by a cluster's transfer agent and trustee."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import IntEnum

from ape.api import AccountAPI

from rackstream.deployment.system import System
from rackstream.formatting import shares, utc
from rackstream.operations.clusters import require_cluster
from rackstream.operations.events import events_of

WHOLE = 2**64 - 1
"""The frozen amount that means all shares, including later ones, and their income."""


class OrderKind(IntEnum):
    """IEnforcement.OrderKind."""

    FORCED_TRANSFER = 0
    RECOVERY = 1


class OrderStatus(IntEnum):
    """IEnforcement.OrderStatus."""

    NONE = 0
    PROPOSED = 1
    CONFIRMED = 2
    EXECUTED = 3
    CANCELLED = 4


@dataclass(frozen=True)
class Order:
    """IEnforcement.Order. `amount` in the smallest share unit, times in Unix seconds."""

    order_id: int
    cluster_id: int
    kind: OrderKind
    status: OrderStatus
    executable_at: int
    expires_at: int
    amount: int
    sender: str
    receiver: str


def freeze(
    system: System,
    cluster_id: int,
    account: str,
    amount: int,
    reference: bytes,
    transfer_agent: AccountAPI,
) -> int:
    """Set the frozen amount of an account (WHOLE: all shares and their income).

    Returns the Unix second at which the freeze expires unless the trustee confirms it.
    """
    require_cluster(system, cluster_id)
    receipt = system.enforcement.freeze(
        cluster_id, account, amount, reference, sender=transfer_agent
    )
    return int(events_of(system.enforcement, receipt, "AccountFrozen")[-1].expiresAt)


def confirm_freeze(system: System, cluster_id: int, account: str, trustee: AccountAPI) -> int:
    """Confirm a freeze, so that it lasts until it is lifted; returns the frozen amount."""
    require_cluster(system, cluster_id)
    amount = int(system.enforcement.freezeOf(cluster_id, account).amount)
    system.enforcement.confirmFreeze(cluster_id, account, amount, sender=trustee)
    return amount


def unfreeze(
    system: System, cluster_id: int, account: str, amount: int, office: AccountAPI
) -> None:
    """Lower the frozen amount to `amount`."""
    require_cluster(system, cluster_id)
    system.enforcement.unfreeze(cluster_id, account, amount, sender=office)


def lapse_freeze(system: System, cluster_id: int, account: str, sender: AccountAPI) -> None:
    """End a freeze that was not confirmed in time."""
    require_cluster(system, cluster_id)
    system.enforcement.lapseFreeze(cluster_id, account, sender=sender)


def propose_recovery(
    system: System,
    cluster_id: int,
    lost: str,
    replacement: str,
    reference: bytes,
    transfer_agent: AccountAPI,
) -> Order:
    """Propose to move everything from the wallet `lost` to `replacement`."""
    require_cluster(system, cluster_id)
    receipt = system.enforcement.proposeRecovery(
        cluster_id, lost, replacement, reference, sender=transfer_agent
    )
    return _proposed(system, receipt)


def propose_forced_transfer(
    system: System,
    cluster_id: int,
    sender: str,
    receiver: str,
    amount: int,
    reference: bytes,
    transfer_agent: AccountAPI,
) -> Order:
    """Propose to move `amount` of `sender`'s frozen shares to `receiver`."""
    require_cluster(system, cluster_id)
    receipt = system.enforcement.proposeForcedTransfer(
        cluster_id, sender, receiver, amount, reference, sender=transfer_agent
    )
    return _proposed(system, receipt)


def _proposed(system: System, receipt: object) -> Order:
    event = events_of(system.enforcement, receipt, "OrderProposed")[-1]
    return read_order(system, int(event.orderId))


def read_order(system: System, order_id: int) -> Order:
    """One order. Raises ContractLogicError if there is none with this id."""
    found = system.enforcement.order(order_id)
    return Order(
        order_id,
        int(found.clusterId),
        OrderKind(found.kind),
        OrderStatus(found.status),
        int(found.executableAt),
        int(found.expiresAt),
        int(found.amount),
        str(found.owner),
        str(found.to),
    )


def read_orders(system: System) -> Iterator[Order]:
    """Every order, newest first."""
    for order_id in range(int(system.enforcement.orderCount()), 0, -1):
        yield read_order(system, order_id)


def describe(order: Order) -> str:
    """An order and its state, in one line."""
    what = "everything" if order.kind is OrderKind.RECOVERY else f"{shares(order.amount)} shares"
    window = f"can be executed from {utc(order.executable_at)} until {utc(order.expires_at)}"
    if order.status is OrderStatus.PROPOSED:
        state = f"needs the trustee's confirmation, then {window}"
    elif order.status is OrderStatus.CONFIRMED:
        state = f"confirmed, {window}"
    else:
        state = order.status.name.lower()
    return (
        f"order {order.order_id}, cluster {order.cluster_id}: {what} from {order.sender}"
        f" to {order.receiver}; {state}"
    )
