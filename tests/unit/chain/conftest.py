"""Starts a separate node for tests that stop or restart it."""

from collections.abc import AsyncIterator, Iterator

import pytest

from rackstream.chain.client import ChainClient
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.support.chain.own_node import Node


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start()
    yield node
    node.kill()


@pytest.fixture
async def client(node: Node) -> AsyncIterator[ChainClient]:
    client = ChainClient(node.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=5)
    yield client
    await client.close()
