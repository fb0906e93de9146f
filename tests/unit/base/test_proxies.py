"""All connections use the environment's proxy, except those to this machine."""

import asyncio
import os
import select
import socket
from collections.abc import Iterator
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import urlsplit

import httpx
import psutil
import pytest
import requests
import uvloop

from rackstream.base.http import pool as http_pool
from rackstream.base.http.proxies import exempt_loopback, proxy_for, require_http_proxies
from rackstream.client.transport import PayingTransport
from rackstream.domain.errors import ConfigurationError, reason_of
from tests.support.operating.hosted import certificate


class Answering(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Nothing."""


@pytest.fixture
def url() -> Iterator[str]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Answering)
    Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
    yield f"http://127.0.0.1:{server.server_port}"
    server.shutdown()
    server.server_close()


@pytest.fixture
def _unreachable_proxy(monkeypatch: pytest.MonkeyPatch) -> None:
    """A proxy that does not answer, and no exceptions."""
    for name in ("no_proxy", "NO_PROXY"):
        # Set first, so that the former value returns after the test.
        monkeypatch.setenv(name, "")
        monkeypatch.delenv(name)
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")


@pytest.mark.usefixtures("_unreachable_proxy")
def test_exempt_loopback__proxy_without_exceptions__called_directly(url):
    with pytest.raises(httpx.ConnectError):
        httpx.get(url)

    exempt_loopback()

    assert httpx.get(url).status_code == 204
    assert httpx.get(url.replace("127.0.0.1", "localhost")).status_code == 204
    assert requests.get(url, timeout=60).status_code == 204


@pytest.mark.usefixtures("_unreachable_proxy")
def test_exempt_loopback__other_exceptions__kept(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "intern.example, 127.0.0.1")
    exempt_loopback()
    assert os.environ["no_proxy"] == "intern.example,127.0.0.1,localhost,::1"


def test_exempt_loopback__no_proxy_named__environment_unchanged(monkeypatch):
    for name in list(os.environ):
        if name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    before = dict(os.environ)
    exempt_loopback()
    assert dict(os.environ) == before


class Forwarding(BaseHTTPRequestHandler):
    """A proxy that takes every host for a port on this machine. It notes what it was asked."""

    def do_CONNECT(self) -> None:
        self.server.requests.append((self.path, self.headers["proxy-authorization"]))
        self.send_response(200)
        self.end_headers()
        with socket.create_connection(("127.0.0.1", int(self.path.split(":")[1]))) as target:
            ends = {self.connection: target, target: self.connection}
            with suppress(OSError):
                while part := (end := select.select(list(ends), [], [])[0][0]).recv(65_536):
                    ends[end].sendall(part)

    def do_GET(self) -> None:
        self.server.requests.append((self.path, self.headers["proxy-authorization"]))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Nothing."""


PROXY_LOGIN = "Basic bWU6c2VjcmV0"


@pytest.fixture(params=["http", "https"])
def network(request, tmp_path, monkeypatch):
    """A proxy of either kind, and behind it a server without TLS and one with a private CA."""
    ca, tls = certificate(tmp_path)
    servers = proxy, _, secure = [ThreadingHTTPServer(("127.0.0.1", 0), Forwarding) for _ in "123"]
    for server in servers:
        if server is secure or (server is proxy and request.param == "https"):
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.requests, server.host = [], f"node.test:{server.server_port}"
        Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
    for name in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(name, f"{request.param}://me:secret@127.0.0.1:{proxy.server_port}")
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.delenv("NO_PROXY", raising=False)
    monkeypatch.setenv("SSL_CERT_FILE", str(ca))
    monkeypatch.setattr(http_pool, "_tls", http_pool._tls.__wrapped__)
    yield servers
    for server in servers:
        server.shutdown()
        server.server_close()


async def until_disconnected():
    """TLS needs the loop to close a connection. Otherwise the socket would outlive the test."""
    proxy = ("127.0.0.1", urlsplit(os.environ["https_proxy"]).port)
    async with asyncio.timeout(60):
        while any(each.raddr == proxy for each in psutil.Process().net_connections()):  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def status_of(url):
    pool = http_pool.ConnectionPool(http_pool.Origin(url, 30), 1)
    try:
        with await pool.request("GET", "", pool.origin.headers.items(), b"") as response:
            return response.status
    finally:
        await pool.close()
        await until_disconnected()


@pytest.mark.parametrize("run", [asyncio.run, uvloop.run])
def test_origin__proxy_and_private_ca__are_used_as_httpx_does(network, run):
    proxy, _, server = network

    for url in (f"https://{server.host}/key", f"http://{server.host}/key"):
        httpx_response = httpx.get(url, verify=httpx.create_ssl_context())
        assert run(status_of(url)) == httpx_response.status_code == 200

    tunnelled = (server.host, PROXY_LOGIN)
    forwarded = (f"http://{server.host}/key", PROXY_LOGIN)
    assert proxy.requests == [tunnelled] * 2 + [forwarded] * 2
    assert server.requests == [("/key", None)] * 2


@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_connect__proxy__is_a_tunnel_with_and_without_tls(network, scheme):
    proxy, plain, secure = network
    server = {"http": plain, "https": secure}[scheme]
    reader = asyncio.StreamReader()
    connected = asyncio.get_running_loop().create_future()
    origin = http_pool.Origin(f"{scheme}://{server.host}", 30)

    await origin.connect(
        lambda: asyncio.StreamReaderProtocol(reader, lambda _, writer: connected.set_result(writer))
    )
    with closing(await connected) as writer:
        writer.write(b"GET /link HTTP/1.0\r\n\r\n")
        assert b" 200 " in await reader.readline()
    await until_disconnected()

    assert proxy.requests == [(server.host, PROXY_LOGIN)]
    assert server.requests == [("/link", None)]


async def test_origin__proxy_refuses__says_so(network, monkeypatch):
    monkeypatch.setattr(Forwarding, "do_CONNECT", lambda handler: handler.send_error(407))

    with pytest.raises(http_pool.NotConnected) as refusal:
        await status_of(f"https://{network[2].host}")

    assert "the proxy answered with status '407'" in reason_of(refusal.value)


def test_paying_transport__proxy__is_used(network):
    proxy, server, _ = network
    url = f"http://{server.host}/v1/models"

    with httpx.Client(transport=PayingTransport(url, None)) as http:
        assert http.get(url).status_code == 200

    assert proxy.requests == [(url, PROXY_LOGIN)]


@pytest.mark.usefixtures("_unreachable_proxy")
def test_require_http_proxies__socks__is_refused_unless_others_outrank_it(monkeypatch, url):
    monkeypatch.setenv("all_proxy", "socks5://me:secret@127.0.0.1:1")
    for name in ("https_proxy", "HTTPS_PROXY"):
        monkeypatch.delenv(name, raising=False)
    with pytest.raises(ConfigurationError, match="all_proxy names a socks5 proxy"):
        require_http_proxies()

    monkeypatch.setenv("https_proxy", "127.0.0.1:1")
    require_http_proxies()
    exempt_loopback()
    assert httpx.get(url).status_code == 204


@pytest.mark.usefixtures("_unreachable_proxy")
def test_proxy_for__exempt_hosts__is_none(monkeypatch):
    monkeypatch.setenv("no_proxy", ".rack.test")

    assert proxy_for(urlsplit("http://node.test"))
    assert not proxy_for(urlsplit("http://gpu.rack.test:8080"))
    assert not proxy_for(urlsplit("http://127.0.0.1:8545"))
