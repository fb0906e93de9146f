"""Reads the credentials in a request's headers: an API key, or a token for reading receipts."""

from collections.abc import Mapping
from typing import Final

from rackstream.chain.contract_accounts import ContractAccounts
from rackstream.domain.errors import BadApiKey, Malformed
from rackstream.domain.payments import api_key, receipts_token
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.receipts_token import ReceiptsToken
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.wrapped_signature import unwrapped
from rackstream.domain.types import Address

_BEARER: Final = "bearer "


def api_key_of(headers: Mapping[str, str]) -> ApiKey | None:
    """Return the request's API key; None unless it has the prefix of a Rackstream key."""
    given = credential(headers)
    return ApiKey.parse(given) if given.startswith(api_key.PREFIX) else None


async def receipts_reader(
    headers: Mapping[str, str],
    contract_accounts: ContractAccounts,
    domain: Eip712Domain,
    gateway: Address,
    now: int,
) -> tuple[Address, Address | None]:
    """Authenticate a request to list receipts. Return the payer, and the key whose receipts the
    caller may list. A key of None means that the caller may list all of the payer's receipts.

    An expired API key can still read its own receipts, so the key is not checked on chain. Raises
    BadApiKey, or Unavailable if a contract account's signature cannot be checked.
    """
    given = credential(headers)
    if given.startswith(receipts_token.PREFIX):
        token = ReceiptsToken.parse(given)
        token.require_current(now)
        try:
            token.require_signed(domain, gateway)
        except BadApiKey:
            if token.key != token.payer:
                raise
            # The payer may be a contract account, which verifies signatures itself.
            digest = token.digest(domain, gateway)
            if not await contract_accounts.has_signed(token.payer, digest, _own_signature(token)):
                raise
        if token.key == token.payer:
            return token.payer, None
        return token.payer, token.key
    key = api_key_of(headers)
    if key is None:
        raise BadApiKey(
            f"this request needs an API key ({api_key.PREFIX}…) or a signed token"
            f" ({receipts_token.PREFIX}…) in the header Authorization: Bearer"
        )
    if key.signer.address == key.payer:
        return key.payer, None
    return key.payer, key.signer.address


def _own_signature(token: ReceiptsToken) -> bytes:
    """Extract a smart wallet's signature from its ERC-6492 wrapper."""
    try:
        return unwrapped(token.signature)
    except Malformed as error:
        raise BadApiKey(error.message) from error


def credential(headers: Mapping[str, str]) -> str:
    """Return the key or token in `x-api-key` or `Authorization`, or "" if there is none.
    Anthropic's clients can send both headers, so prefer a value with a Rackstream prefix."""
    authorization = headers.get("authorization", "")
    bearer = ""
    if authorization[: len(_BEARER)].lower() == _BEARER:
        bearer = authorization[len(_BEARER) :].strip()
    key = headers.get("x-api-key", "")
    for text in (key, bearer):
        if text.startswith((api_key.PREFIX, receipts_token.PREFIX)):
            return text
    return key or bearer
