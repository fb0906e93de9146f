"""Plans an investor's subscription, withdrawal and refund.

A holding rule that is in the way is named before anything is approved.
"""

from __future__ import annotations

from rackstream.chain.contracts import Contract, Stablecoin
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.errors import ContractReverted, TransactionRefused, UnknownCluster
from rackstream.features.offerings.contract import Offering, offering_in
from rackstream.features.offerings.messages import offering_reason
from rackstream.formatting import counted, dollars
from rackstream.types import Address, ClusterId


async def plan_subscription(
    platform: Platform, investor: Address, cluster_id: ClusterId, shares: int
) -> Plan:
    """A subscription for whole shares, or the approval of its price, which has to come first.

    Raises TransactionRefused if the subscription would fail, UnknownCluster.
    """
    offering = offering_of(platform, cluster_id)
    cost = shares * (await offering.terms_of(cluster_id)).price_usd6
    data = offering.encode_subscribe(cluster_id, investor, shares)
    text = f"You subscribe {counted(shares, 'share')} of cluster {cluster_id} for {dollars(cost)}."
    try:
        await platform.client.call(offering.address, data, sender=investor)
    except ContractReverted as refusal:
        reason = offering_reason(refusal, shares)
        if reason is not None:
            raise TransactionRefused(reason, value=shares) from refusal
        coin = Stablecoin(platform.client, platform.deployment.stablecoin_address())
        balance = await coin.balance_of(investor)
        if balance < cost:
            raise TransactionRefused(
                f"{counted(shares, 'share')} cost {dollars(cost)}, and this address has"
                f" {dollars(balance)}.",
                value=shares,
            ) from refusal
        if await coin.allowance(investor, offering.address) >= cost:
            raise
        approval = coin.encode("approve", offering.address, cost)
        # The stablecoin can be paused, or have blocked the account.
        await _simulate(coin, approval, investor)
        return Plan.of(
            Step(
                coin.address,
                approval,
                f"First allow the offering to take {dollars(cost)}, the price of"
                f" {counted(shares, 'share')}. Your wallet then asks again, for the subscription.",
                is_approval=True,
            ),
            later=[text],
        )
    return Plan.of(Step(offering.address, data, text))


async def plan_withdrawal(platform: Platform, investor: Address, cluster_id: ClusterId) -> Plan:
    """The withdrawal of a whole subscription. Raises ContractReverted, UnknownCluster."""
    offering = offering_of(platform, cluster_id)
    data = offering.encode_withdraw(cluster_id)
    await _simulate(offering, data, investor)
    shares = (await offering.subscription_of(cluster_id, investor)).shares
    paid = shares * (await offering.terms_of(cluster_id)).price_usd6
    text = (
        f"You cancel your subscription of {counted(shares, 'share')} and get back {dollars(paid)}."
    )
    return Plan.of(Step(offering.address, data, text))


async def plan_refund(platform: Platform, investor: Address, cluster_id: ClusterId) -> Plan:
    """What an investor can get back. Raises ContractReverted, UnknownCluster."""
    offering = offering_of(platform, cluster_id)
    data = offering.encode_refund(cluster_id, investor)
    amount = int.from_bytes(await _simulate(offering, data, investor))
    text = f"The offering pays back {dollars(amount)}."
    return Plan.of(Step(offering.address, data, text))


async def _simulate(contract: Contract, data: bytes, sender: Address) -> bytes:
    return await contract.client.call(contract.address, data, sender=sender)


def offering_of(platform: Platform, cluster_id: ClusterId) -> Offering:
    """Raises UnknownCluster if the deployment has no Offering."""
    offering = offering_in(platform.client, platform.deployment)
    if offering is None:
        raise UnknownCluster(cluster_id)
    return offering
