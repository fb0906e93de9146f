"""Fixtures for a user's own tests: `pytest_plugins = ["rackstream.testing"]`."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from rackstream.dev.local_platform.client import LocalPlatform
from rackstream.dev.local_platform.starting import local


@pytest.fixture(scope="session")
def _rackstream_local() -> Iterator[LocalPlatform]:
    with local(quiet=True) as started:
        yield started


@pytest.fixture
def platform(_rackstream_local: LocalPlatform) -> Iterator[LocalPlatform]:
    """An empty `rackstream.local()`. Its chain, clock and reporter are reset after each test."""
    yield _rackstream_local
    _rackstream_local.reset()
