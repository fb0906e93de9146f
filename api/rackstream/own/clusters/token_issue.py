"""Recognises a token issue: an offering in which the GPUs' owner takes all shares for a token sum.

Its price says nothing about a share's value. Any admitted investor can pay that price too, and
keeps the shares once the cluster is live. Until then, the offering can be cancelled.
"""

from typing import Final

from rackstream.chain.contracts import At, Contract
from rackstream.chain.deployments import OFFERING
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import counted, price
from rackstream.domain.terms import Risk, grave_risk

_MAX_PERCENT: Final = 1


def is_token_issue(*, raised_usd6: int, price_paid_usd6: int) -> bool:
    """Whether all shares together cost less than 1 % of the hardware."""
    return 100 * raised_usd6 < _MAX_PERCENT * price_paid_usd6


async def read_outsiders(
    platform: Platform, cluster_id: int, vehicle: Contract, block: At = "latest"
) -> Risk | None:
    """Return the risk of going live, if anybody but the owner has subscribed to a token issue. The
    owner is the offering's supplier."""
    offering = platform.contract(OFFERING)
    terms = await offering.read("termsOf", cluster_id, block=block)
    hardware = await vehicle.read("hardware", block=block)
    raised_usd6 = terms.hardCapShares * terms.priceUsd6
    if not is_token_issue(raised_usd6=raised_usd6, price_paid_usd6=hardware.pricePaidUsd6):
        return None
    totals = await offering.read("totalsOf", cluster_id, block=block)
    own = await offering.read("subscriptionOf", cluster_id, terms.payee, block=block)
    if not (shares := totals.subscribedShares - own.shares):
        return None
    return grave_risk(
        f"Somebody other than the GPUs’ owner, {terms.payee}, has paid"
        f" {price(shares * terms.priceUsd6)} for {shares:,} of the"
        f" {counted(terms.hardCapShares, 'share')}. Once the cluster is live, nobody can undo that."
        f" Run `rackstream offering cancel {cluster_id}` instead, and create a new cluster.",
        heading="An outsider has subscribed",
        cluster_id=cluster_id,
    )
