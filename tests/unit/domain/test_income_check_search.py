"""The income check, for drawn operators of eight GPUs with a forecast of $2.40."""

import random

import pytest

from rackstream.domain.revenue.income_check import Result
from rackstream.domain.revenue.plausibility import MeteredHour
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.telemetry.figures import ClusterFigures
from tests.support.search import seeds
from tests.unit.domain.test_income_check import ALL_GPU_SECONDS, FORECAST, LIVE_DAY, checked, earned

OPERATORS = 150

pytestmark = [pytest.mark.property, pytest.mark.parametrize("seed", seeds(1, deep=30))]


def payments(draw, age, paid_share):
    """Yield what is imported by `age`: the rent of `paid_share` of all hours."""
    every = draw.choice([1, 7, 14, 30, 31])
    delays = draw.choice([[draw.randint(0, 31)], range(32), [0, 31]])
    is_in_advance = draw.random() < 0.25
    states_period = draw.random() < 0.5
    for start in range(-draw.randrange(every), age + 1, every):
        days = range(max(start, 0), start + every)
        dated = days[0] if is_in_advance else days[-1]
        stated = days if states_period else range(dated, dated + 1)
        if (paid_on := dated + draw.choice(delays)) <= age:
            period = range((LIVE_DAY + stated.start) * 24, (LIVE_DAY + stated.stop) * 24)
            usd6 = int(earned(days) * paid_share)
            yield Payment(
                (LIVE_DAY + paid_on) * 24, "operator", usd6, Source.OUTSIDE, period=period
            )


def check_random_operator(draw, *, is_honest):
    """An operator sells at least its forecast. A dishonest one passes on half of that, or less."""
    forecast = draw.uniform(0.3, 1)
    sold = draw.choice([forecast, draw.uniform(forecast, 1)])
    busy = sold * draw.choice([1, draw.uniform(0.05, 1)])
    watts = 600 * busy + draw.uniform(50, 160) * (1 - busy)
    paid_share = sold if is_honest else forecast * draw.choice([0.5, draw.uniform(0, 0.5)])
    age = draw.choice([draw.randint(120, 150), draw.randint(120, 730)])
    now = (LIVE_DAY + age) * 24
    figures = ClusterFigures(
        1, int(8 * watts), ALL_GPU_SECONDS, ALL_GPU_SECONDS, int(ALL_GPU_SECONDS * busy), 0
    )
    hours = [MeteredHour(epoch, figures, 700, 70) for epoch in range(now - 101 * 24, now)]
    paid = list(payments(draw, age, paid_share))
    yardstick = FORECAST._replace(sold_bps=int(forecast * 10_000))
    return checked(range(LIVE_DAY * 24, now), hours, paid, yardstick).result


def test_check_income__half_of_the_forecast_is_passed_on__never_matches(seed):
    draw = random.Random(seed)
    results = [check_random_operator(draw, is_honest=False) for _ in range(OPERATORS)]
    assert results.count(Result.MATCHES) == 0


def test_check_income__the_forecast_is_met__matches_nine_times_in_ten(seed):
    draw = random.Random(seed)
    results = [check_random_operator(draw, is_honest=True) for _ in range(OPERATORS)]
    assert results.count(Result.MATCHES) >= 0.9 * OPERATORS
