"""disputes.py and posted.py: disputing, settling and telling, without reporters."""

from __future__ import annotations

from dataclasses import replace

import pytest

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.errors import Incoherent, InvalidInput, NotFound, OutOfRange, ReportNotFound
from rackstream.operations.reporting import disputes, posted_reports, report_verification
from rackstream.operations.reporting.disputes import DisputeState
from rackstream.operations.reporting.posted_reports import ClusterEpoch
from tests.support.court import Court
from tests.support.reporters import key_of
from tests.support.scenario import USD, travel_to

URL = "http://127.0.0.1:1"
TWO_MORE_THAN_IT_CAN_DRAW = 5_603
"""Watt-hours: an hour of eight GPUs at 700 W is 5,600."""


def test_root_of__several_posted__the_one_that_brought_the_figures(court: Court) -> None:
    first = court.post(court.figures())
    second = court.post(court.figures(busy=18_000), number=1)
    for subject in (first, second):
        root = posted_reports.root_of(court.system, subject)
        transaction = posted_reports.posting_transaction(court.system, root, 0)
        call = posted_reports.decode_call(transaction, root)
        assert call is not None
        assert call.header.epoch == subject.epoch
        assert posted_reports.decode_call(transaction, type(root)(bytes(32))) is None
        assert list(map(str, posted_reports.signers(court.system, call))) == [
            str(key_of(str(account.address)).address) for account in court.operators.accounts
        ]
    with pytest.raises(ReportNotFound):
        posted_reports.root_of(court.system, replace(first, epoch=first.epoch + 9))
    with pytest.raises(ReportNotFound):
        posted_reports.root_of(court.system, replace(first, cluster_id=9))


def test_challenge__bond_approved_and_paid__told_with_its_statement(court: Court) -> None:
    subject = court.post(court.figures())
    (line,) = court.lines(subject)
    assert "not disputed; pending until " in line
    assert "energyWh=4,900, contractedGpuSeconds=28,800" in line
    disputes.challenge(court.system, subject, "GPU 3 was down", court.challenger)
    found = disputes.read_dispute(court.system, subject)
    assert (found.state, found.is_bonded) == (DisputeState.OPEN, True)
    assert court.system.stablecoin.balanceOf(court.challenger) == 0
    head, says, figures, deadline = court.lines(subject)
    assert head.endswith(f"challenged by {court.challenger.address}, with a bond of $1,000.00")
    assert says == f"  statement of {court.challenger.address}: GPU 3 was down"
    assert figures.startswith("  posted:  energyWh=4,900")
    assert deadline.startswith("  the arbiter can rule until ")


def test_describe__nothing_posted__says_so(court: Court) -> None:
    (line,) = court.lines(ClusterEpoch(court.cluster_id, court.first_epoch, 0))
    assert line.endswith("no figures are pending: not posted yet, or already final")


def test_correct__some_figures__the_others_stay_and_signers_pay_once(court: Court) -> None:
    subject = court.post(court.figures())
    disputes.challenge(court.system, subject, "more", court.challenger)
    changes = disputes.parse_changes("energyWh=4000, billableGpuSeconds=5")
    disputes.correct(court.system, subject, changes, True, court.arbiter)
    penalties = list(disputes.penalise(court.system, subject, court.challenger))
    assert [one.amount_usd6 for one in penalties] == [1_000 * USD] * 3
    assert list(disputes.penalise(court.system, subject, court.challenger)) == []
    told = court.lines(subject)
    assert "  counted: energyWh=4,000, contractedGpuSeconds=28,800" in told[3]
    assert told[3].endswith("billableGpuSeconds=5")
    assert told[4] == "  settled by the arbiter; the reporters that signed are at fault"
    assert len(told) == 8
    owed = disputes.pay(court.system, str(court.challenger.address), court.arbiter)
    assert owed == (1_000 + 3 * 500) * USD
    assert disputes.pay(court.system, str(court.challenger.address), court.arbiter) == 0


def test_correct__same_figures_or_impossible_ones__refused_before_anything_is_sent(
    court: Court,
) -> None:
    subject = court.post(court.figures())
    disputes.challenge(court.system, subject, "more", court.challenger)
    with pytest.raises(InvalidInput, match="equal the disputed ones"):
        disputes.correct(court.system, subject, {"energyWh": 4_900}, False, court.arbiter)
    with pytest.raises(Incoherent):
        disputes.correct(court.system, subject, {"busyGpuSeconds": 1}, False, court.arbiter)
    disputes.uphold(court.system, subject, court.arbiter)
    assert "the reporters that signed are not at fault" in court.lines(subject)[-1]


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("", InvalidInput),
        ("energyWh", InvalidInput),
        ("energy=4", InvalidInput),
        ("energyWh=-1", InvalidInput),
        ("energyWh=1,energyWh=2", InvalidInput),
        (f"energyWh={2**32}", OutOfRange),
    ],
)
def test_parse_changes__no_figures__refused(text: str, error: type[Exception]) -> None:
    with pytest.raises(error):
        disputes.parse_changes(text)


def test_refute_by_hardware__more_than_it_can_draw__nobody_ruled_and_counted_as_silence(
    court: Court,
) -> None:
    subject = court.post(court.figures(energy_wh=TWO_MORE_THAN_IT_CAN_DRAW))
    disputes.refute_by_hardware(court.system, subject, court.challenger)
    found = disputes.read_dispute(court.system, subject)
    assert (found.state, found.is_bonded) == (DisputeState.REFUTED, False)
    assert f"proved wrong by {court.challenger.address}" in court.lines(subject)[0]
    travel_to(found.deadline_at)
    assert court.lines(subject)[-1].endswith("the epoch then counts as one without samples")
    disputes.lapse(court.system, subject, court.challenger)
    told = court.lines(subject)
    assert told[-2].startswith("  counted: energyWh=0, contractedGpuSeconds=28,800, available")
    assert (
        told[-1] == "  settled after the arbiter's deadline; the reporters that signed are at fault"
    )


def test_refute_by_root__root_binds_other_figures__with_what_a_reporter_knows(
    court: Court, monkeypatch: pytest.MonkeyPatch
) -> None:
    true, lie = court.figures(energy_wh=4_000), court.figures(energy_wh=5_000)
    subject = court.post(lie, bound=true)
    told = court.told(subject, true, lie)
    monkeypatch.setattr(report_verification, "fetch", lambda *_: told)
    disputes.refute_by_root(court.system, subject, URL, court.challenger)
    assert disputes.read_dispute(court.system, subject).state is DisputeState.REFUTED


def test_penalise__report_by_another_contract__says_that_it_cannot_tell_signatures_apart(
    court: Court, monkeypatch: pytest.MonkeyPatch
) -> None:
    subject = court.post(court.figures(energy_wh=TWO_MORE_THAN_IT_CAN_DRAW))
    disputes.refute_by_hardware(court.system, subject, court.challenger)
    monkeypatch.setattr(posted_reports, "decode_call", lambda *_: None)
    with pytest.raises(NotFound, match="posted through another contract"):
        list(disputes.penalise(court.system, subject, court.challenger))


def test_describe_figures__any__every_one_with_its_name() -> None:
    figures = ClusterFigures(1, 2_000, 50, 40, 30, 20)
    assert posted_reports.describe_figures(figures.pack()) == (
        "energyWh=2,000, contractedGpuSeconds=50, availableGpuSeconds=40, busyGpuSeconds=30,"
        " billableGpuSeconds=20"
    )
