"""The gateway's HTTP client, with a server that sends given bytes."""

import asyncio
import datetime
import re
import socket
import ssl
import struct
from contextlib import asynccontextmanager, nullcontext, suppress
from types import SimpleNamespace

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from rackstream.base.http import pool as http_pool
from rackstream.base.http.pool import (
    ConnectionPool,
    InvalidResponse,
    NotConnected,
    Origin,
    ServerDisconnected,
)

STATUS_200 = b"HTTP/1.1 200 OK\r\n"
REPLY_HI = STATUS_200 + b"Content-Length: 2\r\n\r\nhi"
UNFINISHED_REPLY_H = STATUS_200 + b"Transfer-Encoding: chunked\r\n\r\n1\r\nh\r\n"
LARGE = bytes(range(256)) * 20_000


@asynccontextmanager
async def serving(reply, *, closes=False, url="http://127.0.0.1:{}", idle_seconds=60, tls=None):
    seen = SimpleNamespace(requests=[], connections=0, writer=None, ended=asyncio.Event())

    async def serve(reader, writer):
        seen.connections += 1
        seen.writer = writer
        with suppress(EOFError, ConnectionError):
            while True:
                head = await reader.readuntil(b"\r\n\r\n")
                length = int(re.search(rb"(?i)content-length: (\d+)", head)[1])
                seen.requests.append(head + await reader.readexactly(length))
                writer.write(reply)
                if closes:
                    break
        writer.close()
        seen.ended.set()

    async with await asyncio.start_server(serve, "127.0.0.1", 0, ssl=tls) as server:
        port = server.sockets[0].getsockname()[1]
        pool = ConnectionPool(Origin(url.format(port), 30), idle_seconds)
        all_closed = asyncio.create_task(server.wait_closed())
        await asyncio.sleep(0)
        try:
            yield pool, seen
        finally:
            await pool.close()
            server.close()
            await all_closed


def post(pool):
    return pool.request("POST", "/v1/a b", pool.origin.headers.items(), b"{}")


async def fetch_body(pool):
    body = b""
    with await post(pool) as response:
        assert response.status == 200
        while part := await response.read():
            body += part
    return body


@pytest.mark.parametrize(
    ("reply", "closes", "body"),
    [
        (REPLY_HI, False, b"hi"),
        (UNFINISHED_REPLY_H + b"1\r\ni\r\n0\r\nTrailer: 1\r\n\r\n", False, b"hi"),
        (b"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + REPLY_HI, False, b"hi"),
        (STATUS_200 + b"Content-Length: %d\r\n\r\n" % len(LARGE) + LARGE, False, LARGE),
        (b"HTTP/1.0 200 OK\r\n\r\nhi", True, b"hi"),
        (STATUS_200 + b"Connection: close\r\nContent-Length: 2\r\n\r\nhi", True, b"hi"),
    ],
    ids=["length", "chunks", "hints first", "large", "until the end", "closing"],
)
async def test_request__twice__whole_bodies_on_one_connection_if_it_stays(reply, closes, body):
    async with serving(reply, closes=closes) as (pool, seen):
        assert [await fetch_body(pool), await fetch_body(pool)] == [body, body]
    assert seen.connections == (2 if closes else 1)


@pytest.mark.parametrize(
    ("reply", "error"),
    [
        (b"", ServerDisconnected),
        (REPLY_HI[:-1], ServerDisconnected),
        (UNFINISHED_REPLY_H, ServerDisconnected),
        (b"SSH-2.0\r\n", InvalidResponse),
        (STATUS_200 + b"Name: " + b"a" * 2**20, InvalidResponse),
    ],
    ids=["nothing", "too short", "no last chunk", "not HTTP", "endless header"],
)
async def test_request__broken_response__fails_and_is_not_sent_again(reply, error):
    async with serving(reply, closes=True) as (pool, seen):
        with pytest.raises(error):
            await fetch_body(pool)
    assert len(seen.requests) == 1


@pytest.mark.parametrize(
    ("reply", "idle_seconds"), [(REPLY_HI, -1), (REPLY_HI * 2, 60)], ids=["idle", "answered twice"]
)
async def test_request__doubtful_connection__is_not_used_again(reply, idle_seconds):
    async with serving(reply, idle_seconds=idle_seconds) as (pool, seen):
        assert [await fetch_body(pool), await fetch_body(pool)] == [b"hi", b"hi"]
    assert seen.connections == 2


async def test_request__url_with_user_and_path__are_sent():
    """The request is a POST to "/v1/a b". "bWU6YUBi" is "me:a@b" in Base64."""
    async with serving(REPLY_HI, url="http://me:a%40b@127.0.0.1:{}/proxy") as (pool, seen):
        await fetch_body(pool)
    assert seen.requests[0].startswith(b"POST /proxy/v1/a%20b HTTP/1.1\r\nhost: 127.0.0.1:")
    assert b"\r\nauthorization: Basic bWU6YUBi\r\n" in seen.requests[0]


async def test_request__server_set_a_cookie__returns_it():
    reply = STATUS_200 + b"Set-Cookie: ALB=a=; Path=/\r\nContent-Length: 2\r\n\r\nhi"
    async with serving(reply) as (pool, seen):
        await fetch_body(pool)
        await fetch_body(pool)

    first, second = seen.requests
    assert b"\r\nCookie: ALB=a=\r\n" not in first
    assert b"\r\nCookie: ALB=a=\r\n" in second


async def test_connect__first_address_is_silent__uses_the_next(monkeypatch):
    """The resolver first returns an address with port 0, to which connecting never finishes."""
    loop = asyncio.get_running_loop()
    resolve = loop.getaddrinfo
    connect = loop.sock_connect

    async def with_silent(*arguments, **options):
        (found,) = await resolve(*arguments, **options)
        return [(*found[:4], ("127.0.0.1", 0)), found]

    async def unless_silent(sock, address):
        await (connect(sock, address) if address[1] else asyncio.Future())

    async with serving(REPLY_HI) as (pool, _):
        monkeypatch.setattr(loop, "getaddrinfo", with_silent)
        monkeypatch.setattr(loop, "sock_connect", unless_silent)
        assert await fetch_body(pool) == b"hi"


async def test_close__response_unfinished__server_sees_the_end():
    async with serving(UNFINISHED_REPLY_H) as (pool, seen):
        with await post(pool) as response:
            assert await response.read() == b"h"
        assert await seen.ended.wait()


async def test_close__pool__fails_requests_in_progress():
    async with serving(STATUS_200 + b"\r\n") as (pool, seen):
        response = await post(pool)
        await pool.close()
        with pytest.raises(ServerDisconnected):
            await response.read()
    assert len(seen.requests) == 1


@pytest.mark.parametrize("reply", [STATUS_200 + b"\r\nh", UNFINISHED_REPLY_H, REPLY_HI[:-1]])
async def test_read__connection_is_reset__returns_what_arrived_and_fails(reply):
    async with serving(reply) as (pool, seen):
        with await post(pool) as response:
            no_linger = struct.pack("ii", 1, 0)
            server_socket = seen.writer.get_extra_info("socket")
            server_socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, no_linger)
            seen.writer.transport.abort()
            await seen.ended.wait()
            await asyncio.sleep(0.01)

            assert await response.read() == b"h"
            with pytest.raises(ServerDisconnected):
                await response.read_all(max_bytes=100)


@pytest.mark.parametrize(
    ("host", "is_trusted", "error"),
    [
        ("localhost", True, None),
        ("localhost", False, NotConnected),
        ("127.0.0.1", True, NotConnected),
    ],
)
async def test_request__tls__needs_a_trusted_certificate_for_the_host(
    tmp_path, monkeypatch, host, is_trusted, error
):
    key = ec.generate_private_key(ec.SECP256R1())
    pem = serialization.Encoding.PEM
    name = x509.Name.from_rfc4514_string("CN=localhost")
    times = [datetime.datetime(year, 1, 1, tzinfo=datetime.UTC) for year in (2020, 2120)]
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, *times)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    path = tmp_path / "server.pem"
    path.write_bytes(
        certificate.public_bytes(pem)
        + key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(path)
    if is_trusted:
        monkeypatch.setenv("SSL_CERT_FILE", str(path))
    monkeypatch.setattr(http_pool, "_tls", http_pool._tls.__wrapped__)

    async with serving(REPLY_HI, url=f"https://{host}:{{}}", tls=tls) as (pool, _):
        with nullcontext() if error is None else pytest.raises(error):
            assert await fetch_body(pool) == b"hi"
