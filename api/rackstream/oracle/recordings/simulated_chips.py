"""Simulated chips that sign reports in NVIDIA's format, for the local chain and tests.

Their reports prove nothing: every key is derived from a name, so anybody can compute it.
"""

import hashlib
import ssl
from base64 import b64encode
from datetime import UTC, datetime
from functools import lru_cache
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.serialization import Encoding

from rackstream.domain.attestation.verifier import NONCE_BYTES, REQUEST, RESPONSE, Evidence

_AUTHORITIES: Final = ("provisioner", "identity", "root")
# The sizes of an H100's report.
_MEASUREMENT_BYTES: Final = 3_520
_OPAQUE_BYTES: Final = 579


def simulated_evidence(family: str, pdi: str, nonce: bytes) -> Evidence:
    """Sign a report for `nonce` as the chip with the id `pdi` (16 hexadecimal digits)."""
    signed = b"".join(
        (
            REQUEST + nonce + b"\0",
            RESPONSE + b"\0\0\x40" + _MEASUREMENT_BYTES.to_bytes(3, "little"),
            bytes(_MEASUREMENT_BYTES + NONCE_BYTES),
            _OPAQUE_BYTES.to_bytes(2, "little") + bytes(_OPAQUE_BYTES),
        )
    )
    signature = _key(f"{pdi} firmware").sign(signed, ec.ECDSA(SHA384(), deterministic_signing=True))
    r, s = decode_dss_signature(signature)
    return Evidence(signed + r.to_bytes(48) + s.to_bytes(48), _certificates(family, pdi))


def entry_of(evidence: Evidence) -> dict[str, str]:
    """Encode evidence in the JSON format of NVIDIA's attestation tools."""
    chain = "".join(map(ssl.DER_cert_to_PEM_cert, evidence.certificates)).encode()
    return {
        "evidence": b64encode(evidence.report).decode(),
        "certificate": b64encode(chain).decode(),
    }


def _certificates(family: str, pdi: str) -> tuple[bytes, ...]:
    """Build a chip's certificate chain. Subjects and issuers are (common name, key name) pairs."""
    firmware = (f"{family} A01 GSP FMC LF", f"{pdi} firmware")
    boot_rom = (f"{family} A01 GSP BROM", pdi)
    provisioner, identity, root = ((f"Simulated {name}", name) for name in _AUTHORITIES)
    return (
        _certificate(firmware, boot_rom),
        _certificate(boot_rom, provisioner, int(f"41{pdi}", 16)),
        _certificate(provisioner, identity),
        _certificate(identity, root),
        _certificate(root, root),
    )


@lru_cache(maxsize=4_096)
def _certificate(subject: tuple[str, str], issuer: tuple[str, str], serial: int = 1) -> bytes:
    builder = x509.CertificateBuilder(
        issuer_name=x509.Name([x509.NameAttribute(x509.OID_COMMON_NAME, issuer[0])]),
        subject_name=x509.Name([x509.NameAttribute(x509.OID_COMMON_NAME, subject[0])]),
        public_key=_key(subject[1]).public_key(),
        serial_number=serial,
        not_valid_before=datetime(2020, 1, 1, tzinfo=UTC),
        not_valid_after=datetime(9999, 1, 1, tzinfo=UTC),
    )
    signed = builder.sign(_key(issuer[1]), SHA384(), ecdsa_deterministic=True)
    return signed.public_bytes(Encoding.DER)


@lru_cache(maxsize=4_096)
def _key(name: str) -> ec.EllipticCurvePrivateKey:
    secret = int.from_bytes(hashlib.sha256(f"simulated {name}".encode()).digest())
    return ec.derive_private_key(secret, ec.SECP384R1())
