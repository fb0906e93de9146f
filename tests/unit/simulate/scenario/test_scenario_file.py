"""Users' own numbers: read exactly, or refused with the field and its limit."""

import tomllib
from typing import Any

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import UNIT
from rackstream.kit.units import MONTHS
from rackstream.simulate.scenario.plan import LoanPlan, RentFrom
from rackstream.simulate.scenario.run_scenario import plan_of
from rackstream.simulate.scenario.scenario_file import parse_plan, read_plan
from tests.architecture.tree import ROOT

MANUAL_EXAMPLE = (
    (ROOT / "docs" / "scenario.md").read_text().partition("```toml\n")[2].partition("```")[0]
)


def test_read_plan__the_example_of_the_manual__has_exactly_its_numbers(tmp_path):
    path = tmp_path / "plan.toml"
    path.write_text(MANUAL_EXAMPLE)
    plan = read_plan(path)
    assert plan.price_usd6 == 2_560_000 * UNIT
    assert plan.tariff_usd6 == 92_900
    assert plan.pue_bps == 13_000
    assert plan.reserve_bps == 1_000
    assert plan.loans == (LoanPlan(principal_usd6=1_280_000 * UNIT, rate_bps=1_200, payments=36),)
    assert plan.rents == (RentFrom(month=1, usd6=2_200_000), RentFrom(month=13, usd6=1_400_000))
    assert plan.coverage_bps == 12_500
    assert plan.resale_usd6 == 16_000 * UNIT


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_read_plan__saved_by_an_editor_on_windows__is_the_same(tmp_path, encoding):
    path = tmp_path / "plan.toml"
    path.write_bytes(MANUAL_EXAMPLE.encode(encoding))
    assert read_plan(path) == parse_plan(tomllib.loads(MANUAL_EXAMPLE, parse_float=str))


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (("months = 36", "months = 1200"), "months is 1,200, but must be between 1 and 120"),
        (("months = 36", "months = 3.5"), "months is '3.5', expected a whole number"),
        (("months = 36", "months = true"), "months is True, expected a value such as"),
        (("months = 36", "month = 36"), "'month' in the scenario: did you mean 'months'?"),
        (
            ("count = 64\n", "count = 2000000\n"),
            "gpus.count is 2,000,000, but must be between 1 and 1,000,000",
        ),
        (("price = 40000 ", "price = -1 "), "gpus.price is '-1', expected a number of 0 or more"),
        (("price = 40000 ", 'price = "1,5" '), "the comma is ambiguous"),
        (("pue = 1.3 ", "pue = 0.9 "), "gpus.pue is 0.9, but must be between 1 and 3"),
        (("pue = 1.3 ", "pue = nan "), "gpus.pue is 'nan', expected a value such as"),
        (("pue = 1.3 ", "pue = 1.30001 "), "gpus.pue is '1.30001', expected a multiple of 0.0001"),
        (
            ("idleWatts = 90 ", "idleWatts = 900 "),
            "gpus.idleWatts is 900, but must be between 0 and 700",
        ),
        (("count = 12800", "count = 12801"), "together must equal that cost"),
        (
            ("payments = 36", "payments = 121"),
            "loans.payments is 121, but must be between 1 and 120",
        ),
        (
            ("fromMonth = 13", "fromMonth = 1"),
            "rent.perGpuHour.fromMonth is 1, but must be between 2 and 120",
        ),
        (
            ("{ fromMonth = 1, price = 2.20 }, ", ""),
            "first rent.perGpuHour.fromMonth is 13, expected 1",
        ),
        (
            (
                "[{ fromMonth = 1, price = 2.20 }, { fromMonth = 13, price = 1.40 }]",
                "[]",
            ),
            "rent.perGpuHour is [], expected a price from month 1 on",
        ),
        (("13500]", "9100]"), "is 9,100, but must be between 9,180 and 40,000"),
        (("[9000, 13500]", "9000"), "gpus.rivalBids is 9000, expected a list of numbers"),
        (
            ("# [outage]", "[outage]\nfromMonth = 7\nvoteMonth = 6 #"),
            "outage.voteMonth is 6, but must be between 7 and 120",
        ),
        (
            ("# [refinancing]", "[refinancing]\nmonth = 9\nratePercent = 7\npayments = 0 #"),
            "refinancing.payments is 0, but must be between 1 and 120",
        ),
        (("leastCoverage", "leastCover"), "did you mean 'leastCoverage'?"),
        (("[[loans]]", "[loans]"), "expected a list of tables"),
        (('name = "Our first 64 GPUs"', 'name = " "'), "expected a text"),
        (("Our first", "Our " + 80 * "x"), "characters in the name: 92, but the limit is 80"),
        (
            ("# returnedPercent = 60", "returnedPercent = 101"),
            "is 101, but must be between 0 and 100",
        ),
        (("price = 2.20", "price = 1000.5"), "price is 1,000.5, but must be between 0 and 1,000"),
    ],
)
def test_read_plan__a_number_that_makes_no_sense__is_refused_with_the_limit(
    tmp_path, change, message
):
    path = tmp_path / "plan.toml"
    valid, invalid = change
    assert valid in MANUAL_EXAMPLE
    path.write_text(MANUAL_EXAMPLE.replace(valid, invalid, 1))
    with pytest.raises(InvalidInput) as refused:
        read_plan(path)
    assert message in str(refused.value)


def test_parse_plan__loans_above_the_lenders_limit__names_it():
    document: dict[str, Any] = tomllib.loads(MANUAL_EXAMPLE, parse_float=str)
    document["loans"][0]["principal"] = 1_700_000
    document["shares"]["count"] = 8_600
    with pytest.raises(
        InvalidInput, match=r"limit is \$1,657,617, which is 65 % of the tested GPUs' value"
    ):
        parse_plan(document)


@pytest.mark.parametrize("name", ["nothing.toml", "startr", ""])
def test_plan_of__neither_a_scenario_nor_a_file__is_refused(name):
    with pytest.raises(InvalidInput, match=r"readable|one of starter, "):
        plan_of(name, None)


def test_read_plan__not_toml__is_refused(tmp_path):
    path = tmp_path / "plan.toml"
    path.write_text("[gpus")
    with pytest.raises(InvalidInput, match="valid TOML"):
        read_plan(path)


def test_read_plan__too_large__is_refused(tmp_path):
    path = tmp_path / "plan.toml"
    path.write_text("x" * 100_001)
    with pytest.raises(InvalidInput, match="at most 100,000 bytes"):
        read_plan(path)


def test_months__with_a_lone_s__are_read_with_a_warning(caplog):
    assert MONTHS.parse("12 s", "months") == 12
    assert "read as 12 months" in caplog.text


def test_read_plan__a_cluster_file__names_the_commands_that_read_it():
    with pytest.raises(InvalidInput, match=r"cluster outlook --file .*five_years\.toml"):
        read_plan(ROOT / "examples/five_years.toml")
