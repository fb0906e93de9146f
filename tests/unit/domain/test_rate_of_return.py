"""The IRR against pyxirr, an independent implementation."""

import random
from datetime import date, timedelta

import pytest
from pyxirr import xirr

from rackstream.domain.revenue.rate_of_return import CashFlow, irr_bps

DAY = 86_400


def rate_of(*flows):
    return irr_bps([CashFlow(day * DAY, usd6) for day, usd6 in flows])


@pytest.mark.parametrize("multiple", [0.2, 0.6, 0.99, 1.01, 1.5, 4])
def test_irr__purchases_income_and_a_sale__agrees_with_pyxirr(multiple):
    draw = random.Random(multiple)
    for _ in range(20):
        days = draw.randrange(365, 3_650)
        paid = 10 ** draw.randrange(8, 17)
        flows = [(0, -paid), (draw.randrange(days // 4), -paid), (days, int(paid * multiple))]
        flows += [(draw.randrange(1, days), int(paid * multiple / 50)) for _ in range(50)]
        dates = [date(2030, 1, 1) + timedelta(day) for day, _ in flows]

        expected = xirr(dates, [usd6 / paid for _, usd6 in flows])

        assert rate_of(*flows) == pytest.approx(expected * 10_000, abs=0.501)


@pytest.mark.parametrize(
    ("flows", "bps"),
    [
        pytest.param([(0, -100), (365, 110)], 1_000, id="a tenth in a year"),
        pytest.param([(0, -100), (90, 100)], 0, id="break-even"),
        pytest.param([(0, -100), (89, 110)], None, id="under 90 days"),
        pytest.param([(0, -100), (400, 0)], -10_000, id="total loss"),
        pytest.param([(0, -100), (1, 1), (3_650, 0)], -10_000, id="nearly total loss"),
        pytest.param([(0, 100), (400, 100)], None, id="nothing invested"),
        pytest.param([(0, -1), (1, 10**9), (400, 0)], None, id="absurdly high"),
        pytest.param(
            # The gain of 50 pays half of the next 100. The other 50 become 60 in a year.
            [(0, -1_000), (0, 1_050), (700, -100), (1_065, 60)],
            2_000,
            id="flows of one day are netted",
        ),
        pytest.param([], None, id="no flows"),
    ],
)
def test_irr__at_its_edges__is_exact_or_unknown(flows, bps):
    """Each flow is (day, amount). A negative amount is an investment."""
    assert rate_of(*flows) == bps
