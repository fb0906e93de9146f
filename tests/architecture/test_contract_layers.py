"""Contracts import downward only, and of other modules only what they show to others."""

import re

from tests.architecture.tree import files, short, solidity_imports

LAYERS = {
    "types": 0,
    "libraries": 0,
    "access": 1,
    "registry": 2,
    "compliance": 2,
    "share": 3,
    "oracle": 3,
    "revenue": 4,
    "payments": 5,
    "finance": 5,
    "market": 5,
    # Test tokens stand beside the house: they may use any of it, and nothing of it uses them.
    "mocks": 99,
}

OPEN_TO_ALL = {"types", "libraries", "access"}

SHARED = {"contracts/oracle/Quorum.sol", "contracts/share/LoanWallet.sol"}
"""Code that other modules use: the check of reporters' signatures, and the wallet without a key."""


def _module(path: str) -> str:
    return path.split("/")[1]


def _imports_between_modules() -> list[tuple[str, str]]:
    """(source, imported file) of every import from one module into another."""
    found = [
        (short(source), target)
        for source in files("contracts", ".sol")
        for target in solidity_imports(source)
        if target.startswith("contracts/")
    ]
    return [(source, target) for source, target in found if _module(source) != _module(target)]


def test_layers_table__every_contract_module__is_listed():
    modules = {_module(short(source)) for source in files("contracts", ".sol")}
    assert modules == LAYERS.keys()


def test_imports__between_modules__only_downward():
    upward = [
        f"{source} imports {target}"
        for source, target in _imports_between_modules()
        if LAYERS[_module(target)] > LAYERS[_module(source)]
    ]
    assert not upward
    assert _imports_between_modules()


def test_imports__within_one_layer__are_allowed_only_in_the_lowest():
    sideways = [
        f"{source} imports {target}"
        for source, target in _imports_between_modules()
        if LAYERS[_module(target)] == LAYERS[_module(source)]
        and not {_module(source), _module(target)} <= OPEN_TO_ALL
    ]
    assert not sideways


def test_imports__between_modules__use_only_interfaces_and_shared_code():
    imports_of_internals = [
        f"{source} imports {target}"
        for source, target in _imports_between_modules()
        if _module(source) != "mocks"
        and _module(target) not in OPEN_TO_ALL
        and "/interfaces/" not in target
        and target not in SHARED
    ]
    assert not imports_of_internals


def test_imports__of_packages__only_openzeppelin():
    foreign = [
        f"{short(source)} imports {target}"
        for source in files("contracts", ".sol")
        for target in solidity_imports(source)
        if not target.startswith(("contracts/", "@openzeppelin/contracts/"))
    ]
    assert not foreign


def test_forge_tests__free_functions__create_no_contract_with_new():
    """Forge would keep the contract's old code there after a change: see tests/README.md."""
    contracts = {source.stem for source in files("contracts", ".sol")}
    created = [
        (short(source), name)
        for source in files("tests/invariant", ".sol")
        for function in re.findall(r"^function .*?^}", source.read_text(), re.M | re.S)
        for name in re.findall(r"\bnew (\w+)", function)
        if name in contracts
    ]
    assert created == []
