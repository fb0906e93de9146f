"""The dates by which the last four of ten GPUs must be registered, and their test begun."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.features.offerings.acceptance import Acceptance

HOUR = 3_600
DAY = 24 * HOUR
DELIVER_BY = 100 * DAY


def acceptance(*, now, ends_at, running_gpus=6):
    """Six GPUs are accepted. A test takes seven days, and an hour is final after one more."""
    offering = SimpleNamespace(
        test_ends_with=epoch_at(ends_at - 1),
        terms=SimpleNamespace(deliver_by=DELIVER_BY),
        totals=SimpleNamespace(planned_gpus=10, accepted_gpus=6),
    )
    return Acceptance(
        offering=offering,
        now=now,
        is_over=now >= ends_at + HOUR,
        test_seconds=7 * DAY,
        finality_seconds=HOUR,
        tested_gpus=6,
        running_gpus=running_gpus,
        joining=None,
    )


@pytest.mark.parametrize(
    ("ends_at", "joins_by"),
    [(82 * DAY, 89 * DAY), (75 * DAY, 93 * DAY - 2 * HOUR)],
    ids=["one test follows another", "no keeper has begun the next test"],
)
def test_register_by__last_second__is_in_time_and_the_next_is_not(ends_at, joins_by):
    waiting = acceptance(now=80 * DAY, ends_at=ends_at)

    assert waiting.register_by == joins_by - 7 * DAY - 120
    assert not replace(waiting, now=waiting.register_by - 1).is_late
    assert replace(waiting, now=waiting.register_by).is_late


def test_evaluate_by__less_than_a_day_is_left__is_when_it_becomes_too_late():
    joined = acceptance(now=92 * DAY + 16 * HOUR, ends_at=82 * DAY, running_gpus=10)

    assert joined.evaluate_by == DELIVER_BY - 7 * DAY
    assert not replace(joined, now=joined.evaluate_by - 1).is_late
    assert replace(joined, now=joined.evaluate_by).is_late


def test_evaluate_by__days_are_left__keeps_a_day_for_the_last_evaluation():
    joined = acceptance(now=90 * DAY, ends_at=82 * DAY, running_gpus=10)

    assert joined.evaluate_by == DELIVER_BY - 8 * DAY
