"""Plans the transactions of lenders."""

from __future__ import annotations

from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.errors import TransactionRefused
from rackstream.features.loans.contract import Facility
from rackstream.features.offerings.contract import Vehicle
from rackstream.features.offerings.plans import offering_of
from rackstream.formatting import dollars
from rackstream.types import Address, ClusterId


async def plan_claim(
    platform: Platform, lender: Address, cluster_id: ClusterId, loan: Address
) -> Plan:
    """Claim a lender's repayments. Raises TransactionRefused, ContractReverted, UnknownCluster."""
    totals = await offering_of(platform, cluster_id).totals_of(cluster_id)
    if loan not in await Vehicle(platform.client, totals.vehicle).facilities():
        raise TransactionRefused(f"Cluster {cluster_id} has no such loan.", value=loan)
    data = Facility(platform.client, loan).encode_claim(lender)
    amount = int.from_bytes(await platform.client.call(loan, data, sender=lender))
    return Plan.of(Step(loan, data, f"The loan pays out {dollars(amount)}."))
