"""Runs the scenario in which the GPUs never arrive, and the subscribers are refunded."""

import time

from rackstream.domain.types import BPS, DAY_SECONDS
from rackstream.simulate.scenario.model_check import ModelDiffers
from rackstream.simulate.scenario.offered_cluster import ANYONE, SUPPLIER, OfferedCluster
from rackstream.simulate.scenario.outcome import InvestorResult, LifeOutcome
from rackstream.simulate.scenario.plan import LifeEnding
from rackstream.simulate.scenario.quiet_chain import call


def fail_order(offered: OfferedCluster) -> LifeOutcome:
    """Advance to the delivery deadline, and refund all subscribers. Raises ModelDiffers."""
    started = time.monotonic()
    plan = offered.plan
    chain = offered.chain
    cluster = offered.cluster_id
    sold = plan.shares * plan.share_price_usd6
    deposit = sold * plan.on_order_bps // BPS
    returned = deposit * (plan.returned_bps or 0) // BPS
    if returned:
        stablecoin = offered.platform.stablecoin
        chain.at(
            offered.deliver_by - DAY_SECONDS,
            [
                call(SUPPLIER.address, stablecoin, "approve", offered.offering.address, returned),
                call(SUPPLIER.address, offered.offering, "giveBack", cluster, returned),
            ],
        )
    wallets = [investor.account.address for investor in offered.investors]
    kept = deposit - returned
    if kept < sold:
        refunds = [
            call(ANYONE.address, offered.offering, "refund", cluster, wallet) for wallet in wallets
        ]
        chain.at(offered.deliver_by, refunds)
    balances = chain.read(
        *((offered.platform.stablecoin, "balanceOf", (wallet,)) for wallet in wallets)
    )
    results = []
    for holder, balance in zip(offered.investors, balances, strict=True):
        paid = holder.shares * plan.share_price_usd6
        refunded = paid - -(-paid * kept // sold)
        if balance != refunded:
            raise ModelDiffers(
                "at the end", f"the refund of {holder.account.name}", balance, refunded
            )
        results.append(InvestorResult(holder.account.name, holder.shares, paid, refunded=refunded))
    return LifeOutcome(
        plan=plan,
        ending=LifeEnding.NOT_DELIVERED,
        months=(),
        investors=tuple(results),
        lenders=(),
        operator=0,
        reserve=0,
        supplier=kept,
        sale=None,
        compared=len(results),
        reports=0,
        seconds=time.monotonic() - started,
    )
