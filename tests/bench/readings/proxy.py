"""A proxy that records the JSON-RPC requests to a node."""

import json
import threading
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class RecordingProxy(ThreadingHTTPServer):
    """A GET returns the requests since the last GET, each as its call and its answer's bytes."""

    request_queue_size = 256

    def __init__(self, port: int, node_port: int) -> None:
        super().__init__(("127.0.0.1", port), _Handler)
        self.url = f"http://127.0.0.1:{port}"
        self.node_port = node_port
        self.requests: list[tuple[str, int]] = []
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()

    def take(self) -> list[tuple[str, int]]:
        taken = self.requests
        self.requests = []
        return taken

    def close(self) -> None:
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["content-length"]))
        with closing(HTTPConnection("127.0.0.1", self.server.node_port, timeout=120)) as node:
            node.request("POST", "/", body, {"content-type": "application/json"})
            answer = node.getresponse().read()
        call = json.loads(body)
        self.server.requests.append((json.dumps([call["method"], call["params"]]), len(answer)))
        self._reply(answer)

    def do_GET(self):
        self._reply(json.dumps(self.server.take()).encode())

    def _reply(self, content: bytes) -> None:
        self.send_response(200)
        self.send_header("content-type", "application/json")
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        """Quiet."""
