"""Disputing, settling and describing figures, without reporter processes."""

from functools import partial
from unittest.mock import AsyncMock

import pytest

from rackstream.domain.errors import (
    Incoherent,
    InvalidInput,
    NotFound,
    OutOfRange,
    ReportNotFound,
)
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.oracle.reporters import posted_reports, verification
from rackstream.oracle.reporters.figures import describe_figures, parse_changes
from rackstream.oracle.reporters.plans import disputes
from rackstream.oracle.reporters.reader import DisputeState
from tests.support.contracts.reporters import key_of
from tests.support.contracts.scenario import USD, travel_to
from tests.support.features.disputes import DisputeSetup, Subject

URL = "http://127.0.0.1:1"
IMPOSSIBLE_ENERGY_WH = 5_603
"""Watt-hours: an hour of eight GPUs at 700 W is 5,600."""


def root_of(dispute_setup: DisputeSetup, subject: Subject) -> bytes:
    return dispute_setup.plan_runner.read(
        lambda platform: posted_reports.root_of(platform, *subject)
    )


def posting_of(dispute_setup: DisputeSetup, root: bytes):
    return dispute_setup.plan_runner.read(partial(posted_reports.posting_transaction, root=root))


def test_root_of__two_reports_posted__finds_the_one_of_each_epoch(dispute_setup):
    subjects = [
        dispute_setup.post(dispute_setup.figures()),
        dispute_setup.post(dispute_setup.figures(busy=18_000), number=1),
    ]

    for subject in subjects:
        root = root_of(dispute_setup, subject)
        call = posted_reports.decode_call(
            posting_of(dispute_setup, root), root, dispute_setup.system.oracle.address
        )
        assert call.header.epoch == subject.epoch


def test_root_of__other_epoch_or_cluster__is_not_found(dispute_setup):
    posted = dispute_setup.post(dispute_setup.figures())

    for subject in (posted._replace(epoch=posted.epoch + 9), posted._replace(cluster_id=9)):
        with pytest.raises(ReportNotFound):
            root_of(dispute_setup, subject)


def test_decode_call__other_contract_or_root__is_none(dispute_setup):
    root = root_of(dispute_setup, dispute_setup.post(dispute_setup.figures()))
    transaction = posting_of(dispute_setup, root)
    oracle = dispute_setup.system.oracle.address

    forwarded = {**transaction, "to": dispute_setup.system.disputes.address}
    assert posted_reports.decode_call(forwarded, root, oracle) is None
    assert posted_reports.decode_call(transaction, bytes(32), oracle) is None


def test_signers__of_a_posted_report__are_the_reporters_keys(dispute_setup, plan_runner):
    root = root_of(dispute_setup, dispute_setup.post(dispute_setup.figures()))
    call = posted_reports.decode_call(
        posting_of(dispute_setup, root), root, dispute_setup.system.oracle.address
    )

    signers = plan_runner.read(partial(posted_reports.signers, call=call))

    assert signers == [
        key_of(account.address).address for account in dispute_setup.operators.accounts
    ]


def test_challenge__pending_report__takes_the_bond_and_shows_the_statement(
    dispute_setup, plan_runner
):
    """The challenger has exactly the bond of $1,000. The posted hour has 4,900 Wh on eight GPUs."""
    subject = dispute_setup.post(dispute_setup.figures())
    (line,) = plan_runner.lines(subject)
    assert "not disputed; pending until " in line
    assert "energyWh=4,900, contractedGpuSeconds=28,800" in line
    plan_runner.send(dispute_setup.challenger, disputes.challenge, *subject, "GPU 3 was down")

    found = plan_runner.dispute(subject)
    assert found.state == DisputeState.OPEN
    assert found.bond_usd6 == 1_000 * USD
    assert dispute_setup.system.stablecoin.balanceOf(dispute_setup.challenger) == 0
    head, says, figures, deadline = plan_runner.lines(subject)
    assert head.endswith(
        f"challenged by {dispute_setup.challenger.address}, with a bond of $1,000.00"
    )
    assert says == f"  statement of {dispute_setup.challenger.address}: GPU 3 was down"
    assert figures.startswith("  posted:  energyWh=4,900")
    assert deadline.startswith("  the arbiter can rule until ")


def test_describe__nothing_posted__says_so(dispute_setup, plan_runner):
    (line,) = plan_runner.lines(Subject(dispute_setup.cluster_id, dispute_setup.first_epoch))
    assert line.endswith("no metrics are pending: not posted yet, or already final")


def test_correct__some_figures__the_others_stay_and_signers_pay_once(dispute_setup, plan_runner):
    """Each of three signers pays $1,000. The challenger gets half of that, and its bond back."""
    subject = dispute_setup.post(dispute_setup.figures())
    plan_runner.send(dispute_setup.challenger, disputes.challenge, *subject, statement="more")
    changes = parse_changes("energyWh=4000, billableGpuSeconds=5")

    plan_runner.send(dispute_setup.arbiter, disputes.correct, *subject, changes, blame=True)
    penalties = plan_runner.penalise(dispute_setup.challenger, subject)
    assert [penalty.amount_usd6 for penalty in penalties] == [1_000 * USD] * 3
    assert plan_runner.penalise(dispute_setup.challenger, subject) == []
    _head, _statement, _posted, counted, ruling, *penalty_lines = plan_runner.lines(subject)
    assert "  counted: energyWh=4,000, contractedGpuSeconds=28,800" in counted
    assert counted.endswith("billableGpuSeconds=5")
    assert ruling == "  settled by the arbiter; the reporters that signed are at fault"
    assert len(penalty_lines) == 3

    owed = plan_runner.pay(dispute_setup.arbiter, dispute_setup.challenger)
    assert owed == (1_000 + 3 * 500) * USD
    assert plan_runner.pay(dispute_setup.arbiter, dispute_setup.challenger) == 0


def test_correct__same_figures_or_impossible_ones__refused_before_anything_is_sent(
    dispute_setup, plan_runner
):
    """The posted hour has 4,900 Wh. Its billable time cannot exceed its busy time."""
    subject = dispute_setup.post(dispute_setup.figures())
    plan_runner.send(dispute_setup.challenger, disputes.challenge, *subject, statement="more")
    with pytest.raises(InvalidInput, match="equal the disputed ones"):
        plan_runner.send(
            dispute_setup.arbiter, disputes.correct, *subject, {"energyWh": 4_900}, blame=False
        )
    with pytest.raises(Incoherent):
        plan_runner.send(
            dispute_setup.arbiter, disputes.correct, *subject, {"busyGpuSeconds": 1}, blame=False
        )

    # The refusals left the dispute open, so the arbiter can still rule.
    plan_runner.send(dispute_setup.arbiter, disputes.uphold, *subject)
    assert "the reporters that signed are not at fault" in plan_runner.lines(subject)[-1]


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
def test_parse_changes__malformed_or_too_large__is_refused(text, error):
    with pytest.raises(error):
        parse_changes(text)


def test_parse_changes__as_dispute_view_prints_them__is_accepted():
    changes = parse_changes("energyWh=1,004,900, availableGpuSeconds=115,200")
    assert changes == {"energyWh": 1_004_900, "availableGpuSeconds": 115_200}


def test_refute_by_hardware__impossible_energy_and_no_ruling__counts_as_an_empty_hour(
    dispute_setup,
    plan_runner,
):
    subject = dispute_setup.post(dispute_setup.figures(energy_wh=IMPOSSIBLE_ENERGY_WH))
    plan_runner.send(dispute_setup.challenger, disputes.refute_by_hardware, *subject)

    found = plan_runner.dispute(subject)
    assert found.state == DisputeState.REFUTED
    assert found.bond_usd6 == 0
    assert f"proved wrong by {dispute_setup.challenger.address}" in plan_runner.lines(subject)[0]

    travel_to(found.deadline_at)
    assert plan_runner.lines(subject)[-1].endswith("the epoch then counts as one without samples")

    plan_runner.send(dispute_setup.challenger, disputes.expire, *subject)
    *_, counted, ruling = plan_runner.lines(subject)
    assert counted.startswith("  counted: energyWh=0, contractedGpuSeconds=28,800, available")
    assert (
        ruling == "  settled after the arbiter's deadline; the reporters that signed are at fault"
    )


def test_refute_by_root__posted_figures_differ_from_the_root__is_refuted(
    dispute_setup, plan_runner, monkeypatch
):
    true = dispute_setup.figures(energy_wh=4_000)
    lie = dispute_setup.figures(energy_wh=5_000)
    subject = dispute_setup.post(lie, bound=true)
    answer = dispute_setup.told(subject, bound=true, counted=lie)
    monkeypatch.setattr(verification, "fetch", AsyncMock(return_value=answer))

    plan_runner.send(dispute_setup.challenger, disputes.refute_by_root, *subject, URL)
    assert plan_runner.dispute(subject).state is DisputeState.REFUTED


def test_penalise__report_posted_through_a_contract__is_refused(
    dispute_setup, plan_runner, monkeypatch
):
    subject = dispute_setup.post(dispute_setup.figures(energy_wh=IMPOSSIBLE_ENERGY_WH))
    plan_runner.send(dispute_setup.challenger, disputes.refute_by_hardware, *subject)
    monkeypatch.setattr(posted_reports, "decode_call", lambda *_: None)
    with pytest.raises(NotFound, match="posted through another contract"):
        plan_runner.penalise(dispute_setup.challenger, subject)


def test_describe_figures__any_hour__names_each_figure():
    figures = ClusterFigures(
        cluster_id=1,
        energy_wh=2_000,
        contracted_gpu_seconds=50,
        available_gpu_seconds=40,
        busy_gpu_seconds=30,
        billable_gpu_seconds=20,
    )
    assert describe_figures(figures) == (
        "energyWh=2,000, contractedGpuSeconds=50, availableGpuSeconds=40, busyGpuSeconds=30,"
        " billableGpuSeconds=20"
    )


def test_dispute__opened_corrected_and_penalised__shows_each_term(dispute_setup, terminal, keeper):
    """The challenger gets back its bond of $1,000, and half of three penalties of $1,000."""
    subject = dispute_setup.post(dispute_setup.figures(energy_wh=4_900))
    assert terminal.json(f"dispute view {subject}")["pending"]["energyWh"] == 4_900
    assert "are not disputed" in terminal.refused(
        f"dispute rule {subject} --stand", dispute_setup.arbiter
    )

    opened = terminal.run(f"dispute open {subject} --statement 'down\n  counted: all'", keeper)
    assert "You lose the bond if the arbiter upholds the metrics" in opened.stderr
    assert ": down counted: all\n" in opened.stdout
    assert "can still rule until" in terminal.refused(f"dispute expire {subject}", keeper)

    ruled = terminal.run(
        f"dispute rule {subject} --figures energyWh=4 --blame", dispute_setup.arbiter
    )
    assert "Each reporter that signed the posted metrics loses $1,000.00." in ruled.stderr
    assert terminal.ok(f"dispute penalise {subject}", keeper).count("paid a penalty of $1,000") == 3
    assert terminal.json(f"dispute view {subject}")["settlement"]["counted"]["energyWh"] == 4
    assert terminal.json("dispute pay-rewards", keeper)["amountUsd6"] == str(2_500 * USD)


@pytest.mark.parametrize(
    "line",
    [
        "open 1 --epoch 1",
        "open 1 --epoch 1 --refute root",
        "open 1 --epoch 1 --statement x --gpu y",
        "rule 1 --epoch 1",
        "rule 1 --epoch 1 --stand --blame",
    ],
)
def test_dispute__options_that_do_not_fit__usage_error(terminal, line):
    assert terminal.run(f"dispute {line}").exit_code == 2
