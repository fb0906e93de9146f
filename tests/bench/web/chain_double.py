"""A JSON-RPC server with a made-up history of shares, computed from each block's number.

    python -m tests.bench.web.chain_double PORT EVENTS CLUSTERS ACCOUNTS

The first block registers the clusters, the next ones issue one cluster's shares each. Each later
block has events of one share: mostly transfers, two claims, a funding and a distribution.
"""

import json
import sys
from collections.abc import Iterator
from functools import cache
from hashlib import sha256
from typing import Any, Final

from aiohttp import web

from rackstream.chain.abi import contract_abi
from rackstream.domain.signing.codec import to_address, to_hex
from rackstream.domain.types import LOCAL_CHAIN_ID, Address

EVENTS_A_BLOCK: Final = 20
START: Final = 1_790_000_000

_NOBODY: Final = bytes(20)


def contract(kind: int, number: int = 0) -> Address:
    """The address of a made-up contract or account."""
    return to_address(bytes([kind]) * 4 + number.to_bytes(16))


REGISTRY, WATERFALL = contract(1), contract(2)


@cache
def share(cluster: int) -> Address:
    return contract(3, cluster)


def _account(number: int) -> bytes:
    return sha256(number.to_bytes(4)).digest()[:20]


@cache
def _topic(name: str, event: str) -> bytes:
    return contract_abi(name).events[event].topic


_Event = tuple[Address, list[bytes], bytes]


def _event(address: Address, name: str, event: str, topics: list[bytes], *data: int) -> _Event:
    words = [_topic(name, event), *(topic.rjust(32, b"\0") for topic in topics)]
    return address, words, b"".join(number.to_bytes(32) for number in data)


def _events(block: int, clusters: int, accounts: int) -> Iterator[_Event]:
    if block == 1:
        for cluster in range(1, clusters + 1):
            topics = [cluster.to_bytes(4), bytes.fromhex(share(cluster)[2:])]
            yield _event(REGISTRY, "ClusterRegistry", "ShareRegistered", topics)
    elif block <= clusters + 1:
        for number in range(block - 2, accounts, clusters):
            receiver = [_NOBODY, _account(number)]
            address = share(block - 1)
            yield _event(address, "ClusterShare", "Transfer", receiver, 10**12)
    else:
        cluster = block % clusters + 1
        for number in range(EVENTS_A_BLOCK):
            # An account's number and its cluster's agree modulo `clusters`.
            one, other = (
                _account((block + clusters * number * step) % accounts) for step in (1, 3)
            )
            if number == 0:
                yield _event(
                    share(cluster), "ClusterShare", "StreamFunded", [b"\1"], 10**9, block, block
                )
            elif number == 1:
                numbers = (10**8, 0, 10**7, 10**9, 0, 0)
                topics = [cluster.to_bytes(4)]
                yield _event(WATERFALL, "Waterfall", "IncomeDistributed", topics, *numbers)
            elif number < 4:
                yield _event(share(cluster), "ClusterShare", "IncomeClaimed", [one, one], 1, 1)
            else:
                yield _event(share(cluster), "ClusterShare", "Transfer", [one, other], 5)


def _hash(number: int) -> str:
    return f"0x{number:064x}"


def _block(number: int) -> dict[str, str]:
    return {
        "number": hex(number),
        "timestamp": hex(START + 12 * number),
        "hash": _hash(number + 1),
        "parentHash": _hash(number),
        "baseFeePerGas": "0x1",
    }


def _logs(wanted: dict[str, Any], clusters: int, accounts: int) -> Iterator[dict[str, object]]:
    addresses = frozenset(wanted["address"])
    for block in range(int(wanted["fromBlock"], 16), int(wanted["toBlock"], 16) + 1):
        for index, (address, topics, data) in enumerate(_events(block, clusters, accounts)):
            if address in addresses:
                yield {
                    "address": address,
                    "topics": [to_hex(topic) for topic in topics],
                    "data": to_hex(data),
                    "blockNumber": hex(block),
                    "blockHash": _hash(block + 1),
                    "blockTimestamp": hex(START + 12 * block),
                    "transactionHash": _hash(block << 16 | index),
                    "logIndex": hex(index),
                }


def serve(port: int, events: int, clusters: int, accounts: int) -> None:
    newest = 1 + clusters + max(events - accounts, 0) // EVENTS_A_BLOCK

    async def answer(request: web.Request) -> web.Response:
        call = json.loads(await request.read())
        result: object
        match call["method"]:
            case "eth_chainId":
                result = hex(LOCAL_CHAIN_ID)
            case "eth_blockNumber":
                result = hex(newest)
            case "eth_getBlockByNumber":
                which = call["params"][0]
                result = _block(newest if which == "latest" else int(which, 16))
            case "eth_getLogs":
                result = list(_logs(call["params"][0], clusters, accounts))
            case method:
                raise ValueError(method)
        return web.json_response({"jsonrpc": "2.0", "id": call["id"], "result": result})

    application = web.Application()
    application.router.add_post("/", answer)
    web.run_app(application, host="127.0.0.1", port=port, print=None)


if __name__ == "__main__":
    serve(*map(int, sys.argv[1:]))
