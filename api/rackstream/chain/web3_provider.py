"""web3 on the project's chain client, which adds failover, typed errors and safe retries."""

from __future__ import annotations

from typing import Any

from web3 import AsyncWeb3
from web3.providers import AsyncBaseProvider
from web3.types import RPCEndpoint, RPCResponse

from rackstream.chain.client import ChainClient
from rackstream.domain.signing.codec import to_hex


class _ClientProvider(AsyncBaseProvider):
    def __init__(self, client: ChainClient) -> None:
        super().__init__()
        self._client = client

    async def make_request(self, method: RPCEndpoint, params: Any) -> RPCResponse:
        if method == "eth_sendRawTransaction":
            # The client knows that a node which already has the transaction has not refused it.
            result = to_hex(await self._client.send_raw(bytes.fromhex(params[0][2:])))
        else:
            result = await self._client.request(method, params)
        return {"jsonrpc": "2.0", "id": 1, "result": result}


def web3_on(client: ChainClient) -> AsyncWeb3[AsyncBaseProvider]:
    return AsyncWeb3(_ClientProvider(client), middleware=[])
