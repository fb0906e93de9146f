"""Leases, keys and reporters' answers for tests without services."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from rackstream.domain.leases.gpu_lease import GpuLease, Placement
from rackstream.domain.leases.lease_statement import LeaseStatement
from rackstream.domain.signing.codec import gpu_id_of, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import ZERO_DIGEST, Address, ClusterId, Epoch

MIRA, NOAH = Address("0x" + "11" * 20), Address("0x" + "22" * 20)
START = Epoch(1_000)


def placed(uuids: Iterable[str], from_epoch: int = START) -> Placement:
    return Placement(Epoch(from_epoch), frozenset(map(gpu_id_of, uuids)), "node:2201")


def lease_of(lease_id: int, *placements: Placement, **changes: Any) -> GpuLease:
    """Mira's two GPUs for ten hours from START, at $2."""
    lease = GpuLease(
        lease_id=lease_id,
        cluster_id=ClusterId(1),
        offer_id=ZERO_DIGEST,
        lessee=MIRA,
        holder=MIRA,
        gpus=2,
        price_usd6_per_gpu_hour=2_000_000,
        from_epoch=START,
        until_epoch=Epoch(START + 10),
        end_fee_bps=0,
        paid_usd6=40_000_000,
        rented_block=1,
        placements=placements,
    )
    return replace(lease, **changes)


def public_key(seed: int) -> bytes:
    key = Ed25519PrivateKey.from_private_bytes(bytes([seed]) * 32).public_key()
    return key.public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)


def answer_of(signer: Signer, statement: LeaseStatement, domain: Eip712Domain) -> dict[str, object]:
    """A reporter's JSON."""
    message = statement.message(domain)
    return {**message.typed_data()["message"], "signature": to_hex(signer.sign(message.digest))}
