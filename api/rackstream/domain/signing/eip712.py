"""EIP-712 domains and typed messages.

A signature covers the hash of typed fields and of a domain, so it is invalid for any other contract
or chain.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from typing import Any

from rackstream.domain.signing.codec import address_bytes, to_hex
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import Address, Digest

_DOMAIN_FIELDS = (
    ("name", "string"),
    ("version", "string"),
    ("chainId", "uint256"),
    ("verifyingContract", "address"),
)


def word(value: int) -> bytes:
    """Encode an unsigned integer as one ABI word."""
    return value.to_bytes(32, "big")


def address_word(address: Address) -> bytes:
    return bytes(12) + address_bytes(address)


@dataclass(frozen=True)
class Eip712Domain:
    """The scope of a signature: one contract on one chain, for one purpose."""

    name: str
    version: str
    chain_id: int
    verifying_contract: Address

    @cached_property
    def separator(self) -> Digest:
        return keccak256(
            _type_hash("EIP712Domain", _DOMAIN_FIELDS)
            + keccak256(self.name.encode())
            + keccak256(self.version.encode())
            + word(self.chain_id)
            + address_word(self.verifying_contract)
        )

    def digest(self, struct_hash: Digest) -> Digest:
        """Compute the digest that must be signed for a struct with this hash."""
        return keccak256(b"\x19\x01" + self.separator + struct_hash)


@dataclass(frozen=True)
class TypedMessage:
    """An EIP-712 struct with its domain, ready to be hashed and signed.

    `fields` lists (name, type) pairs in the struct's order, and `values` follows the same order.
    Only types that fit in 32 bytes are supported: unsigned integers, `address` and `bytes32`.
    """

    domain: Eip712Domain
    name: str
    fields: tuple[tuple[str, str], ...]
    values: tuple[int | Address | bytes, ...]

    @property
    def struct_hash(self) -> Digest:
        """Hash the struct without its domain."""
        words = [_encoded(value) for value in self.values]
        return keccak256(_type_hash(self.name, self.fields) + b"".join(words))

    @property
    def digest(self) -> Digest:
        return self.domain.digest(self.struct_hash)

    def typed_data(self) -> dict[str, Any]:
        """Return the message in the format of `eth_signTypedData`."""
        domain = self.domain
        return {
            "types": {
                "EIP712Domain": _listed(_DOMAIN_FIELDS),
                self.name: _listed(self.fields),
            },
            "primaryType": self.name,
            "domain": {
                "name": domain.name,
                "version": domain.version,
                "chainId": domain.chain_id,
                "verifyingContract": domain.verifying_contract,
            },
            "message": {
                name: to_hex(value) if isinstance(value, bytes) else value
                for (name, _), value in zip(self.fields, self.values, strict=True)
            },
        }


@cache
def _type_hash(name: str, fields: tuple[tuple[str, str], ...]) -> bytes:
    return keccak256(f"{name}({','.join(f'{kind} {field}' for field, kind in fields)})".encode())


def _listed(fields: tuple[tuple[str, str], ...]) -> list[Mapping[str, str]]:
    return [{"name": name, "type": kind} for name, kind in fields]


def agent_domain(chain_id: int, metrics_oracle: Address) -> Eip712Domain:
    """Return the EIP-712 domain in which agents sign their sample batches."""
    return Eip712Domain("Rackstream Agent", "1", chain_id, metrics_oracle)


def oracle_domain(chain_id: int, metrics_oracle: Address) -> Eip712Domain:
    """Return the domain in which reporters sign reports. It must match MetricsOracle's domain."""
    return Eip712Domain("Rackstream MetricsOracle", "1", chain_id, metrics_oracle)


def reporter_registry_domain(chain_id: int, reporter_registry: Address) -> Eip712Domain:
    """The domain in which a reporter proves that it has its key. It must match the contract's."""
    return Eip712Domain("Rackstream ReporterRegistry", "1", chain_id, reporter_registry)


def _encoded(value: bytes | int | Address) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, int):
        return value.to_bytes(32)
    return address_word(value)
