"""How quickly the index reads the past, and how quick, light and exact the web pages are."""

import json
import os
import random
import socket
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import httpx
import psutil
import pytest
from ape import chain, networks
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from playwright.async_api import Browser
from rich.console import Console

from rackstream.base.store.chain_index import ChainIndexStore, IndexBatch
from rackstream.base.store.database import Database
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId
from rackstream.host.web.history import account_history, cluster_history
from rackstream.kit.index.indexer import ChainIndexer
from rackstream.kit.index.queries import IndexQueries
from tests.bench.tables import FOLDER, WIDTH, Aim, aims
from tests.bench.web import busy_market, chain_double
from tests.bench.web.full_index import FullIndex, account
from tests.bench.web.visits import first_visit, ticking_errors
from tests.browser.conftest import browser
from tests.browser.test_pages import LOOKS
from tests.support.contracts.scenario import SHARE, Scenario
from tests.support.features.marketplace import Marketplace, open_marketplace
from tests.support.servers.database import Postgres, url
from tests.support.servers.ports import standing_ports
from tests.support.website.pages import text_of
from tests.support.website.server import deployment_of
from tests.unit.kit.index.conftest import earn

__all__ = ["browser", "url"]

pytestmark = pytest.mark.asyncio(loop_scope="module")

EVENTS = int(os.environ.get("BENCH_EVENTS", "200000"))
"""Events to read."""
SCALE = float(os.environ.get("BENCH_SCALE", "1"))
"""Part of 1,000 clusters, 100,000 holders and 5 million events for the pages."""
KEPT = os.environ.get("BENCH_INDEX")
"""A folder that keeps the filled index for the next run."""
PEER = os.environ.get("BENCH_PEER")
"""Another checkout, after `make setup`, whose pages are measured in turn with these."""

REQUESTS = 200
VISITED_CLUSTERS = range(1, 11)
VISITED_HOLDERS = 10
"""Of each visited cluster. These clusters and holders are also on the chain."""

_found: list[Aim] = []
_figures: dict[str, object] = {}


@pytest.fixture(scope="module", autouse=True)
def _published() -> Iterator[None]:
    """Print the results; write `out/bench/web.json`."""
    yield
    Console(width=WIDTH).print(aims(_found).rich())
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / "web.json").write_text(json.dumps(_figures, indent=2) + "\n", encoding="ascii")


@pytest.fixture(autouse=True)
def _test_chain() -> None:
    """Keep the chain between tests: the servers have seen its blocks."""


@contextmanager
def _serving(module: str, *arguments: object, checkout: str | None = None) -> Iterator[str]:
    """Run a server of `web/` in a process of its own. Yields its URL."""
    (port,) = standing_ports(1)
    python = Path(checkout, ".venv/bin/python").absolute() if checkout else sys.executable
    command = [python, "-m", f"tests.bench.web.{module}", *map(str, (port, *arguments))]
    FOLDER.mkdir(parents=True, exist_ok=True)
    with (
        (FOLDER / f"{'peer' if checkout else 'web'}-{module}.log").open("w") as log,
        subprocess.Popen(command, stdout=log, cwd=checkout) as process,
    ):
        try:
            while process.poll() is None:
                with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
                    break
                time.sleep(0.1)
            yield f"http://127.0.0.1:{port}"
        finally:
            process.kill()


@contextmanager
def _sites(*arguments: object) -> Iterator[list[str]]:
    """The URL of the pages, and that of PEER's. Both read the same chain and index."""
    node = networks.active_provider.http_uri
    with ExitStack() as servers:
        yield [
            servers.enter_context(_serving("server", node, *arguments, checkout=checkout))
            for checkout in ([None, PEER] if PEER else [None])
        ]


async def _measure(name: str, sites: list[str], paths: Callable[[int], str], words: str) -> None:
    """Request a page after each new block, of which no server has kept figures. `paths` gets the
    block's number."""
    ask, port = networks.active_provider.make_request, sites[0].rpartition(":")[2]
    (server,) = (child for child in psutil.Process().children() if port in child.cmdline())
    seconds, before = {site: [] for site in sites}, sum(server.cpu_times()[:2])
    async with httpx.AsyncClient(timeout=120) as http:
        for number in range(REQUESTS):
            ask("evm_mine", [])
            path = paths(int(ask("eth_blockNumber", []), 16))
            for site in reversed(sites) if number % 2 else sites:
                answer = (await http.get(site + path)).raise_for_status()
                assert site != sites[0] or words in text_of(answer.text)
                seconds[site].append(answer.elapsed.total_seconds())
    own, *peers = seconds.values()
    cpu_ms = round(1_000 * (sum(server.cpu_times()[:2]) - before) / REQUESTS, 1)
    _note_times(name, own, cpu_ms=cpu_ms)
    for peer in peers:
        _note_times(f"{name}_of_the_peer", peer)
        ratio = round(_p95(own) / _p95(peer), 2)
        _at_most(f"{name.replace('_', ' ')}, p95 over the peer's", ratio, 1.2)


def _at_most(what: str, found: float, limit: float, unit: str = "") -> None:
    _found.append(Aim(f"{what}: at most {limit} {unit}", found <= limit, f"{found:g} {unit}"))


def _p95(seconds: Sequence[float]) -> float:
    return statistics.quantiles(seconds, n=20)[-1]


def _note_times(name: str, seconds: Sequence[float], **more: float) -> None:
    p95 = round(1_000 * _p95(seconds), 1)
    _figures[name] = {
        "median_ms": round(1_000 * statistics.median(seconds), 1),
        "p95_ms": p95,
        **more,
    }
    _at_most(f"{name.replace('_', ' ')}, p95", p95, 50, "ms")


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    """A server whose commits wait for the disk, unlike that of the tests."""
    with TemporaryDirectory() as folder, Postgres(Path(folder) / "data") as server:
        yield server


@pytest.fixture(scope="module")
def full_index() -> Iterator[FullIndex]:
    with TemporaryDirectory() as folder, Postgres(Path(KEPT or folder) / "data") as server:
        index = FullIndex(server.url("full_index"), SCALE)
        _figures["rows"] = index.fill()
        yield index


@pytest.fixture(scope="module")
def shares(
    scenario: Scenario, customer: AccountAPI, full_index: FullIndex
) -> list[ContractInstance]:
    """The shares of the visited clusters, with income that streams."""
    found = []
    for cluster_id in VISITED_CLUSTERS:
        holders = full_index.holders(cluster_id)[:VISITED_HOLDERS]
        found.append(scenario.live_cluster(holders, [5 * SHARE] * len(holders))[1])
        earn(scenario, customer, cluster_id)
    return found


@pytest.fixture(scope="module")
def sites(
    scenario: Scenario,
    shares: list[ContractInstance],
    full_index: FullIndex,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[list[str]]:
    folder = tmp_path_factory.mktemp("deployments")
    deployments.save(folder, deployment_of(scenario.system))
    with _sites(full_index.url, folder) as sites:
        for site in sites:
            httpx.get(site, timeout=60).raise_for_status()
        yield sites


@pytest.fixture
def node(clusters: int, holders: int) -> Iterator[str]:
    """The URL of a node with EVENTS events."""
    with _serving("chain_double", EVENTS, clusters, holders) as node:
        yield node


@pytest.mark.parametrize(("clusters", "holders"), [(50, 2_000), (1_000, 100_000)])
async def test_indexer__long_history__events_a_second_and_memory(node, url, holders):
    database = Database(url)
    client = ChainClient(node, chain_id=LOCAL_CHAIN_ID)
    memory, stored = list[int](), list[int]()

    def note(batch: IndexBatch) -> None:
        memory.append(psutil.Process().memory_info().rss)
        stored.append(len(batch.events))

    records = {
        name: ContractRecord(address, 1, "", {}, "", "")
        for name, address in (
            ("ClusterRegistry", chain_double.REGISTRY),
            ("Waterfall", chain_double.WATERFALL),
        )
    }
    try:
        await database.migrate()
        indexer = ChainIndexer(
            client,
            lambda: Deployment(LOCAL_CHAIN_ID, contracts=records),
            ChainIndexStore(database),
            depth=0,
            on_batch=note,
        )
        started = time.perf_counter()
        await indexer.run_once()
        seconds = time.perf_counter() - started
    finally:
        await client.close()
        await database.close()
    speed = sum(stored) / seconds
    # After the first quarter, when every buffer has had its largest content.
    later = memory[len(memory) // 4 :]
    growth = later[-1] - later[0]
    _figures[f"catch_up_{holders}_holders"] = {
        "events": sum(stored), "seconds": round(seconds, 2), "events_a_second": round(speed),
        "memory_mib": round(max(memory) / 2**20), "growth_mib": round(growth / 2**20, 1),
    }  # fmt: skip
    what = f"catch-up with {holders:,} holders"
    _found.append(Aim(f"{what}: at least 2,000 events a second", speed >= 2_000, f"{speed:,.0f}"))
    _at_most(f"{what}, growth of memory", round(growth / 2**20, 1), 20, "MiB")
    assert sum(stored) >= EVENTS


async def test_queries__any_account_or_cluster__time(full_index):
    database, chance = Database(full_index.url), random.Random(0)
    queries = IndexQueries(database)

    async def portfolio() -> None:
        owner = account(chance.randrange(full_index.accounts))
        assert await queries.clusters_of(owner)
        assert await account_history(queries, owner)

    async def cluster() -> None:
        assert await cluster_history(queries, ClusterId(chance.randint(1, full_index.clusters)))

    async def holders() -> None:
        assert (await queries.holders(ClusterId(chance.randint(1, full_index.clusters)))).holders

    for history in (portfolio, cluster, holders):
        seconds = []
        for _ in range(REQUESTS):
            started = time.perf_counter()
            await history()
            seconds.append(time.perf_counter() - started)
        _note_times(f"{history.__name__}_history", seconds)
    await database.close()


@pytest.mark.parametrize("page", ["portfolio", "cluster"])
async def test_page__first_request_of_a_block__server_time(sites, full_index, page):
    chance = random.Random(0)

    def path(_block: int) -> str:
        cluster_id = chance.choice(VISITED_CLUSTERS)
        owner = chance.choice(full_index.holders(cluster_id)[:VISITED_HOLDERS])
        return f"/{page}/{cluster_id if page == 'cluster' else owner}"

    await _measure(f"{page}_page", sites, path, "by day")


async def test_pages__first_visit__paint_weight_shift_and_axe(sites, browser):
    paths = {
        "clusters": "/",
        "cluster": "/cluster/1",
        "holders": "/cluster/1/holders",
        "operator": "/cluster/1/operator",
        "portfolio": f"/portfolio/{account(0)}",
        "payments": f"/portfolio/{account(0)}/payments",
    }
    await _visit("history", sites[0], browser, paths)


async def _visit(scene: str, site: str, browser: Browser, paths: dict[str, str]) -> None:
    # The browser's own start is not measured.
    await first_visit(browser, f"{site}/portfolio", {})
    visits = {
        f"{name}, {look}": await first_visit(browser, site + path, options)
        for name, path in paths.items()
        for look, options in LOOKS.items()
    }
    _figures[f"first_visits, {scene}"] = {name: one._asdict() for name, one in visits.items()}
    paints, weights, shifts, faults = zip(*visits.values(), strict=True)
    _at_most(f"{scene}: first contentful paint, slowest page", max(paints), 500, "ms")
    _at_most(f"{scene}: heaviest page, compressed", max(weights), 150, "KiB")
    _at_most(f"{scene}: largest layout shift", max(shifts), 0.02)
    _at_most(f"{scene}: faults that axe finds", sum(map(len, faults)), 0)


async def test_portfolio__ticking__error(sites, browser, shares):
    owner = account(0)

    def claimable() -> int:
        newest = chain.blocks.head.number
        return sum(int(share.claimableUsd6(owner, block_identifier=newest)) for share in shares)

    before, after = await ticking_errors(
        browser, f"{sites[0]}/portfolio/{owner}", claimable, rounds=10
    )
    _figures["ticking_error_units"] = {"before_refresh": before, "at_refresh": after}
    _at_most("error of the ticking amount at a refresh", after, 1, "units")


@pytest.fixture(scope="module")
def marketplace(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    marketplace = open_marketplace(request, scenario)
    busy_market.fill(marketplace)
    return marketplace


@pytest.fixture(scope="module")
def market_sites(
    request: pytest.FixtureRequest, marketplace: Marketplace, full_index: FullIndex
) -> Iterator[list[str]]:
    """The URLs of a busy market's pages. The parameter is the cache's time in seconds."""
    with _sites(full_index.url, marketplace.folder, request.param) as sites:
        answers = [httpx.get(f"{site}/market", timeout=120).raise_for_status() for site in sites]
        _figures["market_first_request_seconds"] = round(answers[0].elapsed.total_seconds(), 2)
        yield sites


# The overviews are renewed in the background. Without a cache, the others read each new block.
@pytest.mark.parametrize(
    ("market_sites", "name", "path", "words"),
    [
        (0, "offers", "/cluster/1/market", "best 50 of 500"),
        (0, "share_loans", "/cluster/1/share-loans", "best 50 of 500"),
        (0, "borrower", "/portfolio/{}", "Shares in loan wallets"),
        (3, "after_a_transaction", "/portfolio/{}?since={}", "Shares in loan wallets"),
        (3, "first", "/", "Measured uptime"),
        (3, "market", "/market", "Loans against shares"),
    ],
    indirect=["market_sites"],
)
async def test_page__busy_market__server_time(market_sites, marketplace, name, path, words):
    """The first value of each row is the time for which the servers cache, in seconds."""
    paths = partial(path.format, marketplace.holder.address)
    # The first request compiles the template.
    async with httpx.AsyncClient(timeout=120) as http:
        for site in market_sites:
            await http.get(site + paths(0))
    await _measure(f"busy_{name}_page", market_sites, paths, words)


@pytest.mark.parametrize("market_sites", [3], indirect=True)
async def test_pages__first_visit_to_a_busy_market__paint_weight_shift_and_axe(
    market_sites, browser
):
    paths = {"first": "/", "market": "/market", "offers": "/cluster/1/market"}
    await _visit("busy market", market_sites[0], browser, paths)
