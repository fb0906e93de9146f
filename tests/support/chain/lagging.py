"""Relays that make a node look like a provider whose nodes lag or forget."""

import itertools
import json
import math
from collections.abc import Iterable
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from unittest.mock import patch

from rackstream.chain.abi import contract_abi
from rackstream.chain.log_reader import LogReader
from tests.support.servers.relay import Forward, Message, Relay, honest

# The position of the block among the parameters of a request.
_BLOCK_AT = {
    "eth_getBlockByNumber": 0,
    "eth_call": 1,
    "eth_estimateGas": 1,
    "eth_getBalance": 1,
    "eth_getCode": 1,
    "eth_getTransactionCount": 1,
}


@asynccontextmanager
async def relayed(port, behaviour=honest):
    """A relay to the node at `port`."""
    relay = Relay(port)
    relay.behaviour = behaviour
    await relay.start()
    try:
        yield relay
    finally:
        await relay.close()


async def forgetting(request: Message, forward: Forward) -> Message:
    """A node that has blocks and events, but serves no receipts."""
    response = await forward(request)
    if b"eth_getTransactionReceipt" in request.body or b"eth_getBlockReceipts" in request.body:
        return response.with_body(b'{"jsonrpc":"2.0","id":1,"result":null}')
    return response


@contextmanager
def omitting(event, times=math.inf):
    """Nodes leave the event "CONTRACT.NAME" out of the first answers that should have it."""
    contract, name = event.split(".")
    topic = contract_abi(contract).events[name].topic
    request = LogReader._request
    answers = itertools.count()

    async def incomplete(*arguments):
        logs = await request(*arguments)
        others = [log for log in logs if log.topics[0] != topic]
        return others if others != logs and next(answers) < times else logs

    with patch.object(LogReader, "_request", incomplete):
        yield


@contextmanager
def misnumbering():
    """Nodes give each event a higher number than its receipt does."""
    request = LogReader._request

    async def shifted(*arguments):
        return [replace(log, index=log.index + 37) for log in await request(*arguments)]

    with patch.object(LogReader, "_request", shifted):
        yield


class Lagging:
    """A load balancer. `lags` is the number of blocks that the node of each request is behind.

    With `early_receipts`, nodes return the receipts of blocks that they do not have, like nodes
    with Flashblocks; `receipt_hash` then replaces the hash of such a block.
    """

    def __init__(self, lags: Iterable[int], *, early_receipts=False, receipt_hash=None):
        self.lags = itertools.chain(lags, itertools.repeat(0))
        self._early_receipts = early_receipts
        self._receipt_hash = receipt_hash

    async def __call__(self, request: Message, forward: Forward) -> Message:
        # Several requests are forwarded on one connection.
        request = replace(request, head=request.head.replace(b"Connection: close\r\n", b""))
        call = json.loads(request.body)
        method, parameters = call["method"], call["params"]

        async def ask(method, parameters):
            body = json.dumps({**call, "method": method, "params": parameters})
            return await forward(request.with_body(body.encode()))

        response = await ask("eth_blockNumber", [])
        head = max(int(json.loads(response.body)["result"], 16) - next(self.lags), 0)

        def answer(**fields):
            body = json.dumps({"jsonrpc": "2.0", "id": call["id"], **fields})
            return response.with_body(body.encode())

        if method == "eth_blockNumber":
            return answer(result=hex(head))
        if method == "eth_getTransactionReceipt":
            receipt = json.loads((await ask(method, parameters)).body)["result"]
            if receipt is None or int(receipt["blockNumber"], 16) <= head:
                return answer(result=receipt)
            receipt["blockHash"] = self._receipt_hash or receipt["blockHash"]
            return answer(result=receipt if self._early_receipts else None)
        if (at := _BLOCK_AT.get(method)) is not None:
            block = parameters[at] if at < len(parameters) else "latest"
            if block in ("latest", "pending"):
                parameters[at : at + 1] = [hex(head)]
            elif int(block, 16) > head and method == "eth_getBlockByNumber":
                return answer(result=None)
            elif int(block, 16) > head:
                return answer(error={"code": -32000, "message": "header not found"})
        return await ask(method, parameters)
