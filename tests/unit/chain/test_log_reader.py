"""Past events from providers that limit ranges and requests, or have deleted old events."""

import asyncio
import statistics
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord
from rackstream.chain.log_reader import WINDOW_BLOCKS, LogReader, LogWindow
from rackstream.domain.errors import (
    BlockMissing,
    ChainRateLimited,
    ChainTimeout,
    ChainUnavailable,
    EventsUnavailable,
)
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from tests.support.chain.provider import CONTRACT, Provider, Refusal

# As these providers answer, with the largest range that they accept.
RANGE_REFUSALS = {
    "alchemy": (10, Refusal(400, -32600, "Under the Free tier plan, you can make eth_getLogs"
        " requests with up to a 10 block range. Based on your parameters, this block range should"
        " work: [0x1, 0xa]. Upgrade to PAYG for expanded block range.")),
    "infura": (10_000, Refusal(200, -32602, "range 1000000 exceeds limit of 10000")),
    "infura results": (700, Refusal(200, -32005, "query returned more than 10000 results. Try with"
        " this block range [0x1, 0x2bc].")),
    "quicknode": (5, Refusal(413, -32614, "eth_getLogs is limited to a 5 range")),
    "ankr": (3_000, Refusal(200, -32600, "block range is too wide")),
    "drpc": (10_000, Refusal(400, 35, "ranges over 10000 blocks are not supported on freetier")),
    "chainstack": (100, Refusal(200, -32000, "Block range limit exceeded. See more details at"
        " https://docs.chainstack.com/docs/limits#evm-range-limits.")),
    "publicnode": (50_000, Refusal(200, -32701, "exceed maximum block range: 50000")),
    "base": (500, Refusal(200, -32011, "no backend is currently healthy to serve traffic")),
    "cloudflare": (800, Refusal(200, -32047, "Invalid eth_getLogs request. 'fromBlock'-'toBlock'"
        " range too large. Max range: 800")),
    "words of tomorrow": (1, Refusal(500, 0, "no")),
}  # fmt: skip

RATE_LIMITS = [
    Refusal(429, 429, "Monthly capacity limit exceeded."),
    Refusal(200, 429, "Your app has exceeded its compute units per second capacity."),
    Refusal(200, -32005, "project ID request rate exceeded"),
    Refusal(200, -32005, "You've exceeded the RPS limit available on the current plan."),
    Refusal(200, -32007, "25/second request limit reached"),
    Refusal(200, -32016, "over rate limit"),
]

DEPLOYED_IN_BLOCK_10 = ContractRecord(Address(CONTRACT), 10, "0x", {}, "0x", "0x")

Serve = Callable[[Provider], Awaitable[Provider]]


@pytest.fixture
async def serve() -> AsyncIterator[Serve]:
    """Starts providers."""
    started: list[Provider] = []

    async def start(provider: Provider) -> Provider:
        await provider.start()
        started.append(provider)
        return provider

    yield start
    for provider in started:
        await provider.close()


@pytest.fixture(autouse=True)
def _no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("rackstream.chain.providers.PATIENCE_SECONDS", 0.9)
    monkeypatch.setattr("rackstream.chain.providers.random.random", lambda: 0.0)
    monkeypatch.setattr("rackstream.chain.log_reader._REPEAT_SECONDS", 0.0)


async def _event_blocks(client: ChainClient, first: int, last: int) -> list[int]:
    found = await client.logs(
        addresses=[Address(CONTRACT)], topics=[], from_block=first, to_block=last
    )
    return [log.block_number for log in found]


@pytest.mark.parametrize(("max_blocks", "refusal"), RANGE_REFUSALS.values(), ids=RANGE_REFUSALS)
async def test_logs__range_refused__read_in_smaller_ranges(serve, max_blocks, refusal):
    first = 20_000
    last = 20_000 + min(20 * max_blocks, 60_000)
    events = [first, first + 1, (first + last) // 2, last]
    provider = await serve(
        Provider(event_blocks=events, max_blocks=max_blocks, range_refusal=refusal)
    )
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)

    assert await _event_blocks(client, first, last) == events

    # The next query begins with a range that worked.
    provider.asked.clear()
    await _event_blocks(client, first, last)
    from_block, to_block = provider.asked[0]
    assert to_block - from_block + 1 <= max_blocks
    await client.close()


async def test_past_logs__newest_first_with_refusals__every_event_once(serve):
    events = list(range(50_000, 50_100, 3))
    provider = await serve(Provider(event_blocks=events, max_blocks=7))
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)

    found = client.past_logs(
        addresses=[], topics=[], from_block=50_000, to_block=50_099, is_newest_first=True
    )

    assert [log.block_number async for log in found] == events[::-1]
    await client.close()


@pytest.mark.parametrize(("limit", "widest"), [(2_000, 2_000), (100_000, 100_000), (10**9, 10**6)])
async def test_logs__long_scan__uses_the_widest_range_allowed(serve, limit, widest):
    last = 20 * widest
    provider = await serve(Provider(newest=last, event_blocks=[1, last], max_blocks=limit))
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)

    assert await _event_blocks(client, 1, last) == [1, last]

    sizes = [to_block - from_block + 1 for from_block, to_block in provider.asked]
    assert statistics.mode(sizes) == widest
    await client.close()


async def test_logs__wide_range_times_out__continues_with_narrow_ones(serve, monkeypatch):
    provider = await serve(Provider(newest=200_000, event_blocks=[1, 90_000, 200_000]))
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)
    request = LogReader._request

    async def slow_if_wide(reader, wanted, first, last):
        if last - first >= WINDOW_BLOCKS:
            raise ChainTimeout("eth_getLogs", 10)
        return await request(reader, wanted, first, last)

    monkeypatch.setattr(LogReader, "_request", slow_if_wide)

    assert await _event_blocks(client, 1, 200_000) == provider.event_blocks
    await client.close()


def test_log_window__heavy_answers__does_not_grow():
    window = LogWindow()
    for _ in range(100):
        window.accepted(window.blocks, after_refusals=False, is_heavy=True)
    assert window.blocks == WINDOW_BLOCKS


def test_log_window__refused_repeatedly__doubles_the_wait_before_it_grows():
    window = LogWindow()
    requests_until_growth = []
    for _ in range(3):
        window.accepted(blocks=100, after_refusals=True)
        requests_until_growth.append(0)
        while window.blocks == 100:
            window.accepted(blocks=100, after_refusals=False)
            requests_until_growth[-1] += 1

    first_wait = 16
    assert requests_until_growth == [first_wait, 2 * first_wait, 4 * first_wait]

    # Without further refusals, it grows back to exactly its full size.
    while window.blocks < WINDOW_BLOCKS:
        window.accepted(blocks=window.blocks, after_refusals=False)
    assert window.blocks == WINDOW_BLOCKS


def test_log_window__refusals_passed__grows_quickly_again():
    """After five refusals, the first growth takes 256 requests, and the other 11 take 8 each."""
    window = LogWindow()
    for _ in range(5):
        window.accepted(blocks=1, after_refusals=True)
    requests = 0
    while window.blocks < WINDOW_BLOCKS:
        window.accepted(blocks=window.blocks, after_refusals=False)
        requests += 1
    assert requests == 256 + 11 * 8


@pytest.mark.parametrize(
    "temporary_error",
    [Refusal(200, -32603, "internal error"), Refusal(200, -32001, "100000 could not be found")],
    ids=lambda one: one.message,
)
async def test_logs__refused_once__next_range_is_as_large(serve, temporary_error):
    provider = await serve(Provider(rate_limit=temporary_error))
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)
    provider.busy_requests = 1
    with suppress(BlockMissing):
        await _event_blocks(client, first=99_999, last=100_000)

    provider.asked.clear()
    await _event_blocks(client, first=90_001, last=100_000)
    assert provider.asked == [(90_001, 100_000)]
    await client.close()


@pytest.mark.parametrize("status", [401, 403, 500, 503])
async def test_request__http_error_with_an_error_in_json__next_node(serve, status):
    refusal = Refusal(status, -32011, "no backend is currently healthy")
    failing = await serve(Provider(busy_requests=1, rate_limit=refusal))
    other = await serve(Provider(newest=7))
    client = ChainClient(failing.url, other.url, chain_id=LOCAL_CHAIN_ID)

    assert (await client.block()).number == 7
    assert isinstance(client.nodes[0].failure, ChainUnavailable)
    await client.close()


@pytest.mark.parametrize("rate_limit", RATE_LIMITS, ids=lambda one: one.message)
async def test_request__rate_limited__uses_the_next_node_or_raises(serve, rate_limit):
    busy = await serve(Provider(busy_requests=2, rate_limit=rate_limit))
    other = await serve(Provider(newest=7))
    alone = ChainClient(busy.url, chain_id=LOCAL_CHAIN_ID)
    both = ChainClient(busy.url, other.url, chain_id=LOCAL_CHAIN_ID)

    with pytest.raises(ChainRateLimited, match=r"127\.0\.0\.1"):
        await alone.block(5)
    assert (await both.block()).number == 7

    await alone.close()
    await both.close()


async def test_logs__rate_limit_between_ranges__goes_on_where_it_was(serve):
    retry_at_once = Refusal(429, 429, "Too Many Requests", retry_after="0")
    provider = await serve(
        Provider(event_blocks=[3, 95], max_blocks=10, busy_requests=2, rate_limit=retry_at_once)
    )
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID)
    reading = client.past_logs(addresses=[], topics=[], from_block=1, to_block=99)

    assert (await anext(reading)).block_number == 3
    provider.busy_requests = 2
    provider.asked.clear()

    assert [log.block_number async for log in reading] == [95]
    assert min(first for first, _ in provider.asked) > 3
    await client.close()


async def test_logs__old_events_deleted__read_from_the_next_node(serve):
    pruned = await serve(Provider(event_blocks=[10, 500, 99_990], first_kept=90_000))
    full = await serve(Provider(event_blocks=[10, 500, 99_990]))
    client = ChainClient(pruned.url, full.url, chain_id=LOCAL_CHAIN_ID, origin=DEPLOYED_IN_BLOCK_10)
    await client.connect()

    assert await _event_blocks(client, first=400, last=600) == [500]
    # The first node is still used for everything else.
    assert client.node.url == pruned.url
    full.asked.clear()
    assert await _event_blocks(client, first=99_980, last=100_000) == [99_990]
    assert full.asked == []
    await client.close()


async def test_logs__deleted_while_the_client_runs__refused_by_name(serve, monkeypatch):
    monkeypatch.setattr("rackstream.chain.log_reader._HISTORY_SECONDS", 0.05)
    provider = await serve(Provider(event_blocks=[10, 500]))
    client = ChainClient(provider.url, chain_id=LOCAL_CHAIN_ID, origin=DEPLOYED_IN_BLOCK_10)
    await client.connect()
    assert await _event_blocks(client, first=400, last=600) == [500]

    provider.first_kept = 90_000
    await asyncio.sleep(0.06)

    with pytest.raises(EventsUnavailable):
        await _event_blocks(client, first=400, last=600)
    await client.close()


@pytest.mark.parametrize(
    "refusal",
    [
        pytest.param({}, id="silently empty"),
        pytest.param(
            {"max_blocks": 0, "range_refusal": Refusal(200, 4444, "pruned history unavailable")},
            id="pruned",
        ),
        pytest.param(
            {
                "max_blocks": 0,
                "range_refusal": Refusal(403, -32602, "Archive requests require a personal token."),
            },
            id="needs a token",
        ),
    ],
)
async def test_logs__no_node_has_old_events__refused_by_name(serve, refusal):
    pruned = await serve(Provider(event_blocks=[10, 500], first_kept=90_000, **refusal))
    client = ChainClient(pruned.url, chain_id=LOCAL_CHAIN_ID, origin=DEPLOYED_IN_BLOCK_10)
    await client.connect()

    for _ in range(3):
        with pytest.raises(EventsUnavailable, match="does not serve the events of block 10: "):
            await _event_blocks(client, first=400, last=600)

    assert pruned.asked == [(10, 10)]  # a single request, for the deployment's block
    await client.close()
