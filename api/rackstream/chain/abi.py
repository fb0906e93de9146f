"""Encodes contract calls, and decodes results, events and errors.

The ABIs are those of the newest contract release (`rackstream.chain.contract_releases`), so
services need no compiler. A revert can contain the error of any contract involved in the call.
Errors are therefore looked up in all ABIs together; equal selectors mean equal signatures.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any, Final

from eth_abi.codec import ABICodec
from eth_abi.decoding import AddressDecoder, UnsignedIntegerDecoder
from eth_abi.exceptions import DecodingError
from eth_abi.registry import BaseEquals
from eth_abi.registry import registry as standard_registry

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import AbiEntry
from rackstream.domain.signing.codec import to_address, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import ContractReverted, UndecodableAnswer

STABLECOIN = "Stablecoin"
"""The name of the ABI for a deployment's stablecoin: the part of TestUsd's that services use."""

STABLECOIN_ENTRIES = frozenset(
    {
        "name",
        "symbol",
        "decimals",
        "totalSupply",
        "balanceOf",
        "allowance",
        "transfer",
        "transferFrom",
        "approve",
        "Transfer",
        "Approval",
        "version",
        "paused",
        "isBlacklisted",
        "authorizationState",
        "transferWithAuthorization",
        "AuthorizationUsed",
        "AuthorizationCanceled",
    }
)

# ClusterShare's ABI includes the functions of ShareExtension.
_NOT_CALLED = frozenset({"TestUsd", "ShareExtension"})

_PANICS = {
    0x01: "assertion failed",
    0x11: "arithmetic overflow or underflow",
    0x12: "division by zero",
    0x21: "value outside an enum",
    0x22: "storage byte array badly encoded",
    0x31: "pop from an empty array",
    0x32: "array index out of bounds",
    0x41: "too much memory allocated",
    0x51: "call of an uninitialised internal function",
}


class _ChecksumAddressDecoder(AddressDecoder):
    """Decodes addresses with EIP-55 checksum, so that equal accounts are equal strings."""

    decoder_fn = staticmethod(to_address)  # type: ignore[assignment]


def _codec() -> ABICodec:
    registry = standard_registry.copy()  # type: ignore[no-untyped-call]
    registry.unregister_decoder("address")
    is_address = BaseEquals("address")  # type: ignore[no-untyped-call]
    registry.register_decoder(is_address, _ChecksumAddressDecoder, label="address")
    # If ape runs in the same process, it replaces this decoder by one that pads short data.
    registry.unregister_decoder("uint")
    is_uint = BaseEquals("uint")  # type: ignore[no-untyped-call]
    registry.register_decoder(is_uint, UnsignedIntegerDecoder, label="uint")
    return ABICodec(registry)


_CODEC = _codec()
decode, encode = _CODEC.decode, _CODEC.encode

_WORD = 32
_WORD_BITS: Final = {
    "address": 160, "bytes32": 256, **{f"uint{bits}": bits for bits in range(8, 257, 8)}
}  # fmt: skip
"""The types that `_decode_word` decodes, and the bits that they use."""


def _decode_word(kind: str, word: bytes) -> Any:
    """The same as `decode` for one value, ten times as fast for nearly all fields of events."""
    bits = _WORD_BITS.get(kind)
    if bits is None or len(word) != _WORD or (number := int.from_bytes(word)) >> bits:
        return decode((kind,), word)[0]
    if kind == "address":
        return to_address(word[12:])
    return word if kind == "bytes32" else number


@cache
def _are_words(kinds: tuple[str, ...]) -> bool:
    return all(kind in _WORD_BITS for kind in kinds)


def type_of(parameter: AbiEntry) -> str:
    """The canonical ABI type of a parameter: underlying types, and tuples for structs."""
    kind: str = parameter["type"]
    if not kind.startswith("tuple"):
        return kind
    inner = ",".join(type_of(component) for component in parameter["components"])
    return f"({inner}){kind.removeprefix('tuple')}"


def _types(parameters: Iterable[AbiEntry]) -> tuple[str, ...]:
    return tuple(type_of(parameter) for parameter in parameters)


def _names(parameters: Iterable[AbiEntry]) -> tuple[str, ...]:
    return tuple(parameter["name"] or f"arg{i}" for i, parameter in enumerate(parameters))


def _signature(entry: AbiEntry) -> str:
    return f"{entry['name']}({','.join(_types(entry['inputs']))})"


@dataclass(frozen=True, slots=True)
class Function:
    """A contract function: `encode` creates calldata, `decode` decodes the result."""

    signature: str
    selector: bytes
    inputs: tuple[str, ...]
    outputs: tuple[str, ...]

    def encode(self, arguments: Sequence[object]) -> bytes:
        return self.selector + encode(self.inputs, arguments)

    def decode_arguments(self, calldata: bytes) -> tuple[Any, ...] | None:
        """The arguments in this function's calldata; None if it calls another function.

        Raises UndecodableAnswer if the data does not match the declared types.
        """
        if calldata[:4] != self.selector:
            return None
        try:
            # Like contracts, which ignore the padding of byte strings: anybody can relay a call.
            return decode(self.inputs, calldata[4:], strict=False)
        except DecodingError as error:
            raise UndecodableAnswer(self.signature, calldata) from error

    def decode(self, answer: bytes) -> tuple[Any, ...]:
        """The returned values. Raises UndecodableAnswer if they do not match the declared types."""
        try:
            return decode(self.outputs, answer)
        except DecodingError as error:
            raise UndecodableAnswer(self.signature, answer) from error


@dataclass(frozen=True, slots=True)
class Event:
    """A contract event: its first topic, and its indexed and plain fields."""

    name: str
    topic: bytes
    indexed: tuple[tuple[str, str], ...]
    plain_names: tuple[str, ...]
    plain_types: tuple[str, ...]

    def decode(self, topics: Sequence[bytes], data: bytes) -> dict[str, Any]:
        """The event's fields by name. Indexed fields must have static types, as all of ours do."""
        fields: dict[str, Any] = {
            name: _decode_word(kind, topic)
            for (name, kind), topic in zip(self.indexed, topics[1:], strict=True)
        }
        if _are_words(self.plain_types) and len(data) == _WORD * len(self.plain_types):
            for at, (name, kind) in enumerate(zip(self.plain_names, self.plain_types, strict=True)):
                fields[name] = _decode_word(kind, data[_WORD * at : _WORD * (at + 1)])
        else:
            fields.update(zip(self.plain_names, decode(self.plain_types, data), strict=True))
        return fields


@dataclass(frozen=True, slots=True)
class ContractAbi:
    """One contract's functions and events, by name."""

    name: str
    functions: Mapping[str, Function]
    events: Mapping[str, Event]


def _function(entry: AbiEntry) -> Function:
    signature = _signature(entry)
    return Function(
        signature,
        keccak256(signature.encode())[:4],
        _types(entry["inputs"]),
        _types(entry["outputs"]),
    )


def _event(entry: AbiEntry) -> Event:
    indexed = [field for field in entry["inputs"] if field["indexed"]]
    plain = [field for field in entry["inputs"] if not field["indexed"]]
    return Event(
        entry["name"],
        keccak256(_signature(entry).encode()),
        tuple(zip(_names(indexed), _types(indexed), strict=True)),
        _names(plain),
        _types(plain),
    )


@cache
def raw_abis(release: str | None = None) -> Mapping[str, Sequence[AbiEntry]]:
    """The ABI of each contract that services call, by default from the newest release."""
    contracts = contract_releases.load(release or contract_releases.newest_name()).contracts
    abis = {name: one.abi for name, one in contracts.items() if name not in _NOT_CALLED}
    usd = contracts["TestUsd"].abi
    abis[STABLECOIN] = [entry for entry in usd if entry.get("name") in STABLECOIN_ENTRIES]
    return abis


@cache
def contract_abi(name: str) -> ContractAbi:
    """The ABI of the contract `name`. Overloaded functions can be found only by signature."""
    entries = raw_abis()[name]
    functions: dict[str, Function] = {}
    seen: set[str] = set()
    for entry in entries:
        if entry["type"] != "function":
            continue
        function = _function(entry)
        functions[function.signature] = function
        if entry["name"] in seen:
            functions.pop(entry["name"], None)
        else:
            functions[entry["name"]] = function
        seen.add(entry["name"])
    events = {entry["name"]: _event(entry) for entry in entries if entry["type"] == "event"}
    return ContractAbi(name, functions, events)


@cache
def _errors() -> Mapping[bytes, tuple[str, tuple[str, ...], tuple[str, ...]]]:
    table = {}
    for entries in raw_abis().values():
        for entry in entries:
            if entry["type"] == "error":
                selector = keccak256(_signature(entry).encode())[:4]
                table[selector] = (
                    entry["name"],
                    _names(entry["inputs"]),
                    _types(entry["inputs"]),
                )
    return table


def decode_revert(data: bytes) -> ContractReverted:
    """The exception for a revert's data: a custom error with its arguments, a panic or a reason.

    Data of an unknown error is included as hex.
    """
    selector, body = data[:4], data[4:]
    try:
        if selector == bytes.fromhex("08c379a0"):
            return ContractReverted("Error", {"reason": decode(("string",), body)[0]})
        if selector == bytes.fromhex("4e487b71"):
            code = decode(("uint256",), body)[0]
            return ContractReverted("Panic", {"reason": _PANICS.get(code, f"code {code:#x}")})
        if selector in _errors():
            name, names, types = _errors()[selector]
            values = [_shown(value) for value in decode(types, body)]
            return ContractReverted(name, dict(zip(names, values, strict=True)))
    except DecodingError:
        # A known selector with data that does not match is treated as an unknown error.
        pass
    return ContractReverted("Unknown" if data else "NoReason", {"data": to_hex(data)})


def _shown(value: object) -> object:
    return to_hex(value) if isinstance(value, bytes) else value
