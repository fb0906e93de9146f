"""Checks a reporter's answer against the chain."""

import copy
import re
from collections.abc import AsyncIterator
from typing import Any

import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.errors import InvalidInput, NotFound
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.oracle.reporters import verification
from rackstream.oracle.reporters.verification import Check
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


def subject_of(check: Check) -> str:
    """What a check is about: the first of these nouns in its text."""
    return re.search(
        r"\b(report|root|metrics|3 different registered operators|sample)\b", check.what
    )[0]


def verify_on_chain(network: ReporterNetwork, reporter_answer: Any) -> list[Check]:
    with connected(network.anvil.url):
        plan_runner = PlanRunner(network.stage.deployments)
        return plan_runner.read(lambda platform: verification.verify(platform, reporter_answer))


async def test_verify__unchanged__all_checks_pass(network, reporter_answer):
    found = verify_on_chain(network, reporter_answer)
    assert all(check.holds for check in found), found
    assert [subject_of(check) for check in found] == [
        "report",
        "root",
        "metrics",
        "3 different registered operators",
        "sample",
    ]


@pytest.mark.parametrize(
    ("json_path", "change", "failing_checks"),
    [
        (("packedFigures",), lambda word: str(int(word) - 1), {"root", "metrics", "sample"}),
        (("epoch",), lambda epoch: epoch + 1, {"report", "root", "metrics", "sample"}),
        (("sampleRoot",), lambda _: "0x" + "11" * 32, {"root"}),
        (("root",), lambda _: "0x" + "11" * 32, {"report", "root", "sample"}),
        (("samples", 0, "sample", "busyBps"), lambda busy: busy - 1, {"sample"}),
    ],
)
async def test_verify__one_value_changed__check_fails(
    network, reporter_answer, json_path, change, failing_checks
):
    lie = copy.deepcopy(reporter_answer)
    *parents, last = json_path
    inner = lie
    for name in parents:
        inner = inner[name]
    inner[last] = change(inner[last])
    failed = {subject_of(check) for check in verify_on_chain(network, lie) if not check.holds}
    assert failed == failing_checks


async def test_fetch__epoch_without_a_report__not_found(network):
    with pytest.raises(NotFound, match="report"):
        await verification.fetch(network.reporters[0].url, CLUSTER, FIRST_EPOCH + 7)


async def test_fetch__reporter_down__error():
    with pytest.raises(InvalidInput, match="gave no valid answer"):
        await verification.fetch("http://127.0.0.1:9", CLUSTER, FIRST_EPOCH)
