"""Names: unique contracts, errors that say whose they are, tests that say what they show."""

import re
from collections import Counter
from functools import cache

from tests.architecture.tree import files, short

_CONTRACT = re.compile(r"^(?:abstract )?(?:contract|interface|library) (\w+)", re.MULTILINE)
_ERROR = re.compile(r"^\s*error (\w+)\s*\(", re.MULTILINE)
_STANDARD_ERROR = re.compile(r"ERC\d+[A-Z]\w+\Z")
"""An ERC's own error keeps the name that the standard gives it."""
_PYTHON_TEST = re.compile(r"^ *(?:async )?def (test_\w*)", re.MULTILINE)
_FORGE_TEST = re.compile(r"function (test\w*|invariant\w*)\s*\(")
_THREE_PART_NAME = re.compile(r"test_[a-z0-9]+(?:_[a-z0-9]+)*__[a-z0-9_]+?__[a-z0-9_]+\Z")
_FORGE_NAME = re.compile(r"(?:test(?:Fuzz)?|invariant)_\w+\Z")


def test_contracts__in_the_whole_tree__have_unique_names():
    names = Counter(
        name
        for folder in ("contracts", "tests")
        for path in files(folder, ".sol")
        for name in _CONTRACT.findall(path.read_text())
    )
    assert [name for name, count in names.items() if count > 1] == []
    assert "Waterfall" in names


@cache
def _contracts_of_module(module: str) -> set[str]:
    """The contracts of a module: errors that several of them raise may have their own file."""
    return {
        name.removeprefix("I") if name[1:2].isupper() else name
        for source in files(f"contracts/{module}", ".sol")
        for name in _CONTRACT.findall(source.read_text())
    }


def test_errors__of_a_contract__start_with_its_name():
    wrong = [
        f"{short(path)}: {name}"
        for path in files("contracts", ".sol")
        for name in _ERROR.findall(path.read_text())
        if name.partition("_")[0] not in _contracts_of_module(short(path).split("/")[1])
        and not _STANDARD_ERROR.match(name)
    ]
    assert not wrong


@cache
def _python_tests() -> list[tuple[str, str]]:
    """(file, name) of every test function."""
    return [
        (short(path), name)
        for path in files("tests", ".py")
        for name in _PYTHON_TEST.findall(path.read_text())
    ]


def test_tests__in_python__say_function_condition_and_outcome():
    assert _python_tests()
    assert not [
        f"{path}: {name}" for path, name in _python_tests() if not _THREE_PART_NAME.match(name)
    ]


def test_tests__in_solidity__start_with_a_forge_prefix_and_an_underscore():
    wrong = [
        f"{short(path)}: {name}"
        for path in files("tests", ".t.sol")
        for name in _FORGE_TEST.findall(path.read_text())
        if not _FORGE_NAME.match(name)
    ]
    assert not wrong


def test_tests__in_one_file__have_unique_names():
    assert not [test for test, count in Counter(_python_tests()).items() if count > 1]


def test_conftests__with_package_scoped_fixtures__have_an_init_file_beside_them():
    """Without `__init__.py` such a fixture lives to the session's end, and so does its chain."""
    wrong = [
        short(path)
        for path in files("tests", "conftest.py")
        if 'scope="package"' in path.read_text() and not path.with_name("__init__.py").exists()
    ]
    assert not wrong
