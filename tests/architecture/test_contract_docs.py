"""What integrators and auditors read agrees with the contracts and their tests."""

import re

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.record import release_sources
from tests.architecture.tree import ROOT, files, solidity_imports

INTERFACES = [path for path in files("contracts", ".sol") if re.match("I[A-Z]", path.name)]
_FUNCTION = re.compile(r"((?:    ///.*\n)*)    function (\w+)\(([^)]*)\)([^;]*);")


@pytest.mark.parametrize("interface", INTERFACES, ids=lambda path: path.stem)
def test_interface__every_function__documents_parameters_caller_and_real_errors(interface):
    contracts = contract_releases.newest().contracts.values()
    abi_names = {entry.get("name") for contract in contracts for entry in contract.abi}
    source = interface.read_text()
    functions = _FUNCTION.findall(source)

    assert len(functions) == len(re.findall(r"^\s*function ", source, re.MULTILINE))
    for comment, name, parameters, modifiers in functions:
        assert "@notice" in comment, name
        parameter_names = re.findall(r"(\w+)\s*(?:,|\Z)", parameters)
        assert re.findall(r"@param (\w+)", comment) == parameter_names, name
        mentioned_errors = set(re.findall(r"\b[A-Z]\w+_[A-Z][a-z]\w+|\bERC\d+[A-Z]\w+", comment))
        assert mentioned_errors <= abi_names
        if not re.search("view|pure", modifiers):
            assert "Caller:" in comment, name
            assert "revert" in comment.lower(), name
            assert ("@return" in comment) == ("returns" in modifiers), name


def test_loan_wallet__with_its_comments__is_as_released():
    """A deployed Enforcement must recognise a later release's loan wallets by their code's hash."""
    path = "contracts/share/LoanWallet.sol"
    released = release_sources.load(contract_releases.newest_name()).standard_input["sources"]

    assert (ROOT / path).read_text() == released[path]["content"]


def test_interfaces__with_all_that_they_import__accept_a_range_of_compilers():
    sources = files("contracts", ".sol")
    with_version_range = {
        path for path in sources if "pragma solidity ^0.8.20;" in path.read_text()
    }
    imported = {ROOT / name for path in with_version_range for name in solidity_imports(path)}

    assert INTERFACES
    assert set(INTERFACES) <= with_version_range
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
