"""Gas of trades, leases and loans against shares. Income streams, every holding rule is on, and
allowances are limited. Statements have three signatures of four reporters."""

from typing import Any

from ape import chain
from ape.api import AccountAPI
from eth_utils.crypto import keccak

from tests.support.contracts.market_contracts import (
    ANYONE,
    CASH,
    FIRST_EPOCH,
    GPUS,
    START,
    CreditTerms,
    MarketContracts,
    ShareTerms,
    open_share_loans,
)
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, USD, travel_to, travel_to_epoch

LIMITS = {"take": 126_000, "settle_with_refund": 100_000, "lease_of_720_hours": 670_000}
"""What the operations may cost at most. A refund needs 17,000 to check for a lost wallet."""

SIX_DAYS = 144
DAY = 86_400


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


def measure_share_loans(
    markets: MarketContracts, borrower: AccountAPI, lender: AccountAPI, buyer: AccountAPI
) -> dict[str, int]:
    """`borrow_first` deploys the loan wallet; `borrow` is a new loan after a release. `collect`,
    `buy` and `release` each claim income. `buy` ends the loan, with a surplus and a new holder."""
    scenario, loans = markets.scenario, open_share_loans(markets, (borrower, lender))
    usd, waterfall = scenario.system.stablecoin, scenario.system.waterfall
    scenario.attest(buyer)
    scenario.give_usd(buyer, CASH)
    for spender in (loans, waterfall):
        usd.approve(spender, CASH, sender=buyer)
    offer = tuple(CreditTerms(lender.address, ANYONE, markets.cluster_id))
    loan, now = (markets.cluster_id, borrower), START + EPOCH_SECONDS
    gas: dict[str, int] = {}

    def send(name: str, function: Any, *arguments: Any, sender: AccountAPI, wait: int = 60) -> None:
        nonlocal now
        chain.pending_timestamp = now = now + wait
        gas[name] = _used(function, *arguments, sender=sender)

    first = offer, borrower, 600 * SHARE, 7_500 * USD
    send("post_loan", loans.post, offer, sender=lender)
    send("borrow_first", loans.borrow, *first, sender=borrower)
    send("repay_all", loans.repay, *loan, CASH, sender=borrower)
    send("release", loans.release, *loan, sender=borrower)
    send("borrow", loans.borrow, *first, sender=borrower)
    send("refinance", loans.borrow, offer, borrower, 100 * SHARE, 9_000 * USD, sender=borrower)
    send("collect", loans.collect, *loan, sender=buyer)
    send("repay", loans.repay, *loan, 1_000 * USD, sender=borrower)
    send("set_price", loans.setPrice, *loan, 100 * USD, START + DAY, sender=borrower)
    send("call_loan", loans.callLoan, *loan, sender=lender)
    send("lower", loans.lower, *loan, sender=buyer, wait=8 * DAY)
    waterfall.receiveIncome(markets.cluster_id, 1_000 * USD, 0, REF, sender=buyer)
    chain.pending_timestamp = now + 600
    waterfall.distribute(markets.cluster_id, sender=buyer)
    send("buy", loans.buy, *loan, 600 * SHARE, 72 * USD, sender=buyer, wait=EPOCH_SECONDS)
    return gas
