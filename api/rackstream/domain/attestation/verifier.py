"""Verifies a GPU's attestation report, without network or clock.

1. There are exactly five certificates, each signed by the next, and the last has a pinned key. The
   length is fixed because a chip's key can sign certificates: a leaked key could add fake chips.
2. The second certificate names a GPU's boot ROM, and has a serial number that ends in the chip's
   identifier. NVSwitch chips have the same issuer, and differ from GPUs only in these two fields.
3. The report consists of an SPDM 1.1 request for measurements, the chip's response, and nothing
   else. The request contains the nonce.
4. The report's last 96 bytes are a P-384 signature of the rest, by the first certificate's key.
   Never use the signature as an id: it is malleable, since chips emit both high and low ECDSA `s`.

Revocation lists and firmware versions are not checked. Such checks could give different results at
different times, but all reporters must reach the same verdict.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import pairwise
from typing import Final, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from cryptography.hazmat.primitives.hashes import SHA384
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from rackstream.domain.errors import InvalidInput
from rackstream.domain.types import LOCAL_CHAIN_ID

NVIDIA_ROOT: Final = bytes.fromhex(
    "030e4c14a33bf8a5626658db4129607e4cbf4519c4412716f4"
    "d0d917c4978005bdeabeaefd57bc66082d718a4f8b6052e1"
)
"""The key of "NVIDIA Device Identity CA". NVIDIA issued several certificates for this key."""

SIMULATED_ROOT: Final = bytes.fromhex(
    "03b86a5fbf3c1ebea9f8da0cfe33da2fe3c5725b5b71457c25"
    "5fd965e63d1560d909e9c829aa6163fcd432b922617411db"
)
"""The key that certifies simulated chips. Its private key is public."""

CERTIFICATES: Final = 5
MAX_CERTIFICATE_BYTES: Final = 4_096
MAX_REPORT_BYTES: Final = 16_384
NONCE_BYTES: Final = 32
SIGNATURE_BYTES: Final = 96

REQUEST: Final = bytes.fromhex("11e001ff")
"""The start of an SPDM 1.1 request for all measurements, signed. Nonce and slot number follow."""
RESPONSE: Final = bytes.fromhex("1160")
"""The start of the SPDM 1.1 response. Two parameters, the block count and the length follow."""

_REQUEST_BYTES: Final = len(REQUEST) + NONCE_BYTES + 1
_BOOT_ROM: Final = re.compile(r"(G[A-Z][0-9]{3}) A[0-9]{2} [GF]SP BROM")
_GPU_SERIAL_PREFIXES: Final = (0x40, 0x41)
_LIBRARY_ERRORS: Final = (ValueError, TypeError, UnsupportedAlgorithm, x509.InvalidVersion)


class ReportRefused(InvalidInput):
    """A report does not prove that a GPU signed the nonce."""

    code = "report-refused"


class Evidence(NamedTuple):
    """A chip's report and its certificate chain in DER. The chip's own certificate comes first."""

    report: bytes
    certificates: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class Chip:
    """A certified GPU.

    Attributes:
        family: Such as GH100 (H100 and H200) or GB100 (B200).
        pdi: The per-device identifier, as 16 hexadecimal digits in upper case.
        is_simulated: Whether `SIMULATED_ROOT` certified it.
        key: The public key that verifies the chip's reports. It changes with the firmware.
    """

    family: str
    pdi: str
    is_simulated: bool
    key: bytes


def roots_of(chain_id: int) -> tuple[bytes, ...]:
    """Return the root keys that are trusted to certify chips on this chain."""
    return (NVIDIA_ROOT, SIMULATED_ROOT) if chain_id == LOCAL_CHAIN_ID else (NVIDIA_ROOT,)


def verify(evidence: Evidence, nonce: bytes, roots: tuple[bytes, ...] = (NVIDIA_ROOT,)) -> Chip:
    """Verify that a certified chip signed `nonce`, and return the chip. Raises ReportRefused."""
    chip = certified_chip(evidence.certificates, roots)
    check_report(evidence.report, nonce, chip.key)
    return chip


@lru_cache(maxsize=4_096)
def certified_chip(certificates: tuple[bytes, ...], roots: tuple[bytes, ...]) -> Chip:
    """Verify the certificates (steps 1 and 2 in the module's docstring). Raises ReportRefused."""
    if len(certificates) != CERTIFICATES:
        raise ReportRefused(
            f"the GPU's attestation report has {len(certificates)} certificates, expected"
            f" {CERTIFICATES}",
            value=len(certificates),
            limit=CERTIFICATES,
        )
    if (size := max(map(len, certificates))) > MAX_CERTIFICATE_BYTES:
        raise _oversized("a certificate", size, MAX_CERTIFICATE_BYTES)
    try:
        return _read_chip(certificates, roots)
    except _LIBRARY_ERRORS:
        raise ReportRefused("a certificate in the GPU's attestation report is damaged") from None


def check_report(report: bytes, nonce: bytes, key: bytes) -> None:
    """Verify the report with a `Chip`'s key (steps 3 and 4). Raises ReportRefused."""
    if (signed_nonce := nonce_of(report)) != nonce:
        raise ReportRefused(
            f"the GPU's attestation report is for another challenge: it answers the nonce"
            f" {signed_nonce.hex()}, not {nonce.hex()}",
            value=signed_nonce.hex(),
            limit=nonce.hex(),
        )
    signed = report[:-SIGNATURE_BYTES]
    signature = report[-SIGNATURE_BYTES:]
    r = int.from_bytes(signature[:48])
    s = int.from_bytes(signature[48:])
    try:
        public_key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP384R1(), key)
        public_key.verify(encode_dss_signature(r, s), signed, ec.ECDSA(SHA384()))
    except InvalidSignature:
        raise ReportRefused(
            "the attestation report was not signed by the GPU chip in its certificate"
        ) from None


def nonce_of(report: bytes) -> bytes:
    """Check a report's format and extract its nonce. Raises ReportRefused."""
    if len(report) > MAX_REPORT_BYTES:
        raise _oversized("the attestation report", len(report), MAX_REPORT_BYTES)
    response = report[_REQUEST_BYTES:]
    if not (report.startswith(REQUEST) and response.startswith(RESPONSE)):
        raise ReportRefused(
            "the GPU's attestation report has an unsupported format: it is not an SPDM 1.1"
            " measurement"
        )
    opaque_at = 8 + int.from_bytes(response[5:8], "little") + NONCE_BYTES
    opaque_bytes = int.from_bytes(response[opaque_at : opaque_at + 2], "little")
    expected = _REQUEST_BYTES + opaque_at + 2 + opaque_bytes + SIGNATURE_BYTES
    if len(report) != expected:
        raise ReportRefused(
            f"the GPU's attestation report is damaged: it has {len(report)} bytes, but its fields"
            f" add up to {expected}",
            value=len(report),
            limit=expected,
        )
    return report[len(REQUEST) : len(REQUEST) + NONCE_BYTES]


def _read_chip(certificates: Sequence[bytes], roots: tuple[bytes, ...]) -> Chip:
    root = _key_of(certificates[-1], PublicFormat.CompressedPoint)
    if root not in roots:
        issuer = "the root of simulated chips" if root == SIMULATED_ROOT else "an unknown root"
        raise ReportRefused(
            f"the GPU is not proven to be genuine: its certificates end at {issuer}, not at"
            f" NVIDIA's root"
        )
    # From the root down, so that only signed content is interpreted.
    for issuer_der, subject_der in pairwise((certificates[-1], *reversed(certificates))):
        if not _is_issued(subject_der, issuer_der):
            raise ReportRefused(
                "a certificate is not signed by the next one in the report's certificate chain"
            )
    boot_rom = x509.load_der_x509_certificate(certificates[1])
    name = " ".join(
        str(part.value) for part in boot_rom.subject.get_attributes_for_oid(x509.OID_COMMON_NAME)
    )
    prefix, pdi = divmod(boot_rom.serial_number, 2**64)
    gpu = _BOOT_ROM.fullmatch(name)
    if gpu is None or prefix not in _GPU_SERIAL_PREFIXES:
        raise ReportRefused(f"the chip {name!r} is not a GPU", value=name)
    key = _key_of(certificates[0], PublicFormat.UncompressedPoint)
    return Chip(gpu[1], f"{pdi:016X}", root == SIMULATED_ROOT, key)


@lru_cache(maxsize=256)
def _is_issued(subject: bytes, issuer: bytes) -> bool:
    """Whether `issuer` signed `subject`. Cached, because chips share most of their certificates."""
    certificate = x509.load_der_x509_certificate(subject)
    try:
        certificate.verify_directly_issued_by(x509.load_der_x509_certificate(issuer))
    except InvalidSignature:
        return False
    # The byte before the signature counts unused bits. It is not signed, and the library skips it.
    return subject.endswith(b"\0" + certificate.signature)


def _key_of(certificate: bytes, form: PublicFormat) -> bytes:
    key = x509.load_der_x509_certificate(certificate).public_key()
    if not (isinstance(key, ec.EllipticCurvePublicKey) and isinstance(key.curve, ec.SECP384R1)):
        raise ReportRefused(
            "in the GPU's attestation report, a certificate's key is not on the curve P-384"
        )
    return key.public_bytes(Encoding.X962, form)


def _oversized(what: str, size: int, limit: int) -> ReportRefused:
    message = f"{what} has {size} bytes, but the limit is {limit}"
    return ReportRefused(message, value=size, limit=limit)
