"""The lowest price of a loan's shares."""

from types import SimpleNamespace

import pytest

from rackstream.invest.share_loans.reader.positions import LoanPosition
from tests.support.contracts.scenario import SHARE, USD


@pytest.mark.parametrize(
    ("shares", "frozen", "floor_usd6"),
    [
        pytest.param(400, 0, 3_333_334, id="300 count, rounded up"),
        pytest.param(400, 100, 5 * USD, id="200 count"),
        pytest.param(100, 0, 10 * USD, id="only the minimum holding"),
        pytest.param(50, 0, 20 * USD, id="below the minimum holding"),
        pytest.param(400, 400, 0, id="all frozen"),
    ],
)
def test_floor__debt_of_1000_dollars_and_a_minimum_holding_of_100__covers_the_debt(
    shares, frozen, floor_usd6
):
    position = SimpleNamespace(
        debt_usd6=1_000 * USD,
        shares=shares * SHARE,
        frozen_shares=frozen * SHARE,
        stored=SimpleNamespace(least_holding=100 * SHARE),
    )

    assert LoanPosition.floor_usd6.fget(position) == floor_usd6
