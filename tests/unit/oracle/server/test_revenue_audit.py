"""RevenueAuditQuery: runs one query at a time, and fails cleanly if the node is slow or away."""

import asyncio
from collections.abc import Iterator

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.errors import Busy, ChainTimeout, ChainUnavailable, UndecodableAnswer
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, ClusterId
from rackstream.oracle.server.queries import revenue_audit
from rackstream.oracle.server.queries.revenue_audit import RevenueAuditQuery
from tests.support.chain.own_node import Node

NOWHERE = Address("0x00000000000000000000000000000000000000E0")
BLANK = "0x" + "00" * 32
CLUSTER = ClusterId(1)


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start()
    yield node
    node.kill()


def query_with(client: ChainClient) -> RevenueAuditQuery:
    """A query whose contracts do not exist on chain."""
    names = (
        "ClusterRegistry",
        "MetricsOracle",
        "Waterfall",
        "InferencePayments",
        "RelatedParties",
        "X402Settler",
    )
    record = ContractRecord(NOWHERE, 0, BLANK, {}, BLANK, BLANK)
    return RevenueAuditQuery(
        client, Deployment(LOCAL_CHAIN_ID, NOWHERE, dict.fromkeys(names, record))
    )


async def test_hours__during_another_query__busy(node):
    """The contracts do not exist, so a query that reaches the node is undecodable."""
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=20)
    await client.connect()
    query = query_with(client)
    node.pause()
    first = asyncio.create_task(query.hours(CLUSTER, count=1))
    await asyncio.sleep(0)

    with pytest.raises(Busy):
        await query.hours(CLUSTER, count=1)

    node.go_on()
    with pytest.raises(UndecodableAnswer):
        await first
    with pytest.raises(UndecodableAnswer):
        await query.hours(CLUSTER, count=1)
    await client.close()


async def test_hours__timeout__next_query_runs(node, monkeypatch):
    """The contracts do not exist, so a query that reaches the node is undecodable."""
    monkeypatch.setattr(revenue_audit, "MAX_SECONDS", 0.3)
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=20)
    await client.connect()
    query = query_with(client)
    node.pause()

    with pytest.raises(ChainTimeout, match=r"within 0\.3 seconds"):
        await query.hours(CLUSTER, count=1)

    node.go_on()
    monkeypatch.undo()
    with pytest.raises(UndecodableAnswer):
        await query.hours(CLUSTER, count=1)
    await client.close()


async def test_hours__node_stopped__unavailable(node):
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=30)
    await client.connect()
    node.kill()

    with pytest.raises(ChainUnavailable):
        await query_with(client).hours(CLUSTER, count=1)

    await client.close()
