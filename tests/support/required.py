"""Programs and data that some tests need, and that are not part of the project."""

import os
from pathlib import Path

import pytest

DATA = Path(__file__).parents[3] / "shared" / "data"
"""Recorded traces and NVIDIA's reports, beside the checkout."""


def require(is_there, reason):
    """Skip the test without it. `.ci/run` sets a variable that fails the test instead."""
    if not is_there:
        (pytest.fail if os.environ.get("RACKSTREAM_TEST_REQUIRE_ALL") else pytest.skip)(reason)


def recorded(variable, name):
    """The file or folder that the environment variable names, or else `name` in DATA."""
    path = Path(os.environ.get(variable) or DATA / name)
    if os.environ.get("RACKSTREAM_TEST_WITHOUT_RECORDINGS"):
        pytest.skip("this machine has no recordings")
    require(path.exists(), f"{path} does not exist: set {variable}")
    return path
