"""The words for each result of the income check."""

from dataclasses import replace

import pytest

from rackstream.domain.revenue.income_check import Basis, IncomeCheck, Result
from rackstream.own.income.check import describe_check
from tests.support.contracts.scenario import USD


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, "The income is not confirmed."),
        ({"yardstick": Basis.HISTORY}, "The income cannot be checked"),
        ({"result": Result.LOW}, "About $2,000 of income seems to be missing."),
        ({"result": Result.MATCHES}, "could be withheld unseen"),
        ({"hidden_gpu_seconds": 200 * 3_600}, " 200 of these hours were reported as idle"),
        ({"forecast_usd6": 4_000 * USD}, "meant to sell hours for $4,000."),
    ],
)
def test_describe_check__days_were_compared__states_the_result_and_its_figures(changes, words):
    check = IncomeCheck(
        result=Result.UNCHECKED,
        yardstick=Basis.FORECAST,
        age_days=50,
        days=range(31),
        busy_gpu_seconds=1_500 * 3_600,
        expected_usd6=3_000 * USD,
        received_usd6=1_000 * USD,
    )

    text = describe_check(replace(check, **changes))

    assert words in text
    assert "received $1,000 for 1,500 busy GPU-hours from 1970-01-01 to 1970-01-31." in text
    assert "they are worth $3,000." in text
