"""A gateway's CPU time per short paid request, and its memory when the body budget is full."""

import asyncio
import base64
import json
import os
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path
from statistics import median

import httpx
import psutil
import pytest
from aiohttp import web

from rackstream.base.concurrency import cancel
from rackstream.kit.processes import Program, is_answering
from rackstream.sell.gateway.inference.request import Endpoint
from tests.bench.gateway.scene import CUSTOMERS, Scene, prompts
from tests.bench.gateway.speed import SHORT, Server, measure_round
from tests.support.deployments.chain_state import make_chain_state
from tests.support.gateway.images import encoded, image_part
from tests.support.gateway.selling import MODEL, USD, GatewaySetup
from tests.support.measuring.reporting import GPU_SETS, ROOT
from tests.support.servers.older_python import python_for
from tests.support.servers.ports import standing_ports

PEER = os.environ.get("BENCH_PEER")
"""Another checkout, whose gateway is measured in turn with this one."""

ROUNDS = 12
BUDGET_MIB = 256
CHAT = Endpoint.CHAT


@pytest.fixture(scope="module")
def chain_state(tmp_path_factory):
    return make_chain_state(tmp_path_factory.mktemp("stage"), GPU_SETS)


def start_gateway(scene, name, checkout, stack):
    """Run a checkout's gateway. It collects nothing, because all have the same key."""
    (port,) = standing_ports(1)
    environment = scene.shop.gateway.environment | {
        "PYTHONPATH": str(Path(checkout, "api").absolute()),
        "RACKSTREAM_GATEWAY_PORT": str(port),
        "RACKSTREAM_GATEWAY_DATABASE_URL": scene.database.url(name),
        "RACKSTREAM_GATEWAY_COLLECT_LEAST_USD6": str(10**12),
    }
    program = Program(
        name=name,
        command=[python_for(environment["PYTHONPATH"]), "-m", "rackstream", "gateway"],
        environment=environment,
        log=scene.shop.folder / f"{name}.log",
        is_ready=partial(is_answering, f"http://127.0.0.1:{port}/readyz"),
    )
    stack.callback(program.stop)
    program.start()
    return Server(name, port, scene.vouchers, {"gateway": program.pid})


def test_cpu__short_paid_requests__printed(chain_state, tmp_path, durable_postgres):
    checkouts = {"this": ROOT, "peer": PEER} if PEER else {"this": ROOT}
    source = prompts()
    bodies = [SHORT.body(source, number) for number in range(CUSTOMERS)]
    times = {name: [] for name in checkouts}
    with ExitStack() as stack:
        scene = Scene.open(chain_state, tmp_path, durable_postgres, has_litellm=False)
        stack.callback(scene.close)
        scene.shop.gateway.stop()
        servers = [start_gateway(scene, name, path, stack) for name, path in checkouts.items()]
        for _ in range(1 + ROUNDS):
            servers.reverse()
            for server in servers:
                result = measure_round(scene, SHORT, server, bodies)
                assert not result.failed
                times[server.name].append(result.cpu_ms["gateway"])
    for name, (_warm_up, *rounds) in times.items():
        print(f"\n{name}: {median(rounds):.3f} ms of CPU ({min(rounds):.3f} to {max(rounds):.3f})")
    if PEER:
        ratios = [peer / this for this, peer in zip(times["this"], times["peer"], strict=True)]
        print(f"Speed relative to the peer, median of the rounds: {median(ratios[1:]):.0%}")


def large_content(kind):
    if kind == "text":
        return "word " * 200_000
    photo = base64.b64decode(encoded()) + bytes(5 * 10**6)
    return [image_part(CHAT, base64.b64encode(photo).decode())]


@pytest.mark.parametrize("kind", ["photos", "text"])
def test_memory__the_budget_is_full__printed(chain_state, tmp_path, durable_postgres, kind):
    (port,) = standing_ports(1)
    gateway_setup = GatewaySetup.open(
        chain_state,
        tmp_path,
        durable_postgres.url(kind),
        slots=1_000,
        tokenizer=None,
        body_budget_mib=BUDGET_MIB,
        credit_usd6=10**6 * USD,
    )
    with closing(gateway_setup):
        api_key = gateway_setup.customer(0, 10**5 * USD).api_key
        gateway_setup.gateway.stop()
        fleet = json.loads(gateway_setup.fleet.read_text())
        fleet["upstreams"][0] |= {"url": f"http://127.0.0.1:{port}", "images": {MODEL: True}}
        gateway_setup.fleet.write_text(json.dumps(fleet))
        idle, full = asyncio.run(fill(gateway_setup.gateway, port, api_key, large_content(kind)))
    print(f"\n{kind}: {idle:.0f} MiB idle, plus {(full - idle) / BUDGET_MIB:.1f} times the budget")


async def fill(gateway, port, api_key, content):
    """Send requests from many clients to a server that never finishes, until one is refused.
    Return the gateway's memory before and after, in MiB."""
    arrived = asyncio.Semaphore(0)

    async def hold(request):
        await request.release()
        arrived.release()
        await asyncio.Event().wait()

    app = web.Application()
    app.router.add_post(CHAT, hold)
    runner = web.AppRunner(app, handler_cancellation=True)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", port).start()
    await asyncio.to_thread(gateway.start)
    process = psutil.Process(gateway.pid)
    idle = process.memory_info().rss
    body = json.dumps({"model": MODEL, "messages": [{"role": "user", "content": content}]}).encode()
    requests = []
    async with httpx.AsyncClient(timeout=300, limits=httpx.Limits()) as http:
        while not requests or not requests[-1].done():
            client_ip = "10.0.{}.{}".format(*divmod(len(requests), 256))
            headers = {"authorization": f"Bearer {api_key}", "x-forwarded-for": client_ip}
            sending = http.post(gateway.url + CHAT, content=body, headers=headers)
            requests.append(asyncio.create_task(sending))
            arrival = asyncio.create_task(arrived.acquire())
            await asyncio.wait([requests[-1], arrival], return_when=asyncio.FIRST_COMPLETED)
        full = process.memory_info().rss
        assert "too many large requests" in requests[-1].result().text
        await cancel(arrival, *requests)
    await runner.cleanup()
    await asyncio.to_thread(gateway.stop)
    return idle / 2**20, full / 2**20
