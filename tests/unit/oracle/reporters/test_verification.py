"""Checks of a reporter's answer, also when other figures count than were reported."""

from typing import Any
from unittest.mock import AsyncMock

import pytest

from rackstream.oracle.reporters import verification
from rackstream.oracle.reporters.plans import disputes
from tests.support.contracts.oracle import Figures
from tests.support.features.disputes import DisputeSetup


@pytest.fixture
def reporter_answer(dispute_setup):
    return dispute_setup.told


def verify_answer(dispute_setup: DisputeSetup, answer: dict[str, Any]) -> tuple[bool, str]:
    """Whether all holds, and what is said of what is counted."""
    checks = dispute_setup.plan_runner.read(lambda platform: verification.verify(platform, answer))
    return all(check.holds for check in checks), checks[2].what


def test_verify__pending_report_matches_the_answer__passes(dispute_setup, reporter_answer):
    figures = dispute_setup.figures()
    subject = dispute_setup.post(figures)
    holds, explanation = verify_answer(dispute_setup, reporter_answer(subject, figures))
    assert holds
    assert explanation == "the contract uses exactly these metrics"


def test_verify__report_too_late_for_its_energy__passes_only_if_the_answer_says_so(
    dispute_setup, reporter_answer
):
    figures = dispute_setup.figures()
    subject = dispute_setup.post(figures, is_late=True)
    answer = reporter_answer(subject, figures, counted=figures.without_energy())
    holds, explanation = verify_answer(dispute_setup, answer)
    assert holds
    assert explanation.endswith("without energy, which was reported too late")
    holds, _ = verify_answer(dispute_setup, reporter_answer(subject, figures))
    assert not holds


def test_verify__disputed_then_corrected__passes_only_with_the_corrected_figures(
    dispute_setup, reporter_answer
):
    figures = dispute_setup.figures()
    subject = dispute_setup.post(figures)
    dispute_setup.plan_runner.send(
        dispute_setup.challenger, disputes.challenge, *subject, statement="more"
    )
    holds, explanation = verify_answer(dispute_setup, reporter_answer(subject, figures))
    assert holds
    assert (
        explanation
        == "the metrics are disputed: the contract uses none until the dispute is settled"
    )
    dispute_setup.plan_runner.send(
        dispute_setup.arbiter, disputes.correct, *subject, {"energyWh": 3}, blame=True
    )
    holds, explanation = verify_answer(
        dispute_setup, reporter_answer(subject, figures, counted=dispute_setup.figures(energy_wh=3))
    )
    assert holds
    assert "a dispute was settled: energyWh=3, contracted" in explanation
    # As it was before, or something that nobody settled on.
    for counted in (None, dispute_setup.figures(energy_wh=4)):
        holds, _ = verify_answer(dispute_setup, reporter_answer(subject, figures, counted=counted))
        assert not holds


def test_verify__dispute_lost__figures_stand(dispute_setup, reporter_answer):
    figures = dispute_setup.figures()
    subject = dispute_setup.post(figures)
    dispute_setup.plan_runner.send(
        dispute_setup.challenger, disputes.challenge, *subject, statement="more"
    )
    dispute_setup.plan_runner.send(dispute_setup.arbiter, disputes.uphold, *subject)
    holds, explanation = verify_answer(dispute_setup, reporter_answer(subject, figures))
    assert holds
    assert explanation.endswith("; a dispute confirmed them")


@pytest.mark.parametrize("admits_the_lie", [True, False])
def test_verify__posted_figures_differ_from_the_root__fails(
    dispute_setup, reporter_answer, admits_the_lie
):
    true = dispute_setup.figures()
    lie = dispute_setup.figures(energy_wh=5_000)
    subject = dispute_setup.post(lie, bound=true)
    counted: Figures | None = lie if admits_the_lie else None
    holds, _ = verify_answer(dispute_setup, reporter_answer(subject, true, counted=counted))
    assert not holds


def test_verify_command__reporters_answer__passes_unless_for_another_epoch_or_forged(
    dispute_setup, reporter_answer, terminal, monkeypatch
):
    subject = dispute_setup.post(dispute_setup.figures())
    answer = reporter_answer(subject, dispute_setup.figures())
    monkeypatch.setattr(verification, "fetch", AsyncMock(return_value=answer))
    line = f"{subject} --url http://127.0.0.1:1"
    assert [check["holds"] for check in terminal.json(f"reporter verify {line}")] == [True] * 4
    other = f"reporter verify {subject._replace(epoch=7)} --url http://127.0.0.1:1"
    assert f"in epoch {subject.epoch}, not for" in terminal.refused(other)

    answer["sampleRoot"] = "0x" + "11" * 32
    result = terminal.run(f"reporter verify {line}")
    assert result.exit_code == 1
    assert "✗ its root commits" in result.stdout


def test_verify__transaction_not_in_the_index__found_by_its_event(dispute_setup, reporter_answer):
    answer = reporter_answer(dispute_setup.post(dispute_setup.figures()), dispute_setup.figures())
    holds, _ = verify_answer(dispute_setup, answer | {"transaction": {"hash": "0x" + "11" * 32}})
    assert holds
