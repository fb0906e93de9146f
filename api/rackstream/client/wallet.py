"""A payer's account on chain: balance for inference, session keys and withdrawals.

Each transaction is awaited until it is mined. Amounts are in 10⁻⁶ dollars, times in Unix seconds.
"""

import secrets
from dataclasses import replace
from typing import Final

from rackstream.chain.client import ChainClient
from rackstream.chain.contract_accounts import with_delegation
from rackstream.chain.contracts import InferencePayments, Stablecoin
from rackstream.chain.plan import Step
from rackstream.chain.platform import InsufficientFunds
from rackstream.chain.signer import AccountSigner, NotMined
from rackstream.chain.transactions import Transaction, sign_transaction
from rackstream.chain.views import PayerAccount, TransactionReceipt
from rackstream.client.voucher_channel import Terms
from rackstream.domain.errors import ChainTimeout, ContractReverted
from rackstream.domain.payments.deposits import DepositAuthorization
from rackstream.domain.payments.vouchers import SessionAuthorization
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, Signature

MINED_SECONDS: Final = 180.0


class _PayerSigner(AccountSigner):
    """Signs with a payer's key, and only for the chain of the payer's terms."""

    def __init__(self, key: Signer, chain_id: int) -> None:
        super().__init__(key.address)
        self._key = key
        self._chain_id = chain_id

    def _require_secret_key(self, chain_id: int) -> None:
        """Programs may use a test key on any chain. `rackstream client` refuses one itself."""

    def _sign_transaction(self, transaction: Transaction) -> bytes:
        return sign_transaction(self._key, replace(transaction, chain_id=self._chain_id)).raw


class Wallet:
    """Manages a payer's deposits, session keys and withdrawals on chain. The payer's account pays
    the gas. Do not use it concurrently."""

    def __init__(self, client: ChainClient, signer: Signer, terms: Terms) -> None:
        self.address = signer.address
        self._client = client
        self._signer = signer
        self.sender = _PayerSigner(signer, terms.chain_id)
        self._terms = terms
        self._payments = InferencePayments(client, terms.payments)
        self._stablecoin = Stablecoin(client, terms.stablecoin)

    async def account(self) -> PayerAccount:
        """Return the payer's inference balance and pending withdrawal."""
        return await self._payments.account(self.address)

    async def dollars(self) -> int:
        """Return the wallet's own stablecoin balance, in 10⁻⁶ dollars."""
        return await self._stablecoin.balance_of(self.address)

    async def now(self) -> int:
        """Return the newest block's time. Compute deadlines and expiry times from this value."""
        return (await self._client.block()).time

    # -- deposits ---------------------------------------------------------------------------------

    async def deposit(
        self, amount_usd6: int, payer: Address | None = None, *, nonce: int | None = None
    ) -> TransactionReceipt:
        """Deposit stablecoin into the inference balance of this account, or of `payer`.

        Approves the transfer first if needed. A repeated call deposits again. Raises
        ContractReverted, or the node's errors. With the account's next `nonce`, it raises OutOfDate
        if the account has sent something else since.
        """
        payer = parse_address(payer or self.address, "payer")
        payments = self._terms.payments
        calls = [(payments, self._payments.encode("depositFor", payer, amount_usd6))]
        if await self._stablecoin.allowance(self.address, payments) < amount_usd6:
            approval = self._stablecoin.encode("approve", payments, amount_usd6)
            calls.insert(0, (self._terms.stablecoin, approval))
        for index, (to, data) in enumerate(calls):
            receipt = await self._send(to, data, None if nonce is None else nonce + index)
        return receipt

    def sign_deposit(
        self, amount_usd6: int, *, valid_before: int, token: Eip712Domain
    ) -> tuple[DepositAuthorization, Signature]:
        """Sign a deposit to the account's own balance. Anybody can submit it until `valid_before`,
        and the submitter pays the gas. `token` is the stablecoin's signing domain."""
        authorization = DepositAuthorization(
            owner=self.address,
            payer=self.address,
            amount_usd6=amount_usd6,
            valid_after=0,
            valid_before=valid_before,
            salt=secrets.token_bytes(32),
        )
        message = authorization.message(token, self._terms.payments)
        return authorization, self._signer.sign(message.digest)

    async def bring_deposit(
        self, authorization: DepositAuthorization, signature: Signature
    ) -> TransactionReceipt:
        """Submit somebody's signed deposit. Raises ContractReverted, or the node's errors."""
        try:
            return await self._act(
                "depositWithAuthorization",
                authorization.owner,
                authorization.payer,
                authorization.amount_usd6,
                authorization.valid_after,
                authorization.valid_before,
                authorization.salt,
                signature,
            )
        except ContractReverted as refusal:
            raise await with_delegation(self._client, authorization.owner, refusal) from None

    # -- session keys -----------------------------------------------------------------------------

    async def authorise(self, key: Address, limit_usd6: int, expires_at: int) -> TransactionReceipt:
        """Authorise a session key until `expires_at`. `limit_usd6` caps the key's total spending,
        including what it has already spent."""
        key = parse_address(key, "key")
        return await self._act("authorise", key, self._terms.gateway, limit_usd6, expires_at)

    async def sign_session(
        self, key: Address, limit_usd6: int, expires_at: int, *, deadline: int
    ) -> tuple[SessionAuthorization, Signature]:
        """Sign a session key's authorisation. Anybody can submit it until `deadline`, and the
        submitter pays the gas."""
        authorization = SessionAuthorization(
            payer=self.address,
            key=parse_address(key, "key"),
            gateway=self._terms.gateway,
            limit_usd6=limit_usd6,
            expires_at=expires_at,
            nonce=(await self.account()).nonce,
            deadline=deadline,
        )
        message = authorization.message(self._terms.domain)
        return authorization, self._signer.sign(message.digest)

    async def bring_session(
        self, authorization: SessionAuthorization, signature: Signature
    ) -> TransactionReceipt:
        """Submit somebody's signed authorisation of a session key."""
        values = (
            authorization.payer,
            authorization.key,
            authorization.gateway,
            authorization.limit_usd6,
            authorization.expires_at,
            authorization.nonce,
            authorization.deadline,
        )
        return await self._act("authoriseWithSignature", values, signature)

    async def revoke(self, key: Address) -> TransactionReceipt:
        """Revoke a session key now. The gateway can still collect locked funds until the lock
        ends."""
        return await self._act("revoke", parse_address(key, "key"), self._terms.gateway)

    # -- withdrawals ------------------------------------------------------------------------------

    async def request_withdrawal(self, amount_usd6: int) -> TransactionReceipt:
        """Request a withdrawal, which can be made a day later. An amount of 0 cancels a request."""
        return await self._act("requestWithdrawal", amount_usd6)

    async def withdraw(self) -> TransactionReceipt:
        """Execute the requested withdrawal. Raises ContractReverted if it is not due yet."""
        return await self._act("withdraw")

    # -- transactions -----------------------------------------------------------------------------

    async def _act(self, function: str, *arguments: object) -> TransactionReceipt:
        return await self._send(self._terms.payments, self._payments.encode(function, *arguments))

    async def _send(self, to: Address, data: bytes, nonce: int | None = None) -> TransactionReceipt:
        """Send one transaction and wait for it. Programs rely on the errors' types."""
        try:
            submission = await self.sender.submit(self._client, Step(to, data, "", nonce=nonce))
        except (InsufficientFunds, NotMined) as error:
            # Both wrap an error of the node.
            raise error.__cause__ or error from None
        receipt = await self.sender.receipt_within(self._client, submission, MINED_SECONDS)
        if receipt is None:
            # It may still be mined. With its hash, the payer can check before paying again.
            timeout = ChainTimeout(f"transaction {submission.hashes}", MINED_SECONDS)
            timeout.reword(
                f"transaction {submission.hashes} is not mined after {MINED_SECONDS} s. It may"
                f" still be mined: look it up before you try again"
            )
            raise timeout
        if not receipt.succeeded:
            raise ContractReverted(
                "Unknown",
                {"transaction": "0x" + receipt.tx_hash.hex()},
                "the transaction was mined, but failed",
            )
        return receipt
