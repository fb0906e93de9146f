"""Judging with tests that are shell commands."""

import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from tests.mutation.judging import Judge, Results, Verdict
from tests.mutation.mutants import Mutant
from tests.mutation.suites import Stage, Suites
from tests.mutation.workspace import JudgementError, Workspace

FILE = "contracts/share/Till.sol"
PASSES = "exit 0"
HAS_AMOUNT_CHECK = f"grep -q 'if (amount > books.income) revert' {FILE}"
REPORT_FAILED_TEST = "echo 'FAILED test_till.py::test_pay - paid 3' && exit 1"


class ShellSuites(Suites):
    """Each stage is a line of shell over the one source."""

    def __init__(self, mutant: Mutant, *lines: str) -> None:
        super().__init__({FILE: mutant.source.content})
        self._lines = lines

    def stages(self, source: str) -> list[Stage]:
        return [
            Stage(str(place), ("sh", "-c", line), frozenset({source}), is_forge=False)
            for place, line in enumerate(self._lines)
        ]


@pytest.fixture
def mutant_without_check(all_mutants: Sequence[Mutant]) -> Mutant:
    """The mutant that pays more than there is."""
    return next(
        mutant for mutant in all_mutants if (mutant.where, mutant.operator) == ("Till.pay", "check")
    )


@pytest.fixture
def mutant_without_event(all_mutants: Sequence[Mutant]) -> Mutant:
    return next(
        mutant for mutant in all_mutants if (mutant.where, mutant.operator) == ("Till.pay", "event")
    )


def judge(folder: Path, suites: ShellSuites, mutants: Sequence[Mutant]) -> list[Verdict]:
    """The verdicts in the mutants' order."""
    workspaces = [Workspace(folder, folder / f"tree-{number}") for number in (1, 2)]
    for workspace in workspaces:
        workspace.fill(suites.files)
    judging = Judge(suites, Results(folder / "results.jsonl"), workspaces)
    judging.check_originals([FILE], lambda *_: None)
    verdicts = {verdict.mutant.name: verdict for verdict in judging.judge(mutants)}
    for workspace in workspaces:
        assert (workspace.folder / FILE).read_bytes() == suites.files[FILE]
    return [verdicts[mutant.name] for mutant in mutants]


def test_judge__suite_detects_one_of_two_mutants__the_other_survives(
    tmp_path, mutant_without_check, mutant_without_event
):
    """Stage "0" always passes. Stage "1" fails if the contract's amount check is missing."""
    suites = ShellSuites(
        mutant_without_check, PASSES, f"{HAS_AMOUNT_CHECK} || {{ {REPORT_FAILED_TEST}; }}"
    )
    killed, survived = judge(tmp_path, suites, [mutant_without_check, mutant_without_event])
    assert killed == Verdict(
        mutant_without_check, "killed", stage="1", by="test_till.py::test_pay: paid 3"
    )
    assert survived == Verdict(mutant_without_event, "survived")


def test_judge__run_that_never_ends__counts_as_killed(tmp_path, mutant_without_check, monkeypatch):
    monkeypatch.setattr("tests.mutation.judging._PATIENCE_SECONDS", 0.2)
    suites = ShellSuites(mutant_without_check, f"{HAS_AMOUNT_CHECK} || sleep 600")
    started = time.monotonic()
    (verdict,) = judge(tmp_path, suites, [mutant_without_check])
    assert verdict.outcome == "timeout"
    assert verdict.is_killed is True
    assert time.monotonic() - started < 60


def test_judge__again_on_the_same_files__nothing_is_run(tmp_path, mutant_without_check):
    """The two runs are both from the first call: one of the original, one of the mutant."""
    runs = tmp_path / "runs"
    suites = ShellSuites(
        mutant_without_check,
        f"echo run >> {runs}; {HAS_AMOUNT_CHECK} || {{ {REPORT_FAILED_TEST}; }}",
    )
    first = judge(tmp_path, suites, [mutant_without_check])
    # A last line that a crash has cut off must not spoil the cache.
    with (tmp_path / "results.jsonl").open("a") as results:
        results.write('{"key": "cut o')
    assert judge(tmp_path, suites, [mutant_without_check]) == first
    assert runs.read_text().count("run") == 2


def test_check_originals__test_fails_without_a_mutant__refused(tmp_path, mutant_without_check):
    with pytest.raises(JudgementError, match="without a mutant"):
        judge(
            tmp_path, ShellSuites(mutant_without_check, REPORT_FAILED_TEST), [mutant_without_check]
        )


def test_judge__run_fails_without_a_failed_test__raises(tmp_path, mutant_without_check):
    with pytest.raises(JudgementError, match="ended with 7"):
        judge(
            tmp_path,
            ShellSuites(mutant_without_check, f"{HAS_AMOUNT_CHECK} || exit 7"),
            [mutant_without_check],
        )


def test_judge__mutant_with_another_replacement__is_not_taken_from_the_cache(
    tmp_path, mutant_without_check
):
    """The three results are those of the original and the two mutants."""
    suites = ShellSuites(
        mutant_without_check, f"! grep -q 'uint256 public constant PERIOD = 2' {FILE}"
    )
    change = replace(mutant_without_check.change, replacement="uint256 private other;")
    assert [verdict.outcome for verdict in judge(tmp_path, suites, [mutant_without_check])] == [
        "survived"
    ]
    other = replace(mutant_without_check, change=change, now=change.replacement)
    assert [verdict.outcome for verdict in judge(tmp_path, suites, [other])] == ["survived"]
    assert len((tmp_path / "results.jsonl").read_text().splitlines()) == 3


def test_fill__file_no_longer_listed__is_removed(tmp_path):
    workspace = Workspace(tmp_path, tmp_path / "tree")
    workspace.fill({"contracts/A.sol": b"A", "contracts/B.sol": b"B"})
    workspace.fill({"contracts/B.sol": b"b"})
    assert not (workspace.folder / "contracts" / "A.sol").exists()
    assert (workspace.folder / "contracts" / "B.sol").read_bytes() == b"b"
