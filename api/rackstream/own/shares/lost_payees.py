"""Keeps orders, claims and refunds from paying a wallet that was reported lost.

Only that wallet itself may send such a payment: if it can sign, its money is not gone.
"""

from collections.abc import Collection, Iterable
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict
from rackstream.domain.types import Address
from rackstream.own.shares.reader import OpenOrderReader

_PARALLEL: Final = 32


def require_not_lost(sender: Address, lost_payees: Iterable[Address]) -> None:
    """Raise Conflict if anybody but the sender is among `lost_payees`."""
    if others := sorted(set(lost_payees) - {sender}):
        raise Conflict(
            f"this would pay {others[0]}, which was reported lost, so the money could not be"
            " recovered. A cluster's recovery moves its unclaimed money to the new wallet:"
            f" `rackstream portfolio lost-key {others[0]}` shows the next step. If that wallet"
            " is only the holder's payee, the holder can set another. If it is not lost after all,"
            " sign with it",
            value=others[0],
        )


async def require_reachable(
    platform: Platform, sender: Address, *recipients: Address | None
) -> None:
    """Raise Conflict if the sender names a lost wallet to receive money, shares or a right."""
    if not (others := set(recipients) - {None, sender}):
        return
    block = await platform.client.scanned_head()
    lost = await OpenOrderReader(platform).lost_wallets(block)
    if named := sorted(wallet for wallet in lost if wallet in others):
        raise Conflict(
            f"{named[0]} was reported lost, so nobody could use what it receives. Ask its owner"
            " for the new wallet",
            value=named[0],
        )


async def find_lost_payees(
    platform: Platform, cluster_id: int, owners: Collection[Address]
) -> dict[Address, Address]:
    """Map each of `owners` whose money from this cluster goes to a lost wallet to that wallet."""
    orders = OpenOrderReader(platform)
    block = await platform.client.scanned_head()
    if not (lost := await orders.lost_wallets(block)):
        return {}
    recoveries = await orders.recoveries(block)
    share = await platform.share(cluster_id)
    wallets = [recoveries.current(cluster_id, owner) for owner in owners]
    payees = await map_concurrently(share.payee_of, wallets, _PARALLEL)
    return {owner: payee for owner, payee in zip(owners, payees, strict=True) if payee in lost}


async def require_safe_payee(
    platform: Platform, sender: Address, cluster_id: int, owner: Address
) -> None:
    """Raise Conflict if what a cluster owes to `owner` would go to a lost wallet."""
    require_not_lost(sender, (await find_lost_payees(platform, cluster_id, [owner])).values())


async def names_of(platform: Platform, cluster_id: int, owner: Address) -> list[Address]:
    """List `owner` and the lost wallets that it has replaced in a cluster. A recovery leaves
    refunds and repayments in the old name, although the new wallet gets them."""
    recoveries = await OpenOrderReader(platform).recoveries(await platform.client.scanned_head())
    return sorted({owner, *recoveries.wallets_of(cluster_id, owner)})
