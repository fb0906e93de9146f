"""Services on this machine are called directly, whatever proxy the environment names."""

from __future__ import annotations

import asyncio
import os
import select
import socket
from collections.abc import Iterator
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from urllib.parse import urlsplit

import httpx
import pytest
import requests

from rackstream import http_client
from rackstream.proxies import exempt_loopback, proxy_for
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
def _company(monkeypatch: pytest.MonkeyPatch) -> None:
    """A proxy that does not answer, and no exceptions."""
    for name in ("no_proxy", "NO_PROXY"):
        # Set first, so that the former value returns after the test.
        monkeypatch.setenv(name, "")
        monkeypatch.delenv(name)
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")


@pytest.mark.usefixtures("_company")
def test_exempt_loopback__proxy_without_exceptions__called_directly(url):
    with pytest.raises(httpx.ConnectError):
        httpx.get(url)

    exempt_loopback()

    assert httpx.get(url).status_code == 204
    assert httpx.get(url.replace("127.0.0.1", "localhost")).status_code == 204
    assert requests.get(url, timeout=5).status_code == 204


@pytest.mark.usefixtures("_company")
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
        self.server.asked.append((self.path, self.headers["proxy-authorization"]))
        self.send_response(200)
        self.end_headers()
        with socket.create_connection(("127.0.0.1", int(self.path.split(":")[1]))) as target:
            ends = {self.connection: target, target: self.connection}
            with suppress(OSError):
                while part := (end := select.select(list(ends), [], [])[0][0]).recv(65_536):
                    ends[end].sendall(part)

    def do_GET(self) -> None:
        self.server.asked.append((self.path, self.headers["proxy-authorization"]))
        self.send_response(200)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Nothing."""


async def test_origin__proxy_and_private_ca__are_used_as_httpx_does(tmp_path, monkeypatch):
    ca, tls = certificate(tmp_path)
    proxy = ThreadingHTTPServer(("127.0.0.1", 0), Forwarding)
    server = ThreadingHTTPServer(("127.0.0.1", 0), Forwarding)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    for one in (proxy, server):
        one.asked = []
        Thread(target=one.serve_forever, args=[0.01], daemon=True).start()
    for name in ("http_proxy", "https_proxy"):
        monkeypatch.setenv(name, f"http://me:secret@127.0.0.1:{proxy.server_port}")
    monkeypatch.setenv("no_proxy", "")
    monkeypatch.setenv("SSL_CERT_FILE", str(ca))
    monkeypatch.setattr(http_client, "_tls", http_client._tls.__wrapped__)
    host = f"node.test:{server.server_port}"

    for url in (f"https://{host}/key", f"http://{host}/key"):
        pool = http_client.ConnectionPool(http_client.Origin(url, 30), 1)
        with await pool.request("GET", "", pool.origin.headers.items(), b"") as response:
            other = await asyncio.to_thread(httpx.get, url, verify=httpx.create_ssl_context())
            assert response.status == other.status_code == 200
        pool.close()

    login = "Basic bWU6c2VjcmV0"
    assert proxy.asked == [(host, login)] * 2 + [(f"http://{host}/key", login)] * 2
    assert server.asked == [("/key", None)] * 2
    for one in (proxy, server):
        one.shutdown()
        one.server_close()


@pytest.mark.usefixtures("_company")
def test_proxy_for__exempt_hosts__is_none(monkeypatch):
    monkeypatch.setenv("no_proxy", ".rack.test")

    hosts = ("node.test", "gpu.rack.test:8080", "127.0.0.1:8545")
    assert [bool(proxy_for(urlsplit(f"http://{host}"))) for host in hosts] == [True, False, False]
