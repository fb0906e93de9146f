"""Prevents payments to a lost wallet that a legal order has replaced in another cluster.

Such a wallet is blocked everywhere, and a thief may hold its key. Unless it is frozen in the paying
cluster, it still gets income. Older releases also pay it sale proceeds, refunds and repayments.
"""

from __future__ import annotations

from rackstream.chain.plan import NEXT_BLOCK, Step
from rackstream.chain.platform import Platform
from rackstream.errors import ContractReverted
from rackstream.features.offerings.contract import Offering
from rackstream.features.offerings.promises import OLDER_RELEASES
from rackstream.types import Address


def refunds_lost_wallets(platform: Platform) -> bool:
    """Whether the Offering is old enough (before release 0.4.0) to pay refunds to lost wallets."""
    record = platform.deployment.find(Offering.ABI)
    return record is not None and record.release in (None, "0.2.0", "0.3.0")


def pays_lost_wallets(platform: Platform) -> bool:
    """Whether the platform is old enough (before release 0.5.0) to pay proceeds to lost wallets."""
    record = platform.deployment.find("CapitalProceeds")
    return record is not None and record.release in (None, *OLDER_RELEASES)


async def freeze_step(platform: Platform, cluster_id: int, account: Address) -> Step | None:
    """Build the step that freezes the wallet that would receive `account`'s money, if it is lost.

    Returns None if that wallet is not lost, or was frozen for this reason before.
    """
    if await platform.identity.read("canSend", account, block=NEXT_BLOCK):
        return None
    share, enforcement = await platform.share(cluster_id), platform.contract("Enforcement")
    while successor := await share.successor_of(account, block=NEXT_BLOCK):
        account = successor
    try:
        await enforcement.read_all("freezeBlocked", cluster_id, account, block=NEXT_BLOCK)
    except ContractReverted:
        return None
    text = f"Freeze the lost wallet {account} until it is recovered in cluster {cluster_id}."
    return enforcement.step("freezeBlocked", cluster_id, account, text=text)
