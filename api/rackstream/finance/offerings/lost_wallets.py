"""Prevents payments to a lost wallet, whose key a thief may hold.

Before contract release 0.7.0, a recovery blocks the wallet's transfers in all clusters, and anybody
can then freeze it there. Until then, those clusters keep paying it income. The oldest releases also
pay it sale proceeds, refunds and repayments. Since 0.7.0 only a transfer agent can freeze a wallet,
and gets a duty for it.
"""

from collections.abc import Iterable

from rackstream.chain.batches import read_each
from rackstream.chain.plan import NEXT_BLOCK, Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import Address
from rackstream.finance.offerings.contract import Offering
from rackstream.finance.offerings.promises import OLDER_RELEASES
from rackstream.own.platform.known_issues import blocks_everywhere


def refunds_lost_wallets(platform: Platform) -> bool:
    """Whether the Offering contract predates release 0.4.0, and so pays refunds to lost wallets."""
    record = platform.deployment.find(Offering.ABI)
    return record is not None and record.release in (None, "0.2.0", "0.3.0")


def pays_lost_wallets(platform: Platform) -> bool:
    """Whether the contracts predate release 0.5.0, and so pay sale proceeds to lost wallets."""
    record = platform.deployment.find("CapitalProceeds")
    return record is not None and record.release in (None, *OLDER_RELEASES)


async def freeze_step(platform: Platform, cluster_id: int, account: Address) -> Step | None:
    """Build the step that freezes a lost wallet before the wallet is paid. The step applies to
    `account`, or to its newest successor if `account` was replaced. Returns None if that wallet is
    not lost, or if it has been frozen as a lost wallet before."""
    if not blocks_everywhere(platform):
        return None
    if await platform.identity.read("canSend", account, block=NEXT_BLOCK):
        return None
    share = await platform.share(cluster_id)
    enforcement = platform.contract("Enforcement")
    while successor := await share.successor_of(account, block=NEXT_BLOCK):
        account = successor
    try:
        await enforcement.read_all("freezeBlocked", cluster_id, account, block=NEXT_BLOCK)
    except ContractReverted:
        return None
    text = f"Freeze the lost wallet {account} until it is recovered in cluster {cluster_id}."
    return enforcement.step(
        "freezeBlocked", cluster_id, account, text=text, skip_on="Enforcement_HeldBefore"
    )


async def freeze_steps(
    platform: Platform, cluster_id: int, accounts: Iterable[Address]
) -> dict[Address, Step]:
    """Find those of many accounts that have a `freeze_step`."""
    if not blocks_everywhere(platform):
        return {}
    can_send = await read_each(platform.identity, "canSend", of=accounts, block=NEXT_BLOCK)
    return {
        account: step
        for account in can_send
        if not can_send[account] and (step := await freeze_step(platform, cluster_id, account))
    }
