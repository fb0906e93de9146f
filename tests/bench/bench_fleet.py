"""A gateway with eight model servers: cache hits, balance, failover and speed."""

import asyncio
import os
import signal
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, replace
from pathlib import Path
from statistics import mean, median

import httpx
import pytest

from rackstream.kit.processes import Program
from rackstream.simulate.localnet.anvil import rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.bench import tables
from tests.bench.environments import package_source
from tests.bench.fleet import programs
from tests.bench.fleet.conversations import Outcome, converse
from tests.bench.fleet.programs import BASELINE, ROUTER_VERSION
from tests.bench.gateway.replay import recorded
from tests.bench.gateway.scene import BALANCE_USD6, CUSTOMERS, Scene, prompts
from tests.bench.gateway.speed import ROUNDS, SHORT, Server, measure_round
from tests.bench.tables import Aim, Table
from tests.support.deployments.chain_state import make_chain_state
from tests.support.gateway.selling import GatewaySetup
from tests.support.measuring.reporting import GPU_SETS, ROOT
from tests.support.servers.ports import standing_ports

SERVERS = 8
REQUESTS = 3_600
OURS = "this gateway"
PEER = f"vllm-router {ROUTER_VERSION}"


@pytest.fixture
def servers(tmp_path: Path) -> Iterator[dict[str, Program]]:
    """The stand-ins, by their URLs."""
    found = {
        f"http://127.0.0.1:{port}": programs.server(port, tmp_path)
        for port in standing_ports(SERVERS)
    }
    with ExitStack() as stack:
        for program in found.values():
            stack.callback(program.stop)
            program.start()
        yield found


@pytest.fixture
def shops(
    servers, durable_postgres, tmp_path, tmp_path_factory
) -> Iterator[dict[str, GatewaySetup]]:
    """This gateway and the baseline, started alike, with the same servers and customers."""
    first = GatewaySetup.open(
        make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS),
        tmp_path,
        durable_postgres.url("first"),
        upstreams=[*servers],
        has_model=False,
        tokenizer=None,
        clock="system",
        poll_ms=500,
        collect_s=30,
    )
    with closing(first), ExitStack() as stack:
        first.gateway.stop()
        for number in range(CUSTOMERS):
            first.customer(number, BALANCE_USD6)
        found = {}
        sources = {OURS: ROOT / "api", BASELINE: package_source(BASELINE)}
        for number, (name, source) in enumerate(sources.items()):
            account = Account(150 + number, name)
            found[name] = _shop_of(first, source, account, durable_postgres.url(f"fleet_{number}"))
            stack.callback(found[name].gateway.stop)
            found[name].gateway.start()
        yield found


def _shop_of(
    first: GatewaySetup, source: Path, account: Account, database_url: str
) -> GatewaySetup:
    (port,) = standing_ports(1)
    environment = first.gateway.environment | {
        "PYTHONPATH": str(source),
        "RACKSTREAM_GATEWAY_KEY": "0x" + account.key.hex(),
        "RACKSTREAM_GATEWAY_DATABASE_URL": database_url,
        "RACKSTREAM_GATEWAY_PORT": str(port),
    }
    rpc(first.anvil.port, "anvil_setBalance", account.address, hex(10**20))
    log = first.folder / f"{account.name}.log"
    gateway_setup = replace(
        first, gateway=programs.SourceGateway(environment, port, log, account=account)
    )
    gateway_setup.customers = [customer.at(gateway_setup) for customer in first.customers]
    return gateway_setup


@dataclass(frozen=True)
class Routed:
    """The counts of each stand-in after a run."""

    counts: Sequence[Counter[str]]

    def total(self, name: str) -> int:
        return sum(counts[name] for counts in self.counts)

    def busiest(self, name: str) -> float:
        values = [counts[name] for counts in self.counts]
        return max(values) / mean(values)

    def cells(self) -> list[str]:
        cached = self.total("cached") / self.total("input")
        return [
            f"{cached:.1%}",
            f"{self.busiest('requests'):.2f}",
            f"{self.busiest('busy_ms'):.2f}",
        ]


def test_routing__conversations__published(servers, shops, tmp_path):
    trace = recorded(seconds=3_600)
    sizes = trace.requests[:REQUESTS]
    api_keys = [customer.api_key for customer in shops[OURS].customers]
    (port,) = standing_ports(1)
    urls = {name: gateway_setup.gateway.url for name, gateway_setup in shops.items()}
    urls[PEER] = f"http://127.0.0.1:{port}"
    router = programs.vllm_router(port, [*servers], tmp_path)
    runs = {}
    try:
        router.start()
        for name, url in urls.items():
            outcomes = asyncio.run(converse(url, api_keys, sizes))
            runs[name] = Routed([Counter(httpx.post(f"{url}/reset").json()) for url in servers])
            assert all(outcome.is_whole for outcome in outcomes), name
            # The stand-ins count only salted requests.
            assert runs[name].total("requests") == len(outcomes), name
    finally:
        router.stop()
    hits = runs[OURS].total("cached") / runs[PEER].total("cached")
    busiest = max(map(runs[OURS].busiest, ("requests", "busy_ms")))
    tables.publish(
        "fleet-routing",
        Table(
            f"{len(sizes):,} requests of {trace.name}",
            ["router", "prompt tokens cached", "most requests / mean", "most work / mean"],
            [[name, *run.cells()] for name, run in runs.items()],
        ),
        Aim("cached tokens: at least 95 % of the peer's", hits >= 0.95, f"{hits:.1%}"),
        Aim("the busiest server: at most 1.25 times the mean", busiest <= 1.25, f"{busiest:.2f}"),
    )


def test_faults__one_server_killed_and_one_frozen__published(servers, shops):
    gateway_setup = shops[OURS]
    killed, frozen, *_ = servers.values()
    api_keys = [customer.api_key for customer in gateway_setup.customers]
    sizes = recorded(seconds=3_600).requests[: REQUESTS // 2]

    async def run() -> list[Outcome]:
        loop = asyncio.get_running_loop()
        loop.call_later(4, os.kill, killed.pid, signal.SIGKILL)
        loop.call_later(6, os.kill, frozen.pid, signal.SIGSTOP)
        return await converse(gateway_setup.gateway.url, api_keys, sizes)

    try:
        outcomes = asyncio.run(run())
    finally:
        os.kill(frozen.pid, signal.SIGCONT)
    begun = [outcome for outcome in outcomes if outcome.has_begun]
    whole = [outcome for outcome in begun if outcome.is_whole]
    lost = len(outcomes) - len(begun)
    with httpx.Client(base_url=f"{gateway_setup.gateway.url}/v1/receipts/") as http:
        receipts = [http.get(outcome.receipt_id).json()["receipt"] for outcome in begun]
    billed = sum(int(receipt["chargeUsd6"]) for receipt in receipts)
    spent = sum(int(customer.channel()["spentUsd6"]) for customer in gateway_setup.customers)
    slowest = max(outcome.seconds for outcome in whole)
    tables.publish(
        "fleet-faults",
        Table(
            "One server killed, one frozen",
            ["whole answers", "the slowest, s", "streams cut off"],
            [[f"{len(whole):,}", f"{slowest:.1f}", str(len(begun) - len(whole))]],
        ),
        Aim("only answers that had begun fail", lost == 0, f"{lost} others"),
        Aim(
            "payers spent one receipt's charge for each answer",
            spent == billed,
            f"{spent} of {billed}",
        ),
    )
    assert (lost, spent) == (0, billed)


def test_speed__short_paid_requests__published(shops, durable_postgres):
    source = prompts()
    bodies = [SHORT.body(source, number) for number in range(CUSTOMERS)]
    rounds = {name: [] for name in shops}
    for _ in range(1 + ROUNDS):
        for name, gateway_setup in shops.items():
            scene = Scene(
                gateway_setup, durable_postgres, ExitStack(), litellm=None, litellm_port=0
            )
            server = Server(
                name,
                gateway_setup.gateway.port,
                scene.vouchers,
                processes={"gateway": gateway_setup.gateway.pid},
            )
            rounds[name].append(measure_round(scene, SHORT, server, bodies))
            assert not rounds[name][-1].failed
    # The first round opens channels and connections.
    rates = {name: median(run.per_second for run in runs[1:]) for name, runs in rounds.items()}
    cpu_ms = {
        name: median(run.cpu_ms["gateway"] for run in runs[1:]) for name, runs in rounds.items()
    }
    ratio = rates[OURS] / rates[BASELINE]
    tables.publish(
        "fleet-speed",
        Table(
            "Short paid requests",
            ["gateway", "requests a second", "CPU time for each, ms"],
            [[name, f"{rates[name]:.0f}", f"{cpu_ms[name]:.3f}"] for name in shops],
        ),
        Aim("requests a second: at least 95 % of the baseline's", ratio >= 0.95, f"{ratio:.1%}"),
    )
