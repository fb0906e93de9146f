import pytest

import rackstream
from tests.e2e.advice.story import Story


@pytest.fixture(scope="module")
def platform():
    with rackstream.local(quiet=True, long_run=True) as platform:
        yield platform


@pytest.fixture
def story(platform, tmp_path, monkeypatch):
    """An empty platform, and an empty working folder for the files that commands name."""
    monkeypatch.chdir(tmp_path)
    with platform.branch():
        yield Story(platform)
