"""Short lives on a real chain: the contracts and the exact model agree, whatever happens."""

import json
from dataclasses import replace

import pytest
from rich.console import Console

from rackstream.__main__ import main
from rackstream.domain.formatting import UNIT
from rackstream.simulate.localnet.workspace import Workspace
from rackstream.simulate.scenario.life_chart import draw_outcome
from rackstream.simulate.scenario.plan import LifeEnding, LoanPlan, Outage, Refinancing, RentFrom
from rackstream.simulate.scenario.presets import PRESETS
from rackstream.simulate.scenario.run_scenario import live
from rackstream.simulate.scenario.summary import as_json, print_summary

TROUBLED = replace(
    PRESETS["default"],
    months=10,
    refused_sale_month=1,
    loans=(
        LoanPlan(900_000 * UNIT, rate_bps=1_000, payments=36),
        LoanPlan(380_000 * UNIT, rate_bps=1_500, payments=24),
    ),
    rents=(
        RentFrom(month=1, usd6=2_200_000),
        RentFrom(month=2, usd6=1_200_000),
        RentFrom(month=4, usd6=0),
    ),
    coverage_bps=12_500,
    resale_usd6=15_000 * UNIT,
    rivals_usd6=(9_000 * UNIT, 14_000 * UNIT),
)
"""The holders refuse a sale. In month 2 the junior lender gets too little, so all that is left in
month 3 repays it; then no rent comes at all. The senior loan defaults, and the floor falls."""


def test_live__rents_fall_and_end__lenders_are_repaid_from_the_sale(tmp_path):
    """64 GPUs with a senior and a junior loan lose all rent in month 4. They sell for $15,000 each,
    and the best rival bids $14,000."""
    console = Console(record=True, width=100)
    outcome = live(TROUBLED, Workspace(tmp_path), console)
    assert outcome.ending is LifeEnding.SOLD

    # Rent falls in month 2, so the cash of month 3 is swept to the junior lender.
    assert [month.number for month in outcome.months if month.is_swept] == [3]
    sale = outcome.sale
    assert sale is not None
    assert sale.lenders + sale.operator + sale.holders == sale.price == 64 * 15_000 * UNIT
    assert sale.holders == 0
    senior_loan, junior_loan = outcome.lenders
    assert senior_loan.still_owed == 0 < junior_loan.still_owed

    print_summary(outcome, (), {}, console)
    shown = console.export_text()
    assert len(outcome.floors) == 4  # three auctions fail, and each lowers the minimum bid
    assert f"Outbid and refunded: ${64 * 14_000:,}." in shown
    assert "the holders refused to sell" in shown  # in month 1
    assert "Contracts and exact model agree" in shown
    figures = json.loads(json.dumps(as_json(outcome, ())))
    senior, junior = figures["lendersIrrBps"]
    assert figures["holdersIrrBps"] < junior < 0 < senior
    draw_outcome(outcome, tmp_path / "chart.png")
    assert (tmp_path / "chart.png").stat().st_size > 20_000


def test_live__outage_then_refinancing__holders_decide_and_income_returns(tmp_path):
    plan = replace(
        PRESETS["starter"],
        months=5,
        tariff_usd6=92_901,  # Costs then have fractions of a unit.
        watts=701,
        utilisation_bps=9_750,
        loans=(
            LoanPlan(900_000 * UNIT, rate_bps=1_000, payments=60),
            LoanPlan(380_000 * UNIT, rate_bps=1_500, payments=60),
        ),
        outage=Outage(month=2, vote_month=2),
        refinancing=Refinancing(month=4, rate_bps=600, payments=60),
    )
    outcome = live(plan, Workspace(tmp_path), Console(quiet=True))

    in_favour = plan.shares * (40 + 25) // 100  # the two largest holders
    assert [(vote.month, vote.shares_for) for vote in outcome.votes] == [
        (2, in_favour),
        (4, in_favour),
    ]
    _, before, down, back, _, refinanced = outcome.months
    assert down.income == 0
    assert down.operator == 0
    assert down.operator_short == 0
    assert back.income == before.income
    assert back.holders > 0
    assert 0 < outcome.dismissed_operator < outcome.operator
    # 10 % and 15 %, compounded about monthly. The new loan is too young for an annual rate.
    rates = as_json(outcome, ())["lendersIrrBps"]
    assert rates == [pytest.approx(1_047, abs=5), None, pytest.approx(1_608, abs=10)]
    old, new, _ = outcome.lenders
    assert old.still_owed == 0 < new.lent == outcome.refinanced
    assert refinanced.lenders[0] == 0 < refinanced.lenders[1] < before.lenders[0]


def test_live__rent_is_prepaid__the_loan_is_on_schedule_after_each_payday(tmp_path):
    rents = (RentFrom(month=1, usd6=2_200_000), RentFrom(month=3, usd6=2_000_000))
    plan = replace(PRESETS["prepaid-year"], months=4, rents=rents)
    _, *months = live(plan, Workspace(tmp_path), Console(quiet=True)).months

    high, low = (plan.gpus * 30 * 24 * rent.usd6 // UNIT for rent in rents)
    assert [month.income // UNIT for month in months] == [high, high, low, low]
    # Holders are paid last.
    assert all(month.holders > 0 and not month.operator_short for month in months)


def test_scenario__an_order_that_fails__refunds_what_the_supplier_returns(tmp_path, capsys):
    assert main(["scenario", "order-fails", "--out", str(tmp_path)]) == 0
    assert "The supplier kept $256,000 of its deposit" in capsys.readouterr().out
    figures = json.loads((tmp_path / "order-fails" / "figures.json").read_text())
    assert figures["investors"][0]["refunded"] == "409600000000"


def test_scenario__a_name_that_does_not_exist__is_refused_before_anything_starts(tmp_path, capsys):
    assert main(["scenario", "startr", "--out", str(tmp_path)]) == 1
    assert "one of starter, colossus" in capsys.readouterr().err.replace("\n", " ")
    assert not list(tmp_path.iterdir())


def test_scenario__help__lists_the_scenarios(capsys):
    assert main(["scenario", "--help"]) == 0
    shown = capsys.readouterr().out
    assert all(name in shown for name in PRESETS)
