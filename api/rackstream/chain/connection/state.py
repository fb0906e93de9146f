"""Reads blocks, accounts, contracts and fees, and never older state than the client has seen."""

import math
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

from rackstream.chain.abi import encode
from rackstream.chain.node import Node, hex_bytes, integer
from rackstream.chain.providers import Providers, tag
from rackstream.chain.views import Block, Fees
from rackstream.domain.errors import (
    ChainTimeout,
    ContractReverted,
    NodeRefused,
)
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address

PINNED_SECONDS: Final = 120.0
"""For this long after a receipt, reads ask for a block by number instead of for `latest`. A lagging
node then cannot answer with old state. Each such read needs an extra request."""


_HEAD_SAMPLES: Final = 5
"""How many times `catch_up` asks for the newest block, since some load-balanced nodes may lag."""


_GAS_PRICE_ORACLE: Final = Address("0x420000000000000000000000000000000000000F")
"""The contract GasPriceOracle, which all chains of the OP stack have at this address."""


_GET_L1_FEE: Final = keccak256(b"getL1Fee(bytes)")[:4]
_GET_OPERATOR_FEE: Final = keccak256(b"getOperatorFee(uint256)")[:4]


class StateClient(Providers):
    def __init__(
        self,
        urls: Sequence[str],
        chain_id: int,
        timeout_seconds: float,
        on_switch: Callable[[Node, Node], None] | None,
        *,
        is_following: bool,
    ) -> None:
        super().__init__(urls, chain_id, timeout_seconds, on_switch)
        self._is_following = is_following
        if is_following:
            # A service polls again anyway, and its callers would wait twice as long.
            self.retry_pauses.pop(ChainTimeout, None)
        self._receipt_block = -1
        self._pinned_until = 0.0

    async def connect(self) -> None:
        """Check that a node serves the expected chain. Raises the errors of `check`."""
        await self.patiently(self._check_nodes)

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

    async def block(self, which: int | str = "latest") -> Block:
        """A block by number or by name (`latest`, `safe`, `finalized`, `earliest`).

        Raises NodeRefused if the chain has no such block.
        """
        if self._is_pinned(which):
            return await self.head()
        return await self._block(which)

    async def continues(self, earlier: Block, block: Block) -> bool:
        """Whether `block` is the block `earlier` or one of its descendants."""
        return await self.has_block(earlier.number, earlier.hash, block)

    async def has_block(self, number: int, block_hash: bytes, head: Block) -> bool:
        """Whether the chain that ends at `head` has this block."""
        if head.number <= number + 1:
            return block_hash in (head.hash, head.parent_hash)
        return (await self._block(number)).hash == block_hash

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

    def _is_pinned(self, block: int | str) -> bool:
        """Whether a read must ask for the newest block by number instead of by name. A lagging node
        rejects a number that it lacks, but would answer `latest` with old state."""
        if not self.is_public or block not in ("latest", "pending"):
            return False
        if self._is_following and block == "latest":
            return True
        return time.monotonic() < self._pinned_until

    async def _read_state[Result](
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


def _call_fields(
    to: Address, data: bytes, sender: Address | None, gas: int | None = None
) -> dict[str, str]:
    fields = {"to": str(to), "data": to_hex(data)}
    if sender is not None:
        fields["from"] = sender
    if gas is not None:
        fields["gas"] = hex(gas)
    return fields
