"""The newest release file is what the contracts give; what new deployments take."""

import re
import shutil
from collections.abc import Iterator
from dataclasses import replace

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import UNRELEASED, Release
from rackstream.kit.deployment import artifacts, contract_build


@pytest.fixture
def fresh_current() -> Iterator[None]:
    """Lets `current` be chosen anew within a test, and after it."""
    artifacts.current.cache_clear()
    yield
    artifacts.current.cache_clear()


@pytest.mark.usefixtures("fresh_current")
def test_current__sources_of_the_newest_release__comes_from_its_file():
    newest = contract_releases.load(contract_releases.newest_name())

    assert contract_build.is_released(), "run `rackstream dev export-abis`"
    assert artifacts.current() is newest


@pytest.mark.parametrize(
    ("name", "old", "new", "is_released"),
    [
        pytest.param(
            "contracts/revenue/Waterfall.sol",
            "contract Waterfall",
            "abstract contract Waterfall",
            False,
            id="code",
        ),
        pytest.param("contracts/revenue/Waterfall.sol", "@notice", "@dev", True, id="comment"),
        pytest.param(
            "ape-config.yaml",
            "optimization_runs: ",
            "optimization_runs: 1",
            False,
            id="compiler setting",
        ),
        pytest.param(
            "package-lock.json", '"integrity": "', '"integrity": "x', False, id="dependency"
        ),
        pytest.param(
            "ape-config.yaml",
            "number_of_accounts: ",
            "number_of_accounts: 1",
            True,
            id="test setting",
        ),
    ],
)
def test_is_released__after_an_edit__is_true_only_if_the_code_cannot_change(
    tmp_path, name, old, new, is_released
):
    shutil.copytree("contracts", tmp_path / "contracts", ignore=shutil.ignore_patterns(".cache"))
    for settings in contract_build.SETTINGS:
        shutil.copy(settings, tmp_path)
    text = (tmp_path / name).read_text()
    assert old in text
    (tmp_path / name).write_text(text.replace(old, new))

    assert contract_build.is_released(tmp_path) is is_released


@pytest.mark.usefixtures("fresh_current")
def test_current__contracts_as_in_the_newest_release__is_that_release(monkeypatch):
    newest = contract_releases.load(contract_releases.finished()[-1])
    monkeypatch.setattr(contract_build, "is_released", lambda *_: False)
    monkeypatch.setattr(artifacts, "edited", lambda _: Release(UNRELEASED, dict(newest.contracts)))

    assert artifacts.current() is newest


@pytest.mark.usefixtures("fresh_current")
def test_current__edited_contracts__is_what_the_compiler_makes(monkeypatch):
    newest = contract_releases.newest()
    edited = replace(newest.contracts["Waterfall"], creation_code=b"edited")
    changed = Release(UNRELEASED, {**newest.contracts, "Waterfall": edited})
    monkeypatch.setattr(contract_build, "is_released", lambda *_: False)
    monkeypatch.setattr(artifacts, "edited", lambda _: changed)

    assert artifacts.current() is changed


@pytest.mark.parametrize(
    ("name", "old", "new", "is_fresh"),
    [
        pytest.param("0.8.0", rb"(?<=ipfsX\x22\x12\x20).{32}", b"x" * 32, True, id="metadata"),
        pytest.param(UNRELEASED, rb"(?<=ipfsX\x22\x12\x20).{32}", b"x" * 32, False, id="draft"),
        pytest.param("0.8.0", rb"\A.", b"x", False, id="instruction"),
        pytest.param("0.8.0", rb"(?<=solcC).", b"x", False, id="compiler version"),
    ],
)
def test_is_fresh__other_bytes__are_ignored_only_in_a_finished_releases_metadata_hashes(
    monkeypatch, name, old, new, is_fresh
):
    vehicle = contract_releases.newest().contracts["Vehicle"]  # It embeds two other contracts.
    other = replace(vehicle, creation_code=re.sub(old, new, vehicle.creation_code, flags=re.DOTALL))
    monkeypatch.setattr(contract_releases, "newest", lambda: Release(name, {"Vehicle": vehicle}))
    monkeypatch.setattr(artifacts, "compiled", lambda: Release(UNRELEASED, {"Vehicle": other}))

    assert other != vehicle
    assert artifacts.is_fresh() is is_fresh


def test_constructors__of_every_contract__have_a_source_for_each_argument():
    released = artifacts.current().contracts

    assert {name: len(contract.inputs) for name, contract in released.items()} == {
        name: len(sources) for name, sources in artifacts.CONSTRUCTORS.items()
    }
