"""How `simulate` reads its arguments."""

from types import SimpleNamespace

import pytest
from pandas import Series, date_range

from rackstream.domain.errors import InvalidInput
from rackstream.library.simulating.daily_values import (
    DailyKeywords,
    DailyValues,
    count_days,
    is_by_cluster,
)

SPEC = SimpleNamespace(gpu_count=8, gpu_max_power_watts=700, gpu_idle_power_watts=100)


def plan(days=None, **given):
    defaults = dict.fromkeys(DailyKeywords.__annotations__) | {"uptime": 1, "utilisation": 1}
    daily = DailyValues(defaults | {"rent": 2} | given)
    return daily.plan(count_days(days, [daily]), SPEC)


def test_plan__hourly_uptime__makes_daily_and_single_values_follow_it():
    first, second = plan(2, uptime=[1] * 46 + [0.25, 0], utilisation=[1, 0.5], watts=400)

    assert [hour.utilisation for hour in first.hours] == [1] * 24
    assert [hour.utilisation for hour in second.hours] == [0.5] * 22 + [0.25, 0]
    assert [hour.watts for hour in second.hours] == [400] * 23 + [0]


def test_plan__48_values_without_days__are_48_days():
    assert len(plan(uptime=[1] * 48)) == 48


@pytest.mark.parametrize(
    ("given", "words"),
    [
        ({"uptime": [1] * 47}, "47 values for 2 days.* 48 hours"),
        ({"rent": [2] * 48}, "48 values for 2 days.* each day$"),
        ({"watts": [500] * 26 + [900] * 22}, "in hour 3 of day 2, watts"),
        (
            {"uptime": [1] * 47 + [0], "utilisation": [1] * 48},
            "hour 24 of day 2.* above the uptime",
        ),
    ],
)
def test_plan__bad_hourly_list__says_where(given, words):
    with pytest.raises(InvalidInput, match=words):
        plan(2, **given)


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        pytest.param(["TX", "DE"], True, id="cluster symbols"),
        pytest.param(None, False, id="no labels"),
        pytest.param(["2027-01-01", "2027-01-02"], False, id="dates as text"),
        pytest.param(date_range("2027-01-01", periods=2), False, id="dates"),
    ],
)
def test_is_by_cluster__series__is_true_only_if_labelled_with_symbols(labels, expected):
    assert is_by_cluster(Series([2, 0.3], index=labels)) is expected
