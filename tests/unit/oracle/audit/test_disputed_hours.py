"""The audit's verdict on a false report, at each stage of its dispute."""

from dataclasses import replace

import pytest

from rackstream.domain.formatting import utc
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.oracle.audit.checks.disputes import ComparedHour, Settled, Undecided
from rackstream.oracle.audit.checks.finding import Line

TRUE = ClusterFigures(
    1, 500, 7_200, available_gpu_seconds=3_600, busy_gpu_seconds=0, billable_gpu_seconds=0
)
FALSE = replace(TRUE, available_gpu_seconds=7_200)
SILENCE = replace(TRUE, available_gpu_seconds=0, energy_wh=0)
DEADLINE = 1_800_007_200
HOUR = ComparedHour(
    epoch=500_000,
    reported=FALSE,
    computed=TRUE,
    evidence=(),
    is_bound=True,
    is_partial=False,
    is_late=False,
    final_at=DEADLINE,
)


def passes(judgement):
    return all(line.agrees for line in judgement.lines)


@pytest.mark.parametrize(
    ("dispute", "now", "advice"),
    [
        (None, DEADLINE - 1, f"{utc(DEADLINE)}, with a bond.\n  rackstream dispute open 1"),
        (None, DEADLINE, f"could be disputed only until {utc(DEADLINE)}"),
        (Undecided(DEADLINE), DEADLINE - 1, "--figures availableGpuSeconds=3600 --blame"),
        (Undecided(DEADLINE), DEADLINE, "rackstream dispute expire 1 --epoch 500000"),
        (Settled(FALSE, FALSE, is_by_arbiter=True), DEADLINE, "ruling contradicts the samples"),
        (Settled(FALSE, SILENCE, is_by_arbiter=True), DEADLINE, "ruling contradicts the samples"),
    ],
)
def test_judge__false_metrics__fail_with_the_step_that_is_left(dispute, now, advice):
    judgement = HOUR.judge(dispute, now)

    assert not passes(judgement)
    assert advice in judgement.remedy


@pytest.mark.parametrize(
    ("dispute", "kind"),
    [
        (Settled(FALSE, TRUE, is_by_arbiter=True), "corrected report"),
        (Settled(FALSE, FALSE, is_by_arbiter=False), "expired dispute"),
        (Settled(FALSE, SILENCE, is_by_arbiter=False), "expired dispute"),
    ],
)
def test_judge__corrected_or_expired__only_warns(dispute, kind):
    judgement = HOUR.judge(dispute, DEADLINE)

    assert passes(judgement)
    assert judgement.warning.kind == kind


@pytest.mark.parametrize("is_by_arbiter", [True, False])
def test_judge__groundless_dispute__draws_no_warning(is_by_arbiter):
    judgement = replace(HOUR, reported=TRUE).judge(Settled(TRUE, TRUE, is_by_arbiter), DEADLINE)

    assert passes(judgement)
    assert judgement.warning is None


def test_judge__late_report_with_false_energy__does_not_advise_a_hopeless_dispute():
    judgement = replace(HOUR, reported=replace(TRUE, energy_wh=900), is_late=True).judge(None, 0)

    assert not passes(judgement)
    assert not judgement.remedy


@pytest.mark.parametrize(
    ("doubt", "advice"),
    [
        ({"is_bound": False}, "another --reporter"),
        ({"evidence": [Line("batch", "valid", "forged")]}, "another --reporter"),
        ({"is_partial": True}, "leave out --shards"),
    ],
)
def test_judge__doubtful_samples__says_so_before_a_bond_is_risked(doubt, advice):
    assert advice in replace(HOUR, **doubt).judge(None, 0).remedy
