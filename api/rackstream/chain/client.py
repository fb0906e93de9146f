"""An asynchronous chain client with failover between nodes.

- If a node cannot be reached, does not respond in time, limits requests or returns an invalid
  response, the client tries the next one in the list.
- A valid response is final, even if it is an error of the node or a contract.
- If no node can be reached, the caller gets an error within about a second and decides when to try
  again. Only requests for past events wait for a rate limit to end.
- Events are requested in ranges that the node accepts, from nodes that have them (`log_reader`).
- `check` examines all nodes. It excludes nodes of another chain and nodes that are more than
  `MAX_BLOCKS_BEHIND` blocks behind the best one, and includes recovered nodes again.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from typing import Any, Final

from rackstream.chain.abi import encode
from rackstream.chain.deployments import ContractRecord
from rackstream.chain.log_reader import LogFilter, LogReader, decode_log
from rackstream.chain.node import Node, Result, integer
from rackstream.chain.transactions import Refusal, refusal_of
from rackstream.chain.views import Block, Fees, Log, Receipt
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import (
    ChainBehind,
    ChainRateLimited,
    ChainTimeout,
    ChainUnavailable,
    EventsUnavailable,
    NodeRefused,
    RackstreamError,
    Unavailable,
    WrongChain,
)
from rackstream.types import Address

ATTEMPTS = 3
DEFAULT_TIMEOUT_SECONDS = 10.0

MAX_BLOCKS_BEHIND = 10
"""Nodes further behind the best one are not used. The limit is lower than the number of
confirmations that services wait for on public chains, so that switching nodes does not look like a
reorganisation.
"""

_RATE_LIMIT_PAUSES: Final = (1.0, 2.0, 4.0, 8.0)
"""Seconds between attempts to read past events, after all nodes refused because of rate limits."""

_GAS_PRICE_ORACLE: Final = Address("0x420000000000000000000000000000000000000F")
"""The contract GasPriceOracle, which all chains of the OP stack have at this address."""

_GET_L1_FEE: Final = keccak256(b"getL1Fee(bytes)")[:4]

# Errors after which the next node is tried.
_FAILURES = (ChainUnavailable, ChainTimeout, ChainRateLimited, WrongChain)


class ChainClient:
    """A client for one chain. It prefers the nodes at `urls` in the given order.

    `origin` is a contract that emitted an event when it was created. Old events are only read from
    nodes that have this one. `on_switch` is called with the previous and the new node when the
    client switches.
    """

    def __init__(
        self,
        *urls: str,
        chain_id: int,
        timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS,
        origin: ContractRecord | None = None,
        on_switch: Callable[[Node, Node], None] | None = None,
    ) -> None:
        self.chain_id = chain_id
        # With several nodes, the next one is tried instead of repeating the request.
        attempts = ATTEMPTS if len(urls) == 1 else 1
        self.nodes = tuple(
            Node(url, chain_id=chain_id, timeout_seconds=timeout_seconds, attempts=attempts)
            for url in urls
        )
        self.log_readers = {node: LogReader(node, origin) for node in self.nodes}
        self._reported = self.nodes[0]
        self._on_switch = on_switch

    async def connect(self) -> None:
        """Check that a node serves the expected chain. Raises the errors of `check`."""
        await self.check()

    async def close(self) -> None:
        """Close the connections. The client may not be used afterwards."""
        for node in self.nodes:
            await node.close()

    # -- reading ----------------------------------------------------------------------------------

    async def block(self, which: int | str = "latest") -> Block:
        """A block by number or by name (`latest`, `safe`, `finalized`, `earliest`).

        Raises NodeRefused if the chain has no such block.
        """
        tag = hex(which) if isinstance(which, int) else which
        block = await self._read("eth_getBlockByNumber", [tag, False], _block)
        if block is None:
            raise NodeRefused("eth_getBlockByNumber", -32001, f"no block {which}")
        return block

    async def code_at(self, address: Address) -> bytes:
        """The code at an address; empty if it is not a contract."""
        return await self._read("eth_getCode", [address, "latest"], _bytes)

    async def balance_of(self, address: Address) -> int:
        """An account's balance of the chain's native currency, in wei."""
        return await self._read("eth_getBalance", [address, "latest"], integer)

    async def nonce_of(self, address: Address, at: str = "latest") -> int:
        """An account's next nonce; `at="pending"` includes the transactions in the pool."""
        return await self._read("eth_getTransactionCount", [address, at], integer)

    async def call(
        self,
        to: Address,
        data: bytes,
        *,
        sender: Address | None = None,
        block: int | str = "latest",
        gas: int | None = None,
    ) -> bytes:
        """The result of a call. Raises ContractReverted with the contract's error.

        `gas` is for contracts of strangers: it limits their work and the length of the result.
        """
        tag = hex(block) if isinstance(block, int) else block
        return await self._read("eth_call", [_call_fields(to, data, sender, gas), tag], _bytes)

    async def estimate_gas(self, to: Address, data: bytes, *, sender: Address) -> int:
        """The gas that a transaction would use now. Raises ContractReverted if it would revert."""
        return await self._read("eth_estimateGas", [_call_fields(to, data, sender)], integer)

    async def logs(
        self,
        *,
        addresses: Sequence[Address],
        topics: Sequence[bytes | Sequence[bytes] | None],
        from_block: int,
        to_block: int | str = "latest",
    ) -> list[Log]:
        """The events of these addresses with matching topics (None matches any), oldest first."""
        if isinstance(to_block, str):
            to_block = (await self.block(to_block)).number
        found = self.past_logs(
            addresses=addresses, topics=topics, from_block=from_block, to_block=to_block
        )
        return [log async for log in found]

    async def past_logs(
        self,
        *,
        addresses: Sequence[Address],
        topics: Sequence[bytes | Sequence[bytes] | None],
        from_block: int,
        to_block: int,
        is_newest_first: bool = False,
    ) -> AsyncIterator[Log]:
        """The same as an iterator, which reads only as far as the caller iterates. The blocks are
        inclusive.
        """
        wanted = LogFilter(addresses, topics)
        while from_block <= to_block:
            found, blocks = await self._some_logs(wanted, from_block, to_block, is_newest_first)
            if is_newest_first:
                to_block -= blocks
                found.reverse()
            else:
                from_block += blocks
            for log in found:
                yield log

    async def _some_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """As `LogReader.read`, from the first node that has these events."""

        async def read(node: Node) -> tuple[list[Log], int]:
            return await self.log_readers[node].read(
                wanted, first, last, is_newest_first=is_newest_first
            )

        for pause in _RATE_LIMIT_PAUSES:
            try:
                return await self._try_nodes(read)
            except ChainRateLimited:
                await asyncio.sleep(pause)
        return await self._try_nodes(read)

    async def fees(self) -> Fees:
        """The fees to offer now: the node's suggested tip, with room for the base fee to double."""
        newest = await self.block()
        tip = await self._read("eth_maxPriorityFeePerGas", [], integer)
        return Fees(2 * newest.base_fee + tip, tip)

    async def l1_fee(self, transaction: bytes) -> int:
        """What chains of the OP stack charge now for publishing an unsigned transaction on L1, in
        wei; 0 on other chains. It comes on top of the gas.
        """
        calldata = _GET_L1_FEE + encode(("bytes",), (transaction,))
        # On other chains, the address has no code and the result is empty.
        return int.from_bytes(await self.call(_GAS_PRICE_ORACLE, calldata))

    # -- writing ----------------------------------------------------------------------------------

    async def send_raw(self, raw: bytes) -> bytes:
        """Send a signed transaction; returns its hash. Sending it again is harmless.

        Raises NodeRefused with the node's message if the node rejects it (used nonce, insufficient
        balance for gas) and it is not pending either. It may have been mined before: see `receipt`.
        """
        try:
            return await self._read("eth_sendRawTransaction", [to_hex(raw)], _bytes)
        except NodeRefused as refusal:
            tx_hash = keccak256(raw)
            is_known = refusal_of(refusal.reason) is Refusal.ALREADY_KNOWN
            if is_known or await self._is_waiting(tx_hash):
                return tx_hash
            raise

    async def receipt(self, tx_hash: bytes) -> Receipt | None:
        """The receipt of a mined transaction; None while it is not mined."""
        return await self._read("eth_getTransactionReceipt", [to_hex(tx_hash)], _receipt)

    async def calldata(self, tx_hash: bytes, to: Address) -> bytes | None:
        """The calldata of a transaction to `to`; None if the node does not have the transaction or
        it called another address, for which the same bytes may have another meaning.
        """
        return await self._read(
            "eth_getTransactionByHash", [to_hex(tx_hash)], lambda answer: _calldata(answer, to)
        )

    async def is_known(self, tx_hash: bytes) -> bool:
        """Whether the node has the transaction, mined or pending."""
        return await self.request("eth_getTransactionByHash", [to_hex(tx_hash)]) is not None

    async def _is_waiting(self, tx_hash: bytes) -> bool:
        """Whether the transaction is pending in the node's pool."""
        found = await self.request("eth_getTransactionByHash", [to_hex(tx_hash)])
        return isinstance(found, dict) and found.get("blockNumber") is None

    # -- the nodes --------------------------------------------------------------------------------

    async def request(self, method: str, parameters: Sequence[object]) -> Any:
        """Send a JSON-RPC request to the first node that works.

        Repeating it with another node is safe: requests only read, or send a signed transaction.

        Raises:
            ContractReverted, NodeRefused: The response is an error.
            ChainUnavailable, ChainTimeout, ChainRateLimited, WrongChain: No node returned a valid
                response.
        """
        return await self._read(method, parameters, lambda result: result)

    async def _read(
        self, method: str, parameters: Sequence[object], read: Callable[[Any], Result]
    ) -> Result:
        """Send a request; returns its result, decoded by `read`."""
        return await self._try_nodes(lambda node: node.request(method, parameters, read))

    async def _try_nodes(self, ask: Callable[[Node], Awaitable[Result]]) -> Result:
        """The result of `ask` for the first node that works."""
        failures: list[RackstreamError] = []
        for node in self._usable():
            try:
                answer = await ask(node)
            except EventsUnavailable as failure:
                # The node is still good for everything else.
                failures.append(failure)
            except _FAILURES as failure:
                node.failure = failure
                failures.append(failure)
                self._report_switch()
            else:
                node.failure = None
                return answer
        try:
            raise _preferred(failures)
        finally:
            # The error's traceback refers to this list: without it, both are freed at once.
            failures.clear()

    async def check(self) -> None:
        """Examine every node; exclude those that are unavailable, behind or on another chain.

        Raises ChainUnavailable, ChainTimeout, WrongChain or NodeRefused if no node can be used.
        """
        answers = await asyncio.gather(*(_newest_block(node) for node in self.nodes))
        best = max((one for one in answers if isinstance(one, int)), default=-1)
        for node, number in zip(self.nodes, answers, strict=True):
            if isinstance(number, int):
                behind = best - number
                node.failure = (
                    ChainBehind(node.host, behind, MAX_BLOCKS_BEHIND)
                    if behind > MAX_BLOCKS_BEHIND
                    else None
                )
        self._report_switch()
        if best < 0:
            # Not `node.failure`: a request that succeeded meanwhile has cleared it.
            raise _preferred([one for one in answers if not isinstance(one, int)])

    @property
    def node(self) -> Node:
        """The node in use."""
        return self._usable()[0]

    def _usable(self) -> list[Node]:
        """The usable nodes in order of preference: as configured, but failed ones last."""
        known = [node for node in self.nodes if not isinstance(node.failure, ChainBehind)]
        return sorted(known, key=lambda node: node.failure is not None) or list(self.nodes)

    def _report_switch(self) -> None:
        before, self._reported = self._reported, self.node
        if before is not self._reported and self._on_switch is not None:
            self._on_switch(before, self._reported)


async def _newest_block(node: Node) -> int | RackstreamError:
    """The node's newest block number, or the error, which is also stored as its failure."""
    try:
        return await node.newest_block()
    except (*_FAILURES, NodeRefused) as failure:
        node.failure = failure
        return failure


def _preferred(failures: Sequence[RackstreamError]) -> RackstreamError:
    """The error to raise: preferably a temporary one, because then a retry may succeed. Nodes
    without old events will hardly get them.
    """
    return min(
        failures,
        key=lambda one: (not isinstance(one, Unavailable), isinstance(one, EventsUnavailable)),
    )


def _call_fields(
    to: Address, data: bytes, sender: Address | None, gas: int | None = None
) -> dict[str, str]:
    fields = {"to": str(to), "data": to_hex(data)}
    if sender is not None:
        fields["from"] = sender
    if gas is not None:
        fields["gas"] = hex(gas)
    return fields


def _bytes(data: str) -> bytes:
    return bytes.fromhex(data.removeprefix("0x"))


def _address(text: str) -> Address:
    return parse_address(text, "address")


def _block(answer: Any) -> Block | None:
    if answer is None:
        return None
    return Block(
        integer(answer["number"]),
        integer(answer["timestamp"]),
        _bytes(answer["hash"]),
        _bytes(answer["parentHash"]),
        integer(answer.get("baseFeePerGas", "0x0")),
    )


def _receipt(answer: Any) -> Receipt | None:
    if answer is None:
        return None
    created = answer.get("contractAddress")
    return Receipt(
        _bytes(answer["transactionHash"]),
        integer(answer["blockNumber"]),
        _bytes(answer["blockHash"]),
        integer(answer["status"]) == 1,
        integer(answer["gasUsed"]),
        integer(answer["effectiveGasPrice"]),
        _address(created) if created else None,
        tuple(decode_log(entry) for entry in answer["logs"]),
        integer(answer.get("l1Fee") or "0x0"),
    )


def _calldata(answer: Any, to: Address) -> bytes | None:
    # A transaction that creates a contract has no `to`.
    if answer is None or (answer.get("to") or "").lower() != to.lower():
        return None
    return _bytes(answer["input"])
