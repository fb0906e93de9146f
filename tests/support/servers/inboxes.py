"""A webhook and an SMTP server on loopback, which keep what they receive."""

import email
import email.policy
import json
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from tests.support.servers.ports import standing_ports


class Webhook(ThreadingHTTPServer):
    """Keeps the messages that are posted to `url`. A GET counts as a visit, and gets `page()`."""

    def __init__(self, page=str):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"json://127.0.0.1:{self.server_port}/s3cret"
        self.http_url = f"http://127.0.0.1:{self.server_port}"
        self.page = page
        self.status = 200
        self.messages = []
        self.visits = 0
        Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    @property
    def titles(self):
        return [message["title"] for message in self.messages]


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.server.status == 200:
            self.server.messages.append(json.loads(body))
        self._answer("")

    def do_GET(self):
        self.server.visits += 1
        self._answer(self.server.page())

    def _answer(self, text):
        self.send_response(self.server.status)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


@contextmanager
def mailbox(refused=()):
    """Yields the URL, and the list of received mails. The server knows no address in `refused`."""
    from aiosmtpd.controller import Controller

    mails = []

    class Handler:
        async def handle_RCPT(self, _server, _session, envelope, address, _options):
            if address in refused:
                return "550 No such user"
            envelope.rcpt_tos.append(address)
            return "250 OK"

        async def handle_DATA(self, _server, _session, envelope):
            for address in envelope.rcpt_tos:
                mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
                mail["Delivered-To"] = address
                mails.append(mail)
            return "250 OK"

    (port,) = standing_ports(1)
    server = Controller(Handler(), "127.0.0.1", port, server_hostname="localhost", ready_timeout=60)
    server.start()
    try:
        yield f"mailto://127.0.0.1:{port}?from=rack@example.test&to=me@example.test", mails
    finally:
        server.stop()
