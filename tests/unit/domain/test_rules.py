"""The rules' version for each epoch, and differences between two reporters."""

from datetime import UTC, datetime

import pytest

from rackstream.domain.errors import Incoherent, Malformed, OutOfRange
from rackstream.domain.telemetry.rules import (
    RULES,
    RuleDifference,
    RuleSchedule,
    parse_schedule,
    schedule_of,
)
from rackstream.domain.types import Epoch

ONLY_VERSION_1 = RuleSchedule({1: Epoch(0)})
VERSION_2_FROM_100 = RuleSchedule({1: Epoch(0), 2: Epoch(100), 3: None})


@pytest.mark.parametrize(("epoch", "version"), [(0, 1), (99, 1), (100, 2), (10**6, 2)])
def test_version_at__around_the_switch_over__changes_with_its_epoch(epoch, version):
    assert VERSION_2_FROM_100.version_at(Epoch(epoch)) == version


def test_next_switch_over__before_and_after__is_returned_only_before():
    assert VERSION_2_FROM_100.next_switch_over(Epoch(99)) == 100
    assert VERSION_2_FROM_100.next_switch_over(Epoch(100)) is None


@pytest.mark.parametrize(
    ("other", "since", "difference"),
    [
        pytest.param(VERSION_2_FROM_100, 0, None, id="identical"),
        pytest.param(
            ONLY_VERSION_1, 0, RuleDifference(epoch=100, own=2, other=1), id="never switches"
        ),
        pytest.param(
            ONLY_VERSION_1, 150, RuleDifference(epoch=150, own=2, other=1), id="already differs"
        ),
        pytest.param(
            RuleSchedule({1: Epoch(0), 2: Epoch(90)}),
            0,
            RuleDifference(epoch=90, own=1, other=2),
            id="switches earlier",
        ),
        pytest.param(
            RuleSchedule({1: Epoch(0), 2: Epoch(90)}), 100, None, id="differed only in the past"
        ),
        pytest.param(
            RuleSchedule({1: Epoch(0), 2: Epoch(110)}),
            0,
            RuleDifference(epoch=100, own=2, other=1),
            id="switches later",
        ),
        pytest.param(
            RuleSchedule({1: Epoch(0), 2: Epoch(100), 4: Epoch(200)}),
            0,
            RuleDifference(epoch=200, own=2, other=4),
            id="switches once more",
        ),
    ],
)
def test_difference__two_schedules__is_the_first_different_epoch(other, since, difference):
    assert VERSION_2_FROM_100.difference(other, Epoch(since)) == difference


def test_schedule_of__this_release__has_every_version_and_starts_with_the_first():
    schedule = schedule_of(recorded={}, switch_overs={})
    assert schedule.first_epochs.keys() == RULES.keys()
    assert schedule.version_at(Epoch(0)) == 1


def test_schedule_of__record_without_schedule__version_2_applies_from_april_2027_on():
    at = datetime(2027, 4, 1, tzinfo=UTC)
    epoch = Epoch(int(at.timestamp()) // 3_600)
    schedule = schedule_of(recorded={}, switch_overs={})
    assert [schedule.version_at(Epoch(epoch - 1)), schedule.version_at(epoch)] == [1, 2]


def test_draining_xids__versions_2_and_3__are_the_same():
    assert RULES[2].draining_xids == RULES[3].draining_xids == {48, 64, 74, 79, 95, 119, 120, 140}


@pytest.mark.parametrize(
    ("recorded", "switch_overs", "expected"),
    [
        ({3: 1}, {}, {1: 0, 2: None, 3: 1}),
        ({3: 1}, {3: 50}, {1: 0, 2: None, 3: 50}),
        ({}, {2: 200}, {1: 0, 2: 200, 3: 504_000}),
        ({}, {2: 600_000}, {1: 0, 2: 600_000, 3: None}),
    ],
    ids=["record", "setting before record", "setting before release", "postponed beyond the next"],
)
def test_schedule_of__record_and_setting__the_setting_takes_precedence(
    recorded, switch_overs, expected
):
    """Each dict maps a version to its first epoch. The release starts version 3 at 504,000."""
    first_epochs = schedule_of(recorded, switch_overs).first_epochs
    assert {version: first_epochs[version] for version in (1, 2, 3)} == expected


@pytest.mark.parametrize(
    ("switch_overs", "error"), [({99: 5}, OutOfRange), ({1: 5}, Incoherent), ({2: 0}, Incoherent)]
)
def test_schedule_of__unknown_version_or_wrong_order__refused(switch_overs, error):
    with pytest.raises(error):
        schedule_of({}, switch_overs)


def test_parse_schedule__nothing_published__is_version_1():
    assert parse_schedule(None) == ONLY_VERSION_1


def test_parse_schedule__published__is_the_same():
    published = [
        {"version": 1, "firstEpoch": 0},
        {"version": 2, "firstEpoch": 100},
        {"version": 3, "firstEpoch": None},
    ]
    assert parse_schedule(published) == VERSION_2_FROM_100


@pytest.mark.parametrize(
    ("published", "error"),
    [
        ({}, Malformed),
        ([1], Malformed),
        ([], Incoherent),
        ([{"version": 1}], Incoherent),
        ([{"version": "one", "firstEpoch": 0}], Malformed),
        ([{"version": 1, "firstEpoch": -1}], OutOfRange),
    ],
)
def test_parse_schedule__invalid__refused(published, error):
    with pytest.raises(error):
        parse_schedule(published)
