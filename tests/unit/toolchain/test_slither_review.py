"""Slither's findings against their explanations."""

from typing import Any

import pytest

from scripts._toolchain.slither_review import (
    EXPLAINED,
    Finding,
    explained,
    findings,
    problems,
    unneeded,
)

REENTRANCY = Finding("reentrancy-no-eth", "Waterfall._stream", "Medium", "Reentrancy in …")
TOML_EXPLAINING_REENTRANCY = """
[[explained]]
check = "reentrancy-no-eth"
where = ["Waterfall._stream"]
why = "the lock"
"""


def element(name: str, kind: str, parent: dict[str, Any] | None = None) -> dict[str, Any]:
    return {"name": name, "type": kind, "type_specific_fields": {"parent": parent or {}}}


def test_findings__slither_report__names_contract_and_member_and_skips_informational():
    contract = element("Waterfall", "contract")
    function = element("_stream", "function", contract)
    report = {
        "results": {
            "detectors": [
                {
                    "check": "reentrancy-no-eth",
                    "impact": "Medium",
                    "description": "Reentrancy in …\n",
                    "elements": [element("share.fund(…)", "node", function)],
                },
                {
                    "check": "uninitialized-state",
                    "impact": "High",
                    "description": "never initialized",
                    "elements": [element("_costs", "variable", contract)],
                },
                {
                    "check": "naming-convention",
                    "impact": "Informational",
                    "description": "",
                    "elements": [contract],
                },
            ]
        }
    }
    assert findings(report) == [
        REENTRANCY,
        Finding("uninitialized-state", "Waterfall._costs", "High", "never initialized"),
    ]


def test_problems__every_finding_is_explained__is_empty():
    assert problems([REENTRANCY], explained(TOML_EXPLAINING_REENTRANCY)) == []


def test_problems__unexplained_finding__is_reported_with_slithers_description():
    (problem,) = problems([REENTRANCY], {})
    assert "Medium: reentrancy-no-eth in Waterfall._stream" in problem
    assert REENTRANCY.text in problem


def test_unneeded__explanation_without_a_finding__is_listed():
    assert problems([], explained(TOML_EXPLAINING_REENTRANCY)) == []
    assert "reentrancy-no-eth in Waterfall._stream" in unneeded(
        [], explained(TOML_EXPLAINING_REENTRANCY)
    )
    assert unneeded([REENTRANCY], explained(TOML_EXPLAINING_REENTRANCY)) == []


def test_explained__without_a_reason__refused():
    """The only entry's reason is "the lock"."""
    with pytest.raises(ValueError, match="reentrancy-no-eth is listed without a reason"):
        explained(TOML_EXPLAINING_REENTRANCY.replace("the lock", " "))


def test_explained__committed_list_of_slither_findings__has_a_reason_for_each():
    """`explained` parses the TOML file into a mapping from each finding to its reason."""
    assert all(explained(EXPLAINED.read_text()).values())
