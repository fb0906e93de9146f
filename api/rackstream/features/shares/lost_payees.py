"""Warns before a claim pays a wallet that was reported lost."""

from __future__ import annotations

from dataclasses import replace

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.terms import grave_risk
from rackstream.features.shares.reader import OpenOrderReader
from rackstream.types import Address


def lost_payee_risk(wallet: Address) -> str:
    return grave_risk(
        f"this pays {wallet}, which was reported lost. Money sent to it cannot be recovered. If you"
        " wait, each cluster's recovery moves its unclaimed money to the new wallet."
    )


async def warn_if_lost(platform: Platform, plan: Plan, cluster_id: int, owner: Address) -> Plan:
    """Add that risk to a plan that pays what a cluster owes to `owner`."""
    if not plan.steps:
        return plan
    orders = OpenOrderReader(platform)
    block = await platform.client.scanned_head()
    if not (lost := await orders.lost_wallets(block)):
        return plan
    wallet = (await orders.recoveries(block)).current(cluster_id, owner)
    payee = (await (await platform.share(cluster_id)).account_state(wallet)).payee
    return replace(plan, terms=[*plan.terms, lost_payee_risk(payee)]) if payee in lost else plan
