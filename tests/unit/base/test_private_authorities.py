"""Every client accepts a private CA without optional extensions, and still verifies the rest."""

import asyncio
import datetime
import os
import ssl
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import aiohttp
import httpx
import pytest
import requests
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from urllib3.util import ssl_

from rackstream.base.http import pool
from rackstream.base.http.limited import LimitedClient
from rackstream.base.http.tls import make_urllib3_lenient, tls_context
from rackstream.client.transport import PayingTransport
from rackstream.domain.errors import reason_of
from rackstream.library.bridges.web3_provider import provider_for

ANSWER = b"{}"
FAILURES = (httpx.HTTPError, aiohttp.ClientError, OSError)


class Answering(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(200)
        self.send_header("content-length", str(len(ANSWER)))
        self.end_headers()
        self.wfile.write(ANSWER)

    def log_message(self, *_):
        """Nothing."""


def signed(name, key, authority_key, extension):
    subject, issuer = (x509.Name.from_rfc4514_string(f"CN={each}") for each in (name, "Our CA"))
    times = [datetime.datetime(year, 1, 1, tzinfo=datetime.UTC) for year in (2020, 2120)]
    builder = x509.CertificateBuilder(issuer, subject, key.public_key(), 1, *times)
    certificate = builder.add_extension(extension, False).sign(authority_key, hashes.SHA256())
    return certificate.public_bytes(Encoding.PEM)


@pytest.fixture
def port(tmp_path, monkeypatch):
    """A server for localhost. Its CA is trusted, and has no key usage."""
    authority_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    authority = signed("Our CA", authority_key, authority_key, x509.BasicConstraints(True, None))
    names = x509.SubjectAlternativeName([x509.DNSName("localhost")])
    (tmp_path / "ca.pem").write_bytes(authority)
    (tmp_path / "server.pem").write_bytes(
        signed("node", key, authority_key, names)
        + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.pem"))
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(pool, "_tls", pool._tls.__wrapped__)
    monkeypatch.setattr(ssl_, "VERIFY_X509_STRICT", ssl.VERIFY_X509_STRICT)
    tls_context.cache_clear()
    with ThreadingHTTPServer(("127.0.0.1", 0), Answering) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server.server_port
        server.shutdown()
    tls_context.cache_clear()


def by_httpx(url):
    with LimitedClient() as http:
        return http.post(url).status_code == 200


def by_pool(url):
    async def post():
        connections = pool.ConnectionPool(pool.Origin(url, 30), 1)
        try:
            headers = connections.origin.headers.items()
            with await connections.request("POST", "", headers, b"{}") as response:
                return await response.read_all(100) == ANSWER
        finally:
            await connections.close()

    return asyncio.run(post())


def by_paying_transport(url):
    with PayingTransport(url, None)._transport as transport:
        return transport.handle_request(httpx.Request("POST", url)).status_code == 200


def by_web3(url):
    provider = provider_for(url)
    provider.exception_retry_configuration = None
    # The tests replace `make_request` with a shortcut to Anvil.
    return provider._make_request("eth_chainId", b"{}") == ANSWER


def by_requests_in_a_command(url):
    make_urllib3_lenient()
    return requests.post(url, verify=os.environ.get("SSL_CERT_FILE", True), timeout=30).ok


@pytest.fixture(params=[by_httpx, by_pool, by_paying_transport, by_web3, by_requests_in_a_command])
def reaches(request):
    return request.param


def test_client__authority_without_key_usage__connects(port, reaches):
    assert reaches(f"https://localhost:{port}")


def test_client__certificate_of_another_host__names_the_defect_alone(port, reaches):
    with pytest.raises(FAILURES) as failure:
        reaches(f"https://127.0.0.1:{port}")

    assert "mismatch" in reason_of(failure.value)
    assert "SSL_CERT_FILE" not in reason_of(failure.value)


def test_client__unknown_authority__names_the_variable(port, reaches, monkeypatch):
    monkeypatch.delenv("SSL_CERT_FILE")

    with pytest.raises(FAILURES) as failure:
        reaches(f"https://localhost:{port}")

    assert reason_of(failure.value).endswith("For a private CA, set SSL_CERT_FILE")
