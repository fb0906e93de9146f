"""An asynchronous chain client. It sends transactions, and finds them and their receipts.

It builds on three layers: `providers` selects the node and retries, `connection.state` reads state,
and `connection.events` reads events.

The Base chain serves receipts before their block is sealed, and load-balanced nodes can lag. So the
client returns a receipt only once its block exists, and never reads older state afterwards.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Self, overload

from rackstream.chain import providers
from rackstream.chain.block_time import CONFIRMED
from rackstream.chain.connection.events import EventClient
from rackstream.chain.connection.memory import ChainMemory
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.log_reader import LogFilter, decode_log
from rackstream.chain.node import Node, hex_bytes, integer
from rackstream.chain.transactions import Refusal, refusal_of
from rackstream.chain.views import Log, TransactionReceipt
from rackstream.domain.errors import (
    BlockMissing,
    ChainUnavailable,
    NodeRefused,
    Unavailable,
)
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address

DEFAULT_TIMEOUT_SECONDS = 10.0


_RECEIPT_POLL_SECONDS: Final = 0.5


_LOCAL_MINING_SECONDS: Final = 0.002
"""The first delay between polls for a receipt on the local chain, which usually mines at once."""


class HistoryMissing(Unavailable):
    """The node no longer has a required old transaction, nor the block that contains it."""

    code = "history-missing"

    def __init__(self, host: str, block: int) -> None:
        super().__init__(
            f"the node at {host} lacks the history of block {block:,}, so a transaction in it"
            " cannot be read. Use a node that keeps old blocks",
            value=block,
        )


class ChainClient(EventClient):
    """Reads from and sends to one chain over JSON-RPC, preferring the nodes at `urls` in order.

    To test whether a node has lost old events, the client asks it for the creation event of the
    contract `origin`. Long-running services set `is_following`, so that reads of `latest` wait for
    an up-to-date node. These services must also re-read the last `lag_blocks` blocks, because a
    lagging node may omit their events.
    """

    def __init__(
        self,
        *urls: str,
        chain_id: int,
        timeout_seconds: float = DEFAULT_TIMEOUT_SECONDS,
        origin: ContractRecord | None = None,
        on_switch: Callable[[Node, Node], None] | None = None,
        is_following: bool = False,
    ) -> None:
        super().__init__(
            urls, chain_id, timeout_seconds, on_switch, is_following=is_following, origin=origin
        )

    @classmethod
    def for_deployment(
        cls,
        deployment: Deployment,
        *urls: str,
        say: Callable[[str], None] | None = None,
        shares_cache: bool = True,
        memory: ChainMemory | None = None,
        **options: Any,
    ) -> Self:
        """Create a client that caches the deployment's old events on disk. A local chain's events
        are cached only in `memory`, which also keeps decoded events. `say` shows the progress of
        long reads; by default, progress is logged. Without `shares_cache`, it trusts no events that
        another process has stored."""
        client = cls(*urls, chain_id=deployment.chain_id, origin=deployment.origin, **options)
        if deployment.origin is None:
            return client
        client.memory = memory
        if client.is_public:
            client._keep_events(deployment, say, is_shared=shares_cache)
        elif memory is not None:
            client._keep_local_events(deployment, memory)
        return client

    async def send_raw(self, raw: bytes) -> bytes:
        """Send a signed transaction, and return its hash. Sending it again is harmless.

        Raises NodeRefused if the node rejects the transaction and does not have it pending. This
        also happens if the transaction was already mined, so check `receipt` after that error.
        """
        try:
            return await self._read("eth_sendRawTransaction", [to_hex(raw)], hex_bytes)
        except NodeRefused as refusal:
            tx_hash = keccak256(raw)
            is_known = refusal_of(refusal.reason) is Refusal.ALREADY_KNOWN
            if is_known or await self._is_waiting(tx_hash):
                return tx_hash
            raise

    async def send_raw_batch(self, raws: Sequence[bytes]) -> None:
        """Like `send_raw`, but send several transactions in one request. The node may receive them
        in any order, so only their nonces determine the order in which they are mined."""
        batch = [[to_hex(raw)] for raw in raws]
        try:
            await self._ask(lambda node: node.request_batch("eth_sendRawTransaction", batch))
        except NodeRefused:
            # The node may take no batches, or already have some transactions from a retry.
            for raw in raws:
                await self.send_raw(raw)

    async def send_raw_sync(self, raw: bytes) -> TransactionReceipt | None:
        """Send a signed transaction, and get its receipt in the same request (EIP-7966).

        Raises NodeRefused if the node rejects the transaction or does not have this method.
        """
        return await self._read("eth_sendRawTransactionSync", [to_hex(raw)], _receipt)

    async def receipt(
        self, tx_hash: bytes, *, is_expected: bool = False
    ) -> TransactionReceipt | None:
        """Fetch a transaction's receipt; None while it is not mined or only preconfirmed.

        If the node has the receipt but not its block, wait up to 15 seconds for the block, then
        raise BlockMissing. Later reads of this client see that block or a newer one.

        Set `is_expected` if the transaction is probably mined. The method then waits up to 15
        seconds for a missing receipt too, because the node may lag.
        """

        async def ask(node: Node) -> TransactionReceipt | None:
            found = await node.request("eth_getTransactionReceipt", [to_hex(tx_hash)], _receipt)
            first_unconfirmed = max(self.newest, self._receipt_block + 1)
            if found is not None and found.block_number >= first_unconfirmed:
                newest = await node.request("eth_blockNumber", [], integer)
                self._saw(newest)
                if found.block_number > newest:
                    raise BlockMissing(node.host, found.block_number)
            return found

        receipt = await self._ask(ask)
        pauses = providers.LAG_PAUSES if is_expected and self.is_public else ()
        for pause in pauses:
            if receipt is not None:
                break
            await asyncio.sleep(pause)
            receipt = await self._ask(ask)
        if receipt is not None:
            self.expect(receipt.block_number)
        return receipt

    async def newest_receipts(self) -> dict[bytes, TransactionReceipt]:
        """Fetch the newest block's receipts by transaction hash. Empty if the node cannot."""
        with suppress(NodeRefused):
            return await self._read("eth_getBlockReceipts", ["latest"], _receipts)
        return {}

    async def receipt_of(self, log: Log) -> TransactionReceipt:
        """Fetch the receipt of the transaction that emitted an event.

        Raises ChainUnavailable if the node does not have the transaction in the event's block. The
        cause can be a reorganisation, a lagging node, or a node that does not keep old blocks.
        """
        receipt = None
        with suppress(NodeRefused):
            receipt = await self.receipt(log.tx_hash)
        if receipt is None:
            # The transaction may be too old for the node's index.
            with suppress(NodeRefused):
                pick = partial(_receipt_among, tx_hash=log.tx_hash)
                receipt = await self._read("eth_getBlockReceipts", [hex(log.block_number)], pick)
        if receipt is None:
            receipt = await self.receipt(log.tx_hash, is_expected=True)
        if receipt is None:
            raise ChainUnavailable(
                self.node.url,
                f"it does not have transaction {to_hex(log.tx_hash)} of block {log.block_number};"
                " if that block is old, use a node that serves eth_getBlockReceipts for it",
            )
        # In another block the logs have other positions, so their order could not be determined.
        if receipt.block_hash != log.block_hash:
            raise ChainUnavailable(
                self.node.url,
                f"it now has transaction {to_hex(log.tx_hash)} in another block, because the"
                f" chain was reorganised; try again",
            )
        is_misnumbered = all(own.index != log.index or own.data != log.data for own in receipt.logs)
        if is_misnumbered and self._cache is not None:
            block = range(log.block_number, log.block_number + 1)
            await self.logs_again(LogFilter([log.address], log.topics), block)
        return receipt

    async def wait_for_receipt(self, tx_hash: bytes, seconds: float) -> TransactionReceipt | None:
        """Poll for the receipt of a sent transaction; None if there is none after `seconds`.

        It keeps polling when the nodes fail, because the transaction may still be mined.
        """
        deadline = time.monotonic() + seconds
        pause = self.pace(_LOCAL_MINING_SECONDS, _RECEIPT_POLL_SECONDS)
        while True:
            with suppress(Unavailable, NodeRefused):
                if (receipt := await self.receipt(tx_hash)) is not None:
                    return receipt
            if time.monotonic() >= deadline:
                return None
            await asyncio.sleep(pause)
            pause = min(2 * pause, _RECEIPT_POLL_SECONDS)

    async def past_transaction(self, tx_hash: bytes, block: int) -> Mapping[str, Any] | None:
        """Fetch a transaction of `block` as raw JSON; None if the chain has no such transaction.

        A node finds only recent transactions by hash (geth: the last 2,350,000 blocks), so the
        block itself is searched next. Raises HistoryMissing if the node lacks that block.
        """
        # geth refuses while it builds its index.
        with suppress(NodeRefused):
            if found := await self.request("eth_getTransactionByHash", [to_hex(tx_hash)]):
                return dict(found)
        if block > self.newest and block > (await self.block()).number:
            return None
        transactions = await self.transactions_in(block)
        if transactions is None:
            raise HistoryMissing(self.node.host, block)
        return next((sent for sent in transactions if sent["hash"] == to_hex(tx_hash)), None)

    async def transactions_in(self, number: int) -> list[Any] | None:
        """Fetch a block's transactions as raw JSON; None if the node lacks the block. Waits for a
        recent block, because the node may lag."""
        is_recent = number > self.newest - await self.lag_blocks()
        read = partial(self._read_block, number) if is_recent else self._read
        with suppress(NodeRefused):
            block = await read("eth_getBlockByNumber", [hex(number), True], lambda found: found)
            if block:
                return list(block["transactions"])
        return None

    async def find_transaction(
        self, sender: Address, nonce: int, blocks: range, *, max_read_blocks: int = 1
    ) -> dict[str, Any] | None:
        """Find the transaction in `blocks` that used `nonce`, as raw JSON; None if none was found.

        The sender's past nonces identify the block, but most nodes keep past state for only a few
        minutes. If the node has pruned it, the first `max_read_blocks` candidate blocks are read.
        """
        candidates = await self._narrow_by_nonce(sender, nonce, blocks)
        for number in candidates[:max_read_blocks]:
            for transaction in await self.transactions_in(number) or ():
                is_from_sender = transaction["from"].lower() == sender.lower()
                if is_from_sender and integer(transaction["nonce"]) == nonce:
                    return dict(transaction)
        return None

    async def _narrow_by_nonce(self, sender: Address, nonce: int, blocks: range) -> range:
        """Bisect `blocks` for the one that used `nonce`. Stop early if the node lacks a state."""
        with suppress(NodeRefused, BlockMissing):
            if not blocks or await self.nonce_of(sender, blocks[-1]) <= nonce:
                return range(0)
            while len(blocks) > 1:
                half = len(blocks) // 2
                is_used = await self.nonce_of(sender, blocks[half - 1]) > nonce
                blocks = blocks[:half] if is_used else blocks[half:]
        return blocks

    @overload
    async def calldata(self, tx_hash: bytes, block: int, to: Address | None = None) -> bytes: ...

    @overload
    async def calldata(self, tx_hash: bytes, to: Address | None = None) -> bytes | None: ...

    async def calldata(  # type: ignore[misc]
        self, tx_hash: bytes, block: int | Address | None = None, to: Address | None = None
    ) -> bytes | None:
        """Fetch the calldata of a transaction in `block`. It is empty if `to` is given and is not
        the recipient. Raises Unavailable if the transaction is not found.

        Without a block, both of these cases give None, and `to` may be the second argument. Nodes
        then find only recent transactions.
        """
        if block is None or isinstance(block, str):
            found = await self.request("eth_getTransactionByHash", [to_hex(tx_hash)])
            return _calldata(found, block or to) if found else None
        sent = await self.past_transaction(tx_hash, block)
        if sent is None:
            raise ChainUnavailable(
                self.node.url,
                f"its block {block} lacks transaction {to_hex(tx_hash)}, because the chain was"
                " reorganised; try again",
            )
        return _calldata(sent, to) or b""

    async def is_known(self, tx_hash: bytes) -> bool:
        """Whether the node has the transaction, mined or pending."""
        return await self.request("eth_getTransactionByHash", [to_hex(tx_hash)]) is not None

    async def _is_waiting(self, tx_hash: bytes) -> bool:
        """Whether the transaction is pending in the node's pool."""
        found = await self.request("eth_getTransactionByHash", [to_hex(tx_hash)])
        return isinstance(found, dict) and found.get("blockNumber") is None


async def depth_of(client: ChainClient, confirmations: int | None) -> int:
    """Return how many confirmations make a transaction final. If `confirmations` is None, return
    the number of this chain's blocks that the default waiting time (CONFIRMED) takes."""
    return await client.blocks_in(CONFIRMED) if confirmations is None else confirmations


def _receipt(answer: Any) -> TransactionReceipt | None:
    if answer is None:
        return None
    # A preconfirmation (Flashblocks) has no block hash yet, or one of zeros.
    block_hash = hex_bytes(answer["blockHash"] or "0x")
    if not any(block_hash):
        return None
    created = answer.get("contractAddress")
    return TransactionReceipt(
        tx_hash=hex_bytes(answer["transactionHash"]),
        block_number=integer(answer["blockNumber"]),
        block_hash=block_hash,
        succeeded=integer(answer["status"]) == 1,
        gas_used=integer(answer["gasUsed"]),
        gas_price=integer(answer["effectiveGasPrice"]),
        contract_address=parse_address(created, "address") if created else None,
        logs=tuple(decode_log(entry) for entry in answer["logs"]),
        l1_fee=integer(answer.get("l1Fee") or "0x0"),
    )


def _receipts(answer: Any) -> dict[bytes, TransactionReceipt]:
    return {receipt.tx_hash: receipt for receipt in map(_receipt, answer or ()) if receipt}


def _receipt_among(answer: Any, tx_hash: bytes) -> TransactionReceipt | None:
    matching = (entry for entry in answer or () if entry["transactionHash"] == to_hex(tx_hash))
    return _receipt(next(matching, None))


def _calldata(transaction: Any, to: Address | None) -> bytes | None:
    # A transaction that creates a contract has no `to`.
    recipient = transaction.get("to") or ""
    if to is not None and recipient.lower() != to.lower():
        return None
    return hex_bytes(transaction["input"])
