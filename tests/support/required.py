"""Programs and data that some tests need, and that are not part of the project."""

import os
from pathlib import Path

import pytest

DATA = Path(os.environ.get("RACKSTREAM_TEST_DATA") or Path(__file__).parents[3] / "shared" / "data")
"""The folder of the public test data. tests/README.md lists its sources."""


def require(is_there, reason):
    """Skip the test without it. `.ci/run` can set a variable that fails the test instead."""
    if not is_there:
        (pytest.fail if os.environ.get("RACKSTREAM_TEST_REQUIRE_ALL") else pytest.skip)(reason)


def recorded(name):
    """A path in the public test data. Without that folder, the test is skipped."""
    if not DATA.is_dir():
        pytest.skip(f'{DATA} does not exist: see "Public test data" in tests/README.md')
    assert (DATA / name).exists(), f"{DATA} lacks {name}"
    return DATA / name
