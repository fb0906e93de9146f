"""ShareMarket and Leases against the rational model, on a chain with the real core."""

from collections import Counter
from fractions import Fraction
from itertools import product
from random import Random
from typing import Any

import pytest
from ape.contracts import ContractInstance

from tests.model.market import HOUR, LeaseModel, MarketModel, OfferModel
from tests.support.chain.node import Call, Node, copy_of_chain
from tests.support.contracts.market_contracts import (
    ANYONE,
    CASH,
    FIRST_EPOCH,
    GPUS,
    HOLDING,
    MarketContracts,
    ShareTerms,
    open_markets,
)
from tests.support.search import DEEP, DEEP_FACTOR

pytestmark = pytest.mark.property

SEEDS = 4 * (DEEP_FACTOR if DEEP else 1)
STEPS = 80
FUNCTIONS = (
    "take",
    "rent",
    "settle",
    "settleOverdue",
    "end",
    "transferFrom",
    "passRent",
    "payRefund",
)


class Run:
    """Random operations on the chain and on the model at once. Time is the model's."""

    def __init__(self, node: Node, markets: MarketContracts, people: list[str], seed: int) -> None:
        self.node, self.markets, self.people, self.seed = node, markets, people, seed
        self.leases, self.system = markets.leases, markets.scenario.system
        self.random = Random(seed)
        cash = dict.fromkeys(people, CASH)
        shares = dict.fromkeys(people, HOLDING)
        self.model = MarketModel(node.now + 1, cash, shares, passed=self.received())
        self.offers: list[tuple[ShareTerms, OfferModel]] = []
        self.outcomes: Counter[tuple[str, bool]] = Counter()

    def play(self) -> None:
        # Renting comes first: without reports the cluster is stale after three hours.
        while len(self.model.leases) < 4:
            self.offer()
            self.rent()
        steps = [self.take, self.settle, self.wait] * 3
        steps += [self.settle_overdue, self.end, self.resell, self.pay, self.block]
        retires_at = self.random.randrange(STEPS // 4, 2 * STEPS)
        for number in range(STEPS):
            (self.retire if number == retires_at else self.random.choice(steps))()
            self.check()

    def act(
        self, allowed: bool, sender: str, contract: ContractInstance, name: str, *arguments: Any
    ) -> None:
        done = self.node.send(self.model.now, sender, Call(contract, name, arguments))
        assert done == allowed, f"seed {self.seed}: {name}{arguments}"
        self.outcomes[name, done] += 1
        self.model.now += 1

    def ask(self, contract: ContractInstance, name: str, *arguments: Any) -> Any:
        return self.node.ask(Call(contract, name, arguments))

    def received(self) -> int:
        return int(self.ask(self.system.waterfall, "state", self.markets.cluster_id)["received"])

    def number(self, low: int, high: int) -> int:
        """Often at a limit."""
        return self.random.choices((low, high, self.random.randint(low, high)), (1, 1, 4))[0]

    def person(self) -> str:
        return self.random.choice(self.people)

    def lease(self) -> tuple[int, LeaseModel]:
        return self.random.choice(list(enumerate(self.model.leases, start=1)))

    def offer(self) -> None:
        maker = self.person()
        is_sale = self.random.random() < 0.5
        shares = self.number(1, HOLDING)
        fields = is_sale, shares, self.number(0, shares // 4), self.number(1, 10**10)
        terms = ShareTerms(maker, ANYONE, self.markets.cluster_id, *fields, salt=len(self.offers))
        self.act(True, maker, self.markets.market, "post", terms)
        self.offers.append((terms, OfferModel(maker, *fields, terms.expires_at)))

    def take(self) -> None:
        (terms, offer), taker = self.random.choice(self.offers), self.person()
        shares = self.number(0, offer.left) + (self.random.random() < 0.2)
        allowed = self.model.take(offer, taker, shares)
        self.act(allowed, taker, self.markets.market, "take", terms, shares)

    def rent(self) -> None:
        price = self.number(1, 2**32 - 1)
        fee_bps = self.number(0, 10_000)
        terms = self.markets.capacity._replace(price=price, fee_bps=fee_bps, salt=self.model.now)
        self.act(True, terms.maker, self.leases, "post", terms)
        lessee = self.person()
        gpus = self.number(1, GPUS)
        first = FIRST_EPOCH + self.number(-1, 99)
        until = first + self.number(0, 1_000)
        lease = LeaseModel(lessee, gpus, price, Fraction(fee_bps, 10_000), [*range(first, until)])
        self.act(self.model.rent(lease), lessee, self.leases, "rent", terms, gpus, first, until)

    def settle(self) -> None:
        lease_id, lease = self.lease()
        first = min(lease.hours, default=FIRST_EPOCH) + self.random.choice((-1, 1, *[0] * 10))
        hours = range(first, first + self.number(1, 48))
        missing = self.number(0, len(hours) * lease.gpus * HOUR) + self.random.randrange(2)
        allowed = self.model.settle(lease, list(hours), missing)
        signed = self.markets.signed(lease_id, first, hours.stop, missing)
        self.act(allowed, self.person(), self.leases, "settle", *signed)

    def settle_overdue(self) -> None:
        lease_id, lease = self.lease()
        allowed = self.model.settle_overdue(lease)
        self.act(allowed, self.person(), self.leases, "settleOverdue", lease_id)

    def end(self) -> None:
        (lease_id, lease), caller = self.lease(), self.person()
        self.act(self.model.end(lease, caller), caller, self.leases, "end", lease_id)

    def resell(self) -> None:
        lease_id, lease = self.lease()
        seller = lease.holder
        buyer = self.person()
        allowed = self.model.transfer(lease, buyer)
        self.act(allowed, seller, self.leases, "transferFrom", seller, buyer, lease_id)

    def pay(self) -> None:
        keeper = self.person()
        self.act(self.model.pass_rent(), keeper, self.leases, "passRent", self.markets.cluster_id)
        for holder in self.people:
            self.act(self.model.pay_refund(holder), keeper, self.leases, "payRefund", holder)

    def block(self) -> None:
        """Block one person, or release the one who is blocked."""
        person = min(self.model.blocked, default=self.person())
        self.model.blocked ^= {person}
        name = "blacklist" if self.model.blocked else "unBlacklist"
        self.act(True, self.markets.scenario.deployer.address, self.system.stablecoin, name, person)

    def retire(self) -> None:
        self.model.last_epoch = max(FIRST_EPOCH, self.model.now // HOUR)
        issuer = self.markets.scenario.issuer.address
        self.act(True, issuer, self.system.registry, "retire", self.markets.cluster_id)

    def wait(self) -> None:
        epoch = self.model.now // HOUR + self.number(1, 100)
        self.model.now = epoch * HOUR + self.number(0, HOUR - 1)

    def check(self) -> None:
        model = self.model
        usd = self.system.stablecoin
        for person in self.people:
            assert self.ask(usd, "balanceOf", person) == model.dollars[person]
            assert self.ask(self.markets.share, "balanceOf", person) == model.shares[person]
            assert self.ask(self.leases, "owedUsd6", person) == model.owed[person]
        assert self.ask(usd, "balanceOf", self.leases.address) == model.escrow
        assert self.ask(self.leases, "dueUsd6", self.markets.cluster_id) == model.due
        assert self.received() == model.passed


def test_markets__random_use__every_outcome_and_balance_as_in_the_model(
    scenario, oracle_admin, holder, other_holder, customer
):
    accounts = (holder, other_holder, customer)
    markets = open_markets(scenario, oracle_admin, accounts)
    outcomes: Counter[tuple[str, bool]] = Counter()
    with copy_of_chain() as node:
        for seed in range(SEEDS):
            with node.undone():
                run = Run(node, markets, [str(account.address) for account in accounts], seed)
                run.play()
                outcomes += run.outcomes
    assert not set(product(FUNCTIONS, (True, False))) - set(outcomes), (
        "outcomes that never occurred"
    )
