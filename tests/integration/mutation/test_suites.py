"""Which tests judge a source, and how their ends are read."""

import pytest

from tests.mutation.suites import DOES_NOT_COMPILE, Stage, Suites

FILES = {
    "contracts/libraries/Cost.sol": b"library Cost {}",
    "contracts/share/Share.sol": b"contract Share {}",
    "contracts/revenue/Split.sol": b'import {Cost} from "../libraries/Cost.sol";',
    "contracts/compliance/Rules.sol": b"contract Rules {}",
    "contracts/payments/Till.sol": b"contract Till {}",
    "contracts/finance/Loan.sol": b"contract Loan {}",
    "tests/invariant/finance/Loan.t.sol": b'import "../../../contracts/finance/Loan.sol";',
    "tests/model/test_facility.py": b"",
    "tests/invariant/Vm.sol": b"interface Vm {}",
    "tests/invariant/share/Share.t.sol": b'import "../../../contracts/share/Share.sol";',
    "tests/invariant/revenue/Split.t.sol": (
        b'import "../../../contracts/revenue/Split.sol";\n'
        b'import "../../../contracts/share/Share.sol";\nimport "../Vm.sol";'
    ),
    "tests/unit/contracts/share/test_pay.py": b"",
    "tests/unit/contracts/revenue/test_split.py": b"",
    "tests/unit/contracts/compliance/test_admit.py": b"",
    "tests/unit/contracts/payments/test_collect.py": b"",
    "tests/model/test_meter.py": b"",
    "tests/model/test_stream.py": b"",
    "tests/support/contracts/usd.py": b"",
    "foundry.toml": b"",
    "README.md": b"",
}


def stages(source: str) -> list[Stage]:
    return Suites(FILES).stages(source)


def test_stages__source_with_forge_tests__runs_its_own_first_and_the_long_run_later():
    """Both Share.t.sol and Split.t.sol import the source. A command ends with the tests to run."""
    quick, unit, long, model = stages("contracts/share/Share.sol")
    assert quick.command[-1] == "tests/invariant/share/Share.t.sol"
    assert unit.command[-1] == "tests/unit/contracts/share"
    assert long.command[-1] == (
        "{tests/invariant/revenue/Split.t.sol,tests/invariant/share/Share.t.sol}"
    )
    assert model.command[-1] == "tests/model/test_stream.py"
    assert int(quick.environment["FOUNDRY_FUZZ_RUNS"]) > 0
    assert "FOUNDRY_FUZZ_RUNS" not in long.environment


def test_stages__of_a_loan__run_only_its_own_tests_with_examples_first():
    examples, quick, long, model = stages("contracts/finance/Loan.sol")
    assert examples.environment["FOUNDRY_FUZZ_RUNS"] == "1"
    assert int(quick.environment["FOUNDRY_FUZZ_RUNS"]) > 1
    assert not any(word.startswith("--match") for word in (*examples.command, *long.command))
    assert "--skip=tests/invariant/share/Share.t.sol" in examples.command
    assert "--skip=tests/invariant/finance/Loan.t.sol" not in examples.command
    assert model.command[3:] == ("tests/model/test_facility.py",)


def test_stages__loan_and_share__only_the_loan_is_linked_dynamically():
    _, quick, long, _ = stages("contracts/finance/Loan.sol")
    linking = "FOUNDRY_DYNAMIC_TEST_LINKING"
    assert quick.environment[linking] == long.environment[linking] == "true"
    assert stages("contracts/share/Share.sol")[0].environment[linking] == "false"


def test_stages__quick_mode__keeps_only_the_first_two():
    source = "contracts/finance/Loan.sol"
    assert Suites(FILES, is_quick=True).stages(source) == stages(source)[:2]


def test_stages__quick_mode_with_unit_tests__runs_them_after_forge():
    _, unit = Suites(FILES, is_quick=True).stages("contracts/share/Share.sol")
    assert unit.command[3:] == ("tests/unit/contracts/share/test_pay.py",)


def test_stages__of_a_library__tests_of_the_modules_that_use_it():
    """Only `contracts/revenue/Split.sol` imports the library."""
    quick, unit, *_ = stages("contracts/libraries/Cost.sol")
    assert quick.command[-1] == "tests/invariant/revenue/Split.t.sol"
    assert unit.command[-1] == "tests/unit/contracts/revenue"


def test_stages__forge_tests_only_of_other_modules__its_own_unit_tests_first():
    uses_till = {
        "tests/invariant/share/Till.t.sol": b'import "../../../contracts/payments/Till.sol";'
    }
    named = "tests/unit/contracts/payments/test_till_open.py"
    suites = Suites(FILES | uses_till | {named: b""}, is_quick=True)
    (first,) = suites.stages("contracts/payments/Till.sol")
    assert first.command[3:] == (named, "tests/unit/contracts/payments/test_collect.py")


def test_stages__source_without_forge_tests__has_only_unit_and_model_tests():
    assert [stage.name for stage in stages("contracts/compliance/Rules.sol")] == [
        "unit",
        "model",
    ]


def test_stages__module_without_forge_or_model_tests__has_only_its_unit_tests():
    (unit,) = stages("contracts/payments/Till.sol")
    assert unit.command[-1] == "tests/unit/contracts/payments"


@pytest.mark.parametrize(
    ("changed", "affected_stages"),
    [
        ("contracts/share/Share.sol", {"forge", "unit", "forge at length", "model"}),
        ("contracts/compliance/Rules.sol", {"unit", "model"}),
        ("tests/unit/contracts/share/test_pay.py", {"unit"}),
        ("tests/unit/contracts/revenue/test_split.py", set()),
        ("tests/invariant/Vm.sol", {"forge at length"}),
        ("tests/model/test_stream.py", {"model"}),
        ("tests/support/contracts/usd.py", {"unit", "model"}),
        ("README.md", set()),
    ],
)
def test_key__one_file_changed__changes_only_for_stages_that_read_it(changed, affected_stages):
    before = {stage.name: stage.key(FILES) for stage in stages("contracts/share/Share.sol")}
    files = {**FILES, changed: FILES.get(changed, b"") + b"\n"}
    after = {stage.name: stage.key(files) for stage in stages("contracts/share/Share.sol")}
    assert {name for name in before if before[name] != after[name]} == affected_stages


FORGE, PYTEST = stages("contracts/share/Share.sol")[:2]
INVARIANT_FAILURE = (
    "[FAIL: paid twice]\n"
    "\t[Sequence] (original: 2, shrunk: 2)\n"
    "\t\tsender=0x01 addr=[Till.t.sol:Till]0x02 calldata=pay(uint256) args=[1 [1e0]]\n"
    "\t\tsender=0x01 addr=[Till.t.sol:Till]0x02 calldata=pay(uint256) args=[2]\n"
    " invariant_pay() (runs: 1, calls: 2, reverts: 1)\n"
)
FUZZ_FAILURE = (
    "[FAIL: off by [one]; counterexample: calldata=0x00 args=[1 [1e0]]]"
    " test_pay__all__paid(uint256) (runs: 3)\n"
)


@pytest.mark.parametrize(
    ("stage", "status", "output", "outcome"),
    [
        (FORGE, 0, "Suite result: ok", ("survived", "")),
        (FORGE, 1, FUZZ_FAILURE, ("killed", "test_pay__all__paid: off by [one]")),
        (FORGE, 1, "[FAIL] invariant_pay() (runs: 1)", ("killed", "invariant_pay: failed")),
        (FORGE, 1, INVARIANT_FAILURE, ("killed", "invariant_pay: paid twice")),
        (FORGE, 1, "Error: Compiler run failed:\nError (7576)", ("invalid", "")),
        (FORGE, 1, "Error: no solc", None),
        (FORGE, 101, FUZZ_FAILURE, None),
        (PYTEST, 0, "2 passed", ("survived", "")),
        (PYTEST, 1, "FAILED a/test_b.py::test_c - E", ("killed", "a/test_b.py::test_c: E")),
        (PYTEST, 1, "ERROR a/test_b.py::test_c - E", ("killed", "a/test_b.py::test_c: E")),
        (PYTEST, DOES_NOT_COMPILE, "DeclarationError", ("invalid", "")),
        (PYTEST, 1, "Traceback (most recent call last)", None),
        (PYTEST, 4, "ERROR: file or directory not found", None),
    ],
)
def test_outcome__ends_of_runs__killed_only_where_a_test_failed(stage, status, output, outcome):
    """An outcome is the verdict and the test that failed. None means that the run itself broke."""
    assert stage.outcome(status, output) == outcome
