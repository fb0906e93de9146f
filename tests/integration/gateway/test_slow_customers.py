"""Clients that never finish a request or never read are disconnected in time, while others are
served.
"""

import http.client
import json
import socket
import time
from collections.abc import Iterator

import httpx
import pytest

from tests.support.gateway.selling import MODEL, USD, Customer, GatewaySetup, until

PATIENCE_SECONDS = 2.0
"""The setting of the shop's gateway."""

CUT_OFF_SECONDS = 15
"""Enough for a busy machine, and less than the default patience."""

HEAD = b"POST /v1/completions HTTP/1.1\r\nHost: gateway\r\n"


@pytest.fixture
def slow_socket(impatient_gateway: GatewaySetup) -> Iterator[socket.socket]:
    """A connection with a small receive buffer that nobody reads."""
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
        connection.connect(("127.0.0.1", impatient_gateway.gateway.port))
        connection.settimeout(0.2)
        yield connection


@pytest.fixture(scope="module")
def other_customer(impatient_gateway: GatewaySetup) -> Customer:
    """A normal client."""
    return impatient_gateway.customer(number=30, balance_usd6=USD)


@pytest.fixture(scope="module")
def customer(impatient_gateway: GatewaySetup) -> Customer:
    """Funded before `slow_socket` connects, when the gateway's patience begins."""
    return impatient_gateway.customer(number=31, balance_usd6=USD)


def is_served(customer: Customer) -> bool:
    body = {"model": MODEL, "prompt": "a server that answers", "max_tokens": 50}
    url = f"{customer.shop.gateway.url}/v1/completions"
    return httpx.post(url, json=body, headers=customer.pay(), timeout=30).status_code == 200


def seconds_until_cut_off(slow_socket: socket.socket, drip: bytes) -> float:
    """Seconds until the gateway disconnects a client that sends one byte of `drip` now and then."""
    begun = time.monotonic()
    for at in range(100):
        try:
            slow_socket.send(drip[at : at + 1])
            if slow_socket.recv(1) == b"":
                return time.monotonic() - begun
        except TimeoutError:
            # No response yet, and the connection is still open.
            continue
        except OSError:
            return time.monotonic() - begun
    raise AssertionError("never cut off")


@pytest.mark.parametrize(
    ("sent", "drip"),
    [
        (b"", b"\r\n" * 50),
        (HEAD, b"X-Header: " + b"x" * 90),
        (HEAD + b"Content-Length: 1000\r\n\r\n", b"{" * 100),
    ],
    ids=["nothing", "head", "body"],
)
def test_request__sent_byte_by_byte__is_disconnected_while_others_are_served(
    other_customer, slow_socket, sent, drip
):
    slow_socket.sendall(sent)
    assert is_served(other_customer)
    assert seconds_until_cut_off(slow_socket, drip) < CUT_OFF_SECONDS


def test_request__answered_before_its_body_ends__is_disconnected(impatient_gateway, slow_socket):
    slow_socket.sendall(b"POST /nowhere HTTP/1.1\r\nHost: gateway\r\nContent-Length: 1000\r\n\r\n")
    answer = b""
    slow_socket.settimeout(30)
    while not answer.endswith(b"}"):
        answer += slow_socket.recv(4_096)
    slow_socket.settimeout(0.2)
    assert answer.startswith(b"HTTP/1.1 404")
    assert seconds_until_cut_off(slow_socket, b"{" * 100) < CUT_OFF_SECONDS


def test_stream__never_read__is_disconnected_charged_and_frees_the_server(
    impatient_gateway, customer, other_customer, slow_socket
):
    asked = {"model": MODEL, "prompt": "a server that floods", "max_tokens": 50, "stream": True}
    body = json.dumps(asked).encode()
    ((header, voucher),) = customer.pay(more_usd6=2_000).items()
    begun = time.monotonic()
    slow_socket.sendall(
        HEAD + f"{header}: {voucher}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body
    )
    until(lambda: int(customer.channel()["heldUsd6"]) > 0, "its payment held")
    assert is_served(other_customer)
    until(lambda: customer.channel()["heldUsd6"] == "0", "nothing held", CUT_OFF_SECONDS)
    assert time.monotonic() - begun >= PATIENCE_SECONDS / 2
    spent = int(customer.channel()["spentUsd6"])
    assert 0 < spent <= 2_000
    until(lambda: impatient_gateway.collected(customer) == spent, "what was given collected")
    assert '"response not read in time"' in impatient_gateway.gateway.log()


def test_connection__idle_for_longer_than_clients_keep_one__is_still_served(gateway_setup):
    """Clients such as httpx keep an idle connection for five seconds."""
    connection = http.client.HTTPConnection("127.0.0.1", gateway_setup.gateway.port, timeout=60)
    for idle_seconds in (0, 6):
        time.sleep(idle_seconds)
        connection.request("GET", "/v1/models")
        with connection.getresponse() as answer:
            assert answer.status == httpx.codes.OK
            answer.read()
    connection.close()
