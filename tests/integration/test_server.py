"""How a service accepts connections, and the time that clients have on them."""

import subprocess
import sys
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection

from tests.support.servers.ports import standing_ports

PATIENCE_SECONDS = 12

SERVER = f"""
import sys
from rackstream.kit.service.web.server import listen, serve

async def app(scope, receive, send):
    if scope["type"] != "http":
        return
    length, more = 0, True
    while more:
        message = await receive()
        length, more = length + len(message.get("body", b"")), message.get("more_body", False)
    headers = [(b"content-length", str(len(str(length))).encode())]
    await send({{"type": "http.response.start", "status": 200, "headers": headers}})
    await send({{"type": "http.response.body", "body": str(length).encode()}})

listener = listen("127.0.0.1", int(sys.argv[1]))
sys.exit(serve(app, listener, patience_seconds={PATIENCE_SECONDS}))
"""

COUNTING_SERVER = """
import asyncio, sys
from rackstream.kit.service.web.server import listen, serve

passes = 0

async def count_passes():
    global passes
    while True:
        passes += 1
        await asyncio.sleep(0)

async def app(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": str(passes).encode()})

listener = listen("127.0.0.1", int(sys.argv[1]))
print(flush=True)
input()
sys.exit(serve(app, listener, count_passes))
"""


def upload(connection: HTTPConnection, seconds: float) -> bytes:
    """Send a body of two bytes, with a pause between them."""
    connection.putrequest("POST", "/")
    connection.putheader("Content-Length", "2")
    connection.endheaders(b"a")
    time.sleep(seconds)
    connection.send(b"b")
    return connection.getresponse().read()


def test_serve__connection_used_again__each_request_has_the_whole_time():
    """`upload` sends two bytes with a pause between them. The server answers with their count."""
    (port,) = standing_ports(1)
    server = subprocess.Popen([sys.executable, "-c", SERVER, str(port)])
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    try:
        deadline = time.monotonic() + 60
        while True:
            try:
                connection.connect()
                break
            except ConnectionRefusedError:
                assert time.monotonic() < deadline
                time.sleep(0.05)
        assert upload(connection, seconds=0) == b"2"
        # Each of the two pauses is within the limit. Together they exceed it.
        time.sleep(PATIENCE_SECONDS * 0.45)
        assert upload(connection, PATIENCE_SECONDS * 0.6) == b"2"
    finally:
        connection.close()
        server.terminate()
        server.wait()


def test_serve__a_burst_of_connections__is_accepted_in_few_passes_of_the_loop():
    """The server starts once all requests are waiting, and answers with the number of its pass."""
    (port,) = standing_ports(1)
    command = [sys.executable, "-c", COUNTING_SERVER, str(port)]
    with ExitStack() as stack:
        server = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        stack.enter_context(server)
        stack.callback(server.terminate)
        server.stdout.readline()
        connections = [HTTPConnection("127.0.0.1", port, timeout=60) for _ in range(100)]
        for connection in connections:
            stack.enter_context(closing(connection)).request("GET", "/")
        server.stdin.write(b"\n")

        passes = {connection.getresponse().read() for connection in connections}

    assert len(passes) < 10
