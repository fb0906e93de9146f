"""ShareLoans against the rational model, on a chain with the real core.

Only the oracle is replaced: without reports, nobody could borrow after the first hours.
"""

from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from fractions import Fraction
from itertools import product
from random import Random
from typing import Any

import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.model.market_loans import DAY, YEAR, CreditModel, LoanWalletModel, ShareLoansModel
from tests.support.chain.node import Call, Node, copy_of_chain
from tests.support.contracts.compliance import limits
from tests.support.contracts.market_contracts import (
    ANYONE,
    CASH,
    HOLDING,
    CreditTerms,
    MarketContracts,
    open_markets,
    open_share_loans,
)
from tests.support.contracts.revenue import REF
from tests.support.contracts.scenario import SHARE, USD, travel_to
from tests.support.search import DEEP, DEEP_FACTOR

pytestmark = pytest.mark.property

SEEDS = 6 * (DEEP_FACTOR if DEEP else 1)
STEPS = 150
LEAST = 100 * SHARE
NEVER_STALE = "0x" + "11" * 20
RETURN_FALSE = "0x60205ff3"
FUNCTIONS = (
    "borrow",
    "collect",
    "repay",
    "forgive",
    "release",
    "releaseTo",
    "assign",
    "payOwed",
    "callLoan",
    "withdrawCall",
    "lower",
    "setPrice",
    "buy",
)


class LoanRun:
    """Random operations on the chain and on the model at once. Time is the model's."""

    def __init__(
        self, node: Node, markets: MarketContracts, loans: ContractInstance, people: list[str]
    ) -> None:
        self.node, self.markets, self.loans, self.people = node, markets, loans, people
        self.system, self.cluster_id = markets.scenario.system, markets.cluster_id
        self.issuer = str(markets.scenario.issuer.address)
        self.trustee = str(markets.scenario.trustee.address)
        self.wallets = {
            account: self.ask(loans, "walletOf", self.cluster_id, account) for account in people
        }
        cash = dict.fromkeys(people, CASH)
        shares = dict.fromkeys(people, HOLDING)
        wallets = {account: LoanWalletModel() for account in people}
        self.model = ShareLoansModel(node.now, LEAST, cash, shares, wallets)
        self.random = Random()
        self.offers: list[CreditTerms] = []
        self.outcomes: Counter[tuple[str, bool]] = Counter()

    def play(self, seed: int) -> None:
        self.random.seed(seed)
        steps = [self.borrow, self.buy] * 3 + [self.call, self.lower, self.collect, self.earn] * 2
        steps += [self.set_price, self.repay, self.forgive, self.release, self.pay_owed]
        steps += [self.release_to, self.assign, self.wait, self.block, self.freeze]
        retires_at = self.random.randrange(STEPS * 3 // 4, STEPS + 10)
        for number in range(STEPS):
            (self.retire if number == retires_at else self.random.choice(steps))()
            self.check(f"seed {seed}, step {number}")

    def act(
        self, change: Callable[[ShareLoansModel], bool], sender: str, name: str, *arguments: Any
    ) -> None:
        """Call ShareLoans in the next second. It must succeed exactly if `change` does."""
        self.model.wait(1)
        changed = deepcopy(self.model)
        done = self.node.send(self.model.now, sender, Call(self.loans, name, arguments))
        assert done == change(changed), f"{name}{arguments} by {sender} in {self.model}"
        self.outcomes[name, done] += 1
        if done:
            self.model = changed

    def arrange(self, sender: str, contract: ContractInstance, name: str, *arguments: Any) -> None:
        self.model.wait(1)
        assert self.node.send(self.model.now, sender, Call(contract, name, arguments)), name

    def ask(self, contract: ContractInstance, name: str, *arguments: Any) -> Any:
        return self.node.ask(Call(contract, name, arguments))

    def number(self, low: int, high: int) -> int:
        """Often at a limit."""
        return self.random.choices((low, high, self.random.randint(low, high)), (1, 2, 4))[0]

    def slip(self) -> int:
        """Sometimes 1, to go past a limit."""
        return int(self.random.random() < 0.15)

    def person(self) -> str:
        return self.random.choice(self.people)

    def borrower(self) -> str:
        """Mostly one who owes something."""
        weights = [8 if self.model.wallets[account].loan else 1 for account in self.people]
        return self.random.choices(self.people, weights)[0]

    def post(self) -> None:
        maker = self.person()
        amount = self.number(100_000 * USD, 500_000 * USD)
        fields = amount, self.number(0, amount // 100), self.number(USD, 50 * USD)
        rate_bps = self.number(0, 10_000)
        days = self.number(7, 12)
        expires_at = self.model.now + self.number(5, 30 * DAY)
        terms = CreditTerms(maker, ANYONE, self.cluster_id, *fields, rate_bps, days, expires_at)
        self.arrange(maker, self.loans, "post", terms)
        self.offers.append(terms)
        rate = Fraction(rate_bps, 10_000)
        self.model.offers.append(CreditModel(maker, *fields, rate, days * DAY, expires_at))

    def borrow(self) -> None:
        if not self.model.retired and (not self.offers or self.random.random() < 0.8):
            self.post()
        who = self.person()
        offer = self.model.offers[-1]
        shares = self.random.randint(0, self.model.shares[who] // 2)
        most = min(offer.left, self.model.limit(offer, who, shares))
        least = max(self.model.wallets[who].debt, most // 2)
        amount = self.number(min(least, most), most) + self.slip()
        arguments = self.offers[-1], who, shares, amount
        self.act(lambda m: m.borrow(m.offers[-1], who, shares, amount), who, "borrow", *arguments)

    def collect(self) -> None:
        who = self.borrower()
        self.act(lambda m: m.collect(who), self.person(), "collect", self.cluster_id, who)

    def forgive(self) -> None:
        who = self.borrower()
        wallet = self.model.wallets[who]
        caller = wallet.loan.lender if wallet.loan and self.number(0, 3) else self.person()
        most = self.number(0, wallet.debt // 4)
        self.act(
            lambda m: m.forgive(who, caller, most), caller, "forgive", self.cluster_id, who, most
        )

    def repay(self) -> None:
        who = self.borrower()
        payer = self.person()
        most = self.number(0, self.model.wallets[who].debt) + self.number(0, 100)
        self.act(lambda m: m.repay(who, payer, most), payer, "repay", self.cluster_id, who, most)

    def release(self) -> None:
        who = self.person()
        self.act(lambda m: m.release(who), self.person(), "release", self.cluster_id, who)

    def release_to(self) -> None:
        who = self.person()
        receiver = self.person()
        shares = self.number(0, self.model.wallets[who].unfrozen) + self.slip()
        arguments = self.cluster_id, who, receiver, shares
        self.act(lambda m: m.release_to(who, receiver, shares), who, "releaseTo", *arguments)

    def assign(self) -> None:
        who = self.borrower()
        caller = self.person()
        lender = self.person()
        arguments = self.cluster_id, who, lender
        self.act(lambda m: m.assign(who, caller, lender), caller, "assign", *arguments)

    def pay_owed(self) -> None:
        lender = min(+self.model.owed, default=self.person())
        self.act(lambda m: m.pay_owed(lender), self.person(), "payOwed", lender)

    def call(self) -> None:
        who = self.borrower()
        loan = self.model.wallets[who].loan
        caller = loan.lender if loan and not self.slip() else self.person()
        if self.random.random() < 0.25:
            name = "withdrawCall"
            self.act(lambda m: m.withdraw_call(who, caller), caller, name, self.cluster_id, who)
        else:
            self.act(lambda m: m.call(who, caller), caller, "callLoan", self.cluster_id, who)

    def lower(self) -> None:
        """Several times, each in the first second in which it may be possible or the one before."""
        who = self.borrower()
        for _ in range(self.number(1, 6)):
            loan = self.model.wallets[who].loan
            if loan and loan.auction:
                due_at = loan.auction.changed_at + DAY - self.slip()
                self.model.wait(max(0, due_at - self.model.now - 1))
            self.act(lambda m: m.lower(who), self.person(), "lower", self.cluster_id, who)

    def set_price(self) -> None:
        who = self.borrower()
        price = self.number(0, 100 * USD)
        caller = self.person() if self.slip() else who
        until = self.model.now + 1 + self.number(0, 30 * DAY) + self.slip()
        arguments = self.cluster_id, who, price, until
        self.act(lambda m: m.set_price(who, caller, price, until), caller, "setPrice", *arguments)

    def buy(self) -> None:
        on_sale = [account for account in self.people if self.model.sale(account)[0]]
        who = self.random.choice(on_sale or self.people)
        buyer = self.person()
        price, for_sale = self.model.sale(who)
        shares = self.number(0, for_sale) + self.slip()
        highest = max(0, price - self.slip())
        arguments = self.cluster_id, who, shares, highest
        self.act(lambda m: m.buy(who, buyer, shares, highest), buyer, "buy", *arguments)

    def earn(self) -> None:
        """Income, or capital after retirement. The core says how much is each wallet's."""
        system = self.system
        amount = self.number(1, 100_000 * USD)
        core = system.capital if self.model.retired else system.waterfall
        name = "depositProceeds" if self.model.retired else "receiveIncome"
        self.arrange(self.issuer, core, name, self.cluster_id, amount, 0, REF)
        self.model.books_closed = self.model.retired
        if not self.model.retired:
            self.arrange(self.issuer, core, "distribute", self.cluster_id)
        self.model.wait(2 * DAY)
        self.node.mine(self.model.now)
        for person, wallet in self.wallets.items():
            income = self.ask(self.markets.share, "claimableUsd6", wallet)
            capital = self.ask(system.capital, "claimableCapitalUsd6", self.cluster_id, wallet)
            self.model.wallets[person].unclaimed = income + capital

    def block(self) -> None:
        """Block one person, or release the one who is blocked."""
        person = min(self.model.blocked, default=self.person())
        self.model.blocked ^= {person}
        name = "blacklist" if self.model.blocked else "unBlacklist"
        self.arrange(self.markets.scenario.deployer.address, self.system.stablecoin, name, person)

    def freeze(self) -> None:
        """Freeze part of a loan wallet, or lift the freeze that there is."""
        frozen = [account for account in self.people if self.model.wallets[account].frozen]
        who = frozen[0] if frozen else self.borrower()
        wallet = self.model.wallets[who]
        account = (self.cluster_id, self.wallets[who])
        wallet.frozen = 0 if frozen else self.number(1, wallet.shares + 1)
        enforcement = self.system.enforcement
        if frozen:
            self.arrange(self.trustee, enforcement, "unfreeze", *account, 0)
            self.arrange(self.trustee, enforcement, "waiveCooldown", *account)
        else:
            self.arrange(self.issuer, enforcement, "freeze", *account, wallet.frozen, b"\x01" * 32)

    def retire(self) -> None:
        self.model.retired = True
        self.arrange(self.issuer, self.system.registry, "retire", self.cluster_id)
        self.earn()

    def wait(self) -> None:
        self.model.wait(self.number(1, 20 * DAY))
        self.node.mine(self.model.now)

    def check(self, where: str) -> None:
        model = self.model
        usd = self.system.stablecoin
        share = self.markets.share
        for person, wallet in model.wallets.items():
            loan = (self.cluster_id, person)
            address = self.wallets[person]
            assert self.ask(usd, "balanceOf", person) == model.dollars[person], where
            assert self.ask(usd, "balanceOf", address) == wallet.dollars, where
            assert self.ask(share, "balanceOf", person) == model.shares[person], where
            assert self.ask(share, "balanceOf", address) == wallet.shares, where
            assert self.ask(self.loans, "owedUsd6", person) == model.owed[person], where
            assert self.ask(self.loans, "debtUsd6", *loan) == wallet.debt, where
            sale = self.ask(self.loans, "saleOf", *loan)
            assert (sale["priceUsd6PerShare"], sale["shares"]) == model.sale(person), where
        assert self.ask(usd, "balanceOf", self.loans.address) == model.owed.total(), where


def _prepare(markets: MarketContracts, accounts: tuple[AccountAPI, ...]) -> ContractInstance:
    """A least holding, attestations that outlast a run, and an issuer who pays and freezes."""
    scenario = markets.scenario
    system = markets.scenario.system
    issuer = scenario.issuer
    loans = open_share_loans(markets, accounts, NEVER_STALE)
    agent = roles.over(roles.TRANSFER_AGENT, markets.cluster_id)
    system.authority.grantRole(agent, issuer, 0, sender=issuer)
    scenario.give_usd(issuer, CASH)
    for spender in (system.waterfall, system.capital):
        system.stablecoin.approve(spender, CASH, sender=issuer)
    system.identity.scheduleLimits(markets.share, limits(minHolding=LEAST), sender=issuer)
    travel_to(chain.pending_timestamp + 8 * DAY)
    system.identity.applyRules(markets.share, sender=issuer)
    for account in accounts:
        wallet = loans.walletOf(markets.cluster_id, account)
        investor = scenario.attestation(account)
        expires_at = investor["issuedAt"] + 10 * YEAR
        scenario.attest(account, wallet, investorId=investor["investorId"], expiresAt=expires_at)
    return loans


def test_share_loans__random_use__every_outcome_and_balance_as_in_the_model(
    scenario, oracle_admin, holder, other_holder, customer
):
    accounts = (holder, other_holder, customer)
    markets = open_markets(scenario, oracle_admin, accounts)
    loans = _prepare(markets, accounts)
    outcomes: Counter[tuple[str, bool]] = Counter()
    with copy_of_chain() as node:
        # The loans use this address as their oracle. It answers every call with false.
        node.request("anvil_setCode", NEVER_STALE, RETURN_FALSE)
        for seed in range(SEEDS):
            with node.undone():
                run = LoanRun(node, markets, loans, [str(account.address) for account in accounts])
                run.play(seed)
                outcomes += run.outcomes
    assert not set(product(FUNCTIONS, (True, False))) - set(outcomes), (
        "outcomes that never occurred"
    )
