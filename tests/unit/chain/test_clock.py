"""ChainClock returns the newest block's time, and stands still while the node is down."""

from collections.abc import Iterator
from contextlib import closing
from types import SimpleNamespace

import pytest

from rackstream.chain.clock import ChainClock
from rackstream.domain.errors import ChainUnavailable
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.support.chain.own_node import Node


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("rackstream.chain.clock.TIMEOUT_SECONDS", 30)


@pytest.fixture
def clock(node: Node) -> Iterator[ChainClock]:
    with closing(ChainClock(node.url, LOCAL_CHAIN_ID, cache_seconds=0)) as clock:
        yield clock


def _mine_at(node: Node, timestamp: int) -> None:
    node.rpc("evm_setNextBlockTimestamp", timestamp)
    node.rpc("evm_mine")


def test_now__newest_block__is_its_timestamp(node, clock):
    _mine_at(node, timestamp=4_000_000_000)
    assert clock.now() == 4_000_000_000

    _mine_at(node, timestamp=4_000_000_050)

    assert clock.now() == 4_000_000_050
    assert clock.now_ms() == 4_000_000_050_000


def test_now__while_cached__sends_one_request(node):
    with closing(ChainClock(node.url, LOCAL_CHAIN_ID, cache_seconds=60)) as clock:
        first = clock.now()

        _mine_at(node, first + 1_000)

        assert clock.now() == first


def test_now__slow_node__blocks_the_caller_for_little_of_its_time(monkeypatch):
    """Each reading takes a second. Over 100 seconds, caching keeps them to about ten."""

    def slow_reading():
        nonlocal seconds
        seconds += 1
        return 7

    seconds = 0
    clock = ChainClock("http://127.0.0.1", LOCAL_CHAIN_ID)
    monkeypatch.setattr(clock, "_newest_block_time", slow_reading)
    monkeypatch.setattr("rackstream.chain.clock.time", SimpleNamespace(monotonic=lambda: seconds))
    for _ in range(100):
        assert clock.now() == 7
        seconds += 1

    blocked_seconds = seconds - 100
    assert 5 < blocked_seconds < 15


def test_now__node_never_reached__is_unavailable(node):
    node.kill()
    clock = ChainClock(node.url, LOCAL_CHAIN_ID)

    for _ in range(2):
        with pytest.raises(ChainUnavailable):
            clock.now()


def test_now__node_stops__keeps_the_last_time(node, clock, monkeypatch):
    monkeypatch.setattr("rackstream.chain.clock.PAUSE_AFTER_FAILURE_SECONDS", 0)
    _mine_at(node, timestamp=4_000_000_000)
    assert clock.now() == 4_000_000_000

    node.kill()
    assert clock.now() == 4_000_000_000

    node.start()
    _mine_at(node, timestamp=4_000_000_100)
    assert clock.now() == 4_000_000_100


def test_now__node_restarted_between_readings__opens_a_new_connection(node, clock):
    clock.now()
    node.kill()
    node.start()
    _mine_at(node, timestamp=4_000_000_000)

    assert clock.now() == 4_000_000_000


def test_now__node_hangs__keeps_the_last_time(node, clock, monkeypatch):
    _mine_at(node, timestamp=4_000_000_000)
    assert clock.now() == 4_000_000_000

    monkeypatch.setattr("rackstream.chain.clock.TIMEOUT_SECONDS", 0.2)
    clock.close()  # the next connection gets the short timeout
    node.pause()
    assert clock.now() == 4_000_000_000
    node.go_on()


def test_now__restarted_with_another_chain__keeps_the_last_time(node, clock, monkeypatch):
    monkeypatch.setattr("rackstream.chain.clock.PAUSE_AFTER_FAILURE_SECONDS", 0)
    _mine_at(node, timestamp=4_000_000_000)
    assert clock.now() == 4_000_000_000

    node.kill()
    node.start(chain_id=1)
    _mine_at(node, timestamp=4_000_500_000)
    assert clock.now() == 4_000_000_000

    node.kill()
    node.start()
    _mine_at(node, timestamp=4_000_000_100)
    assert clock.now() == 4_000_000_100


def test_now__another_chain_from_the_start__is_unavailable(node):
    with pytest.raises(ChainUnavailable, match="chain 31337, expected chain 1"):
        ChainClock(node.url, chain_id=1).now()
