"""No part of a URL but its scheme and host leaves the process, whichever library's error it is in.

The servers are real, on this machine, and answer as providers do that refuse a key.
"""

import json
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.error import HTTPError

import httpx
import psycopg
import pytest
import requests
import structlog
from ape.exceptions import ProviderError

from rackstream.base.logs import redact_event
from rackstream.base.store.database import Database
from rackstream.chain.client import ChainClient
from rackstream.chain.clock import ChainClock
from rackstream.domain.errors import InvalidInput, RackstreamError, StoreUnavailable, reason_of
from rackstream.domain.redaction import host_of, redacted
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.kit.cli.failures import describe_error, describe_failure
from rackstream.kit.service.transactions.remote_signer import RemoteSigner
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from rackstream.oracle.server.peers.client import Peer
from rackstream.sell.gateway.inference.upstream import Upstream, Upstreams

SECRETS = ("sesame-user", "sesame-password", "sesame-path", "sesame-query")
ACCOUNT = Address("0x" + "11" * 20)


class Refusing(BaseHTTPRequestHandler):
    """Answers every request with the server's `status`."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.do_GET()

    def do_GET(self) -> None:
        self.send_response(self.server.status)
        self.send_header("location", self.path + "/sesame-path")
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Nothing."""


@pytest.fixture
def server() -> Iterator[ThreadingHTTPServer]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Refusing)
    thread = threading.Thread(target=server.serve_forever, args=[0.01])
    thread.start()
    yield server
    server.shutdown()
    thread.join()
    server.server_close()


def url_with_secrets(port: int, scheme: str = "http") -> str:
    user, password, path, query = SECRETS
    return f"{scheme}://{user}:{password}@127.0.0.1:{port}/v2/{path}?apikey={query}"


def assert_no_secret(text: str) -> None:
    assert "sesame" not in text


async def by_node(url: str) -> None:
    client = ChainClient(url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=5)
    try:
        await client.connect()
    finally:
        await client.close()


async def by_clock(url: str) -> None:
    ChainClock(url, LOCAL_CHAIN_ID).now()


async def by_signer(url: str) -> None:
    signer = RemoteSigner(url, ACCOUNT, timeout_seconds=5)
    try:
        await signer.check()
    finally:
        await signer.close()


async def by_peer(url: str) -> None:
    async with httpx.AsyncClient() as client:
        await Peer(ACCOUNT, url, client).proposal(bytes(32))


async def by_upstream(url: str) -> None:
    upstreams = Upstreams(connect_seconds=5, first_byte_seconds=5, idle_seconds=5)
    try:
        (await upstreams.post(Upstream(url, 1), "/v1/completions", b"{}", is_stream=True)).close()
    finally:
        await upstreams.close()


async def by_exporter(url: str) -> None:
    meter = ExporterMeter([url], parse_dcgm)
    try:
        await meter.read()
    finally:
        await meter.close()


ALL_CLIENTS = (by_node, by_clock, by_signer, by_peer, by_upstream, by_exporter)


@pytest.mark.parametrize("status", [302, 401, 403, 429, 500])
@pytest.mark.parametrize("ask", ALL_CLIENTS)
async def test_message__server_refuses__shows_no_secret_of_the_url(
    server, ask, status, monkeypatch
):
    monkeypatch.setattr("rackstream.chain.providers.PATIENCE_SECONDS", 0)
    server.status = status
    with pytest.raises(RackstreamError) as caught:
        await ask(url_with_secrets(port=server.server_port))
    assert_no_secret(f"{caught.value} {caught.value.value} {caught.value!r}")


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.parametrize("ask", ALL_CLIENTS)
async def test_message__no_connection_or_no_tls__shows_no_secret_of_the_url(server, ask, scheme):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1] if scheme == "http" else server.server_port
        with pytest.raises(RackstreamError) as caught:
            await ask(url_with_secrets(port=port, scheme=scheme))
    assert_no_secret(f"{caught.value} {caught.value.value} {caught.value!r}")


async def test_message__database_away__names_neither_user_nor_password():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        url = f"postgresql+psycopg://{SECRETS[0]}:{SECRETS[1]}@127.0.0.1:{port}/{SECRETS[2]}"
        database = Database(url)
        with pytest.raises(
            StoreUnavailable, match=rf'server at "127.0.0.1", port {port}'
        ) as caught:
            await database.migrate()
        await database.close()
    assert_no_secret(str(caught.value))


def test_store_unavailable__password_refused__neither_user_nor_database_shown():
    error = psycopg.OperationalError(
        'connection to server at "10.0.0.1", port 5432 failed: FATAL:  no pg_hba.conf entry for'
        ' host "10.0.0.2", user "sesame-user", database "sesame-path", no encryption'
    )
    message = StoreUnavailable(str(error)).message
    assert 'server at "10.0.0.1"' in message
    assert_no_secret(message)


@pytest.mark.parametrize("status", [401, 429, 503])
def test_describe_error__provider_refuses_a_command__host_and_status(server, status):
    server.status = status
    url = url_with_secrets(port=server.server_port)
    for ask in (requests.get, httpx.get):
        with pytest.raises((requests.HTTPError, httpx.HTTPStatusError)) as caught:
            ask(url).raise_for_status()
        description = describe_error(caught.value)
        assert description is not None
        assert f"127.0.0.1:{server.server_port}" in description
        assert f"HTTP {status}" in description
        assert_no_secret(description)


def test_describe_failure__error_of_urllib__url_is_not_shown_as_a_file():
    assert_no_secret(
        str(describe_failure(HTTPError(url_with_secrets(port=1), 401, "Unauthorized", {}, None)))
    )


def test_describe_error__node_away__neither_ape_nor_requests_shows_the_url():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = url_with_secrets(port=closed.getsockname()[1])
        with pytest.raises(requests.ConnectionError) as caught:
            requests.get(url, timeout=5)
    assert "sesame-path" in str(caught.value)
    assert_no_secret(str(describe_error(caught.value)))
    assert_no_secret(redacted(str(caught.value)))
    assert_no_secret(str(describe_error(ProviderError(f"No node found on '{url}'."))))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("no URL: here", "no URL: here"),
        ("429, url='https://a.example/v2/key'", "429, url='https://a.example'"),
        ("(https://u:p@a.example:1/key?k=v).", "(https://a.example:1)."),
        ("see https://a.example, or else", "see https://a.example, or else"),
        ("http://[::1]:8545/key is away", "http://[::1]:8545 is away"),
        ("wss://a.example?key#part", "wss://a.example"),
        ("--network ethereum:x:https://a.example/key", "--network ethereum:x:https://a.example"),
        # A password that nobody escaped.
        ("postgresql+psycopg://user:pass/word@host/name", "postgresql+psycopg://…"),
        ("retries exceeded with url: /v2/key (Caused", "retries exceeded with url: /… (Caused"),
    ],
)
def test_redacted__a_text__keeps_scheme_and_host(text, expected):
    assert redacted(text) == expected


@pytest.mark.parametrize(
    "login", ["u:sesame/x", "u:1?sesame", "u:x@sesame#x", "sesame/x", "u:[sesame"]
)
def test_host_of__password_that_nobody_escaped__is_not_shown(login):
    url = f"https://{login}@a.example/path"

    assert "sesame" not in host_of(url) + redacted(url)


@pytest.mark.parametrize("part", ["a.", "broken by 'x ", "http://a/b ", "a://", "url /", "://a@"])
def test_redacted__long_text_of_a_stranger__takes_linear_time(part):
    started = time.process_time()
    redacted(part * 50_000)
    assert time.process_time() - started < 5


def test_reason_of__error_of_ours__is_its_message():
    assert reason_of(InvalidInput("too much")) == "too much"


def test_redact_event__urls_at_any_depth__keep_only_scheme_and_host():
    url = url_with_secrets(port=1)
    event = {"reason": url, "nested": [{"urls": (url,)}], "error": ValueError(url), "count": 1}
    text = structlog.processors.JSONRenderer()(None, "info", redact_event(None, "info", event))
    assert_no_secret(str(text))
    assert json.loads(text)["nested"] == [{"urls": ["http://127.0.0.1:1"]}]
    assert json.loads(text)["count"] == 1


LOG_AND_CRASH_SCRIPT = """
import logging, sys
import structlog
from rackstream.kit.service.web.request_log import configure

configure("info")
url = sys.argv[1]

def fail(password):
    raise ValueError("429 for url: " + url)

try:
    fail(url.split(":")[2])
except ValueError as error:
    structlog.get_logger().error("fault", exc_info=error, url=url)
    logging.getLogger("library").warning("lost %s", url, exc_info=error)
fail("")
"""


def test_configure__errors_with_urls__logged_and_printed_without_secrets():
    run = subprocess.run(
        [sys.executable, "-c", LOG_AND_CRASH_SCRIPT, url_with_secrets(port=1)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 1
    # In one event, one library's log line and the traceback that ends the process.
    assert run.stderr.count('"exc_type": "ValueError"') == 1
    assert run.stderr.count("\nValueError: 429 for url") == 2
    assert_no_secret(run.stderr + run.stdout)
