"""What the client does about a provider's rate limit, a stuck node and omitted events."""

import itertools
import json
import time
from email.utils import formatdate

import pytest

from rackstream.chain.client import ChainClient
from rackstream.domain.errors import ChainRateLimited, ChainStuck
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.service.metrics import ServiceMetrics
from tests.support.chain.lagging import Lagging, relayed
from tests.support.chain.own_node import Node
from tests.support.chain.provider import Provider, Refusal, serving

CHAIN_ID = 84532
SENDER = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"
EMITTER = Address("0x00000000000000000000000000000000000000E1")
LOG_ZERO = "0x5f5fa0"


@pytest.fixture(scope="module")
def node():
    """Its blocks are an hour old. The newest, number 21, has an event."""
    node = Node()
    node.start(CHAIN_ID, 1, "--timestamp", str(int(time.time()) - 3_600))
    node.rpc("anvil_setCode", EMITTER, LOG_ZERO)
    node.rpc("anvil_mine", hex(20))
    node.rpc("eth_sendTransactionSync", {"from": SENDER, "to": EMITTER})
    yield node
    node.kill()


def as_hosted_provider(behaviour):
    """As a provider, which hides the methods of development nodes."""

    async def answer(request, forward):
        request = request.with_body(request.body.replace(b"hardhat_", b"hidden_"))
        return await behaviour(request, forward)

    return answer


async def test_request__retry_after__waits_that_long_and_counts_both():
    provider = Provider(
        busy_requests=1, rate_limit=Refusal(status=429, code=429, message="no", retry_after="2")
    )
    async with serving(provider) as (url,):
        client = ChainClient(url, chain_id=LOCAL_CHAIN_ID)
        metrics = ServiceMetrics("own")
        metrics.watch_chain(client)
        started = time.monotonic()

        await client.block(5)

        assert time.monotonic() - started >= 2
        assert b'own_rpc_requests_total{method="eth_getBlockByNumber",node="1"} 2' in metrics.text()
        await client.close()


@pytest.mark.parametrize(
    "header", ["3600", formatdate(time.time() + 86_400, usegmt=True)], ids=["seconds", "date"]
)
async def test_request__long_retry_after__fails_and_leaves_the_node_alone(header):
    provider = Provider(
        busy_requests=1, rate_limit=Refusal(status=429, code=429, message="no", retry_after=header)
    )
    async with serving(provider) as (url,):
        client = ChainClient(url, chain_id=LOCAL_CHAIN_ID)

        for _ in range(2):
            with pytest.raises(ChainRateLimited):
                await client.block(5)

        assert client.node.requests["eth_getBlockByNumber"] == 1
        await client.close()


async def test_block__old_head__is_refused_unless_the_node_mines_on_demand(node):
    """The newest block, 21, is an hour old. The relay hides that the node is a development node."""
    async with relayed(node.port, as_hosted_provider(Lagging(lags=[]))) as stuck:
        alone = ChainClient(stuck.url, chain_id=CHAIN_ID, is_following=True)
        both = ChainClient(stuck.url, node.url, chain_id=CHAIN_ID, is_following=True)

        for read in (alone.block, alone.catch_up, lambda: alone.balance_of(EMITTER)):
            with pytest.raises(ChainStuck, match=r"block, 21, is 3\d{3} seconds old"):
                await read()
        assert (await both.block()).number == 21
        assert both.node.url == node.url

        await alone.close()
        await both.close()


async def test_block__back_end_lags__never_goes_back(node):
    """The newest block is 21."""
    async with relayed(node.port) as relay:
        client = ChainClient(relay.url, chain_id=CHAIN_ID, is_following=True)
        await client.block()
        relay.behaviour = Lagging(lags=itertools.repeat(2))

        assert (await client.block()).number == 21
        await client.close()


async def test_logs__node_omits_the_newest_events__has_them_after_catch_up(node, monkeypatch):
    """The only event is in block 21, and the node's index of events is two blocks behind."""
    monkeypatch.setattr("rackstream.chain.providers.MAX_HEAD_AGE_SECONDS", 10**6)

    async def omitting(request, forward):
        call = json.loads(request.body)
        if call["method"] == "eth_getLogs" and call["params"][0].get("toBlock") == hex(21):
            call["params"][0]["toBlock"] = hex(19)
        return await forward(request.with_body(json.dumps(call).encode()))

    async with relayed(node.port, as_hosted_provider(omitting)) as relay:
        client = ChainClient(relay.url, chain_id=CHAIN_ID)
        wanted = {"addresses": [EMITTER], "topics": [], "from_block": 1}
        assert await client.logs(**wanted) == []

        await client.catch_up()

        assert [log.block_number for log in await client.logs(**wanted)] == [21]
        found = client.past_logs(**wanted, to_block=21, is_newest_first=True)
        assert [log.block_number async for log in found] == [21]
        await client.close()
