"""Charts have round, labelled axes, and give their values."""

import re

import pytest

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import ClusterId, Epoch
from rackstream.host.web.machine.hours import MachineHours
from rackstream.kit.web import charts
from tests.support.contracts.scenario import USD
from tests.support.website.pages import tips_of


def y_axis_labels(chart: str) -> list[str]:
    return re.findall(r'x="-8" y="[\d.]+%" dy="4">([^<]+)', chart)


@pytest.mark.parametrize(
    ("usd6", "axis"),
    [
        (-5, ["$0", "$0.000001"]),
        (1_200_000, ["$0", "$0.50", "$1", "$1.50"]),
        (600_000_000, ["$0", "$200", "$400", "$600"]),
        (600_000_001, ["$0", "$500", "$1k"]),
        (2 * 10**12, ["$0", "$1M", "$2M"]),
    ],
)
def test_bars__any_amount__has_an_axis_that_covers_it(usd6, axis):
    assert y_axis_labels(charts.bars([{"holders": usd6}], [""], "")) == axis


def test_energy__several_days__are_labelled_at_midnight():
    # 60 hours from 18:00 on a Thursday, so midnight comes after 10 %, 50 % and 90 % of them.
    figures = {Epoch(one): ClusterFigures(ClusterId(1), 0, 1, 1, 0, 0) for one in range(18, 78)}

    labels = re.findall(r'class="label" x="([\d.]+)%"[^>]*>(\w+)', MachineHours(figures).energy())

    assert labels == [("10.00", "Fri"), ("50.00", "Sat"), ("90.00", "Sun")]


def test_row__stacks_with_an_incident__give_each_columns_values():
    bars = [
        charts.Bar({"operator": 1, "holders": 3}, ["May", "<Operator>: $1"]),
        charts.Bar({"operator": 2, "holders": 0}, ["June", "<Operator>: $2"]),
    ]
    incidents = [[], [charts.Incident.OUTAGE, charts.Incident.DEFAULT]]

    chart = charts.row(bars, "", incidents)

    assert tips_of(chart) == [["May\n<Operator>: $1", "June\n<Operator>: $2\nOutage\nIn default"]]
    assert re.findall(r'height="([\d.]+)%"', chart) == ["75.00", "25.00", "50.00"]
    assert "<Operator>" not in chart
    assert re.findall(r'class="in-default" x="([^"]+)"', chart) == ["50.00%"]


@pytest.mark.parametrize(
    ("total", "axis"),
    [(35_700, ["$32k", "$34k", "$36k"]), (32_001, ["$30k", "$31k", "$32k", "$33k"])],
)
def test_performance__large_or_tiny_gain__has_an_axis_around_the_investment(total, axis):
    invested = 32_000 * USD
    points = [(0, invested, invested), (86_400, invested, total * USD)]

    assert y_axis_labels(charts.performance(points, "")) == axis
