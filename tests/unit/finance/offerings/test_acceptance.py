"""The dates by which the last four of ten GPUs must be registered, and their test begun."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.finance.offerings.acceptance import Acceptance, read_acceptance_now
from tests.support.contracts.raising import HARD_CAP, offer_shares
from tests.support.contracts.scenario import current_epoch, default_spec, travel_to_epoch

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


def test_read_acceptance__gpus_joined_after_the_newest_final_hour__are_still_awaited(
    record, scenario, issuer, newcomer, transfer_agent, holder, trustee
):
    """An evaluation now would begin a test without them."""
    raised = offer_shares(scenario, issuer, newcomer, transfer_agent)
    scenario.attest(holder)
    raised.subscribe(holder, HARD_CAP)
    raised.close()
    raised.allot([holder])
    raised.go_live(gpuCount=6)
    joins_in = current_epoch() + 8 * 24
    raised.vehicle.scheduleSpec(joins_in, default_spec(gpuCount=8), sender=trustee)
    travel_to_epoch(joins_in)

    found = record.read(lambda platform: read_acceptance_now(platform, raised.cluster_id))

    assert (found.running_gpus, found.joining) == (6, (8, epoch_start(joins_in)))
