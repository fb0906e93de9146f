"""Mutants of a small Python package, judged by its real tests under coverage."""

import py_compile
import subprocess
import sys
from dataclasses import replace
from fractions import Fraction

import pytest

from tests.mutation.judging import Judge, Results
from tests.mutation.python_mutants import python_mutants_of
from tests.mutation.python_suites import PythonSuites
from tests.mutation.report import Report
from tests.mutation.suites import Stage
from tests.mutation.syntax import Source
from tests.mutation.unreached import unreached_guards
from tests.mutation.workspace import Workspace

PLANS = Source(
    "api/rackstream/own/till/plans.py",
    """from functools import lru_cache

FEE = (
    # In €, before a multi-byte character.
    2
)


@lru_cache(maxsize=8)
def pay(amount: int | None) -> int:
    if amount > 100:
        raise ValueError("too much")
    return amount - FEE
""".encode(),
)
FILES = {
    PLANS.path: PLANS.content,
    "api/rackstream/__init__.py": b"",
    "pyproject.toml": b"[tool.pytest.ini_options]\n[tool.coverage.run]\nsource = ['api']\n",
    "tests/unit/own/till/test_plans.py": b"""
import pytest
from rackstream.own.till.plans import pay

@pytest.fixture(scope="module")
def paid():
    return pay(10)

def test_pay__first_user_of_the_fixture__runs_it(paid):
    pass

def test_pay__ten__takes_the_fee(paid):
    assert paid == 8
""",
    "tests/e2e/test_deal.py": b"""
from rackstream.own.till.plans import pay

def test_deal__the_largest_payment__is_accepted():
    assert pay(100) == 98
""",
}


def test_python_mutants_of__a_decorated_function__changes_its_code_but_no_declaration():
    mutants = python_mutants_of(PLANS)

    assert [(mutant.where, mutant.line, mutant.now) for mutant in mutants] == [
        ("<module>", 5, "3"),
        ("<module>", 5, "1"),
        ("pay", 11, "if not amount > 100:"),
        ("pay", 11, "if amount <= 100:"),
        ("pay", 11, "if amount >= 100:"),
        ("pay", 11, "if amount > 99:"),
        ("pay", 11, "if amount > 101:"),
        ("pay", 13, "return amount + FEE"),
    ]
    assert mutants[0].content == PLANS.content.replace(b"    2\n", b"    3\n")


def test_python_mutants_of__a_negation_that_does_not_compile__drops_it():
    source = Source(PLANS.path, b"if found := first or second:\n    pass\n")

    (mutant,) = python_mutants_of(source)

    assert mutant.now == "if found := first and second:"


def test_judge__python_mutants__meet_all_users_of_a_fixture_and_then_the_stories(tmp_path):
    suites = PythonSuites(FILES, tmp_path / "coverage")
    workspace = Workspace(tmp_path, tmp_path / "tree")
    workspace.fill(FILES)
    run = workspace.run
    only_needed_plugins = {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_PLUGINS": "pytest_cov.plugin,pytest_timeout",
    }
    workspace.run = lambda stage, *rest: run(
        replace(stage, environment={**stage.environment, **only_needed_plugins}), *rest
    )
    judge = Judge(suites, Results(tmp_path / "results.jsonl"), [workspace])
    expected = {
        "3": ("killed", "unit"),
        "return amount + FEE": ("killed", "unit"),
        "if amount >= 100:": ("killed", "pages and stories"),
        "if amount > 101:": ("survived", ""),
    }
    mutants = [mutant for mutant in python_mutants_of(PLANS) if mutant.now in expected]

    judge.check_originals([PLANS.path], lambda *_: None)
    report = Report(mutants, list(judge.judge(mutants)), {})

    assert {each.mutant.now: (each.outcome, each.stage) for each in report.verdicts} == expected
    assert report.required_score_of("unit") == Fraction(2, 4)
    assert report.required_score == Fraction(3, 4)
    assert list(unreached_guards(PLANS, suites.reach(PLANS.path))) == [
        f'{PLANS.path}:12: raise ValueError("too much")'
    ]


def test_workspace__change_of_equal_length_within_a_second__is_not_hidden_by_bytecode(tmp_path):
    workspace = Workspace(tmp_path, tmp_path / "tree")
    workspace.fill({"fee.py": b"FEE = 2"})
    py_compile.compile(workspace.folder / "fee.py")

    workspace.fill({"fee.py": b"FEE = 3"})

    command = [sys.executable, "-c", "import fee; print(fee.FEE)"]
    assert subprocess.check_output(command, cwd=workspace.folder, text=True) == "3\n"


@pytest.mark.parametrize(("failure", "outcome"), [("", "survived"), ("FAILED a::b\n", "killed")])
def test_outcome__remaining_tests_skipped_for_time__is_no_kill(failure, outcome):
    stage = Stage("unit", (), frozenset(), is_forge=False)

    assert stage.outcome(1, f"{failure}!!! session-timeout: 120.0 sec exceeded !!!")[0] == outcome
