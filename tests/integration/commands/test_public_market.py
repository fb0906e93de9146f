"""The market on a chain that is not local, deployed by an installed package."""

import asyncio
import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import MARKET
from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.platform import Platform
from tests.support.chain.own_node import Node

CHAIN_ID = 84_532


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start(CHAIN_ID)
    yield node
    node.kill()


async def test_roll_out__on_a_test_network__serves_a_trade_a_lease_and_a_loan(node, tmp_path):
    """`market_tour` deploys the platform, trades shares, leases eight GPUs and takes a loan."""
    ran = await asyncio.to_thread(
        subprocess.run,
        [sys.executable, "-m", "tests.support.deployments.market_tour", node.url],
        cwd=tmp_path,
        env=os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)},
        capture_output=True,
        text=True,
        check=False,
    )

    assert ran.returncode == 0, ran.stderr
    deployment = deployments.load(tmp_path, CHAIN_ID)
    assert deployment.contracts.keys() >= MARKET
    assert not deployment.previews
    client = ChainClient(node.url, chain_id=CHAIN_ID, origin=deployment.origin)
    try:
        assert (await LeaseReader(Platform(client, deployment)).book()).lease(1).gpus == 8
    finally:
        await client.close()
