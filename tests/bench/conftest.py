"""What can be asked of a bench on the command line, and the fixtures that benches share."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.support.servers.database import Postgres


@pytest.fixture
def durable_postgres() -> Iterator[Postgres]:
    """With durable commits, which the tests' own server does without."""
    with (
        TemporaryDirectory(prefix="rackstream-postgres-") as folder,
        Postgres(Path(folder) / "data") as server,
    ):
        yield server


def pytest_addoption(parser: pytest.Parser) -> None:
    audit = parser.getgroup("bench of the audit")
    audit.addoption(
        "--audit-scale",
        type=float,
        default=1.0,
        help="part of a million samples and 100,000 transfers (default: 1)",
    )
    parser.getgroup("bench of a crowd").addoption(
        "--holders", type=int, default=10_000, help="also runs a tenth of them (default: 10000)"
    )
    readings = parser.getgroup("bench of readings")
    readings.addoption(
        "--peer",
        default="03e6335e",
        help="the commit or checkout to compare with (default: package 0.14.0)",
    )
    readings.addoption(
        "--readings",
        default="portfolio,returns,only,prompt,idle",
        help="the parts to run (default: %(default)s)",
    )
    ingest = parser.getgroup("bench of ingestion")
    ingest.addoption(
        "--gpus",
        default="10000,100000,1000000",
        help="the sizes for one reporter, each above 4,096 (default: 10000,100000,1000000)",
    )
    ingest.addoption(
        "--quorum-gpus",
        type=int,
        default=100_000,
        help="the size for four reporters; 0 leaves that run out (default: 100000)",
    )
    ingest.addoption(
        "--batch-rate",
        type=float,
        default=2_083.34,
        help="batches a second (default: those of a million GPUs)",
    )
    gateway = parser.getgroup("bench of the gateway")
    gateway.addoption(
        "--gateway-parts",
        default="",
        help="some of latency,short,direct,long,replay,paying-out,sharing (default: all)",
    )
    gateway.addoption(
        "--replay-seconds",
        type=float,
        default=3_600.0,
        help="of the recorded requests (default: all of the hour)",
    )
    gateway.addoption(
        "--replay-pace",
        type=float,
        default=20.0,
        help="how much faster than recorded they come (default: 20; 1 is their own pace)",
    )
