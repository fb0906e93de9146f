"""What integrators and auditors read agrees with the contracts and their tests."""

import re

import pytest

from rackstream.chain import contract_releases
from tests.architecture.tree import ROOT, files, solidity_imports

DOCUMENTED = (
    "share/interfaces/IClusterShare",
    "share/interfaces/IERC7246",
    "share/interfaces/IERC7943Fungible",
    "revenue/interfaces/IWaterfall",
    "revenue/interfaces/IRevenueSink",
    "oracle/interfaces/IMetricsOracle",
    "payments/interfaces/IInferencePayments",
    "payments/interfaces/IX402Settler",
)
_FUNCTION = re.compile(r"((?:    ///.*\n)*)    function (\w+)\(([^)]*)\)([^;]*);")


@pytest.mark.parametrize("interface", DOCUMENTED)
def test_interface__every_function__documents_parameters_caller_and_real_errors(interface):
    contracts = contract_releases.newest().contracts.values()
    abi_names = {entry.get("name") for contract in contracts for entry in contract.abi}
    functions = _FUNCTION.findall((ROOT / f"contracts/{interface}.sol").read_text())

    assert functions
    for comment, name, parameters, modifiers in functions:
        assert "@notice" in comment, name
        parameter_names = re.findall(r"(\w+)\s*(?:,|\Z)", parameters)
        assert re.findall(r"@param (\w+)", comment) == parameter_names
        mentioned_errors = set(re.findall(r"\b[A-Z]\w+_[A-Z][a-z]\w+|\bERC\d+[A-Z]\w+", comment))
        assert mentioned_errors <= abi_names
        if not re.search("view|pure", modifiers):
            assert "Caller:" in comment, name
            assert "revert" in comment.lower(), name


def test_interfaces__with_all_that_they_import__accept_a_range_of_compilers():
    sources = files("contracts", ".sol")
    with_version_range = {
        path for path in sources if "pragma solidity ^0.8.20;" in path.read_text()
    }
    imported = {ROOT / name for path in with_version_range for name in solidity_imports(path)}

    assert {path for path in sources if re.match("I[A-Z]", path.name)} <= with_version_range
    assert imported & set(sources) <= with_version_range


def test_security_md__table_of_accepted_losses__matches_the_invariant_tests():
    """Each table row, and each `if` of the test contract, says which keys can cause which loss."""

    def names(cell):
        return [name.replace(" ", "").lower() for name in re.split(", | and ", cell)]

    source = (ROOT / "tests/invariant/exits/AcceptedLosses.sol").read_text().lower()
    tested_rules = [
        (re.findall(r"key\.(\w+)", rule), re.findall(r"loss\.(\w+)", rule))
        for rule in re.findall(r"if \(_has[^;]+;", source)
    ]
    table = (ROOT / "SECURITY.md").read_text().split("| hostile keys |")[1].split("\n\n")[0]
    rows = re.findall(r"^\| (.+?) \| (.+?) \|", table, re.MULTILINE)

    assert tested_rules
    assert [(names(keys), names(losses)) for keys, losses in rows] == tested_rules
