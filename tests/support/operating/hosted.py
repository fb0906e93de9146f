"""A hosted provider in front of a node: HTTPS with a private CA, an access key, limits and lag."""

import datetime
import ipaddress
import json
import random
import ssl
import threading
import time
from collections import Counter
from contextlib import closing
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from rackstream.domain.signing.hashing import keccak256

ACCESS_KEY = "kept-secret-3f9a"
LOG_BLOCKS = 500

_BLOCK_AT = {
    "eth_getBlockByNumber": 0,
    "eth_call": 1,
    "eth_estimateGas": 1,
    "eth_getBalance": 1,
    "eth_getCode": 1,
    "eth_getTransactionCount": 1,
}


def certificate(folder: Path, name: str = "node.test") -> tuple[Path, ssl.SSLContext]:
    """A self-signed certificate for `name` and 127.0.0.1, and a server's context with it."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.datetime.now(datetime.UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name)])
    names = [x509.DNSName(name), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]
    day = datetime.timedelta(days=1)
    signed = (
        x509.CertificateBuilder(subject, subject, key.public_key(), 1, now - day, now + day)
        .add_extension(x509.SubjectAlternativeName(names), critical=False)
        .sign(key, hashes.SHA256())
    )
    public, private, pem = folder / "ca.pem", folder / "server.key", serialization.Encoding.PEM
    public.write_bytes(signed.public_bytes(pem))
    private.write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(public, private)
    return public, context


class _Refused(Exception):
    """Its argument is the message of a JSON-RPC error."""


class Hosted:
    """Each request goes to one of two back ends at random, of which one is `lag` blocks behind.

    With `omits_events`, that one answers for blocks that it lacks with the events that it has. With
    `stuck_at`, both have stopped at that block. `per_second` limits requests; 0 is no limit.
    Transactions that contain `withholds` are accepted, but go into `withheld` and no further.
    If `loses(method)` is true, the request is carried out, but its answer is HTTP 502.
    """

    def __init__(self, node_url: str, folder: Path) -> None:
        self.per_second = self.lag = self.stuck_at = 0
        self.omits_events = False
        self.withholds, self.withheld = None, []
        self.loses = lambda method: False
        self.draw = random.Random()
        self.counts = Counter()
        self._node = node_url.removeprefix("http://")
        self._lock, self._tokens, self._filled_at = threading.Lock(), 0.0, 0.0
        self.ca, tls = certificate(folder)
        self._server = server = _Server(("127.0.0.1", 0), _Handler)
        server.hosted = self
        server.socket = tls.wrap_socket(server.socket, True, do_handshake_on_connect=False)
        self.url = f"https://127.0.0.1:{server.server_port}/v2/{ACCESS_KEY}"
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()

    def close(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def admits(self) -> bool:
        with self._lock:
            now, rate = time.monotonic(), self.per_second
            self._tokens = min(rate, self._tokens + (now - self._filled_at) * rate)
            self._filled_at, is_admitted = now, not rate or self._tokens >= 1
            self._tokens -= bool(rate) and is_admitted
            return is_admitted

    def answer(self, method: str, parameters: list) -> dict:
        try:
            return self._answer(method, parameters)
        except _Refused as refusal:
            return {"error": {"code": -32000, "message": str(refusal)}}

    def _ask(self, method: str, *parameters) -> dict:
        call = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        with closing(HTTPConnection(self._node, timeout=60)) as node:
            node.request("POST", "/", json.dumps(call), {"content-type": "application/json"})
            return json.load(node.getresponse())

    def _answer(self, method: str, parameters: list) -> dict:
        if not method.startswith("eth_"):
            raise _Refused(f"the method {method} does not exist")
        is_transaction = method == "eth_sendRawTransaction"
        if is_transaction and self.withholds and self.withholds[2:].lower() in parameters[0]:
            self.withheld.append(parameters[0])
            return {"result": "0x" + keccak256(bytes.fromhex(parameters[0][2:])).hex()}
        lag = self.stuck_at or self.draw.choice((0, self.lag))
        if not lag and method != "eth_getLogs":
            return self._ask(method, *parameters)
        head = self.stuck_at or max(int(self._ask("eth_blockNumber")["result"], 16) - lag, 0)
        if method == "eth_blockNumber":
            return {"result": hex(head)}
        if method == "eth_getLogs":
            return self._logs(parameters[0], head)
        if (at := _BLOCK_AT.get(method)) is not None:
            named = parameters[at] if at < len(parameters) else "latest"
            block = int(named, 16) if named.startswith("0x") else head
            if block > head and method == "eth_getBlockByNumber":
                return {"result": None}
            if block > head:
                raise _Refused("header not found")
            parameters[at : at + 1] = [hex(block)]
        answer = self._ask(method, *parameters)
        result = answer.get("result")
        is_later = isinstance(result, dict) and int(result.get("blockNumber") or "0", 16) > head
        return {"result": None} if is_later else answer

    def _logs(self, wanted: dict, head: int) -> dict:
        if "blockHash" in wanted:
            block = self._ask("eth_getBlockByHash", wanted["blockHash"], False)["result"]
            if block is None or int(block["number"], 16) > head:
                raise _Refused("unknown block")
            return self._ask("eth_getLogs", wanted)
        first, last = int(wanted["fromBlock"], 16), int(wanted["toBlock"], 16)
        if last - first >= LOG_BLOCKS:
            raise _Refused(f"query exceeds max block range {LOG_BLOCKS}")
        if last > head and not self.omits_events:
            raise _Refused("block range extends beyond current head block")
        if first > head:
            return {"result": []}
        return self._ask("eth_getLogs", wanted | {"toBlock": hex(min(last, head))})


class _Server(ThreadingHTTPServer):
    request_queue_size = 256

    def handle_error(self, *_):
        """Clients go away when their process is stopped."""


class _Handler(BaseHTTPRequestHandler):
    protocol_version, wbufsize, disable_nagle_algorithm, timeout = "HTTP/1.1", -1, True, 3

    def do_POST(self):
        hosted = self.server.hosted
        call = json.loads(self.rfile.read(int(self.headers["content-length"])))
        status, answer = 401, {}
        if self.path.endswith(ACCESS_KEY):
            status = 200 if hosted.admits() else 429
        if status == 200:
            answer = hosted.answer(call["method"], call["params"])
        if status == 200 and hosted.loses(call["method"]):
            status, answer = 502, {}
        hosted.counts[call["method"] if status == 200 else status] += 1
        content = json.dumps(answer | {"jsonrpc": "2.0", "id": call["id"]}).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(content)))
        if status == 429:
            self.send_header("retry-after", "1")
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        """Quiet."""
