"""Models vanish, fail and return, while their servers answer."""

import asyncio
from dataclasses import replace

import pytest

from rackstream.domain.errors import RackstreamError
from rackstream.sell.fleet.model_servers import NOT_FOR_SALE, Kind, probe_images, probe_kind
from tests.support.gateway.simulated_fleet import Server, SimulatedGateway, simulated
from tests.unit.sell.gateway.test_fleet import fleet, served_model
from tests.unit.sell.gateway.test_server_monitor import keep_busy

ERROR = '{"error": {"message": "no"}}'


@pytest.mark.parametrize("status", [400, 401, 500, 503])
@pytest.mark.parametrize("stream", [False, True])
@simulated
async def test_watch__every_request_fails__model_is_unhealthy_until_it_works_again(status, stream):
    """Three failed probes, 2 s apart, make a model unhealthy. It is then probed every 10 s."""
    bad = Server()
    gateway = await SimulatedGateway.start(bad, Server())
    bad.refusal = lambda _: (status, ERROR)
    await asyncio.gather(gateway.ask(stream=stream), return_exceptions=True)
    await asyncio.sleep(8)
    assert gateway.monitor.unhealthy_models() == [("s0", "m", f"fails with status {status}")]

    # Later requests all go to the second server, which keeps the model on offer.
    await asyncio.sleep(100)
    await asyncio.gather(*(gateway.ask() for _ in range(10)))
    assert len(bad.asked) == 1
    assert gateway.fleet.healthy_models() == ["m"]

    bad.refusal = lambda _: None
    await asyncio.sleep(12)
    await gateway.ask()
    assert len(bad.asked) == 2
    assert gateway.monitor.unhealthy_models() == []


@pytest.mark.parametrize("is_known", [False, True])
@simulated
async def test_watch__renamed_without_traffic__is_not_listed_until_it_is_back(is_known):
    """The monitor reviews a server's models every 10 s. Three probes, 2 s apart, confirm a loss."""
    server = Server(is_known=is_known)
    gateway = await SimulatedGateway.start(server)
    server.model = "renamed"
    await asyncio.sleep(15)
    assert gateway.monitor.unhealthy_models() == [("s0", "m", "is not on its server")]
    assert gateway.fleet.healthy_models() == []
    server.model = "own"
    await asyncio.sleep(12)
    assert b"word" in await gateway.ask()


@pytest.mark.parametrize(
    ("status", "probe_refusal"), [(400, None), (404, None), (500, None), (429, (429, ""))]
)
@simulated
async def test_watch__only_one_customers_requests_fail__model_stays_healthy(status, probe_refusal):
    """Only the customer's requests have a seed. The others are the monitor's probes."""
    server = Server()
    gateway = await SimulatedGateway.start(server)
    server.refusal = lambda asked: (status, "") if "seed" in asked else probe_refusal
    for _ in range(100):
        with pytest.raises(RackstreamError):
            await gateway.ask()
        await asyncio.sleep(0.5)
        assert gateway.fleet.healthy_models() == ["m"]


@simulated
async def test_watch__one_model_hangs_and_fills_the_server__is_unhealthy():
    server = Server()
    gateway = await SimulatedGateway.start(server)
    (hung,) = gateway.fleet.models["m"]
    # The server's own test names this model, and gets a reply at once.
    other = replace(served_model("s0", model="other"), upstream=hung.upstream, upstream_model="x")
    gateway.fleet.adopt(fleet(hung, other))
    server.become("engine frozen")
    keep_busy(gateway, clients=9, stream=True)

    # Long enough for three probes to time out after 120 s each, which counts as status 504.
    await asyncio.sleep(500)

    assert ("s0", "m", "fails with status 504") in gateway.monitor.unhealthy_models()


@simulated
async def test_watch__model_of_another_kind__is_not_listed():
    gateway = await SimulatedGateway.start(Server(refusal=lambda _: (400, ERROR)))
    await asyncio.sleep(15)
    assert gateway.monitor.unhealthy_models() == [("s0", "m", NOT_FOR_SALE)]


@pytest.mark.parametrize(
    ("paths", "otherwise", "kind"),
    [
        (["/v1/completions"], 400, Kind.CHAT),
        (["/v1/embeddings", "/v1/rerank"], 404, Kind.EMBEDDING),
        (["/v1/rerank"], 404, Kind.RERANK),
        ([], 404, Kind.OTHER),
        ([], 503, None),
    ],
)
async def test_probe_kind__some_endpoints_work__returns_the_matching_kind(paths, otherwise, kind):
    async def ask(path, _):
        return 200 if path in paths else otherwise, {}

    assert await probe_kind(ask, "m") is kind


@pytest.mark.parametrize(
    ("status", "tokens", "reads"),
    [(200, 16, True), (200, 10, False), (400, 0, False), (503, 0, None)],
)
async def test_probe_images__server_counts_drops_or_refuses_them__is_true_only_if_counted(
    status, tokens, reads
):
    async def ask(_, body):
        return status, {"usage": {"prompt_tokens": tokens if b"image_url" in body else 10}}

    assert await probe_images(ask, "m") is reads
