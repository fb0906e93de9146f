"""A read-only provider that makes an Anvil look like a node of a public chain with regular blocks.

It invents the empty blocks between Anvil's, so a year of them costs nothing. It imitates what geth
forgets by default; no real geth runs.
"""

import json
import threading
from bisect import bisect_left, bisect_right
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import accumulate, pairwise

from tests.support.chain.rpc_connection import RpcConnection

STATE_BLOCKS = 128
INDEXED_BLOCKS = 2_350_000

SCAN_BLOCKS = 1_024
"""The chain grows by this many blocks during a scan."""

_LAST_EMPTY_BLOCKS = 2_048
_SCAN_RANGE = 5_000
_STATE_METHODS = ("eth_call", "eth_getBalance", "eth_getCode", "eth_getTransactionCount")


class OldNode:
    """Serves the blocks that Anvil has now. If `is_young`, no empty ones lie between them.

    Attributes:
        head: The newest block. It stands still, so that results can be compared, until a request
            for a long range of events moves it to `end`.
        is_archive: Whether all state is kept, and all transactions are found by hash.
        scanned_blocks: The total size of the long ranges whose events were requested.
    """

    def __init__(self, anvil_url, *, block_seconds=2, is_young=False):
        self._anvil = RpcConnection(anvil_url)
        self._block_seconds = block_seconds
        count = int(self._result("eth_blockNumber"), 16) + 1
        self._blocks = [self._result("eth_getBlockByNumber", hex(n), False) for n in range(count)]
        self._times = [int(block["timestamp"], 16) for block in self._blocks]
        gaps = (int((after - before) / block_seconds) for before, after in pairwise(self._times))
        self.numbers = list(accumulate((1 if is_young else max(gap, 1) for gap in gaps), initial=0))
        self.head = self.end = self.numbers[-1] + _LAST_EMPTY_BLOCKS + SCAN_BLOCKS
        self.is_archive = False
        self.requests = Counter()
        self.scanned_blocks = 0
        self._lock = threading.Lock()
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.node = self
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def close(self):
        self._server.shutdown()
        self._server.server_close()
        self._anvil.close()

    def answer(self, method, parameters):
        with self._lock:
            self.requests[method] += 1
            if method in _STATE_METHODS:
                return self._state(method, *parameters)
            match method:
                case "eth_chainId":
                    result = self._result(method)
                case "eth_blockNumber":
                    result = hex(self.head)
                case "eth_getBlockByNumber":
                    result = self._block(*parameters)
                case "eth_getBlockReceipts":
                    real = self.numbers.index(int(parameters[0], 16))
                    result = self._renumber(self._result(method, hex(real)))
                case "eth_getLogs":
                    result = self._logs(*parameters)
                case "eth_getTransactionByHash" | "eth_getTransactionReceipt":
                    result = self._by_hash(method, *parameters)
                case _:
                    return {"error": {"code": -32601, "message": f"{method} does not exist"}}
            return {"result": result}

    def _state(self, method, subject, tag):
        number = self._number(tag)
        if not self.is_archive and number < self.head - STATE_BLOCKS:
            message = f"historical state {self._hash(number)} is not available"
            return {"error": {"code": -32000, "message": message}}
        overrides = [{}, {"time": hex(self._time(number))}] if method == "eth_call" else []
        return self._anvil.ask(method, [subject, hex(self._real(number)), *overrides])

    def _block(self, tag, with_transactions):
        number = self._number(tag)
        if number > self.head:
            return None
        real = self._real(number)
        if self.numbers[real] == number:
            block = self._renumber(
                self._result("eth_getBlockByNumber", hex(real), with_transactions)
            )
        else:
            block = self._blocks[real] | {"transactions": []}
        return block | {
            "number": hex(number),
            "timestamp": hex(self._time(number)),
            "hash": self._hash(number),
            "parentHash": self._hash(max(number - 1, 0)),
        }

    def _logs(self, wanted):
        if "blockHash" in wanted:
            # Only the newest blocks are requested by hash, and they are empty.
            return []
        first = self._number(wanted["fromBlock"])
        last = self._number(wanted["toBlock"])
        if last - first >= _SCAN_RANGE:
            self.scanned_blocks += last - first + 1
            self.head = self.end
        real = range(bisect_left(self.numbers, first), self._real(last) + 1)
        if not real:
            return []
        blocks = {"fromBlock": hex(real[0]), "toBlock": hex(real[-1])}
        return self._renumber(self._result("eth_getLogs", wanted | blocks))

    def _by_hash(self, method, tx_hash):
        found = self._renumber(self._result(method, tx_hash))
        is_indexed = found and int(found["blockNumber"], 16) > self.head - INDEXED_BLOCKS
        return found if is_indexed or self.is_archive else None

    def _result(self, method, *parameters):
        return self._anvil.ask(method, parameters)["result"]

    def _number(self, tag):
        return int(tag, 16) if tag.startswith("0x") else self.head

    def _real(self, number):
        """Anvil's last block up to this one."""
        return bisect_right(self.numbers, number) - 1

    def _time(self, number):
        real = self._real(number)
        return self._times[real] + int((number - self.numbers[real]) * self._block_seconds)

    def _hash(self, number):
        real = self._real(number)
        return self._blocks[real]["hash"] if self.numbers[real] == number else f"0x{number:064x}"

    def _renumber(self, value):
        if isinstance(value, list):
            return [self._renumber(item) for item in value]
        if not isinstance(value, dict):
            return value
        return {
            key: hex(self.numbers[int(item, 16)]) if key == "blockNumber" else self._renumber(item)
            for key, item in value.items()
        }


class _Server(ThreadingHTTPServer):
    request_queue_size = 256


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        call = json.loads(self.rfile.read(int(self.headers["content-length"])))
        answer = self.server.node.answer(call["method"], call["params"])
        body = json.dumps(answer | {"jsonrpc": "2.0", "id": call["id"]}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
