"""Lives on contracts that do exactly what the model says, so that years take no chain."""

import json
import tomllib
from collections.abc import Callable, Sequence
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from rackstream.domain.formatting import UNIT
from rackstream.simulate.localnet.dev_accounts import HOLDERS
from rackstream.simulate.scenario import life, run_scenario
from rackstream.simulate.scenario.model_check import ModelDiffers
from rackstream.simulate.scenario.offered_cluster import (
    BUYER,
    LENDERS,
    OPERATOR,
    RIVALS,
    SUPPLIER,
    Investor,
)
from rackstream.simulate.scenario.outcome import LifeOutcome
from rackstream.simulate.scenario.payment_reserve import RESERVE_DAYS, projected
from rackstream.simulate.scenario.plan import LifePlan
from rackstream.simulate.scenario.presets import PRESETS
from rackstream.simulate.scenario.scenario_file import parse_plan
from rackstream.simulate.scenario.summary import notes
from tests.architecture.tree import ROOT

MANUAL_EXAMPLE = (
    (ROOT / "docs" / "scenario.md").read_text().partition("```toml\n")[2].partition("```")[0]
)
PREPAID_AND_SOLD_PLAN = replace(PRESETS["rent-by-year"], resale_usd6=30_000 * UNIT)
OWNER = Investor(HOLDERS[0], 12_800)

Live = Callable[[LifePlan], LifeOutcome]


class Loan(int):
    address = "facility"


class ModelledChain:
    """Answers what the life's own model says at the newest block."""

    def __init__(self) -> None:
        self.life: Any = None
        self.now = self.earned = self.streaming = 0
        self.more_debt_once_sold = 0

    def at(self, second: int, calls: Sequence[object]) -> None:
        self.now = second
        self.earned, self.streaming = self.streaming, self.life._model.holder_usd6(0)

    def read(self, *asked: tuple[Any, str, Sequence[Any]]) -> list[Any]:
        return [getattr(self, name)(contract, *arguments) for contract, name, arguments in asked]

    def state(self, _: object, cluster: int) -> tuple[int, ...]:
        model = self.life._model
        short = model.short_usd6(self.now)[0]
        money = (model.lenders, 0, model.reserve, 0, model.holders, 0)
        return (0, model.undistributed, model.operator, 0, 0, short, 0, *money)

    def tranches(self, _: object, cluster: int) -> tuple[object, ...]:
        return (), [loan.assigned for loan in self.life._model.loans], ()

    def earnedUsd6(self, _: object, owner: str) -> int:
        return self.earned

    def floorUsd6(self, _: object) -> int:
        return int(self.life._floors[-1])

    def refundableUsd6(self, _: object, bidder: str) -> int:
        return 0

    def isInDefault(self, loan: int) -> bool:
        return bool(self.life._model.loans[loan].is_in_default(self.now))

    def loan(self, loan: int) -> tuple[int, ...]:
        one = self.life._model.loans[loan]
        return 0, 0, 0, 0, one.principal, one.interest_at(self.now)

    def debtUsd6(self, loan: int) -> int:
        more = self.more_debt_once_sold if self.life._sale else 0
        return int(self.life._model.loans[loan].owed(self.now)) + more

    def serviceDueUsd6(self, loan: int, now: int) -> int:
        return int(self.life._model.loans[loan].due(now))

    def scheduledUsd6(self, loan: int, now: int) -> int:
        return int(self.life._model.loans[loan].service.scheduled_down(now))

    def balanceOf(self, _: object, address: str) -> int:
        model = self.life._model
        plan = self.life._plan
        balances = {
            BUYER.address: 0 if self.life._sale else plan.bid_usd6,
            **{one.address: bid for one, bid in zip(RIVALS, plan.rival_bids_usd6, strict=False)},
            OWNER.account.address: model.holder_usd6(0) + model.proceeds_usd6(0),
            OPERATOR.address: model.operator,
            SUPPLIER.address: plan.price_usd6,
            "waterfall": model.reserve + model.undistributed,
        }
        for lender, loan in zip(LENDERS, model.loans, strict=False):
            balances[lender.address] = loan.lender.of(loan.service.lent_usd6)
        return int(balances.get(address, 0))


@pytest.fixture
def chain() -> ModelledChain:
    return ModelledChain()


@pytest.fixture
def simulate(chain: ModelledChain, monkeypatch: pytest.MonkeyPatch) -> Live:
    """Lives a plan's life after its GPUs were delivered."""
    monkeypatch.setattr(life, "install", lambda _: 0)
    monkeypatch.setattr(life, "accept_and_lend", lambda _: [])
    monkeypatch.setattr(life, "call", lambda *_: None)

    def run(plan: LifePlan) -> LifeOutcome:
        contracts = {name: SimpleNamespace(address=name) for name in ("waterfall", "stablecoin")}
        offered: Any = SimpleNamespace(
            chain=chain,
            plan=plan,
            platform=SimpleNamespace(**contracts, contract=lambda name: None),
            offering=SimpleNamespace(address="offering"),
            vehicle=SimpleNamespace(address="vehicle"),
            auction=SimpleNamespace(address="auction"),
            share=None,
            facilities=tuple(map(Loan, range(len(plan.loans)))),
            cluster_id=1,
            investors=(OWNER,),
            reports=SimpleNamespace(creation_code=lambda first, hours: b""),
        )
        chain.life = life.Life(offered, lambda _: None)
        return chain.life.run()

    return run


def test_run__a_loan_repaid_during_a_sweep__ends_the_sweep(simulate):
    """In the manual's example, the rent falls in month 13, which starts a cash sweep."""
    outcome = simulate(parse_plan(tomllib.loads(MANUAL_EXAMPLE, parse_float=str)))
    swept = [month for month in outcome.months if month.is_swept]
    # The sweep runs from the next month until the loan is repaid. Then holders are paid again.
    assert [month.number for month in swept] == list(range(14, 34))
    assert swept[-1].debts == (0,)
    assert all(month.holders for month in outcome.months[34:])
    assert any("Cash sweep in months 14–33:" in note for note in notes(outcome))


@pytest.mark.parametrize("name", ["starter", "rents-fall", "colossus", "rent-by-quarter"])
def test_run__a_preset__pays_the_holders_what_the_outlook_says(simulate, name):
    plan = PRESETS[name]
    paid = [month.holders for month in simulate(plan).months]
    assert paid == [payday.holders_usd6 for payday, _ in projected(plan)]


def test_run__a_utilisation__lowers_rent_and_energy(simulate):
    """64 GPUs are rented for 540 of the month's 720 hours, at $2.20."""
    text = MANUAL_EXAMPLE.replace("utilisationPercent = 100", "utilisationPercent = 75")
    month = simulate(parse_plan(tomllib.loads(text, parse_float=str))).months[2]
    assert month.income == 64 * 540 * 2_200_000
    # 547.5 W × 1.3 × $0.0929 per kWh, and $0.25.
    assert month.operator == pytest.approx(64 * 720 * 316_121.575, abs=1)


def test_run__sold_with_rent_paid_in_advance__the_rest_is_owed_to_customers(simulate):
    """A year's rent for 64 GPUs at $2.20 is paid in advance. Eight months remain at the sale."""
    outcome = simulate(PREPAID_AND_SOLD_PLAN)
    assert outcome.sale is not None
    assert outcome.sale.month == 4
    assert outcome.sale.prepaid_rent == 8 * 64 * 720 * 2_200_000
    assert any("$811,008" in note and "customers" in note for note in notes(outcome))


def test_run__sold_with_rent_paid_monthly__customers_are_owed_nothing(simulate):
    outcome = simulate(PRESETS["default"])
    assert outcome.sale is not None
    assert outcome.sale.prepaid_rent == 0
    assert not any("customers" in note for note in notes(outcome))


def test_run__a_debt_after_the_sale_that_is_not_the_models__is_reported(chain, simulate):
    chain.more_debt_once_sold = 1
    with pytest.raises(ModelDiffers, match="at the end: debt of loan 1 is"):
        simulate(PREPAID_AND_SOLD_PLAN)


@pytest.mark.parametrize(
    ("changes", "compared"),
    [
        pytest.param({}, len(RESERVE_DAYS), id="neither"),
        pytest.param({"resale_usd6": 30_000 * UNIT}, 0, id="sold"),
        pytest.param({"coverage_bps": 100_000}, 0, id="swept"),
    ],
)
def test_run_scenario__sold_or_swept__compares_no_reserves(
    simulate, monkeypatch, tmp_path, changes, compared
):
    plan = replace(PRESETS["rent-by-year"], **changes)  # type: ignore[arg-type]
    monkeypatch.setattr(run_scenario, "plan_of", lambda *_: ("plan", plan))
    monkeypatch.setattr(run_scenario, "live", lambda plan, *_: simulate(plan))
    (tmp_path / "plan").mkdir()
    run_scenario.run_scenario("plan", None, tmp_path)
    figures = json.loads((tmp_path / "plan" / "figures.json").read_text())
    assert len(figures["reserves"]) == compared
