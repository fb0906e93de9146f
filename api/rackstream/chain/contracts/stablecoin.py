"""Wraps the deployment's stablecoin contract."""

from collections.abc import Sequence
from itertools import pairwise

from rackstream.chain.contracts.base import ZERO_ADDRESS, At, Contract
from rackstream.chain.views import Log
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.signing.eip712 import address_word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, Digest

# The overload with the signature as bytes; the other one takes r, s and v.
_TRANSFER_WITH_AUTHORIZATION = (
    "transferWithAuthorization(address,address,uint256,uint256,uint256,bytes32,bytes)"
)

_UNKNOWN_SELECTOR = keccak256(b"rackstreamHasNoSuchFunction()")[:4]


class Stablecoin(Contract):
    """The ERC-20 and EIP-3009 functions of the deployment's stablecoin."""

    ABI = "Stablecoin"

    async def symbol(self, *, block: At = "latest") -> str:
        return str(await self.read("symbol", block=block))

    async def balance_of(self, owner: Address, *, block: At = "latest") -> int:
        return int(await self.read("balanceOf", owner, block=block))

    async def allowance(self, owner: Address, spender: Address, *, block: At = "latest") -> int:
        return int(await self.read("allowance", owner, spender, block=block))

    async def name(self, *, block: At = "latest") -> str:
        return str(await self.read("name", block=block))

    async def version(self, *, block: At = "latest") -> str:
        return str(await self.read("version", block=block))

    async def is_paused(self, *, block: At = "latest") -> bool:
        """Whether the stablecoin's issuer has paused all transfers.

        Raises ContractReverted or UndecodableAnswer if the stablecoin does not have this function.
        """
        return bool(await self.read("paused", block=block))

    async def is_known_paused(self) -> bool:
        """Like `is_paused`, but False for a stablecoin that cannot be paused."""
        try:
            return await self.is_paused()
        except ContractReverted, UndecodableAnswer:
            return False

    async def is_blacklisted(self, account: Address, *, block: At = "latest") -> bool:
        """Whether the stablecoin's issuer has blocked an account. Raises the errors of
        `is_paused`."""
        return bool(await self.read("isBlacklisted", account, block=block))

    async def is_used(self, payer: Address, nonce: bytes, *, block: At = "latest") -> bool:
        """Whether an EIP-3009 authorisation was used or cancelled."""
        return bool(await self.read("authorizationState", payer, nonce, block=block))

    async def takes_authorizations(self) -> bool:
        """Whether the token has EIP-3009's `transferWithAuthorization` with the signature as bytes.
        USDC has it since version 2.2.

        The token's code cannot show this if it is a proxy, and a fallback function may accept any
        call. So this simulates two calls with an expired authorisation: one to this function, and
        one to a function that cannot exist. The responses differ only if the token has the
        function.
        """
        nobody = Authorization(
            payer=ZERO_ADDRESS,
            to=ZERO_ADDRESS,
            value=0,
            valid_after=0,
            valid_before=0,
            nonce=Digest(bytes(32)),
        )
        calldata = self.encode_transfer_with_authorization(ExactPayment(nobody, bytes(65)))
        responses = []
        for selector in (calldata[:4], _UNKNOWN_SELECTOR):
            try:
                await self.client.call(self.address, selector + calldata[4:])
                responses.append("accepted")
            except ContractReverted as error:
                # Some proxies name the missing function.
                responses.append(error.message.replace(selector.hex(), ""))
        to_real_function, to_unknown_function = responses
        return to_real_function != to_unknown_function

    def encode_transfer_with_authorization(self, payment: ExactPayment) -> bytes:
        authorization = payment.authorization
        return self.encode(
            _TRANSFER_WITH_AUTHORIZATION,
            authorization.payer,
            authorization.to,
            authorization.value,
            authorization.valid_after,
            authorization.valid_before,
            authorization.nonce,
            payment.signature,
        )

    async def used_in(
        self, payer: Address, nonce: bytes, *, from_block: int, to_block: int
    ) -> Log | None:
        """Find an authorisation's AuthorizationUsed event in these blocks, inclusive. Returns None
        if there is none, as when the authorisation was cancelled or used earlier."""
        found = self.client.past_logs(
            addresses=[self.address],
            topics=[self.abi.events["AuthorizationUsed"].topic, address_word(payer), nonce],
            from_block=from_block,
            to_block=to_block,
            is_newest_first=True,
        )
        return await anext(found, None)

    def has_moved(self, logs: Sequence[Log], authorization: Authorization) -> bool:
        """Whether a successful transaction with these events executed the authorised transfer.

        The event AuthorizationUsed must be followed directly by the matching Transfer, which is how
        the stablecoin emits them. Otherwise one transfer could be counted for several
        authorisations.
        """
        payer = authorization.payer
        used = "AuthorizationUsed", {"authorizer": payer, "nonce": bytes(authorization.nonce)}
        moved = "Transfer", {"from": payer, "to": authorization.to, "value": authorization.value}
        events = [(event.name, event.fields) for event in self.decode_logs(logs)]
        return (used, moved) in pairwise(events)
