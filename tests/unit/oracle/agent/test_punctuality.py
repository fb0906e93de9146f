"""The local oracle warns of the posts that a real agent would refuse as late."""

import pytest

from rackstream.oracle.agent.sources.posts import PostedGpu, read_post
from rackstream.simulate.readings.punctuality import Clocks, describe_lateness

HOUR = 3_600
EPOCH = 500_000
SUMMARY = {"uptime": 1}
DATED = {"uptime": 1, "epoch": EPOCH}


def clocks(machine, chain):
    """The seconds count from the start of the epoch."""
    return Clocks((EPOCH * HOUR + machine) * 1_000, (EPOCH * HOUR + chain) * 1_000)


def warning(reading, arrival, previous):
    return describe_lateness(read_post([reading], {"a": PostedGpu(1, 100, 700)}), arrival, previous)


@pytest.mark.parametrize(
    ("reading", "arrival", "previous"),
    [
        (DATED, clocks(HOUR + 300, HOUR), None),
        (DATED, clocks(0, HOUR + 300), None),
        (SUMMARY, clocks(HOUR + 300, 2 * HOUR), clocks(300, HOUR)),
    ],
    ids=["dated by the machine", "dated by the chain", "hourly at five past"],
)
def test_lateness__five_minutes_after_the_hour__is_named(reading, arrival, previous):
    assert "5 minutes after the full hour" in warning(reading, arrival, previous)


@pytest.mark.parametrize(
    ("reading", "arrival", "previous"),
    [
        (DATED, clocks(HOUR + 90, HOUR + 90), None),
        (DATED, clocks(9_000 * HOUR, 5), None),
        (SUMMARY, clocks(HOUR + 5, HOUR + 5), clocks(5, 5)),
        (SUMMARY, clocks(301, HOUR + 1), clocks(300, HOUR)),
        ({"gpu": "a"}, clocks(360, 360), clocks(300, 300)),
    ],
    ids=["dated", "on a chain in the past", "hourly", "replayed", "minutes"],
)
def test_lateness__in_time__is_none(reading, arrival, previous):
    assert warning(reading, arrival, previous) is None
