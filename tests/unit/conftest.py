"""Settings that make all unit tests cheaper."""

import gc
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import patch

import pytest
from structlog.dev import RichTracebackFormatter, plain_traceback

from tests.support.chain.direct_node import clients_asking_directly
from tests.support.deployments.fixtures import *  # noqa: F403

_OF_COMMANDS = (
    *("cli/", "kit/deployment/", "library/shortcuts/", "oracle/reporters/"),
    *("own/", "sell/", "finance/", "invest/"),
)
_OF_SERVICES = ("sell/gateway/", "sell/ngram/", "invest/statement/")


@pytest.fixture(scope="session", autouse=True)
def _lean_process() -> Iterator[None]:
    """Collect garbage as the commands do. Structlog's default takes seconds for one traceback."""
    gc.set_threshold(20_000)
    with patch.object(RichTracebackFormatter, "__call__", staticmethod(plain_traceback)):
        yield


@pytest.fixture(scope="module", autouse=True)
def _lean_clients(request: pytest.FixtureRequest) -> Iterator[None]:
    path = request.path.relative_to(Path(__file__).parent).as_posix()
    is_lean = path.startswith(_OF_COMMANDS) and not path.startswith(_OF_SERVICES)
    with clients_asking_directly() if is_lean else nullcontext():
        yield
