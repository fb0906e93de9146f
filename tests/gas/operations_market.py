"""Gas of trades and leases. Income streams, every holding rule is on, and allowances are limited.
Statements have three signatures of four reporters."""

from __future__ import annotations

from typing import Any

from ape.api import AccountAPI
from eth_utils.crypto import keccak

from tests.support.market_contracts import (
    ANYONE,
    CASH,
    FIRST_EPOCH,
    GPUS,
    START,
    MarketContracts,
    ShareTerms,
)
from tests.support.scenario import EPOCH_SECONDS, SHARE, travel_to, travel_to_epoch

LIMITS = {"take": 125_000, "settle_with_refund": 100_000, "lease_of_720_hours": 650_000}
"""What the operations may cost at most."""

SIX_DAYS = 144


def _used(function: Any, *arguments: Any, sender: AccountAPI) -> int:
    return int(function(*arguments, sender=sender).gas_used)


def measure_trades(
    markets: MarketContracts, seller: AccountAPI, buyer: AccountAPI, newcomer: AccountAPI
) -> dict[str, int]:
    """`take` is between holders whose shares have moved before; `take_first` is their first."""
    market, scenario = markets.market, markets.scenario
    scenario.attest(newcomer)
    scenario.give_usd(newcomer, CASH)
    scenario.system.stablecoin.approve(market, CASH, sender=newcomer)
    travel_to(START + EPOCH_SECONDS)
    offer = tuple(ShareTerms(seller.address, ANYONE, markets.cluster_id))
    return {
        "post_shares": _used(market.post, offer, sender=seller),
        "take_first": _used(market.take, offer, 250 * SHARE, sender=buyer),
        "take": _used(market.take, offer, 250 * SHARE, sender=buyer),
        "take_new_holder": _used(market.take, offer, 250 * SHARE, sender=newcomer),
        "cancel": _used(market.cancel, offer, sender=seller),
    }


def measure_leases(
    markets: MarketContracts, earlier: AccountAPI, lessee: AccountAPI
) -> dict[str, int]:
    """A new lessee rents 64 GPUs for 720 hours. One of the five settlements has a refund."""
    leases, operator, first = markets.leases, markets.scenario.operator, FIRST_EPOCH + 1
    other, offer = tuple(markets.capacity._replace(salt=1)), tuple(markets.capacity)
    gpu_ids = sorted(keccak(text=f"GPU {number}") for number in range(GPUS))
    gas = {
        "post_gpus_first": _used(leases.post, other, sender=operator),
        "post_gpus": _used(leases.post, offer, sender=operator),
        "rent_first": _used(leases.rent, other, GPUS, first, first + 1_000, sender=earlier),
        "rent": _used(leases.rent, offer, GPUS, first, first + 720, sender=lessee),
        "set_key": _used(leases.setKey, 2, b"ssh-ed25519 " + b"A" * 68, sender=lessee),
        "place_64": _used(leases.place, 2, gpu_ids, b"node1.example.com:22", sender=operator),
    }
    total = gas["rent"] + gas["place_64"]
    for start in range(first, first + 720, SIX_DAYS):
        travel_to_epoch(start + SIX_DAYS)
        name, missing = ("settle_with_refund", 340_800) if start == first else ("settle", 0)
        signed = markets.signed(2, start, start + SIX_DAYS, missing)
        gas[name] = _used(leases.settle, *signed, sender=operator)
        total += gas[name]
    return gas | {
        "lease_of_720_hours": total,
        "pass_rent": _used(leases.passRent, markets.cluster_id, sender=operator),
        "settle_overdue": _used(leases.settleOverdue, 1, sender=operator),
        "end": _used(leases.end, 1, sender=earlier),
    }
