"""Defines the statement in which reporters attest a lease's missing GPU time (see ILeases.sol)."""

from typing import Final, NamedTuple

from rackstream.domain.signing.codec import parse_hex, parse_object, parse_uint
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.types import SIGNATURE_BYTES, UINT32_MAX, Address, Epoch, Signature

_FIELDS: Final = (
    ("leaseId", "uint256"),
    ("fromEpoch", "uint32"),
    ("untilEpoch", "uint32"),
    ("missingGpuSeconds", "uint64"),
)


def leases_domain(chain_id: int, leases: Address) -> Eip712Domain:
    """Return the EIP-712 domain of the Leases contract, in which statements are signed."""
    return Eip712Domain("Rackstream Leases", "1", chain_id, leases)


class LeaseStatement(NamedTuple):
    """The rented GPU time that a lease did not get in the hours [from_epoch, until_epoch)."""

    lease_id: int
    from_epoch: Epoch
    until_epoch: Epoch
    missing_gpu_seconds: int

    def message(self, domain: Eip712Domain) -> TypedMessage:
        """Return the message that a reporter signs. `domain` comes from `leases_domain`."""
        return TypedMessage(domain, "Statement", _FIELDS, self)


def parse_signed_statement(value: object) -> tuple[LeaseStatement, Signature]:
    """Parse a reporter's answer, without verifying it. Raises Malformed or OutOfRange."""
    value = parse_object(value, "statement")
    statement = LeaseStatement(
        parse_uint(value.get("leaseId"), "leaseId"),
        Epoch(parse_uint(value.get("fromEpoch"), "fromEpoch", UINT32_MAX)),
        Epoch(parse_uint(value.get("untilEpoch"), "untilEpoch", UINT32_MAX)),
        parse_uint(value.get("missingGpuSeconds"), "missingGpuSeconds"),
    )
    return statement, Signature(parse_hex(value.get("signature"), "signature", SIGNATURE_BYTES))
