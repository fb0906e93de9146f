"""A local chain that is fast enough for years of hourly reports.

Anvil normally hashes its whole state for every block, which gets slower with every report. It skips
that on a forked chain. So this module starts an empty Anvil, and runs the scenario on a fork of it.
Transactions are sent in groups, and each group is mined as one block with a given timestamp.
"""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from rackstream.chain.abi import decode_revert
from rackstream.chain.contracts import Contract
from rackstream.domain.errors import ContractReverted
from rackstream.domain.types import Address
from rackstream.kit.processes import Program, free_ports, service_environment
from rackstream.simulate.localnet.anvil import (
    HOST,
    MNEMONIC,
    Anvil,
    RpcCall,
    RpcRefused,
    is_answering,
    rpc,
    rpc_batch,
)

_GAS_PRICE: Final = 10**9
_GAS_LIMIT: Final = 25_000_000
_TIMEOUT_SECONDS: Final = 120


@dataclass(frozen=True)
class PlannedCall:
    """A transaction to send. If `to` is None, it creates a contract."""

    sender: Address
    to: str | None
    data: bytes
    does: str
    """The call's name in error messages, such as "Waterfall.distribute"."""


def call(sender: Address, contract: Contract, function: str, *arguments: object) -> PlannedCall:
    data = contract.encode(function, *arguments)
    return PlannedCall(sender, contract.address, data, f"{contract.abi.name}.{function}")


class QuietChain:
    """A chain that mines a block only on request, and raises an error if a transaction fails."""

    def __init__(self, port: int) -> None:
        self.url = f"http://{HOST}:{port}"
        self._port = port
        self._nonces: dict[Address, int] = {}

    def take_over(self) -> None:
        """Turn off automatic mining."""
        rpc(self._port, "evm_setAutomine", False)

    def at(self, second: int, calls: Sequence[PlannedCall]) -> None:
        """Mine one block with these transactions, in order. Raises ContractReverted."""
        requests: list[RpcCall] = [("evm_setNextBlockTimestamp", [second])]
        for call in calls:
            nonce = self._nonces.get(call.sender)
            if nonce is None:
                nonce = int(rpc(self._port, "eth_getTransactionCount", call.sender, "latest"), 16)
            self._nonces[call.sender] = nonce + 1
            transaction = {
                "from": call.sender,
                "data": "0x" + call.data.hex(),
                "gas": hex(_GAS_LIMIT),
                "gasPrice": hex(_GAS_PRICE),
                "nonce": hex(nonce),
            }
            requests.append(
                ("eth_sendTransaction", [transaction | ({"to": call.to} if call.to else {})])
            )
        requests.append(("evm_mine", []))
        hashes = rpc_batch(self._port, requests, _TIMEOUT_SECONDS)[1:-1]
        receipts = rpc_batch(self._port, [("eth_getTransactionReceipt", [each]) for each in hashes])
        for call, receipt in zip(calls, receipts, strict=True):
            if receipt is None or receipt["status"] != "0x1":
                raise self.refusal_of(call)

    def refusal_of(self, failed: PlannedCall) -> ContractReverted:
        """Simulate a call at the newest block, and return the error with which it reverts. If it
        does not revert, the error is named "Unknown"."""
        request = {"from": failed.sender, "data": "0x" + failed.data.hex()}
        if failed.to is not None:
            request["to"] = failed.to
        try:
            rpc(self._port, "eth_call", request, "latest")
        except RpcRefused as refusal:
            if isinstance(refusal.data, str):
                decoded = decode_revert(bytes.fromhex(refusal.data[2:]))
                return ContractReverted(decoded.name, {"call": failed.does, **decoded.arguments})
        return ContractReverted("Unknown", {"call": failed.does})

    def read(self, *asked: tuple[Contract, str, Sequence[object]]) -> list[Any]:
        """Call these view functions in one request."""
        requests: list[RpcCall] = []
        for contract, function, arguments in asked:
            data = contract.encode(function, *arguments)
            request = {"to": contract.address, "data": "0x" + data.hex()}
            requests.append(("eth_call", [request, "latest"]))
        values = []
        for (contract, function, _), answer in zip(
            asked, rpc_batch(self._port, requests), strict=True
        ):
            decoded = contract.abi.functions[function].decode(bytes.fromhex(answer[2:]))
            values.append(decoded[0] if len(decoded) == 1 else decoded)
        return values


@contextmanager
def quiet_chain(folder: Path, genesis_time: int) -> Iterator[QuietChain]:
    """Run two Anvil nodes, an empty one and its fork, in a `with` block. Logs go to `folder`."""
    empty_port, port = free_ports(2)
    empty = Anvil(
        empty_port, folder / "anvil.json", folder / "empty.log", genesis_time=genesis_time
    )
    command = [
        "anvil",
        "--silent",
        "--host",
        HOST,
        "--port",
        str(port),
        "--fork-url",
        empty.url,
        "--no-storage-caching",
        "--prune-history",
        "--order",
        "fifo",
        "--accounts",
        "40",
        "--mnemonic",
        MNEMONIC,
        "--hardfork",
        "cancun",
        "--gas-limit",
        str(20 * _GAS_LIMIT),
        "--block-base-fee-per-gas",
        "0",
    ]
    answers = partial(is_answering, port)
    used = Program("anvil", command, service_environment(), folder / "anvil.log", answers)
    with ExitStack() as started:
        empty.start()
        started.callback(empty.stop)
        used.start()
        started.callback(used.stop)
        yield QuietChain(port)
