"""The outlook of a cluster's file, against the same sums in floats."""

import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from rackstream.cli.root import rackstream
from rackstream.domain.revenue.outlook.assumptions import Assumptions, Debt
from rackstream.domain.revenue.outlook.case import Case
from rackstream.own.clusters import cluster_file
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.deal.funding import PlannedLoan
from tests.support.features.offered import SPONSORS_FILE

USD = 10**6
FLAT_RENT = Assumptions(100 * USD, 2 * USD, 7_000)


def planned_debt(usd6, rate_bps):
    return PlannedLoan(usd6, rate_bps, periods=36, repayment="level").debt()


def run_cluster(*words):
    return CliRunner(mix_stderr=False).invoke(rackstream, ["cluster", *map(str, words)])


@pytest.fixture
def h100_file(tmp_path):
    h100_file = tmp_path / "cluster.toml"
    h100_file.write_text(run_cluster("template", "--gpu", "H100").stdout)
    return h100_file


@pytest.fixture
def deal(h100_file):
    return cluster_file.read(h100_file, needs_gpus=False).outlook().deal


def outlook_cases(h100_file, *options):
    return json.loads(run_cluster("outlook", "--file", h100_file, "--json", *options).stdout)[
        "cases"
    ]


def test_outlook__the_h100_template__has_the_three_cases_of_a_spreadsheet(h100_file):
    found = outlook_cases(h100_file)

    assert [case["rentChangeBps"] for case in found] == [0, -1_000, -2_000]
    assert [case["paybackMonth"] for case in found] == [55, None, None]
    assert [round(case["returnBps"] / 100, 1) for case in found] == [7.8, -6.5, -23.5]
    back = [round(int(case["backPerShareUsd6"]) / USD, 2) for case in found]
    assert back == [122.54, 84.13, 53.90]


def test_outlook__own_figures__give_one_case_whose_cash_is_worth_the_price(h100_file):
    """The template has eight GPUs of 90 to 700 W, PUE 1.95, $0.10 per kWh, other costs of $0.32 per
    GPU-hour, and 2,800 shares."""
    options = "--price 80 --rent $2.50 --utilisation 60 --rent-change -15% --resale 4000"
    (case,) = outlook_cases(h100_file, *options.split())

    utilisation = 0.6
    kilowatts = 0.09 + (0.7 - 0.09) * utilisation
    hourly_cost = 0.32 + kilowatts * 1.95 * 0.1
    rents = [2.5 * 0.85 ** (month / 12) for month in range(60)]
    earned = sum(8 * 730 * (rent * utilisation - hourly_cost) for rent in rents)
    cash = [int(month["holdersUsd6"]) / USD for month in case["months"]]
    assert sum(cash) == pytest.approx(earned + 8 * 4_000, abs=0.05)
    growth = (1 + case["returnBps"] / 10_000) ** (1 / 12)
    present_value = sum(usd / growth**month for month, usd in enumerate(cash, 1))
    assert present_value == pytest.approx(2_800 * 80, rel=0.0005)


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ("--utilisation 0.7", "such as 70%"),
        ("--utilisation 120", "must be between 0.01% and 100%"),
        ("--rent-change -150", "must be between 0% and 100%"),
        ("--price 0", "price is $0.00"),
        ("1", "either a cluster or --file"),
    ],
)
def test_outlook__a_figure_that_makes_no_sense__is_refused(h100_file, options, words):
    result = run_cluster("outlook", "--file", h100_file, *options.split())
    assert result.exit_code
    assert words in result.stderr


def test_break_even__a_cent_less__never_pays_back(deal):
    assumed = replace(FLAT_RENT, rent_change_bps=-1_000)
    rent = Case(deal, assumed).break_even_rent_usd6

    assert Case(deal, replace(assumed, rent_usd6=rent)).payback_month == 60
    assert Case(deal, replace(assumed, rent_usd6=rent - 10_000)).payback_month is None


def test_break_even__absurd_share_price__is_none(deal):
    assumed = replace(FLAT_RENT, rent_change_bps=-1_000, price_usd6=10**15)

    assert Case(deal, assumed).break_even_rent_usd6 is None


def test_months__no_rent__the_reserve_pays_the_operator_first(deal):
    case = Case(replace(deal, reserve_usd6=5_000 * USD), replace(FLAT_RENT, rent_usd6=0))
    assert case.return_bps == -10_000
    assert case.back_usd6(USD) == 0
    assert case.months[-1].operator_usd6 == 5_000 * USD


def test_months__a_loan_that_falling_rents_cannot_serve__defaults_and_loses_no_dollar(deal):
    """A month's first five fields are its income, and the four parts that it is split into."""
    # An arbitrary 77 units are still owed to the operator. The sums must account for them too.
    deal = replace(deal, debts=(planned_debt(155_000 * USD, rate_bps=1_200),), shortfall_usd6=77)
    flat, falling = (Case(deal, replace(FLAT_RENT, rent_change_bps=bps)) for bps in (0, -2_000))

    # $5,718 a month for $5,208: 36 payments of 30 days, in months of 730 hours.
    assert flat.lowest_dscr_bps == pytest.approx(10_900, abs=100)
    assert flat.default_month is None
    assert 12 < falling.default_month < 30
    for case in (flat, falling):
        income, *parts = (sum(month[field] for month in case.months) for field in range(5))
        assert income == sum(parts)


def test_default_month__a_late_loan_that_the_next_income_cures__is_none(deal):
    """The loan has got nothing for 40 of its 60 days of grace. A month's income is ample."""
    debt = planned_debt(36_000 * USD, rate_bps=0)._replace(grace_seconds=60 * 86_400)

    case = Case(replace(deal, now=40 * 86_400, debts=(debt,)), FLAT_RENT)

    assert case.default_month is None


def test_months__a_running_loan__is_repaid_by_its_table_or_at_once_in_a_sweep(deal):
    """Half of an interest-free loan of 36 months is repaid. The rest is under four months'
    income."""
    service = planned_debt(36_000 * USD, rate_bps=0).service
    later = replace(deal, now=18 * 30 * 86_400)
    debt = Debt(service, owed_usd6=18_000 * USD)

    def monthly_payments(debt):
        return [
            month.lenders_usd6 for month in Case(replace(later, debts=(debt,)), FLAT_RENT).months
        ]

    assert sum(monthly_payments(debt)[:18]) == sum(monthly_payments(debt)) == 18_000 * USD
    assert sum(monthly_payments(debt._replace(is_swept=True))[:4]) == 18_000 * USD


def test_outlook__an_offering__borrows_all_that_its_terms_allow(tmp_path):
    """`SPONSORS_FILE` offers 1,500 shares, and allows loans of $100,000 and $50,000."""
    (tmp_path / "prospectus.pdf").write_text("terms")
    (tmp_path / "c.toml").write_text(SPONSORS_FILE)

    deal = cluster_file.read(tmp_path / "c.toml").outlook().deal

    assert deal.shares == 1_500 * USD
    assert [debt.owed_usd6 for debt in deal.debts] == [100_000 * USD, 50_000 * USD]


def test_find__a_forecast_in_other_data__is_read_only_if_it_is_the_only_one():
    forecast = Forecast(price_usd6=1_000 * USD, utilisation_bps=6_525, is_stated=True)
    assert Forecast.find(b"\0\1" + forecast.published + bytes(9)) == forecast
    assert Forecast.find(2 * forecast.published) is None


def test_published__forecast_is_not_stated__is_empty():
    assert Forecast(USD, is_stated=False).published == b""


def test_lenders__income_repays_only_the_senior_loan__the_junior_bears_the_whole_loss(deal):
    debts = (planned_debt(10_000 * USD, 1_000), planned_debt(900_000 * USD, 1_000))
    case = Case(replace(deal, debts=debts), FLAT_RENT)

    senior, junior = case.lenders

    assert senior.lost_usd6 == 0
    assert junior.lost_usd6 == case.lenders_lost_usd6 > 0
