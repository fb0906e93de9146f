"""A client of the local chain that sends transactions, moves the clock and survives restarts.

A crash resets the chain to its newest checkpoint. So this client keeps every transaction signed
since that checkpoint, and resends them in order after a restart. Nonces prevent duplicates.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Protocol

from rackstream.base.deadline import Deadline
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract
from rackstream.chain.transactions import SignedTransaction, Transaction, sign_transaction
from rackstream.chain.views import Fees, TransactionReceipt
from rackstream.domain.errors import ChainUnavailable, ContractReverted, NodeRefused, Unavailable
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.kit.processes import ProcessFailure, Supervisor
from rackstream.simulate.localnet.anvil import NodeGone

# Gas is free on a local chain, so no estimate is needed.
_GAS_LIMIT = 5_000_000
_CREATION_GAS_LIMIT = 15_000_000
_FEES = Fees(max_fee=200 * 10**9, max_priority_fee=10**9)

_POLL_SECONDS = 0.01
_PATIENCE_SECONDS = 60.0


@dataclass
class _Sent:
    """A transaction that a crash could still lose. `at` is the time of its block."""

    signed: SignedTransaction
    sender: Address
    to: Address | None
    data: bytes
    at: int
    is_in_flight: bool = True


class Node(Protocol):
    """The process that runs the chain. `generation` increases when it restarts."""

    url: str
    generation: int

    def checkpoint(self) -> None:
        """Save the current chain. Raises NodeGone."""

    def mine(self, blocks: int) -> None:
        """Mine empty blocks that all have the same timestamp. Raises NodeGone."""


class ExternalNode:
    """A node that the user started. It has no checkpoints, and mines its own blocks."""

    def __init__(self, url: str) -> None:
        self.url = url
        self.generation = 1

    def checkpoint(self) -> None:
        """Do nothing, because an external node has no checkpoints."""

    def mine(self, blocks: int) -> None:
        """Do nothing, because an external node mines its own blocks."""


class LocalChain:
    """A client for the chain that `node` runs. `supervisor` restarts the node if it dies."""

    def __init__(self, client: ChainClient, node: Node, supervisor: Supervisor) -> None:
        if not isinstance(node, ExternalNode):
            # Only `retry` may repeat a request. Otherwise it could reach a restarted node before
            # the lost transactions do.
            client.retry_pauses.clear()
        self.client = client
        self.node = node
        self.supervisor = supervisor
        self._generation = node.generation
        self._nonces: dict[Address, int] = {}
        self._unsaved: list[_Sent] = []
        self._restoring = asyncio.Lock()
        self._saving = asyncio.Lock()

    async def now(self) -> int:
        """The time of the newest block, in Unix seconds."""
        return (await self.retry(self.client.block)).time

    async def move_to(self, at: int) -> None:
        """Move the chain's clock forward to `at`, unless the clock is already past `at`."""

        async def move() -> None:
            if (await self.client.block()).time < at:
                await self._let_next_be_at(at)
                await self.client.request("evm_mine", [])

        await self.retry(move)

    async def send(self, signer: Signer, to: Address | None, data: bytes) -> TransactionReceipt:
        """Send a transaction and wait until it is mined. Raises ContractReverted if it failed."""
        gas = _GAS_LIMIT if to else _CREATION_GAS_LIMIT

        async def prepare() -> _Sent:
            nonce, newest = await asyncio.gather(
                self._next_nonce(signer.address), self.client.block()
            )
            signed = sign_transaction(
                signer,
                Transaction(
                    chain_id=self.client.chain_id,
                    nonce=nonce,
                    to=to,
                    data=data,
                    gas_limit=gas,
                    fees=_FEES,
                ),
            )
            return _Sent(signed, signer.address, to, data, newest.time)

        sent = await self.retry(prepare)
        self._nonces[signer.address] = sent.signed.nonce + 1
        # Kept before it is sent, because the node can lose it at any time afterwards.
        self._unsaved.append(sent)
        try:
            return await self.retry(lambda: self._mined(sent))
        finally:
            sent.is_in_flight = False

    async def call(
        self, signer: Signer, contract: Contract, function: str, *arguments: object
    ) -> TransactionReceipt:
        """Send a transaction that calls a contract's function, and wait until it is mined."""
        return await self.send(signer, contract.address, contract.encode(function, *arguments))

    async def checkpoint(self, blocks: int = 0) -> None:
        """Save a checkpoint, then mine `blocks` empty blocks."""

        async def keep() -> None:
            # A transaction that is in flight may be mined after the checkpoint.
            saved = [sent for sent in self._unsaved if not sent.is_in_flight]
            try:
                await asyncio.to_thread(self.node.checkpoint)
                await asyncio.to_thread(self.node.mine, blocks)
            except NodeGone as gone:
                raise ChainUnavailable(self.client.node.url, str(gone)) from gone
            if self.node.generation != self._generation:
                raise ChainUnavailable(
                    self.client.node.url, "the node restarted during this request"
                )
            self._unsaved = [sent for sent in self._unsaved if sent not in saved]

        async with self._saving:
            await self.retry(keep)

    async def retry[Answer](self, ask: Callable[[], Awaitable[Answer]]) -> Answer:
        """Call `ask`, and repeat it if the node is unavailable or restarts meanwhile."""
        deadline = Deadline(_PATIENCE_SECONDS)
        while True:
            self.supervisor.check()
            try:
                async with self._restoring:
                    if self.node.generation != self._generation:
                        await self._restore()
                    generation = self._generation
                answer = await ask()
                if self.node.generation == generation:
                    return answer
                # Otherwise the answer can come from a chain without the lost transactions.
            except Unavailable as error:
                if deadline.has_passed():
                    raise ProcessFailure(
                        f"the local chain's node did not become reachable again: {error}"
                    ) from error
                await asyncio.sleep(0.1)

    async def _let_next_be_at(self, at: int) -> None:
        """Set the next block's time to `at`, unless the chain's clock is already past `at`."""
        try:
            await self.client.request("evm_setNextBlockTimestamp", [at])
        except NodeRefused:
            # Another block may have been mined in between, with a later time.
            if (await self.client.block()).time < at:
                raise

    async def _restore(self) -> None:
        """Resend, in order, the transactions that the node lost in a restart. The clock is first
        moved to each transaction's original time."""
        generation = self.node.generation
        for sent in self._unsaved:
            if await self.client.receipt(sent.signed.hash) is not None:
                continue
            if (await self.client.block()).time < sent.at:
                await self._let_next_be_at(sent.at)
            await self._mined(sent, generation)
        self._generation = generation

    async def _mined(self, sent: _Sent, generation: int | None = None) -> TransactionReceipt:
        """Send the transaction and wait until it is mined. Raises ChainUnavailable if the node
        restarts meanwhile."""
        generation = self._generation if generation is None else generation
        try:
            receipt = await self.client.send_raw_sync(sent.signed.raw)
        except NodeRefused:
            # It was sent before, or the node lacks the method.
            receipt = await self.client.receipt(sent.signed.hash)
            if receipt is None:
                await self.client.send_raw(sent.signed.raw)
        deadline = Deadline(_PATIENCE_SECONDS)
        while receipt is None:
            if self.node.generation != generation:
                raise ChainUnavailable(
                    self.client.node.url, "the node restarted during this request"
                )
            if deadline.has_passed():
                raise ProcessFailure(f"the transaction 0x{sent.signed.hash.hex()} was not mined")
            await asyncio.sleep(_POLL_SECONDS)
            receipt = await self.client.receipt(sent.signed.hash)
        await self._require_success(receipt, sent.sender, sent.to, sent.data)
        return receipt

    async def _require_success(
        self, receipt: TransactionReceipt, sender: Address, to: Address | None, data: bytes
    ) -> None:
        if receipt.succeeded:
            return
        if to is not None:
            await self.client.call(to, data, sender=sender, block=receipt.block_number - 1)
        # The call raises the contract's error, unless it reverted because of its own block.
        raise ContractReverted("Unknown", {"transaction": "0x" + receipt.tx_hash.hex()})

    async def _next_nonce(self, sender: Address) -> int:
        """Return the sender's next nonce. Ask the node, as a user may use the same account."""
        return max(self._nonces.get(sender, 0), await self.client.nonce_of(sender))
