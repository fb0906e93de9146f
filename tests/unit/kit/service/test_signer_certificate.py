"""A remote signer that identifies its clients by certificate, as Web3Signer does with TLS."""

import asyncio
import json
import ssl
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import (
    BestAvailableEncryption,
    Encoding,
    KeySerializationEncryption,
    NoEncryption,
    PrivateFormat,
)

from rackstream.domain.errors import KeyRefused
from rackstream.domain.types import Address
from rackstream.kit.service.transactions import remote_signer
from rackstream.kit.service.transactions.remote_signer import RemoteSigner, SignerUnavailable

ACCOUNT = Address("0x" + "11" * 20)


def _pem(encryption: KeySerializationEncryption) -> bytes:
    """A certificate for 127.0.0.1 that has signed itself, and its key."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "signer")])
    now = datetime.now(UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(1)
        .not_valid_before(now - timedelta(days=1))
        .not_valid_after(now + timedelta(days=1))
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))]), critical=False
        )
        .add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        .sign(key, SHA256())
    )
    return certificate.public_bytes(Encoding.PEM) + key.private_bytes(
        Encoding.PEM, PrivateFormat.PKCS8, encryption
    )


@pytest.fixture
def certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Trusted by client and server."""
    path = tmp_path / "reporter.pem"
    path.write_bytes(_pem(NoEncryption()))
    monkeypatch.setenv("SSL_CERT_FILE", str(path))
    monkeypatch.setattr(remote_signer, "tls_context", httpx.create_ssl_context)
    return path


@pytest.fixture
async def url(certificate: Path) -> AsyncIterator[str]:
    """A signer with one account, which requires a certificate."""
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(certificate))
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_cert_chain(certificate)

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        body = json.dumps({"jsonrpc": "2.0", "id": 1, "result": [ACCOUNT]}).encode()
        head = f"HTTP/1.1 200 OK\r\ncontent-length: {len(body)}\r\nconnection: close\r\n\r\n"
        writer.write(head.encode() + body)
        writer.close()

    server = await asyncio.start_server(answer, "127.0.0.1", 0, ssl=context)
    yield f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
    server.close()


async def test_check__signer_requires_a_certificate__works_only_with_one(url, certificate):
    without = RemoteSigner(url, ACCOUNT, timeout_seconds=60)
    with pytest.raises(SignerUnavailable):
        await without.check()
    await without.close()

    signer = RemoteSigner(url, ACCOUNT, timeout_seconds=60, certificate_file=certificate)
    await signer.check()  # Does not raise.
    await signer.close()


@pytest.mark.parametrize(
    "content",
    [None, b"no certificate", _pem(BestAvailableEncryption(b"password"))],
    ids=["missing", "not a certificate", "encrypted"],
)
def test_init__unusable_certificate__refused_by_name(tmp_path, content):
    path = tmp_path / "client.pem"
    if content is not None:
        path.write_bytes(content)
    with pytest.raises(KeyRefused, match=r"client\.pem is not a PEM file with a certificate"):
        RemoteSigner("https://signer", ACCOUNT, timeout_seconds=60, certificate_file=path)
