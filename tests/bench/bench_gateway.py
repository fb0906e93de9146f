"""What it costs to be paid by the request: beside the same gateway for nothing, x402's own server
and LiteLLM's proxy.
"""

import os
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from statistics import median

import pytest

from rackstream.base.store.embedded import EmbeddedPostgres
from tests.bench.gateway.paying_out import measure_paying_out
from tests.bench.gateway.replay import recorded, replay
from tests.bench.gateway.results import Results, publish, write
from tests.bench.gateway.scene import Scene
from tests.bench.gateway.sharing import measure_sharing
from tests.bench.gateway.speed import (
    DIRECT,
    FEW,
    FREE,
    LITELLM,
    OFFICIAL,
    PAID,
    SHORT,
    STREAM,
    WHOLE,
    measure_latency,
    measure_throughput,
)
from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.reporting import GPU_SETS

SYNCS = 200

PARTS = ("latency", "short", "direct", "long", "replay", "paying-out", "sharing")


@pytest.fixture
def parts(request: pytest.FixtureRequest) -> set[str]:
    chosen = set(filter(None, request.config.getoption("--gateway-parts").split(",")))
    assert chosen <= set(PARTS), f"--gateway-parts takes {','.join(PARTS)}"
    return chosen or set(PARTS)


@pytest.fixture
def scene(
    parts: set[str], durable_postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Scene]:
    stage = make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS)
    folder, has_litellm = (
        tmp_path_factory.mktemp("shop"),
        bool(parts & {"latency", "short", "long"}),
    )
    with closing(Scene.open(stage, folder, durable_postgres, has_litellm=has_litellm)) as scene:
        if parts & {"latency", "long"}:
            scene.start_free_and_official()
        yield scene


def test_gateway__paid_free_and_official__published(scene, parts, tmp_path, request):
    """Runs only the measurements that `parts` names."""
    seconds, pace = (
        float(request.config.getoption(name)) for name in ("--replay-seconds", "--replay-pace")
    )
    sync_ms = _sync_ms(tmp_path / "synced")
    latencies = [
        latency
        for connections in (FEW if "latency" in parts else ())
        for shape in (WHOLE, STREAM)
        for latency in measure_latency(scene, shape, connections)
    ]
    short = (PAID, LITELLM) * ("short" in parts) + (DIRECT,) * ("direct" in parts)
    rounds = measure_throughput(scene, SHORT, short)
    if "long" in parts:
        rounds += measure_throughput(scene, WHOLE, (PAID, FREE, LITELLM, OFFICIAL))
        rounds += measure_throughput(scene, STREAM, (PAID, FREE, LITELLM))
    # An interrupted run keeps its rates.
    write(Results(sync_ms, tuple(rounds), tuple(latencies), None, None, None))
    replayed = replay(scene, recorded(seconds), pace) if "replay" in parts else None
    paying_out = measure_paying_out(scene) if "paying-out" in parts else None
    sharing = measure_sharing(scene) if "sharing" in parts else None
    publish(Results(sync_ms, tuple(rounds), tuple(latencies), replayed, paying_out, sharing))
    assert replayed is None or replayed.is_exact


def _sync_ms(path: Path) -> float:
    """Milliseconds that the disk takes to keep a few bytes, in the middle."""
    taken = []
    with path.open("wb", buffering=0) as file:
        for _ in range(SYNCS):
            file.write(bytes(512))
            started = time.perf_counter()
            os.fdatasync(file.fileno())
            taken.append((time.perf_counter() - started) * 1_000)
    return median(taken)
