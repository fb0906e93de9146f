"""An RPC provider that answers as real ones do: limits of ranges and requests, deleted events."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import Any

from aiohttp import web

from rackstream.domain.types import LOCAL_CHAIN_ID

HOST = "127.0.0.1"
CONTRACT = "0x" + "c0" * 20

GAS_PRICE_ORACLE = "0x420000000000000000000000000000000000000F"
"""On chains of the OP stack."""
GET_L1_FEE = "0x49948e0e"
"""The selector of its function getL1Fee(bytes)."""

GET_OPERATOR_FEE = "0x275aedd2"


@dataclass(frozen=True)
class Refusal:
    """A response with an error."""

    status: int
    code: int
    message: str
    retry_after: str | None = None

    def response(self) -> web.Response:
        error = {"code": self.code, "message": self.message}
        headers = {} if self.retry_after is None else {"Retry-After": self.retry_after}
        answer = {"jsonrpc": "2.0", "id": 1, "error": error}
        return web.json_response(answer, status=self.status, headers=headers)


@dataclass
class Provider:
    """A chain of `newest` blocks. `event_blocks` have one event of CONTRACT each.

    A request for events of more than `max_blocks` gets `range_refusal`. The next `busy_requests`
    requests get `rate_limit`. There are no events before `first_kept`.
    """

    newest: int = 100_000
    event_blocks: Sequence[int] = ()
    max_blocks: int = 10**9
    range_refusal: Refusal = Refusal(400, -32600, "block range too large")
    rate_limit: Refusal = Refusal(429, 429, "Too Many Requests")
    busy_requests: int = 0
    first_kept: int = 0
    call_result: str | None = "0x"
    """The result of every contract call."""
    l1_fee: int | None = None
    """What a transaction's data costs on L1. None: there is no such fee."""
    operator_fee: int = 0
    balance: int = 0
    """Every account's, in wei."""
    tip: int = 0
    asked: list[tuple[int, int]] = field(default_factory=list)
    """Ranges of the requests for events."""
    url: str = ""

    async def start(self) -> None:
        application = web.Application()
        application.router.add_post("/", self._answer)
        self._runner = web.AppRunner(application)
        await self._runner.setup()
        await web.TCPSite(self._runner, HOST, 0).start()
        self.url = f"http://{HOST}:{self._runner.addresses[0][1]}/"

    async def close(self) -> None:
        await self._runner.cleanup()

    async def _answer(self, request: web.Request) -> web.Response:
        call = await request.json()
        method, parameters = call["method"], call["params"]
        if method == "eth_chainId":
            return _result(hex(LOCAL_CHAIN_ID))
        if self.busy_requests:
            self.busy_requests -= 1
            return self.rate_limit.response()
        if method == "eth_blockNumber":
            return _result(hex(self.newest))
        if method == "eth_call":
            if self.l1_fee is not None and parameters[0]["to"] == GAS_PRICE_ORACLE:
                if parameters[0]["data"].startswith(GET_OPERATOR_FEE):
                    return _result(_hash(self.operator_fee))
                assert parameters[0]["data"].startswith(GET_L1_FEE)
                return _result(_hash(self.l1_fee))
            return _result(self.call_result)
        if method == "eth_getBalance":
            return _result(hex(self.balance))
        if method == "eth_maxPriorityFeePerGas":
            return _result(hex(self.tip))
        if method == "eth_getBlockByNumber":
            return _result(self._block(parameters[0]))
        if method == "eth_getTransactionReceipt":
            return _result(self._receipt(parameters[0]))
        assert method == "eth_getLogs", method
        wanted = parameters[0]
        first, last = int(wanted["fromBlock"], 16), int(wanted["toBlock"], 16)
        self.asked.append((first, last))
        if last - first + 1 > self.max_blocks:
            return self.range_refusal.response()
        kept = range(max(first, self.first_kept), last + 1)
        return _result([_event(block) for block in self.event_blocks if block in kept])

    def _receipt(self, tx_hash: str) -> dict[str, Any]:
        receipt = {
            "transactionHash": tx_hash,
            "blockNumber": "0x1",
            "blockHash": _hash(1),
            "status": "0x1",
            "gasUsed": hex(100_000),
            "effectiveGasPrice": hex(1_000_000),
            "logs": [],
        }
        return receipt if self.l1_fee is None else {**receipt, "l1Fee": hex(self.l1_fee)}

    def _block(self, which: str) -> dict[str, str] | None:
        number = self.newest if which == "latest" else int(which, 16)
        if number > self.newest:
            return None
        return {
            "number": hex(number),
            "timestamp": hex(1_700_000_000 + 2 * number),
            "hash": _hash(number),
            "parentHash": _hash(number - 1),
            "baseFeePerGas": "0x1",
        }


@asynccontextmanager
async def serving(*providers: Provider) -> AsyncIterator[tuple[str, ...]]:
    """Runs these providers; gives their URLs."""
    for provider in providers:
        await provider.start()
    yield tuple(provider.url for provider in providers)
    for provider in providers:
        await provider.close()


def _result(result: Any) -> web.Response:
    return web.json_response({"jsonrpc": "2.0", "id": 1, "result": result})


def _hash(number: int) -> str:
    return f"0x{number % 2**256:064x}"


def _event(block: int) -> dict[str, Any]:
    return {
        "address": CONTRACT,
        "topics": [_hash(1)],
        "data": "0x",
        "blockNumber": hex(block),
        "blockHash": _hash(block),
        "transactionHash": _hash(block),
        "logIndex": "0x0",
    }
