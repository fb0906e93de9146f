"""A facility against the rational model, on a chain with a real Waterfall, registry and share."""

from collections.abc import Iterator
from dataclasses import dataclass
from fractions import Fraction
from math import ceil
from typing import Any

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from hypothesis import given
from hypothesis import strategies as st

from tests.model.facility import BPS, PERIOD_SECONDS, FacilityModel, Terms, level_payments
from tests.support.chain.node import Call, Node, copy_of_chain
from tests.support.contracts.lending import DAY, MIN_GRACE_SECONDS, PRICE, Borrower, found_borrower
from tests.support.contracts.revenue import FREE, REF
from tests.support.contracts.scenario import USD, Scenario
from tests.support.search import searched

pytestmark = pytest.mark.property

SCALE = 2**72
PRINCIPAL = PRICE // 2
LENDING_SECONDS = 2 * 3_600
"""Short, since without reports the oracle's figures are stale after three hours."""
SUPPLIER = "0x" + "50" * 20


@dataclass(frozen=True)
class Stage:
    node: Node
    borrower: Borrower
    customer: str
    lenders: tuple[str, ...]


@pytest.fixture(scope="module")
def stage(
    scenario: Scenario,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    newcomer: AccountAPI,
) -> Iterator[Stage]:
    lenders = (holder, other_holder, newcomer)
    borrower = found_borrower(
        scenario, holder, (*lenders, customer), facilities=1, **FREE, reserveShareBps=0
    )
    stablecoin = scenario.system.stablecoin
    scenario.give_usd(customer, 10**18)
    stablecoin.approve(scenario.system.waterfall, 2**256 - 1, sender=customer)
    with copy_of_chain() as node:
        addresses = tuple(str(lender.address) for lender in lenders)
        yield Stage(node, borrower, str(customer.address), addresses)


class Run:
    """Operations on the chain and on the model at once. Time is the model's."""

    def __init__(self, stage: Stage, rate_bps: int, table: tuple[int, ...]) -> None:
        self.stage, self.node = stage, stage.node
        self.facility: ContractInstance = stage.borrower.facilities[0]
        self.system = stage.borrower.scenario.system
        until = self.node.now + LENDING_SECONDS
        terms = Terms(PRINCIPAL, rate_bps, until, MIN_GRACE_SECONDS, table)
        self.model = FacilityModel(terms, self.node.now)
        opening = (PRINCIPAL, rate_bps, until, MIN_GRACE_SECONDS, SUPPLIER, SUPPLIER)
        call = Call(self.facility, "open", (opening, table))
        arguments = (self.facility.address, bytes.fromhex(call.data[2:]))
        assert self.act(stage.customer, stage.borrower.vehicle, "act", *arguments)

    def wait(self, seconds: int) -> None:
        self.model.wait(self.model.now + seconds)

    def act(self, sender: str, contract: ContractInstance, name: str, *arguments: Any) -> bool:
        """A second later."""
        self.wait(1)
        return self.node.send(self.model.now, sender, Call(contract, name, arguments))

    def ask(self, name: str, *arguments: Any) -> Any:
        return self.node.ask(Call(self.facility, name, arguments))

    def lend(self, who: int, amount: int) -> None:
        lender = self.stage.lenders[who]
        model = self.model
        done = self.act(lender, self.facility, "deposit", amount, lender)
        can_lend = model.is_lending and amount <= PRINCIPAL - model.lent
        assert done == (can_lend and model.quote(amount) >= model.least)
        if done:
            model.lend(lender, amount)

    def earn(self, amount: int) -> None:
        cluster_id = self.stage.borrower.cluster_id
        customer = self.stage.customer
        waterfall = self.system.waterfall
        assert self.act(customer, waterfall, "receiveIncome", cluster_id, amount, 0, REF)
        assert self.act(customer, waterfall, "distribute", cluster_id)
        self.model.assign(amount)

    def book(self) -> None:
        done = self.act(self.stage.customer, self.facility, "book")
        assert done == (self.model.book() != 0)

    def repay(self, amount: int) -> None:
        assert self.act(self.stage.customer, self.facility, "repay", amount)
        self.model.repay(amount)

    def claim(self, who: int) -> None:
        self.act(self.stage.customer, self.facility, "claim", self.stage.lenders[who])

    def move(self, who: int, part: int) -> None:
        sender = self.stage.lenders[who]
        receiver = self.stage.lenders[who - 1]
        amount = self.model.vault_shares.get(sender, 0) * part // BPS
        assert self.act(sender, self.facility, "transfer", receiver, amount)
        if amount:
            self.model.move(sender, receiver, amount)

    def sweep(self, on: bool) -> None:
        trustee = str(self.stage.borrower.scenario.trustee.address)
        assert self.act(trustee, self.facility, "sweepCash", on, REF)
        self.model.swept = on

    def retire(self) -> None:
        issuer = str(self.stage.borrower.scenario.issuer.address)
        if not self.model.retired:
            assert self.act(issuer, self.system.registry, "retire", self.stage.borrower.cluster_id)
            self.model.retired = True

    def check(self, ahead: int) -> None:
        """Every figure that the facility states, at the second now and `ahead` of it."""
        model = self.model
        self.node.mine(model.now)
        state = self.ask("loan")
        stated = {name: state[name] for name in ("lentUsd6", "principalUsd6", "interestUsd6")}
        assert stated == {
            "lentUsd6": model.lent,
            "principalUsd6": model.principal,
            "interestUsd6": ceil(model.interest),
        }
        assert state["bookedUsd6"] == model.booked
        assert state["repaidUsd6"] == model.prepaid
        assert self.ask("totalAssets") == model.owed
        assert self.ask("debtUsd6") == model.debt
        assert self.ask("isInDefault") == model.in_default
        for second in (model.now, model.now + ahead):
            assert self.ask("scheduledUsd6", second) == model.scheduled(second)
            assert self.ask("serviceDueUsd6", second) == model.due(second)
        for lender in self.stage.lenders:
            assert self.ask("balanceOf", lender) == model.vault_shares.get(lender, 0)
            paid = self.ask("claimedUsd6", lender) + Fraction(self.ask("earned", lender), SCALE)
            assert abs(paid - model.earned.get(lender, 0)) < Fraction(1, 1_000)


def _falling(points: list[int]) -> tuple[int, ...]:
    return (*sorted(points, reverse=True), 0)


_AMOUNTS = st.one_of(
    st.integers(1, 10 * USD), st.integers(1, 10**5 * USD), st.integers(1, 2 * PRINCIPAL)
)
_TABLES = st.one_of(
    st.lists(st.integers(0, BPS), max_size=20).map(_falling),
    st.builds(level_payments, st.integers(0, 3_000), st.integers(1, 48)),
)
_LENDING = st.tuples(
    st.integers(0, LENDING_SECONDS // 2),
    st.tuples(st.just("lend"), st.integers(0, 2), st.integers(USD, PRINCIPAL)),
)
_WAITS = st.one_of(st.integers(0, DAY), st.integers(0, 70 * DAY), st.just(PERIOD_SECONDS - 2))
_SERVICE = st.tuples(
    _WAITS,
    st.one_of(
        st.tuples(st.just("earn"), _AMOUNTS),
        st.tuples(st.just("earn"), _AMOUNTS),
        st.tuples(st.just("book")),
        st.tuples(st.just("repay"), _AMOUNTS),
        st.tuples(st.just("claim"), st.integers(0, 2)),
        st.tuples(st.just("move"), st.integers(0, 2), st.integers(0, BPS)),
        st.tuples(st.just("sweep"), st.booleans()),
        st.tuples(st.just("lend"), st.integers(0, 2), _AMOUNTS),
    ),
)


@searched(30)
@given(
    rate_bps=st.integers(0, BPS),
    table=_TABLES,
    lending=st.lists(_LENDING, min_size=1, max_size=4),
    service=st.lists(_SERVICE, min_size=4, max_size=16),
    ahead=st.integers(0, 2**40 - 2**32),
    retires=st.booleans(),
)
def test_facility__any_schedule_and_payments__every_figure_as_in_rational_numbers(
    stage, rate_bps, table, lending, service, ahead, retires
):
    """Loans lent in parts; income that is late, missing or too much; prepayments and sweeps."""
    with stage.node.undone():
        run = Run(stage, rate_bps, table)
        for wait, (operation, *arguments) in (*lending, *service):
            run.wait(wait)
            getattr(run, operation)(*arguments)
            run.check(ahead)
        if retires:
            run.retire()
            run.check(ahead)

        # Whatever happened, a large payment after the lending period clears the debt.
        run.wait(LENDING_SECONDS)
        run.repay(10 * PRINCIPAL)
        run.check(ahead)
        assert run.model.owed == 0


def test_facility__the_month_of_the_design__lender_gets_42414(stage):
    """$1,280,000 at 12 % over 36 level payments, all of it lent at once."""
    with stage.node.undone():
        run = Run(stage, 1_200, level_payments(rate_bps=1_200, periods=36))
        run.lend(0, PRINCIPAL)
        start = run.model.now
        for month in range(1, 37):
            # `earn` takes two seconds, so it distributes exactly at the month's end.
            run.wait(start + month * PERIOD_SECONDS - run.model.now - 2)
            before = run.model.assigned
            run.earn(101_376 * USD)  # 64 GPUs for 720 hours at $2.20
            run.book()
            # A point of the table is rounded to 1/10,000 of the principal: $128.
            assert abs(run.model.assigned - before - 42_414 * USD) < 200 * USD
        assert run.model.principal < USD
