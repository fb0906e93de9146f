import pytest

from rackstream.domain.revenue.plausibility import MeteredHour, Oddity, energy_doubts, sales_doubts
from rackstream.domain.telemetry.figures import ClusterFigures


def _hours(count, watts, busy_seconds, first=100):
    """One GPU of 700 W, 80 W idle."""
    figures = ClusterFigures(1, watts, 3_600, 3_600, busy_seconds, 0)
    return [MeteredHour(first + number, figures, 700, 80) for number in range(count)]


@pytest.mark.parametrize(
    ("watts", "busy_seconds", "found"),
    [
        pytest.param(2 * 80, 0, [], id="idle, at the maximum"),
        pytest.param(2 * 80 + 1, 0, [Oddity.ENERGY_WITHOUT_WORK], id="idle, above the maximum"),
        pytest.param((2 * 80 + 700) // 2, 1_800, [], id="half busy, at the maximum"),
        pytest.param(
            (2 * 80 + 700) // 2 + 1, 1_800, [Oddity.ENERGY_WITHOUT_WORK], id="half busy, above it"
        ),
        pytest.param(100, 3_600, [], id="busy, at the minimum"),
        pytest.param(99, 1_801, [Oddity.WORK_WITHOUT_ENERGY], id="over half busy, below it"),
        pytest.param(0, 1_800, [], id="half busy has no minimum"),
    ],
)
def test_energy_doubts__at_each_limit__warn_only_beyond_it(watts, busy_seconds, found):
    """The GPU draws 80 W idle and 700 W at most. Idle time explains twice the idle power. A GPU
    that is over half busy must draw at least 1.25 times the idle power."""
    assert [doubt.oddity for doubt in energy_doubts(_hours(24, watts, busy_seconds))] == found


def test_energy_doubts__work_without_energy__gives_the_figures_per_gpu():
    (doubt,) = energy_doubts(_hours(24, watts=99, busy_seconds=2_700))

    assert doubt.text == "the GPUs were 75 % busy, but drew 99 W each, and 80 W is idle"


def test_energy_doubts__more_or_less_than_a_day__judge_whole_days_from_the_newest():
    """The GPU draws 700 W without work from epoch 100 to 129, and then idles for a day."""
    assert not list(energy_doubts(_hours(count=23, watts=700, busy_seconds=0)))
    (doubt,) = energy_doubts(
        _hours(count=30, watts=700, busy_seconds=0)
        + _hours(count=24, watts=80, busy_seconds=0, first=130)
    )
    assert doubt.first == 130 - 24
    assert doubt.last == 129
    assert doubt.text == "16,800 Wh were reported, but the GPUs’ work explains at most 3,840 Wh"


def test_sales_doubts__requests_in_each_hour__warn_from_the_second_hour_without_gpus():
    """`available` has GPU-seconds by epoch. Two requests fall into epoch 12."""
    available = {10: 3_600, 11: 0, 12: 0, 13: 1}
    (doubt,) = sales_doubts(available, [3_600 * epoch + 5 for epoch in (9, 10, 11, 12, 12, 13, 14)])
    assert doubt.oddity == Oddity.TOKENS_WITHOUT_GPUS
    assert doubt.first == 12
    assert doubt.text.endswith(": 2")
