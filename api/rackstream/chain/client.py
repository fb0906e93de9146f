"""An asynchronous chain client. The module `providers` selects the node and handles retries.

- The Base chain serves receipts before their block is sealed, and load-balanced nodes can lag. So
  the client returns a receipt only once its block exists, and never reads older state afterwards.
- `log_reader` requests events in block ranges that the node accepts, from a node that has them.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Self, overload

from rackstream.chain import providers
from rackstream.chain.abi import encode
from rackstream.chain.block_time import CONFIRMED, MAX_LAG
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.log_reader import LogFilter, LogReader, decode_log, decode_logs, merged
from rackstream.chain.node import LOGS_METHOD, Node, Result, hex_bytes, integer
from rackstream.chain.providers import Providers, tag
from rackstream.chain.record.journal import TransactionJournal
from rackstream.chain.scanning.event_cache import EventCache
from rackstream.chain.transactions import Refusal, refusal_of
from rackstream.chain.views import Block, Fees, Log, TransactionReceipt
from rackstream.domain.signing.codec import parse_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import (
    BlockMissing,
    ChainUnavailable,
    ContractReverted,
    NodeRefused,
    RackstreamError,
    Unavailable,
)
from rackstream.types import Address

DEFAULT_TIMEOUT_SECONDS = 10.0

PINNED_SECONDS: Final = 120.0
"""For this long after a receipt, reads ask for a block by number instead of for `latest`. A lagging
node then cannot answer with old state. Each such read needs an extra request."""

_HEAD_SAMPLES: Final = 5
"""How many times `catch_up` asks for the newest block, since some load-balanced nodes may lag."""

_RECEIPT_POLL_SECONDS: Final = 0.5

_LOCAL_MINING_SECONDS: Final = 0.002
"""The first delay between polls for a receipt on the local chain, which usually mines at once."""

_GAS_PRICE_ORACLE: Final = Address("0x420000000000000000000000000000000000000F")
"""The contract GasPriceOracle, which all chains of the OP stack have at this address."""

_GET_L1_FEE: Final = keccak256(b"getL1Fee(bytes)")[:4]
_GET_OPERATOR_FEE: Final = keccak256(b"getOperatorFee(uint256)")[:4]


class HistoryMissing(Unavailable):
    """The node no longer has a required old transaction, nor the block that contains it."""

    code = "history-missing"

    def __init__(self, host: str, block: int) -> None:
        super().__init__(
            f"the node at {host} lacks the history of block {block:,}, so a transaction in it"
            " cannot be read. Use a node that keeps old blocks",
            value=block,
        )


class ChainClient(Providers):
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
        super().__init__(urls, chain_id, timeout_seconds, on_switch)
        self.log_readers = {node: LogReader(node, origin) for node in self.nodes}
        self._is_following = is_following
        self._receipt_block = -1
        self._pinned_until = 0.0
        self._cache: EventCache | None = None
        self.journal = TransactionJournal(None, _log)
        self.gaps = 0
        """Counts the proven gaps. Events that were read before the last one may be incomplete."""
        self.on_gap: Callable[[], None] | None = None

    @classmethod
    def for_deployment(
        cls,
        deployment: Deployment,
        *urls: str,
        say: Callable[[str], None] | None = None,
        shares_cache: bool = True,
        **options: Any,
    ) -> Self:
        """Create a client that caches the deployment's old events on disk, unless the chain is
        local. `say` shows the progress of long reads; by default, progress is logged. Without
        `shares_cache`, it trusts no events that another process has stored."""
        client = cls(*urls, chain_id=deployment.chain_id, origin=deployment.origin, **options)
        if client.is_public and deployment.origin is not None:
            client._cache = EventCache(client, deployment, say or _log, is_shared=shares_cache)
            client.journal = TransactionJournal.of(deployment, say or _log)
        return client

    @property
    def hosts(self) -> str:
        return " ".join(sorted(node.host for node in self.nodes))

    async def close(self) -> None:
        if self._cache is not None:
            await self._cache.close()
        await super().close()

    async def connect(self) -> None:
        """Check that a node serves the expected chain. Raises the errors of `check`."""
        await self.patiently(self.check)

    async def catch_up(self) -> None:
        """Find the newest block, and never read older state from now on. Commands call this before
        they act. Raises ChainStuck."""
        if self.is_public:
            await self.head()
        if self.has_regular_blocks:
            for _ in range(_HEAD_SAMPLES):
                self._saw(await self._read("eth_blockNumber", [], integer))
            self._pinned_until = math.inf

    def expect(self, block: int) -> None:
        """Make later reads use this block or a newer one. The block must exist."""
        if block > self._receipt_block:
            self._receipt_block = block
            self._saw(max(block, self.newest))
            self._pinned_until = max(self._pinned_until, time.monotonic() + PINNED_SECONDS)

    # -- reading ----------------------------------------------------------------------------------

    async def block(self, which: int | str = "latest") -> Block:
        """A block by number or by name (`latest`, `safe`, `finalized`, `earliest`).

        Raises NodeRefused if the chain has no such block.
        """
        if self._is_pinned(which):
            return await self.head()
        return await self._block(which)

    async def scanned_head(self, wait_seconds: float | None = None) -> Block:
        """Bring the event cache up to date, and only then return the newest block.

        Pick a block this way to read both events and state at it: a node may delete the block's
        state during a scan. After `wait_seconds`, the scan continues in the background.
        """
        if self._cache is not None:
            if wait_seconds is None:
                await self._cache.fill()
            else:
                await self._cache.fill_in_background(wait_seconds)
        return await self.block()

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
            block = await read("eth_getBlockByNumber", [hex(number), True], _unchanged)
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

    async def continues(self, earlier: Block, block: Block) -> bool:
        """Whether `block` is the block `earlier` or one of its descendants."""
        if block.number <= earlier.number + 1:
            return earlier.hash in (block.hash, block.parent_hash)
        return await self._block(earlier.number) == earlier

    async def code_at(self, address: Address, at: int | str = "latest") -> bytes:
        """Read the code at an address; empty if it is not a contract."""
        return await self._read_state(at, "eth_getCode", address, hex_bytes)

    async def balance_of(self, address: Address) -> int:
        """Read an account's balance of the chain's native currency, in wei."""
        return await self._read_state("latest", "eth_getBalance", address, integer)

    async def nonce_of(self, address: Address, at: int | str = "latest") -> int:
        """Read an account's next nonce. `at="pending"` counts its pending transactions too."""
        method = "eth_getTransactionCount"
        if at != "pending":
            return await self._read_state(at, method, address, integer)
        mined = await self._read_state(at, method, address, integer) if self._is_pinned(at) else 0
        try:
            return max(mined, await self._read(method, [address, at], integer))
        except NodeRefused as refusal:
            # The latest nonce is no substitute: a payment that is still pending could be repeated.
            refusal.reword(
                f"{refusal.message}. Sending needs a node that counts an account’s pending"
                " transactions"
            )
            raise

    async def settled_nonce(self, address: Address) -> int:
        """Return an account's next nonce, read at an older block that even lagging nodes have."""
        lag = await self.lag_blocks()
        if not lag:
            return await self.nonce_of(address)
        newest = await self.block()
        return await self.nonce_of(address, max(newest.number - lag, 0))

    async def call(
        self,
        to: Address,
        data: bytes,
        *,
        sender: Address | None = None,
        block: int | str = "latest",
        gas: int | None = None,
    ) -> bytes:
        """Call a contract without a transaction. Raises ContractReverted with the contract's error.

        Set `gas` for an untrusted contract, to limit its work and the length of its result.
        """
        return await self._read_state(
            block, "eth_call", _call_fields(to, data, sender, gas), hex_bytes
        )

    async def execute(self, code: bytes, *, block: int | str = "latest") -> bytes:
        """Run EVM code with `eth_call`, like a contract creation, and return its output."""
        return await self._read_state(block, "eth_call", {"data": to_hex(code)}, hex_bytes)

    async def estimate_gas(self, to: Address, data: bytes, *, sender: Address) -> int:
        """Estimate a transaction's gas now. Raises ContractReverted if it would revert."""
        return await self.estimate(_call_fields(to, data, sender))

    async def estimate(self, transaction: Mapping[str, str]) -> int:
        """Estimate the gas of any transaction, given in JSON-RPC's format."""
        if self._is_pinned("latest"):
            return await self._read_state("latest", "eth_estimateGas", transaction, integer)
        return await self._read("eth_estimateGas", [transaction], integer)

    def follow(self, address: Address, topics: Iterable[bytes]) -> None:
        """Announce that these events will be read at every block. Only `BatchingClient` uses it."""

    async def logs(
        self,
        *,
        addresses: Sequence[Address],
        topics: Sequence[bytes | Sequence[bytes] | None],
        from_block: int,
        to_block: int | str = "latest",
    ) -> list[Log]:
        """Fetch these addresses' matching events, oldest first. A topic of None matches all."""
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
        """Yield the matching events from `from_block` to `to_block`, inclusive. Fetches lazily."""
        wanted = LogFilter(addresses, topics)
        cache = self._cache
        if cache is not None and self._is_following:
            await cache.keep_up()
        read = self.read_logs if cache is None else cache.read
        while from_block <= to_block:
            found, blocks = await read(wanted, from_block, to_block, is_newest_first)
            first = to_block - blocks + 1 if is_newest_first else from_block
            if omitted := self.journal.omitted_from(found, wanted, range(first, first + blocks)):
                found = sorted([*found, *omitted], key=_position)
            if is_newest_first:
                to_block -= blocks
                found.reverse()
            else:
                from_block += blocks
            for log in found:
                yield log

    async def logs_again(self, wanted: LogFilter, blocks: range) -> list[Log]:
        """Ask every usable node for events that an earlier answer may have lacked, and repair the
        cache with them. A node that fails adds nothing."""
        if self._cache is not None:
            blocks = self._cache.worth_asking_again(blocks)
        found: list[Log] = []
        for node in self._usable():
            read = partial(self.log_readers[node].read, wanted, is_newest_first=False)
            first = blocks.start
            answer: list[Log] = []
            with suppress(RackstreamError):
                while first < blocks.stop:
                    logs, count = await self.patiently(partial(read, first, blocks[-1]))
                    answer += logs
                    first += count
            # The preferred node's numbers are kept.
            found = merged(answer, found, _unchanged)
        if self._cache is not None:
            self._cache.repair(found)
        return found

    def doubt_cache(self) -> None:
        """Have all cached blocks read again, because an unknown one may lack events."""
        if self._cache is not None:
            self._cache.doubt()

    def note_gap(self) -> None:
        """Tell readers that the events they have read so far may be incomplete."""
        self.gaps += 1
        if self.on_gap is not None:
            self.on_gap()

    def recall(self, kind: str, log: Log) -> Any:
        """Return the fact that `remember` has stored about an event, or None."""
        if self._cache is None:
            return None
        return self._cache.recall(kind, log)

    def remember(self, kind: str, log: Log, fact: object) -> None:
        """Cache a fact about an event. It must be JSON, and follow from the event's block."""
        if self._cache is not None:
            self._cache.remember(kind, log, fact)

    async def read_logs(
        self, wanted: LogFilter, first: int, last: int, is_newest_first: bool
    ) -> tuple[list[Log], int]:
        """Read the events of a range's first blocks, or of its last blocks if `is_newest_first`.
        Returns the events and the number of blocks that were read.

        A lagging node may silently omit the newest blocks of a range. So after `catch_up`, each
        recent block is requested by its hash. A node that lacks the block then returns an error.
        """
        has_caught_up = self._pinned_until == math.inf
        if has_caught_up:
            last_old = self.newest - MAX_LAG.min_blocks
            start = last if is_newest_first else first
            if last_old < start <= self.newest:
                block = await self.block(start)
                by_hash = [wanted.block_request(block.hash)]
                return await self._read_block(start, LOGS_METHOD, by_hash, decode_logs), 1
            if start <= last_old:
                last = min(last, last_old)

        async def read(node: Node) -> tuple[list[Log], int]:
            return await self.log_readers[node].read(
                wanted, first, last, is_newest_first=is_newest_first
            )

        return await self.patiently(lambda: self._try_nodes(read), outwaits_lag=self.is_public)

    async def fees(self) -> Fees:
        """The fees to offer now: the node's suggested tip, with room for the base fee to double."""
        newest = await self.block()
        try:
            tip = await self._read("eth_maxPriorityFeePerGas", [], integer)
        except NodeRefused:
            # The method is optional. A node's gas price is the base fee plus its suggested tip.
            tip = max(await self._read("eth_gasPrice", [], integer) - newest.base_fee, 1)
        return Fees(2 * newest.base_fee + tip, tip)

    async def l1_fee(self, transaction: bytes) -> int:
        """Return the L1 data fee in wei that an OP-stack chain would now charge for this unsigned
        transaction. It is 0 on other chains."""
        calldata = _GET_L1_FEE + encode(("bytes",), (transaction,))
        # On other chains, the address has no code and the result is empty.
        return int.from_bytes(await self.call(_GAS_PRICE_ORACLE, calldata))

    async def operator_fee(self, gas: int) -> int:
        """Return the operator fee in wei that an OP-stack chain would now charge for this much gas.
        It is 0 on other chains, and before the Isthmus upgrade."""
        calldata = _GET_OPERATOR_FEE + encode(("uint256",), (gas,))
        with suppress(ContractReverted):
            return int.from_bytes(await self.call(_GAS_PRICE_ORACLE, calldata))
        return 0

    # -- writing ----------------------------------------------------------------------------------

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

    # -- nodes that lag ---------------------------------------------------------------------------

    def _is_pinned(self, block: int | str) -> bool:
        """Whether a read must ask for the newest block by number instead of by name. A lagging node
        rejects a number that it lacks, but would answer `latest` with old state."""
        if not self.is_public or block not in ("latest", "pending"):
            return False
        if self._is_following and block == "latest":
            return True
        return time.monotonic() < self._pinned_until

    async def _read_state(
        self, block: int | str, method: str, subject: object, read: Callable[[Any], Result]
    ) -> Result:
        """Send a request with the parameters `[subject, block]`, such as `eth_getBalance`. If the
        node refuses the pending block, the latest one is read instead."""
        if self._is_pinned(block):
            block = (await self.head()).number
        if block == "pending":
            with suppress(NodeRefused):
                return await self._read(method, [subject, block], read)
            block = "latest"
        return await self._read_block(block, method, [subject, tag(block)], read)


async def depth_of(client: ChainClient, confirmations: int | None) -> int:
    """Return how many confirmations make a transaction final. If `confirmations` is None, return
    the number of this chain's blocks that the default waiting time (CONFIRMED) takes."""
    return await client.blocks_in(CONFIRMED) if confirmations is None else confirmations


def _call_fields(
    to: Address, data: bytes, sender: Address | None, gas: int | None = None
) -> dict[str, str]:
    fields = {"to": str(to), "data": to_hex(data)}
    if sender is not None:
        fields["from"] = sender
    if gas is not None:
        fields["gas"] = hex(gas)
    return fields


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


def _position(log: Log) -> tuple[int, int]:
    return log.block_number, log.index


def _unchanged(answer: Any) -> Any:
    return answer


def _log(text: str) -> None:
    # Only services get here, and structlog is slow to import.
    import structlog

    structlog.get_logger().info(text)
