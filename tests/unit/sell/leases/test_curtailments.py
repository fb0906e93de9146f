"""What an announced curtailment explains. Four of eight GPUs are off in the hours 10 and 11."""

import pytest

from rackstream.domain.revenue.track_record import is_disrupted, outages
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.host.machine.checks.curtailments import explain
from rackstream.kit.service.preflight.findings import bad
from rackstream.sell.leases.reader.curtailments import Curtailment, find_cause

CURTAILMENT = Curtailment(range(10, 12), gpus=4)


@pytest.fixture(scope="module")
def lease():
    """These tests need no chain."""


def outage_of(hours, gpus):
    hour = ClusterFigures(1, 0, 8 * 3_600, (8 - gpus) * 3_600, 0, 0)
    return next(outages(dict.fromkeys(hours, hour), is_disrupted))


@pytest.mark.parametrize(("hours", "gpus"), [(range(10, 13), 4), (range(9, 12), 4), ([10], 5)])
def test_explain__outage_is_longer_or_larger__says_that_the_rest_is_unexplained(hours, gpus):
    assert "only a part" in CURTAILMENT.explain(outage_of(hours, gpus))
    assert "only a part" not in CURTAILMENT.explain(outage_of(range(10, 12), gpus=4))


def test_find_cause__outage_right_after_the_end__has_none():
    assert find_cause([CURTAILMENT], outage_of([12], gpus=4)) is None


def test_status__during_and_after__names_the_end_only_while_it_can_be_the_cause():
    problems = [
        bad("models", "is down", "start it"),
        bad("uptime", "0 %", "check"),
        bad("disk", ""),
    ]

    models, uptime, disk, note = explain(problems, [CURTAILMENT], epoch=10)
    later = explain(problems, [CURTAILMENT], epoch=12)

    assert models.remedy == (
        "none if the curtailment until 1970-01-01 12:00 UTC is the cause. Otherwise: start it"
    )
    assert models.verdict is problems[0].verdict
    assert [uptime, disk] == problems[1:]
    assert "until 1970-01-01 12:00 UTC" in note.text
    assert ["curtailment" in str(finding) for finding in later] == [False, True, False]
    assert explain(problems, [CURTAILMENT], epoch=13) == problems
