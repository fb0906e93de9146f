"""Token counters as scrapers store them. Each server serves 1,000 tokens a second for a day."""

import numpy as np
import pytest

from rackstream.domain.errors import Incoherent
from rackstream.domain.telemetry.figures import Totals
from rackstream.simulate.backtesting.scrapes import Scrapes
from rackstream.simulate.backtesting.tokens import OUTPUT, TokenCount

DAY_MS = 86_400_000
DAY = range(DAY_MS)


def counter(start_ms=0, end_ms=DAY_MS, served=10**9, **labels):
    at_ms = np.arange(start_ms, end_ms, 60_000)
    return Scrapes({"instance": "a"} | labels, at_ms, served + at_ms.astype(float))


def hours(busy_seconds):
    return [Totals(0, 3_600, 3_600, busy_seconds, 0)] * 24


@pytest.mark.parametrize(
    ("series", "servers", "warnings"),
    [
        pytest.param(
            [counter(job="x"), counter(start_ms=500, job="y"), counter(start_ms=31_000, job="z")],
            1,
            [],
            id="three jobs scrape one server",
        ),
        pytest.param(
            [
                counter(start_ms=0, end_ms=DAY_MS // 2, job="x"),
                counter(start_ms=DAY_MS // 4, job="y"),
            ],
            1,
            [],
            id="renamed job",
        ),
        pytest.param([counter(engine="0"), counter(engine="1")], 2, [], id="two engines"),
        pytest.param(
            [counter(replica="x"), counter(served=10**8, replica="y")],
            2,
            [],
            id="two workers with different counts",
        ),
        pytest.param(
            [counter(), counter(start_ms=9_000, instance="service")],
            2,
            ["differ in instance"],
            id="two addresses may be one server",
        ),
        pytest.param(
            [counter(start_ms=DAY_MS // 2)],
            0.5,
            ["12 hours without token counters"],
            id="scraped for half of the day",
        ),
    ],
)
def test_count_day__several_series__counts_each_server_once_or_warns(series, servers, warnings):
    """A server serves one token per millisecond."""
    count = TokenCount(OUTPUT, DAY)

    assert count.count_day(series, DAY) == pytest.approx(servers * DAY_MS, rel=0.002)
    for expected, warning in zip(warnings, count.warnings(hours(busy_seconds=3_600)), strict=True):
        assert expected in warning


@pytest.mark.parametrize("sticky_scrapes", [1, 100])
def test_count_day__through_a_load_balancer__names_the_series(sticky_scrapes):
    """The scrapes alternate between two servers' counters."""
    series = counter()
    series.values[np.arange(1_440) // sticky_scrapes % 2 == 1] += 7 * 10**9

    with pytest.raises(Incoherent, match=r'instance="a".* load balancer'):
        TokenCount(OUTPUT, DAY).count_day([series], DAY)


def test_warnings__more_tokens_than_the_busy_gpus_could_serve__says_so():
    """About 1,000 tokens a second, on a GPU that is busy for 1 % of each hour."""
    count = TokenCount(OUTPUT, DAY)
    count.days.append(count.count_day([counter()], DAY))

    (warning,) = count.warnings(hours(busy_seconds=36))

    assert "99,930 output tokens a second" in warning
