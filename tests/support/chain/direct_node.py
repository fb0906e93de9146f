"""Sends ape's calls and transactions to a local node with one request each.

Ape requests nonce, balance and receipt for every transaction, signs it, and verifies its own
signature. Anvil has the test accounts' keys and returns the receipt immediately.
"""

import asyncio
import atexit
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from functools import cached_property
from typing import Any, Final
from unittest.mock import patch

import requests
from ape import chain
from ape.api import AccountAPI, BlockAPI, ReceiptAPI, TransactionAPI
from ape.api.accounts import ImpersonatedAccount
from ape.contracts import ContractInstance
from ape.contracts.base import ContractCall
from ape.exceptions import BlockNotFoundError, CustomError, ProviderError
from ape_ethereum import Ethereum
from ape_ethereum.transactions import Receipt
from ape_foundry.provider import FoundryProvider
from ape_foundry.trace import AnvilTransactionTrace
from eth_utils import to_checksum_address
from hexbytes import HexBytes
from web3 import HTTPProvider
from web3._utils.error_formatters_utils import raise_contract_logic_error_on_revert

from rackstream.chain.node import Node
from tests.support.chain.rpc_connection import RpcConnection

ZERO_ADDRESS: Final = "0x" + "00" * 20


def ask_directly() -> None:
    """Patch ape's accounts and contracts to send and call this way."""
    HTTPProvider.make_request = _request
    FoundryProvider.make_request = _ask
    FoundryProvider.get_block = _block
    FoundryProvider.get_nonce = _nonce
    AnvilTransactionTrace.get_addresses_used = _addresses_used
    AccountAPI.call = _send
    ImpersonatedAccount.call = _send
    ContractCall.__call__ = _call_or(ContractCall.__call__)
    ContractInstance._errors_ = _named(cached_property(_errors_of), "_errors_")
    ContractInstance.__getattr__ = _kept(ContractInstance.__getattr__)
    # None of ours is a proxy in ape's sense; it would look through the bytecode of each.
    Ethereum.get_proxy_info = lambda *_: None


def _request(node: HTTPProvider, method: str, parameters: Any) -> Any:
    """The node's complete response, without the overhead of web3 and requests."""
    try:
        return _response(node.endpoint_uri, method, parameters or ())
    except OSError as error:
        raise requests.ConnectionError(str(error)) from error


@contextmanager
def clients_asking_directly() -> Iterator[None]:
    """Inside, the product's chain clients also reach ape's node without aiohttp.

    This is for tests of features. The tests in `unit/chain` cover the transport.
    """
    url, post = chain.provider.http_uri, Node._post

    async def post_directly(node: Node, method: str, parameters: Iterable[Any]) -> Any:
        if node.url != url:
            return await post(node, method, parameters)
        node.requests[method] += 1
        # Other tasks run during a request.
        await asyncio.sleep(0)
        return _response(url, method, parameters)

    with patch.object(Node, "_post", post_directly):
        yield


def _response(url: str, method: str, parameters: Iterable[Any]) -> Any:
    idle = _idle_connections[url]
    connection = _connection(url, idle)
    try:
        response = connection.ask(method, parameters)
    except BaseException:
        connection.close()
        raise
    idle.append(connection)
    return response


_idle_connections: dict[str, list[RpcConnection]] = defaultdict(list)


@atexit.register
def _close_connections() -> None:
    for idle in _idle_connections.values():
        while idle:
            idle.pop().close()


def _connection(url: str, idle: list[RpcConnection]) -> RpcConnection:
    """An idle connection or a new one. Several threads may ask at once."""
    while True:
        try:
            connection = idle.pop()
        except IndexError:
            return RpcConnection(url)
        if not connection.is_dropped():
            return connection
        connection.close()


def _ask(provider: FoundryProvider, method: str, parameters: Iterable[Any] | None = None) -> Any:
    """The result of a request. Raises ProviderError if the node returns an error."""
    answer = provider.web3.provider.make_request(method, parameters)
    if "error" in answer:
        raise ProviderError(answer["error"]["message"])
    return answer["result"]


def _block(provider: FoundryProvider, block_id: int | str) -> BlockAPI:
    wanted = hex(block_id) if isinstance(block_id, int) else block_id
    data = provider.make_request("eth_getBlockByNumber", [wanted, False])
    if data is None:
        raise BlockNotFoundError(block_id)
    return provider.network.ecosystem.decode_block(data)


def _nonce(provider: FoundryProvider, address: str, block_id: str | None = None) -> int:
    return int(
        provider.make_request("eth_getTransactionCount", [address, block_id or "latest"]), 16
    )


def _send(sender: AccountAPI, txn: TransactionAPI, /, **_options: Any) -> ReceiptAPI:
    """The receipt of a mined transaction. Raises ape's exception if it reverted."""
    provider = sender.provider
    txn.sender = txn.sender or sender.address
    txn = provider.prepare_transaction(txn)
    request = {
        "from": txn.sender,
        "data": HexBytes(txn.data).to_0x_hex(),
        "value": hex(txn.value),
        "gas": hex(txn.gas_limit),
        "maxFeePerGas": hex(txn.max_fee),
        "maxPriorityFeePerGas": hex(txn.max_priority_fee),
    }
    if txn.receiver not in (None, ZERO_ADDRESS):
        request["to"] = txn.receiver
    try:
        answer = provider.make_request("eth_sendTransactionSync", [request])
    except ProviderError as error:
        if "No Signer" not in str(error):
            raise
        # An account that the node was not started with.
        provider.make_request("anvil_impersonateAccount", [txn.sender])
        answer = provider.make_request("eth_sendTransactionSync", [request])
    receipt = _receipt(txn, answer)
    if receipt.failed:
        _explain(provider, request, receipt)
    elif receipt.contract_address:
        # Deployment records look it up.
        provider.chain_manager.history._hash_to_receipt_map[receipt.txn_hash] = receipt
    return receipt


def _receipt(txn: TransactionAPI, answer: dict[str, Any]) -> Receipt:
    created = answer["contractAddress"]
    return Receipt(
        block_number=int(answer["blockNumber"], 16),
        contract_address=created and to_checksum_address(created),
        gas_limit=txn.gas_limit,
        gas_price=int(answer["effectiveGasPrice"], 16),
        gas_used=int(answer["gasUsed"], 16),
        logs=[_log(log) for log in answer["logs"]],
        status=int(answer["status"], 16),
        txn_hash=answer["transactionHash"],
        transaction=txn,
    )


def _log(log: dict[str, Any]) -> dict[str, Any]:
    """A log with the types that web3 returns."""
    return {
        **log,
        "address": to_checksum_address(log["address"]),
        "topics": [HexBytes(topic) for topic in log["topics"]],
        "data": HexBytes(log["data"]),
        **{name: int(log[name], 16) for name in ("blockNumber", "logIndex", "transactionIndex")},
        **{name: HexBytes(log[name]) for name in ("blockHash", "transactionHash")},
    }


def _explain(provider: FoundryProvider, request: dict[str, str], receipt: Receipt) -> None:
    """Raise the reason of a revert, from a call with the same data."""
    txn = receipt.transaction
    try:
        raise_contract_logic_error_on_revert(
            provider.web3.provider.make_request("eth_call", [request, "latest"])
        )
    except Exception as error:
        receipt.error = provider.get_virtual_machine_error(
            error,
            txn=receipt,
            trace=provider.get_transaction_trace(receipt.txn_hash),
            source_traceback=lambda: None,
        )
        if txn.raise_on_revert:
            raise receipt.error from error
    else:
        receipt.raise_for_status()


def _addresses_used(trace: AnvilTransactionTrace, reverse: bool = False) -> Iterator[str]:
    """The contracts that a transaction called, found without a complete trace."""
    calls = trace.provider.make_request("trace_transaction", [trace.transaction_hash])
    for call in reversed(calls) if reverse else calls:
        if "to" in call["action"]:
            yield to_checksum_address(call["action"]["to"])


def _call_or(otherwise: Any) -> Any:
    """Call a view function; with unusual options, use `otherwise`."""

    def call(self: ContractCall, *arguments: Any, **options: Any) -> Any:
        if options.keys() - {"sender"}:
            return otherwise(self, *arguments, **options)
        ecosystem = self.provider.network.ecosystem
        data = ecosystem.get_method_selector(self.abi) + ecosystem.encode_calldata(
            self.abi, *arguments
        )
        request = {"to": self.address, "data": HexBytes(data).to_0x_hex()}
        if "sender" in options:
            request["from"] = str(options["sender"])
        answer = self.provider.web3.provider.make_request("eth_call", [request, "latest"])
        if "error" not in answer:
            return self._decode_returndata(HexBytes(answer["result"]))
        # Ape would read the node's message, in which a custom error's arguments are garbled.
        try:
            raise_contract_logic_error_on_revert(answer)
        except Exception as error:
            raise self.provider.get_virtual_machine_error(error) from error
        raise ProviderError(answer["error"]["message"])

    return call


_error_types: dict[tuple[str, str], type[CustomError]] = {}


def _errors_of(contract: ContractInstance) -> dict[str, list[type[CustomError]]]:
    """Ape's errors of a contract, cached by address, because ape compares all of them."""
    found: dict[str, list[type[CustomError]]] = {}
    for abi in contract.contract_type.errors:
        key = contract.address, abi.selector
        if key not in _error_types:
            _error_types[key] = contract._create_custom_error_type(
                abi, contract_address=contract.address
            )
        found.setdefault(abi.name, []).append(_error_types[key])
    return found


def _kept(look_up: Any) -> Any:
    """A contract's functions, events and errors, looked up once."""

    def get(self: ContractInstance, name: str) -> Any:
        found = look_up(self, name)
        self.__dict__[name] = found
        return found

    return get


def _named(descriptor: cached_property[Any], name: str) -> cached_property[Any]:
    descriptor.__set_name__(ContractInstance, name)
    return descriptor
