"""What is asked of halmos, and what counts as an answer."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from tests.symbolic.questions import Question, answer, questions

PROVED, REFUTED = 0, 1
FOLDER = Path(__file__).resolve().parents[2] / "symbolic"
_THEOREM = re.compile(r"function (check_\w+)\(")


def compiled_contract(contract: str, *functions: str, refutes: str | None = None) -> dict[str, Any]:
    methods = [f"{function}(uint256)" for function in functions]
    details = {"methods": {method: {"custom:ranges": "any"} for method in methods}}
    if refutes is not None:
        details["custom:refutes"] = refutes
    metadata = {
        "settings": {"compilationTarget": {"tests/symbolic/File.sol": contract}},
        "output": {
            "devdoc": details,
            "userdoc": {"methods": {method: {"notice": "It holds."} for method in methods}},
        },
    }
    return {"rawMetadata": json.dumps(metadata)}


def halmos_report(exitcode: int, cut_off: int = 0) -> dict[str, Any]:
    return {"test_results": {"f": [{"exitcode": exitcode, "num_bounded_loops": cut_off}]}}


def test_questions__theorems_and_a_wrong_variant__expect_proofs_and_counterexamples():
    found = questions(
        [
            compiled_contract("Loose", "check_a", "check_b", refutes="all"),
            compiled_contract("SumTheorems", "check_a", "check_b"),
            compiled_contract("Scene"),
        ]
    )
    assert [(theorem.name, theorem.wanted) for theorem in found] == [
        ("SumTheorems.check_a", "proved"),
        ("SumTheorems.check_b", "proved"),
        ("Loose.check_a", "counterexample"),
        ("Loose.check_b", "counterexample"),
    ]
    assert found[0] == Question("SumTheorems", "check_a", "It holds.", "any", is_wrong=False)


def test_questions__variant_refutes_one_theorem__expect_only_that_counterexample():
    found = questions(
        [
            compiled_contract("SumTheorems", "check_a", "check_b"),
            compiled_contract("Loose", "check_a", "check_b", refutes="check_a"),
            compiled_contract("Rounded", "check_a", "check_b", refutes="check_b"),
        ]
    )
    assert [theorem.name for theorem in found if theorem.is_wrong] == [
        "Loose.check_a",
        "Rounded.check_b",
    ]


def test_questions__of_a_theorem_that_nothing_refutes__are_refused():
    with pytest.raises(ValueError, match=r"no wrong variant refutes SumTheorems\.check_b"):
        questions(
            [
                compiled_contract("SumTheorems", "check_a", "check_b"),
                compiled_contract("Loose", "check_a", "check_b", refutes="check_a"),
            ]
        )


def test_questions__of_a_variant_that_refutes_what_is_not_there__are_refused():
    with pytest.raises(ValueError, match="Loose refutes check_c: no such theorem"):
        questions([compiled_contract("Loose", "check_a", refutes="check_a check_c")])


@pytest.mark.parametrize(
    ("exitcode", "expected"),
    [
        (0, "proved"),
        (1, "counterexample"),
        (2, "timeout"),
        (3, "stuck"),
        (4, "only reverts"),
        (5, "error"),
    ],
)
def test_answer__by_exit_code__is_what_halmos_found(exitcode, expected):
    assert answer(halmos_report(exitcode)) == expected


def test_answer__loop_cut_off__invalidates_a_proof_but_not_a_counterexample():
    assert answer(halmos_report(exitcode=PROVED, cut_off=1)) == "loop cut off"
    assert answer(halmos_report(exitcode=REFUTED, cut_off=1)) == "counterexample"


def test_answer__no_results__is_an_error():
    assert answer({"test_results": {}}) == "error"


def test_readme__theorem_names__match_those_in_the_solidity_files():
    readme = (FOLDER / "README.md").read_text()
    documented = set(re.findall(r"`(check_\w+)(?:__…)?`", readme))
    defined = {
        name for path in FOLDER.glob("*Theorems.sol") for name in _THEOREM.findall(path.read_text())
    }
    assert defined
    undocumented = [
        name for name in defined if not any(name.startswith(theorem) for theorem in documented)
    ]
    gone = [
        theorem for theorem in documented if not any(name.startswith(theorem) for name in defined)
    ]
    assert not undocumented
    assert not gone
