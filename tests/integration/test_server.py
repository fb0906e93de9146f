"""The time that clients have on a connection that they use again."""

import subprocess
import sys
import time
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
