"""Charts have round, labelled axes, and gaps where nothing is known."""

from __future__ import annotations

import re

import pytest

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.features.clusters.reader.figures import IncomeSplit
from rackstream.kit.web import charts
from rackstream.types import ClusterId, Epoch
from rackstream.web.machine.hours import MachineHours
from tests.support.contracts.scenario import USD
from tests.support.website.pages import tips_of


def axis_of(chart: str) -> list[str]:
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
    assert axis_of(charts.bars([{"holders": usd6}], [""], "")) == axis


def test_availability__hour_without_gpus_in_service__is_a_gap():
    figures = {
        Epoch(epoch): ClusterFigures(ClusterId(1), 0, contracted, available, 0, 0)
        for epoch, contracted, available in ((100, 200, 200), (101, 0, 0), (102, 200, 195))
    }

    chart = MachineHours(figures).availability()

    assert axis_of(chart) == ["95%", "100%"]
    lines = re.findall(r'class="line" d="([^"]+)', chart)
    assert lines == ["M0 0.00V0.00H1", "M2 28.00V28.00H3"]


def test_rounded__parts_with_fractions_of_cents__add_up_to_the_total():
    split = IncomeSplit(7_368_000, 0, 7_579_000, 143_945_000)
    assert split.rounded == {"operator": 7_370_000, "reserve": 7_580_000, "holders": 143_940_000}


def test_energy__several_days__are_labelled_at_midnight():
    # From 18:00 on Thursday, 1 January 1970.
    figures = {Epoch(one): ClusterFigures(ClusterId(1), 0, 1, 1, 0, 0) for one in range(18, 78)}

    labels = re.findall(r'class="label" x="([\d.]+)%"[^>]*>(\w+)', MachineHours(figures).energy())

    assert labels == [("10.00", "Fri"), ("50.00", "Sat"), ("90.00", "Sun")]


def test_bars__stacks_with_an_incident__give_each_columns_values():
    columns = [{"operator": 2 * USD, "holders": 5 * USD}, {"operator": 3 * USD, "holders": 0}]
    names = {"operator": "<Operator>", "holders": "Holders"}
    incidents = [[], [charts.Incident.OUTAGE, charts.Incident.DEFAULT]]

    chart = charts.bars(columns, ["May", "June"], "", names=names, incidents=incidents)

    assert tips_of(chart) == [
        ["May\n<Operator>: $2.00\nHolders: $5.00", "June\n<Operator>: $3.00\nOutage\nIn default"]
    ]
    assert "<Operator>" not in chart
    assert re.findall(r'class="in-default" x="([^"]+)"', chart) == ["50.00%"]


@pytest.mark.parametrize(
    ("total", "axis"),
    [(35_700, ["$32k", "$34k", "$36k"]), (32_001, ["$30k", "$31k", "$32k", "$33k"])],
)
def test_performance__large_or_tiny_gain__has_an_axis_around_the_investment(total, axis):
    points = [(0, 32_000 * USD, 32_000 * USD), (86_400, 32_000 * USD, total * USD)]

    assert axis_of(charts.performance(points, "")) == axis
