"""Checks a reporter's answer against the chain."""

from __future__ import annotations

import copy
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.errors import InvalidInput, NotFound
from rackstream.features.reporters import verification
from rackstream.features.reporters.verification import Check
from rackstream.store.embedded import EmbeddedPostgres
from tests.support.chain.ape_chain import connected
from tests.support.features.disputes import PlanRunner
from tests.support.measuring.reporting import (
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    INTERVAL_MS,
    ChainState,
    ReporterNetwork,
    opened,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

AT_MS = epoch_end(FIRST_EPOCH) * 1_000 - INTERVAL_MS


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """Four reporters that have indexed the first epoch."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("verification")) as network:
        await network.up()
        await network.measure(FIRST_EPOCH)

        async def is_known() -> bool:
            path = f"/v1/clusters/{CLUSTER}/reports/{FIRST_EPOCH}"
            answer = await network.get(network.reporters[0], path)
            return answer.status_code == 200 and answer.json()["proof"] is not None

        await network.until(is_known, "report read back from the chain")
        yield network


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def reporter_answer(network: ReporterNetwork) -> Any:
    """A reporter's answer, with a sample."""
    gpu = GPU_SETS[CLUSTER].gpus[0].uuid
    return await verification.fetch(network.reporters[0].url, CLUSTER, FIRST_EPOCH, gpu, AT_MS)


def checks(network: ReporterNetwork, reporter_answer: Any) -> list[Check]:
    with connected(network.anvil.url):
        plan_runner = PlanRunner(network.stage.deployments)
        return plan_runner.read(lambda platform: verification.verify(platform, reporter_answer))


async def test_verify__unchanged__all_checks_pass(network, reporter_answer):
    """Checks are identified by their first word: "report … is on chain", "its root commits …", "the
    metrics …", the 3 signers, and "a sample … is included"."""
    found = checks(network, reporter_answer)
    assert all(check.holds for check in found), found
    assert [check.what.partition(" ")[0] for check in found] == ["report", "its", "the", "3", "a"]


@pytest.mark.parametrize(
    ("place", "value", "wrong"),
    [
        (("packedFigures",), lambda word: str(int(word) - 1), {"its", "the", "a"}),
        (("epoch",), lambda epoch: epoch + 1, {"report", "its", "the", "a"}),
        (("sampleRoot",), lambda _: "0x" + "11" * 32, {"its"}),
        (("root",), lambda _: "0x" + "11" * 32, {"report", "its", "a"}),
        (("samples", 0, "sample", "busyBps"), lambda busy: busy - 1, {"a"}),
    ],
)
async def test_verify__one_value_changed__check_fails(
    network, reporter_answer, place, value, wrong
):
    """Checks are identified by their first word: "report … is on chain", "its root commits …", "the
    metrics …" and "a sample … is included"."""
    lie = copy.deepcopy(reporter_answer)
    *parents, last = place
    inner = lie
    for name in parents:
        inner = inner[name]
    inner[last] = value(inner[last])
    failed = {check.what.partition(" ")[0] for check in checks(network, lie) if not check.holds}
    assert failed == wrong


async def test_fetch__epoch_without_a_report__not_found(network):
    with pytest.raises(NotFound, match="report"):
        await verification.fetch(network.reporters[0].url, CLUSTER, FIRST_EPOCH + 7)


async def test_fetch__reporter_down__error():
    with pytest.raises(InvalidInput, match="gave no valid answer"):
        await verification.fetch("http://127.0.0.1:9", CLUSTER, FIRST_EPOCH)
