"""Simulates installed versions of Rackstream, each with its contract releases."""

import hashlib
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from rackstream.chain import abi, contract_releases
from rackstream.chain.contract_releases import Release, load, render
from rackstream.chain.deployments import MARKET, Deployment
from rackstream.kit.deployment import artifacts, contract_build
from tests.support.chain import containers

_SOURCES_HASH = re.compile(rb"(?<=ipfsX\x22\x12\x20).{32}", re.DOTALL)
"""In the metadata at the end of creation code."""


@contextmanager
def installed(folder: Path, releases: Mapping[str, Release]) -> Iterator[None]:
    """Inside, this process has no compiler and knows these finished releases, oldest first.

    Its code is today's, so it keeps today's ABIs.
    """
    abis = abi.raw_abis()
    folder.mkdir()
    digests = ""
    for name, release in releases.items():
        text = render(release)
        (folder / f"{name}.json").write_text(text)
        digests += f"{hashlib.sha256(text.encode()).hexdigest()}  {name}.json\n"
    (folder / contract_releases.DIGESTS).write_text(digests)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(contract_releases, "DIRECTORY", folder)
        patch.setattr(abi, "raw_abis", lambda: abis)
        patch.setattr(contract_build, "is_checkout", lambda *_: False)
        _forget()
        try:
            yield
        finally:
            _forget()


def _forget() -> None:
    for remembered in (
        load,
        artifacts.current,
        containers.contracts,
        containers.containers,
    ):
        remembered.cache_clear()


def with_other_comments(release: Release) -> Release:
    """The same contracts, compiled from sources with another comment."""
    other = hashlib.sha256(b"another comment").digest()
    contracts = {
        name: replace(contract, creation_code=_SOURCES_HASH.sub(other, contract.creation_code))
        for name, contract in release.contracts.items()
    }
    return Release(release.name, contracts)


def without(release: Release, *names: str) -> Release:
    """The release without some of its contracts."""
    kept = {name: one for name, one in release.contracts.items() if name not in names}
    return Release(release.name, kept)


def without_market(deployment: Deployment) -> Deployment:
    """The record as it was before the market was added."""
    kept = {name: one for name, one in deployment.contracts.items() if name not in MARKET}
    return replace(deployment, contracts=kept)
