"""The newest release file is what the contracts give; what new deployments take."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import UNRELEASED, Release
from rackstream.operations.deployment import artifacts


@pytest.fixture
def fresh_current() -> Iterator[None]:
    """Lets `current` be chosen anew within a test, and after it."""
    artifacts.current.cache_clear()
    yield
    artifacts.current.cache_clear()


def test_is_fresh__newest_release_file__is_what_the_contracts_give() -> None:
    assert artifacts.is_fresh(), "run `rackstream run export_abis`; CONTRIBUTING.md lists all steps"


@pytest.mark.usefixtures("fresh_current")
def test_current__contracts_as_in_the_newest_release__is_that_release(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    newest = contract_releases.load(contract_releases.finished()[-1])
    monkeypatch.setattr(artifacts, "compiled", lambda: Release(UNRELEASED, dict(newest.contracts)))

    assert artifacts.current() is newest


@pytest.mark.usefixtures("fresh_current")
def test_current__edited_contracts__is_what_the_compiler_makes(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    here = artifacts.compiled()
    edited = replace(here.contracts["Waterfall"], creation_code=b"edited")
    changed = Release(UNRELEASED, {**here.contracts, "Waterfall": edited})
    monkeypatch.setattr(artifacts, "compiled", lambda: changed)

    assert artifacts.current() is changed


def test_constructors__of_every_contract__have_a_source_for_each_argument() -> None:
    released = artifacts.compiled().contracts

    assert {name: len(one.inputs) for name, one in released.items()} == {
        name: len(sources) for name, sources in artifacts.CONSTRUCTORS.items()
    }
