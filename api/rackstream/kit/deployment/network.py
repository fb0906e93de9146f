"""Adapts ape's network, accounts and errors to Rackstream's own types."""

from collections.abc import Mapping
from typing import Any

import click
import httpx
import requests
from ape import accounts, chain, networks
from ape.api import AccountAPI, ImpersonatedAccount
from ape.cli import AccountAliasPromptChoice
from ape.exceptions import ApeException, ContractLogicError, SignatureError
from ape_test.accounts import TestAccount
from eth_account.messages import encode_typed_data

from rackstream.chain.abi import decode_revert
from rackstream.chain.client import ChainClient
from rackstream.chain.networks import require_http
from rackstream.chain.signer import AccountSigner, KeySigner
from rackstream.chain.transactions import Transaction
from rackstream.domain.errors import (
    ConfigurationError,
    ContractReverted,
    KeyRefused,
    RackstreamError,
    WrongChain,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address, Signature


def connected_chain_id() -> int:
    """Ask ape's node for its chain id. Raises WrongChain if it is not the configured id.

    On a local network, ape trusts the configured id. That is not enough here: some of our checks
    are relaxed on local chains, so a public chain must never pass for a local one.
    """
    actual = int(chain.provider.make_request("eth_chainId", []), 16)
    configured = int(chain.chain_id)
    if actual != configured:
        raise WrongChain(actual, configured)
    return actual


def node_url() -> str:
    """Return the URL of ape's node. Raises ConfigurationError if it is a WebSocket URL. With such a
    URL, ape would send its HTTP requests to a public node instead of the configured one."""
    provider = chain.provider
    if provider.name == "test":
        raise ConfigurationError(
            "ape's default chain is in memory, and Rackstream needs a node: install ape-foundry,"
            " and add --network ethereum:local:foundry"
        )
    return require_http(str(getattr(provider, "_configured_rpc", None) or provider.http_uri))


def find_account(alias: str) -> AccountAPI | None:
    """Look up an ape account by alias, including hardware wallets; None if there is none."""
    try:
        if alias.isnumeric():
            return _numbered_account(alias)
        return AccountAliasPromptChoice().convert(alias, None, None)
    except click.BadParameter, ApeException, IndexError:
        return None


def _numbered_account(number: str) -> AccountAPI | None:
    """Look up an alias of digits, or else a position among the sorted aliases, as in ape's prompts.
    Ape's own lookup by position can loop forever."""
    aliases = sorted(accounts.aliases)
    if number in aliases:
        return accounts.load(number)
    for position, alias in enumerate(aliases or ["TEST::0"]):
        if number == str(position).zfill(len(number)):
            return find_account(alias)
    return None


def signer_of(account: AccountAPI) -> AccountSigner:
    if isinstance(account, TestAccount):
        key = bytes.fromhex(str(account.private_key).removeprefix("0x"))
        return KeySigner(Address(account.address), lambda: key)
    return _ApeSigner(account)


def _revert_in(error: ContractLogicError) -> ContractReverted:
    inputs = getattr(error, "inputs", None)
    if inputs is not None:
        shown = {name: to_hex(v) if isinstance(v, bytes) else v for name, v in inputs.items()}
        return ContractReverted(type(error).__name__, shown)
    if str(error).startswith("0x"):
        # ape decodes only errors of the called contract, not those of contracts that it called.
        return decode_revert(bytes.fromhex(str(error)[2:]))
    return ContractReverted("Error", {"reason": str(error)})


def own_error(error: BaseException) -> RackstreamError | None:
    """Convert an expected error of ape or its HTTP clients; None for any other error."""
    if isinstance(error, ContractLogicError):
        return _revert_in(error)
    if isinstance(error, ApeException):
        return RackstreamError(str(error))
    if isinstance(error, requests.RequestException | httpx.HTTPError):
        # Without a host, ape raised the error itself, with a readable message.
        host = _host_asked(error)
        return RackstreamError(
            f"{host} does not answer: {reason_of(error)}" if host else str(error)
        )
    return None


def _host_asked(error: requests.RequestException | httpx.HTTPError) -> str | None:
    try:
        request = error.request
    except RuntimeError:
        # httpx sets the request only on errors that its client raised.
        return None
    return None if request is None else host_of(str(request.url))


class _ApeSigner(AccountSigner):
    """Signs with an ape account: a keystore, or a plugin such as a hardware wallet."""

    def __init__(self, account: AccountAPI) -> None:
        super().__init__(Address(account.address))
        self._account = account

    def _sends_itself(self, client: ChainClient) -> bool:
        """Whether the plugin does more than sign, as a Safe's does, and ape is at the same node."""
        kind = type(self._account)
        only_signs = (
            kind is not ImpersonatedAccount
            and kind.call is AccountAPI.call
            and kind.prepare_transaction is AccountAPI.prepare_transaction
        )
        if only_signs or networks.active_provider is None:
            return False
        return node_url() == client.nodes[0].url

    def _sign_and_send(self, transaction: Transaction, *, fixes_nonce: bool) -> bytes:
        call = networks.ecosystem.create_transaction(
            nonce=transaction.nonce if fixes_nonce else None, **self._fields(transaction)
        )
        try:
            return bytes.fromhex(self._account.call(call).txn_hash.removeprefix("0x"))
        except ContractLogicError as error:
            raise _revert_in(error) from error
        except SignatureError as error:
            raise KeyRefused(f"{self.address} did not sign the transaction: {error}") from error
        except Exception as error:
            if (failure := own_error(error)) is None:
                raise
            raise failure from error

    def _sign_transaction(self, transaction: Transaction) -> bytes:
        unsigned = networks.ethereum.create_transaction(
            type=2,
            chain_id=transaction.chain_id,
            nonce=transaction.nonce,
            max_fee=transaction.fees.max_fee,
            max_priority_fee=transaction.fees.max_priority_fee,
            **self._fields(transaction),
        )
        signed = self._account.sign_transaction(unsigned)
        if signed is None:
            raise KeyRefused(f"{self.address} did not sign the transaction")
        return bytes(signed.serialize_transaction())

    def _fields(self, transaction: Transaction) -> dict[str, Any]:
        return {
            "sender": self.address,
            "receiver": transaction.to,
            "data": transaction.data,
            "value": transaction.value,
            "gas_limit": transaction.gas_limit,
        }

    def _sign(self, typed_data: Mapping[str, Any]) -> Signature:
        signature = self._account.sign_message(encode_typed_data(full_message=dict(typed_data)))
        if signature is None:
            raise KeyRefused(f"{self.address} did not sign the {typed_data['primaryType']} message")
        parts = signature.r.rjust(32, b"\0"), signature.s.rjust(32, b"\0"), bytes([signature.v])
        return Signature(b"".join(parts))
