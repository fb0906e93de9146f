"""Every HTTP response is read with a size limit."""

import re

from tests.architecture.tree import files, short

READ_WITHOUT_SIZE_LIMIT = re.compile(
    r"\bhttpx\.(Async)?Client\(|^class .*\(httpx\.(Async)?Client\)|\bor httpx\)"
    r"|\b(httpx|requests)\.(get|head|post|put|patch|delete|request|stream|Session)\("
    r"|^ *from (httpx|requests) import|\bClientSession\(|\burlopen\(|\.getresponse\(\)\.read\(\)"
    r"|\bawait (response|answer|self\._response)\.read\(\)",
    re.MULTILINE,
)

EXEMPT_FILES = {
    "base/http/limited.py": "defines the limited clients",
    "base/http/pool.py": "reads in parts, and `read_all` takes a limit",
    "client/transport.py": "its docstring shows a user's own client",
    "simulate/local/saving.py": "reads its child's WebSocket, whose messages are limited",
    "simulate/localnet/anvil.py": "reads the state of its own child process",
    "sell/gateway/inference/upstream.py": "limits each event of a stream, and truncates refusals",
    "kit/processes.py": "reads only a status",
    "library/bridges/web3_provider.py": "is the session of a program's own web3 calls",
}


def test_responses__in_the_package__are_read_by_a_limited_client():
    unlimited = {
        short(path).removeprefix("api/rackstream/")
        for path in files("api/rackstream", ".py")
        if READ_WITHOUT_SIZE_LIMIT.search(path.read_text())
    }
    assert unlimited == EXEMPT_FILES.keys(), "use `http.limited`, or `Response.read_all`"
