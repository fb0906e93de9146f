"""Connects ape to a node, and asks ape's node with the product's client."""

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from ape import chain, networks
from ape.contracts import ContractInstance
from ape.logging import LogLevel, logger

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord
from rackstream.domain.types import Address
from rackstream.kit.deployment.ape_project import configure
from rackstream.kit.deployment.network import connected_chain_id, node_url


@contextmanager
def connected(url: str) -> Iterator[None]:
    """Connect ape to the anvil at `url`, without ape's own output."""
    logger.set_level(LogLevel.ERROR)
    configure()
    with networks.ethereum.local.use_provider("foundry", provider_settings={"host": url}) as anvil:
        if anvil.make_request("anvil_getAutomine", []):
            yield
            return
    # With a block time, the provider above would not wait for transactions to be mined.
    with networks.parse_network_choice(f"ethereum:local:{url}"):
        yield


def query_chain[Result](
    chain_id: int,
    query: Callable[[ChainClient], Awaitable[Result]],
    *,
    origin: ContractRecord | None = None,
) -> Result:
    """Run an asynchronous query with the services' client, on the node that ape is connected to.

    Queries of past events need the deployment's `origin`, so that a node that has deleted them is
    not believed.
    """

    async def run() -> Result:
        client = ChainClient(node_url(), chain_id=chain_id, origin=origin)
        try:
            return await query(client)
        finally:
            await client.close()

    # The caller's thread may have an event loop already.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(asyncio.run, run()).result()


def simulate(
    contract: ContractInstance, function: str, arguments: Sequence[object], sender: str
) -> bytes:
    """What a transaction would return now. Sends nothing. Raises ContractReverted."""
    data = bytes(getattr(contract, function).encode_input(*arguments))
    return query_chain(
        connected_chain_id(),
        lambda client: client.call(
            Address(str(contract.address)), data, sender=Address(sender), block="pending"
        ),
    )


def newest_time() -> int:
    """The time of the newest block, in Unix seconds."""
    return int(chain.blocks.head.timestamp)
