"""Ports for the servers that tests start.

They lie below the range for outgoing connections, and each process has a block of its own. So
nothing takes a port before its server starts, or while it is down.
"""

import atexit
import socket
from functools import cache

from rackstream.kit.processes import is_free

_BLOCK = 500
_next = 1


@cache
def _own_block() -> int:
    """The first port of a block. Holding it reserves the block, also against other runs."""
    for first in range(20_000, 32_000, _BLOCK):
        try:
            atexit.register(socket.create_server(("127.0.0.1", first)).close)
        except OSError:
            continue
        return first
    raise AssertionError("other test runs hold all blocks of ports")


def standing_ports(count: int) -> list[int]:
    """Consecutive free ports."""
    global _next
    first = _own_block()
    for _ in range(_BLOCK):
        start = _next if _next + count <= _BLOCK else 1
        _next = start + count
        ports = list(range(first + start, first + _next))
        if all(map(is_free, ports)):
            return ports
    raise AssertionError(f"no {count} free ports from {first} on")
