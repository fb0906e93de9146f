"""Streamed tokens: their CPU time beside other proxies, a full server, and two processes."""

import os
import sys
from contextlib import ExitStack, closing
from statistics import median

import pytest

from rackstream.kit.processes import Program
from rackstream.simulate.localnet.anvil import rpc
from tests.bench.environments import package_source
from tests.bench.fleet.programs import SourceGateway, local_program
from tests.bench.gateway import litellm_proxy
from tests.bench.streams import bare_proxy, stand_in
from tests.bench.streams.load import Load, Round, Target, measure
from tests.bench.tables import Aim, Table, publish
from tests.support.deployments.chain_state import make_chain_state
from tests.support.gateway.selling import USD, GatewaySetup, until
from tests.support.measuring.reporting import GPU_SETS
from tests.support.servers.ports import standing_ports

PEER = os.environ.get("BENCH_PEER")
"""A commit or checkout, whose gateway is measured in turn with this one."""

ROUNDS = 3
PAYERS = 16
BLOCK_SECONDS = 2

WARM_UP = Load(customers=PAYERS * 2, tokens=8)
ALONE = Load(customers=1, answers=20, tokens=2)
BUSY = Load(customers=64, ramp_seconds=1)
TWICE_AS_BUSY = Load(customers=128, ramp_seconds=1)
FULL = Load(customers=256, answers=3)

DIRECT = "directly"
BARE = "a bare proxy"
LITELLM = f"LiteLLM {litellm_proxy.VERSION}, unpaid"
PAID = "this gateway, paid by API key"


@pytest.fixture(scope="module")
def chain_state(tmp_path_factory):
    return make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS)


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def started(program: Program, stack: ExitStack) -> Program:
    stack.callback(program.stop)
    program.start()
    return program


@pytest.fixture
def server_url(tmp_path, stack):
    (port,) = standing_ports(1)
    command = [sys.executable, stand_in.__file__, str(port)]
    started(local_program("stand-in", command, port, tmp_path), stack)
    return f"http://127.0.0.1:{port}"


@pytest.fixture
def gateway_setup(chain_state, tmp_path, durable_postgres, server_url):
    """A gateway with its default settings."""
    gateway_setup = GatewaySetup.open(
        chain_state,
        tmp_path,
        durable_postgres.url("streams"),
        upstreams=[server_url],
        has_model=False,
        slots=None,
        tokenizer=None,
        clock="system",
        poll_ms=500,
        collect_s=30,
    )
    with closing(gateway_setup):
        yield gateway_setup


def api_keys(gateway_setup, payers: int) -> list[str]:
    """Give payers money and keys. The chain then mines at a real chain's pace."""
    keys = [gateway_setup.customer(number, 1_000 * USD).api_key for number in range(payers)]
    rpc(gateway_setup.anvil.port, "evm_setIntervalMining", BLOCK_SECONDS)
    return keys


def gateway_target(*processes, name=PAID) -> Target:
    urls = [process.url for process in processes]
    return Target(name, urls, [process.pid for process in processes])


def other_proxies(server_url, folder, stack) -> list[Target]:
    litellm, litellm_port = litellm_proxy.proxy(server_url, folder)
    (bare_port,) = standing_ports(1)
    command = [sys.executable, bare_proxy.__file__, str(bare_port), server_url]
    bare = local_program("bare proxy", command, bare_port, folder)
    return [
        Target(name, [f"http://127.0.0.1:{port}"], [started(program, stack).pid])
        for name, program, port in ((BARE, bare, bare_port), (LITELLM, litellm, litellm_port))
    ]


def peer_gateway(gateway_setup, database_url, stack) -> Target:
    """Start the gateway of PEER. It collects nothing, because both gateways have the same key."""
    (port,) = standing_ports(1)
    fleet = gateway_setup.folder / "peer-fleet.json"
    # Earlier releases need a number.
    fleet.write_text(gateway_setup.fleet.read_text().replace('"slots": null', '"slots": 64'))
    environment = gateway_setup.gateway.environment | {
        "PYTHONPATH": str(package_source(PEER)),
        "RACKSTREAM_GATEWAY_PORT": str(port),
        "RACKSTREAM_GATEWAY_FLEET": str(fleet),
        "RACKSTREAM_GATEWAY_DATABASE_URL": database_url,
        "RACKSTREAM_GATEWAY_COLLECT_LEAST_USD6": str(10**12),
    }
    peer = SourceGateway(environment, port, gateway_setup.folder / "peer.log")
    stack.callback(peer.stop)
    peer.start()
    return gateway_target(peer, name=f"the gateway of {PEER}")


def test_cost__one_key__printed(gateway_setup, server_url, durable_postgres, stack):
    keys = api_keys(gateway_setup, payers=1)
    proxies = [gateway_target(gateway_setup.gateway)]
    if PEER:
        proxies.append(peer_gateway(gateway_setup, durable_postgres.url("peer"), stack))
    proxies += other_proxies(server_url, gateway_setup.folder, stack)
    targets = [Target(DIRECT, [server_url]), *proxies]
    alone: dict[str, Round] = {}
    busy: dict[str, list[Round]] = {target.name: [] for target in targets}
    for target in targets:
        measure(target, WARM_UP, keys)
        alone[target.name] = measure(target, ALONE, keys)
    # Only the close comparisons need several rounds.
    repeated = [proxy for proxy in proxies if proxy.name != LITELLM]
    for number in range(ROUNDS):
        for target in repeated if number else targets:
            busy[target.name].append(measure(target, BUSY, keys))

    lines = []
    for proxy in proxies:
        rounds = busy[proxy.name]
        cpu_us = median(result.cpu_us[0] for result in rounds)
        alone_ms = alone[proxy.name].median_first_ms - alone[DIRECT].median_first_ms
        busy_ms = median(result.median_first_ms for result in rounds)
        busy_ms -= busy[DIRECT][0].median_first_ms
        cells = (
            f"{1e6 / cpu_us:,.0f}",
            f"{cpu_us:.0f} µs",
            f"{alone_ms:.1f} ms",
            f"{busy_ms:.0f} ms",
        )
        lines.append([proxy.name, *cells])
    pairs = zip(busy[PAID], busy[BARE], strict=True)
    ratio = median(paid.cpu_us[0] / bare.cpu_us[0] for paid, bare in pairs)
    headings = "proxy", "tokens per second and core", "CPU time per token"
    headings += "added to the first token, alone", f"with {BUSY.customers} streams"
    publish(
        "streams-cost",
        Table("Streamed tokens", headings, lines),
        Aim("at most 1.6 times the CPU time of a bare proxy", ratio <= 1.6, f"{ratio:.2f}"),
    )


def test_capacity__a_burst_on_one_key__printed(gateway_setup, server_url):
    """The gateway has served nothing yet, so it must find the server's capacity."""
    keys = api_keys(gateway_setup, payers=1)
    direct = measure(Target(DIRECT, [server_url]), FULL, keys)
    paid = measure(gateway_target(gateway_setup.gateway), FULL, keys)

    lines = [
        [name, f"{result.tokens_per_second:,.0f}", f"{max(result.first_ms):,.0f} ms"]
        for name, result in ((DIRECT, direct), (PAID, paid))
    ]
    headings = "", "tokens per second", "the slowest first token"
    share = paid.tokens_per_second / direct.tokens_per_second
    publish(
        "streams-capacity",
        Table(f"{FULL.customers} streams on one key", headings, lines),
        Aim("at least 90 % of the tokens per second", share >= 0.9, f"{share:.0%}"),
    )


def test_processes__one_payer_and_many__printed(gateway_setup, stack):
    """Each payer sends half of its requests to each process."""
    keys = api_keys(gateway_setup, PAYERS)

    def measure_payers(*processes) -> dict[int, Round]:
        target = gateway_target(*processes)
        measure(target, WARM_UP, keys)
        return {payers: measure(target, TWICE_AS_BUSY, keys[:payers]) for payers in (1, PAYERS)}

    first = gateway_setup.gateway
    one = measure_payers(first)
    first.stop()
    first.environment["RACKSTREAM_GATEWAY_PEER_URL"] = first.url
    first.start()
    second = gateway_setup.peer()
    stack.callback(second.stop)
    until(lambda: second.figure("partitions") == first.figure("partitions"), "balanced")
    two = measure_payers(first, second)

    lines = []
    for payers in one:
        cpu_us = *one[payers].cpu_us, max(two[payers].cpu_us), sum(two[payers].cpu_us)
        lines.append([str(payers), *(f"{us:.0f} µs" for us in cpu_us)])
    headings = "payers", "one process", "the busier of two", "both together"
    publish("streams-processes", Table("CPU time per token", headings, lines))
