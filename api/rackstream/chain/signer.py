"""Sends people's transactions: those of commands, the library, the console and the paying client.

Accounts differ only in how they sign. This module handles one account's transactions and nonces;
`sending` sends whole plans. Services use `service.transactions`.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Final

from rackstream.base.keys import refuse_well_known
from rackstream.chain import providers
from rackstream.chain.client import ChainClient
from rackstream.chain.contract_accounts import delegate_of
from rackstream.chain.networks import coin_of
from rackstream.chain.node import hex_bytes
from rackstream.chain.plan import OutOfDate, Step
from rackstream.chain.platform import InsufficientFunds
from rackstream.chain.record.journal import Entry, function_of
from rackstream.chain.record.journal_lookup import find_by_nonce, look_up
from rackstream.chain.transactions import (
    Refusal,
    Transaction,
    gas_limit_of,
    refusal_of,
    sign_transaction,
)
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import (
    ChainError,
    ContractReverted,
    KeyRefused,
    NodeRefused,
    RackstreamError,
    Unavailable,
)
from rackstream.domain.formatting import counted
from rackstream.domain.signing import signatures
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, Signature

MINING_SECONDS: Final = 600
"""The maximum number of seconds that a command waits for a transaction to be mined."""

RESEND_SECONDS: Final = 30
"""The interval at which a command checks whether the node has dropped its transaction. A dropped
transaction blocks all later ones."""

_POLL_SECONDS: Final = 0.5

_NOBODY: Final = Address("0x000000000000000000000000000000000000dEaD")
"""The recipient of empty transactions. Ape garbles a signed transaction to the zero address."""


class NotMined(Unavailable):
    """A transaction was sent and may still be mined."""

    code = "not-mined"


class NonceUsed(OutOfDate):
    """The account has sent a transaction that the plan did not know of."""

    def __init__(self, account: Address) -> None:
        super().__init__(f"{account} has sent another transaction meanwhile")


@dataclass
class Submission:
    """A step that was handed to the node.

    Attributes:
        copies: Every version that was signed. They share a nonce, so only one can be mined.
        raw: The newest version; None if the account has sent it itself.
    """

    step: Step
    transaction: Transaction
    copies: list[Entry] = field(default_factory=list)
    raw: bytes | None = None

    @property
    def hashes(self) -> str:
        return " or ".join(to_hex(copy.tx_hash) for copy in self.copies)


class AccountSigner:
    """An account that signs transactions and messages. This base class has no key, so it can only
    simulate plans. Subclasses add a way to sign."""

    def __init__(self, address: Address) -> None:
        self.address = address

    async def send(self, client: ChainClient, step: Step) -> TransactionReceipt:
        """Send a step and wait until it is mined.

        Raises:
            KeyRefused: The key is publicly known, and the chain is not local.
            ContractReverted: It would fail, or has failed.
            InsufficientFunds: The account cannot pay for gas.
            NotMined: It is still pending.
            NonceUsed: The step's nonce is used.
        """
        return await self.wait(client, await self.submit(client, step))

    async def submit(self, client: ChainClient, step: Step) -> Submission:
        """Sign a step, note it in the journal and send it, without waiting for it to be mined."""
        self._require_secret_key(client.chain_id)
        try:
            submission = Submission(step, await self._prepare(client, step))
            if self._sends_itself(client):
                await self._send_with_intent(client, submission)
            else:
                await self._send_copy(client, submission)
        except NodeRefused as refusal:
            # Nodes word this refusal differently, so an empty account counts as well.
            names_funds = refusal_of(refusal.reason) is Refusal.INSUFFICIENT_FUNDS
            if not names_funds and await client.balance_of(self.address) > 0:
                raise
            raise InsufficientFunds(
                f"{self.address} cannot pay for gas on chain {client.chain_id}: send it some"
                f" {coin_of(client.chain_id)}",
                value=self.address,
            ) from refusal
        client.journal.open_nonces.pop(self.address, None)
        return submission

    async def wait(self, client: ChainClient, submission: Submission) -> TransactionReceipt:
        """Wait until a submitted step is mined, and return its receipt. Raises if it failed."""
        receipt = await self.receipt_within(client, submission, MINING_SECONDS)
        if receipt is None:
            raise NotMined(
                f"transaction {submission.hashes} is not mined after {MINING_SECONDS} s. It may"
                " still be mined: look it up before you try again",
                value=to_hex(submission.copies[-1].tx_hash),
            )
        if not receipt.succeeded:
            # The state has changed since the estimate. Repeat the call to get the reason.
            block = receipt.block_number
            await client.request("eth_call", [self._call(submission.step), hex(block)], block=block)
            tx_hash = to_hex(receipt.tx_hash)
            raise ChainError(f"transaction {tx_hash} failed on chain", value=tx_hash)
        return receipt

    async def receipt_within(
        self, client: ChainClient, submission: Submission, seconds: float
    ) -> TransactionReceipt | None:
        """Wait for the receipt of any copy of a step; None if there is none after `seconds`."""
        deadline = time.monotonic() + seconds
        while True:
            for copy in reversed(submission.copies):
                patience = min(RESEND_SECONDS, seconds) if copy is submission.copies[-1] else 0
                if receipt := await client.wait_for_receipt(copy.tx_hash, patience):
                    if submission.raw is not None:
                        client.journal.confirm(self.address, copy)
                    return receipt
            if time.monotonic() >= deadline:
                return None
            await self._resend_if_lost(client, submission)

    async def _prepare(self, client: ChainClient, step: Step) -> Transaction:
        """Build a step's unsigned transaction at current fees. Raises NonceUsed."""
        fees = await client.fees()
        next_nonce = await client.nonce_of(self.address, "pending")
        nonce = step.nonce
        if nonce is None:
            nonce = client.journal.open_nonces.get(self.address, next_nonce)
        if nonce < next_nonce:
            raise NonceUsed(self.address)
        estimate = await client.estimate(self._call(step))
        return Transaction(
            chain_id=client.chain_id,
            nonce=nonce,
            to=step.to,
            data=step.data,
            gas_limit=max(gas_limit_of(step.data, estimate), step.gas),
            fees=fees,
            value=step.wei,
        )

    async def _send_copy(self, client: ChainClient, submission: Submission) -> None:
        submission.raw = self._sign_transaction(submission.transaction)
        copy = _entry(client, submission, keccak256(submission.raw))
        is_new = client.journal.add(self.address, copy)
        submission.copies.append(copy)
        try:
            await _send_when_due(client, submission.raw)
        except NodeRefused as refusal:
            # After a lost answer, the repeated request is refused if the transaction is mined.
            if await client.is_known(copy.tx_hash):
                return
            if is_new and refusal_of(refusal.reason) is Refusal.INSUFFICIENT_FUNDS:
                client.journal.remove(self.address, copy)
            if await self._is_displaced(client, submission, refusal):
                raise NonceUsed(self.address) from refusal
            is_used = refusal_of(refusal.reason) is Refusal.NONCE_TOO_LOW
            if not (is_used and await _turns_up(client, copy.tx_hash)):
                raise
        except Unavailable as error:
            if await _turns_up(client, copy.tx_hash):
                return
            raise NotMined(
                f"{error.message}. Transaction {to_hex(copy.tx_hash)} may have been sent: look it"
                " up before you try again",
                value=to_hex(copy.tx_hash),
            ) from error

    async def _is_displaced(
        self, client: ChainClient, submission: Submission, refusal: NodeRefused
    ) -> bool:
        """Whether another transaction has certainly taken the nonce that a new step demands."""
        copy, *later_copies = submission.copies
        if later_copies or submission.step.nonce is None:
            return False
        kind = refusal_of(refusal.reason)
        if kind is not Refusal.NONCE_TOO_LOW:
            return kind is Refusal.REPLACEMENT_UNDERPRICED
        blocks = range(copy.block, (await client.block()).number + 1)
        found = await client.find_transaction(self.address, copy.nonce, blocks)
        return found is not None and found["hash"] != to_hex(copy.tx_hash)

    async def _send_with_intent(self, client: ChainClient, submission: Submission) -> None:
        """Let the account sign and send in one step. An intent stands in for the unknown hash."""
        journal = client.journal
        intent = _entry(client, submission, b"")
        has_code = bool(await client.code_at(self.address))
        is_contract = has_code and await delegate_of(client, self.address) is None
        if is_contract:
            # A contract such as a Safe has nonces of its own. Its nonce 0 on chain always counts
            # as used, so an interrupted intent has an unknown fate.
            intent = intent._replace(nonce=0)
        is_new = journal.add(self.address, intent)
        try:
            tx_hash = self._sign_and_send(submission.transaction, fixes_nonce=not is_contract)
        except KeyRefused, ContractReverted:
            if is_new:
                journal.remove(self.address, intent)
            raise
        except RackstreamError as error:
            if is_contract:
                raise
            tx_hash = await self._find_sent(client, submission.transaction, intent.block, error)
        copy = intent._replace(tx_hash=tx_hash)
        submission.copies.append(copy)
        if not is_contract:
            journal.add(self.address, copy)
        journal.remove(self.address, intent)

    async def _find_sent(
        self, client: ChainClient, transaction: Transaction, block: int, error: RackstreamError
    ) -> bytes:
        """Find the hash of a transaction that was handed over after `block`, but got `error` as its
        answer. Raises that error unless the chain has the same call at the transaction's nonce."""
        for pause in _lag_pauses(client):
            await asyncio.sleep(pause)
            if await client.nonce_of(self.address, "pending") > transaction.nonce:
                await _wait_for_pending(client, self.address, warn=lambda _: None)
                found = await find_by_nonce(client, self.address, transaction.nonce, block)
                if found is not None and transaction.is_call_of(found):
                    return hex_bytes(found["hash"])
        raise error

    async def _resend_if_lost(self, client: ChainClient, submission: Submission) -> None:
        """Resend a step if the node has dropped it, which would block all later steps. The account
        signs again only if fees have risen."""
        with suppress(Unavailable, NodeRefused, KeyRefused):
            if submission.raw is None or await client.is_known(submission.copies[-1].tx_hash):
                return
            offered = submission.transaction.fees
            if (await client.block()).base_fee <= offered.max_fee:
                try:
                    await client.send_raw(submission.raw)
                    return
                except NodeRefused as refusal:
                    if refusal_of(refusal.reason) is not Refusal.UNDERPRICED:
                        raise
            if (fees := await client.fees()) != offered:
                submission.transaction = replace(submission.transaction, fees=fees)
                await self._send_copy(client, submission)

    def _call(self, step: Step) -> dict[str, str]:
        call = {"from": self.address, "data": to_hex(step.data)}
        if step.to is not None:
            call["to"] = step.to
        if step.wei:
            call["value"] = hex(step.wei)
        return call

    def sign(self, typed_data: Mapping[str, Any]) -> Signature:
        """Sign a message in the format of `eth_signTypedData` (EIP-712). Raises KeyRefused."""
        self._require_secret_key(typed_data["domain"]["chainId"])
        return self._sign(typed_data)

    def _require_secret_key(self, chain_id: int) -> None:
        refuse_well_known(self.address, chain_id)

    def _sends_itself(self, client: ChainClient) -> bool:
        """Whether the account needs `_sign_and_send`, because it cannot only sign."""
        return False

    def _sign_and_send(self, transaction: Transaction, *, fixes_nonce: bool) -> bytes:
        """Return the hash. Raises KeyRefused or ContractReverted only if nothing was paid. After
        any other RackstreamError, the transaction is looked up."""
        raise NotImplementedError

    def _sign_transaction(self, transaction: Transaction) -> bytes:
        """Return the signed transaction, encoded for the node."""
        raise KeyRefused(
            f"the key of {self.address} is not available, so that account cannot sign",
            value=self.address,
        )

    def _sign(self, typed_data: Mapping[str, Any]) -> Signature:
        raise KeyRefused(
            f"the key of {self.address} is not available, so that account cannot sign",
            value=self.address,
        )


class KeySigner(AccountSigner):
    """Signs with a private key, which the callback `unlock` returns. The callback runs only when
    the first signature is needed, so that nobody types a passphrase before seeing the plan."""

    def __init__(self, address: Address, unlock: Callable[[], bytes]) -> None:
        super().__init__(address)
        self._unlock = unlock

    @cached_property
    def key(self) -> bytes:
        key = self._unlock()
        owner = signatures.Signer(key).address
        if owner != self.address:
            raise KeyRefused(f"the key belongs to {owner}, not to {self.address}")
        return key

    def _sign_transaction(self, transaction: Transaction) -> bytes:
        return sign_transaction(signatures.Signer(self.key), transaction).raw

    def _sign(self, typed_data: Mapping[str, Any]) -> Signature:
        # eth-account takes half a second to import, and few commands sign a message.
        from eth_account.messages import encode_typed_data

        message = encode_typed_data(full_message=dict(typed_data))
        return signatures.Signer(self.key).sign_message(message)


async def _send_when_due(client: ChainClient, raw: bytes) -> None:
    """Send a signed transaction. Wait while the node's pool lags behind the account's last one."""
    for pause in providers.LAG_PAUSES:
        try:
            await client.send_raw(raw)
            return
        except NodeRefused as refusal:
            if refusal_of(refusal.reason) is not Refusal.TOO_EARLY:
                raise
        await asyncio.sleep(pause)
    await client.send_raw(raw)


async def _turns_up(client: ChainClient, tx_hash: bytes) -> bool:
    """Whether the node shows a transaction whose answer may have been lost."""
    with suppress(Unavailable, NodeRefused):
        for pause in _lag_pauses(client):
            await asyncio.sleep(pause)
            if await client.is_known(tx_hash):
                return True
    return False


def _lag_pauses(client: ChainClient) -> Sequence[float]:
    """The pauses before each look at a transaction. The local chain's single node never lags."""
    return (0, *providers.LAG_PAUSES) if client.is_public else (0,)


def _entry(client: ChainClient, submission: Submission, tx_hash: bytes) -> Entry:
    return Entry(
        nonce=submission.transaction.nonce,
        tx_hash=tx_hash,
        function=function_of(submission.step),
        block=max(client.newest, 0),
    )


async def wait_until_idle(
    client: ChainClient, account: Address, warn: Callable[[str], None]
) -> None:
    """Wait for the account's pending transactions, and look up those in its journal. Raises
    NotMined.

    Without this, a new plan could repeat a payment that an interrupted command has sent.
    """
    await _wait_for_pending(client, account, warn)
    journal = client.journal
    reported = journal.unresolved.get(account)
    await look_up(client, account)
    unresolved = journal.unresolved[account]
    if unresolved and unresolved != reported:
        warn(f"warning: {journal.describe(account, unresolved)}")


def empty_step(nonce: int) -> Step:
    return Step(_NOBODY, b"", f"Use up nonce {nonce} with an empty transaction.", nonce=nonce)


async def use_up_nonces(client: ChainClient, signer: AccountSigner, nonces: range) -> None:
    """Send empty transactions until these nonces are used. A transaction that was signed with one
    of them is then mined, or can never be. Raises NotMined."""
    deadline = time.monotonic() + MINING_SECONDS
    send_at = 0.0
    while (mined := await client.nonce_of(signer.address)) < nonces.stop:
        if time.monotonic() > deadline:
            raise NotMined(
                f"the transactions of {signer.address} are stuck at nonce {mined}: try again later",
                value=mined,
                limit=nonces.stop,
            )
        if time.monotonic() < send_at:
            await asyncio.sleep(_POLL_SECONDS)
            continue
        for nonce in range(mined, nonces.stop):
            # The node refuses a nonce for which it has a transaction.
            with suppress(NodeRefused, NonceUsed):
                await signer.submit(client, empty_step(nonce))
        send_at = time.monotonic() + RESEND_SECONDS


async def _wait_for_pending(
    client: ChainClient, account: Address, warn: Callable[[str], None]
) -> None:
    pending = await client.nonce_of(account, "pending")
    if await client.nonce_of(account) >= pending:
        return
    warn(f"Waiting until the pending transactions of {account} are mined.")
    deadline = time.monotonic() + MINING_SECONDS
    while (mined := await client.nonce_of(account)) < pending:
        if time.monotonic() > deadline:
            raise NotMined(
                f"{account} has {counted(pending - mined, 'pending transaction')}. Wait until the"
                " chain has mined them, or replace them",
                value=mined,
                limit=pending,
            )
        await asyncio.sleep(_POLL_SECONDS)
