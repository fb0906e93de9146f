"""ExporterMeter: several exporters, and those that fail."""

import asyncio
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import httpx
import pytest

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import ConfigurationError, SourceUnavailable
from rackstream.oracle.agent.sources.dcgm import parse_dcgm
from rackstream.oracle.agent.sources.exporter import ExporterMeter, addresses_of
from tests.unit.oracle.agent.test_dcgm import EXPORTER_OUTPUT, output_without

URL = "http://node-7:9400/metrics"


async def one_address(host: str) -> list[str]:
    return ["192.0.2.1"]


def meter_with(answer: httpx.Response | Exception) -> ExporterMeter:
    def handle(request: httpx.Request) -> httpx.Response:
        assert str(request.url) == URL
        if isinstance(answer, Exception):
            raise answer
        return answer

    client = AsyncLimitedClient(transport=httpx.MockTransport(handle))
    return ExporterMeter([URL], parse_dcgm, client, one_address)


async def test_read__an_exporter__returns_its_parsed_metrics():
    meter = meter_with(httpx.Response(200, text=EXPORTER_OUTPUT))
    assert await meter.read() == parse_dcgm(EXPORTER_OUTPUT)
    await meter.close()


async def test_read__exporter_down__is_unavailable():
    meter = meter_with(httpx.ConnectError("refused"))
    with pytest.raises(SourceUnavailable, match="cannot be reached: ConnectError"):
        await meter.read()
    await meter.close()


async def test_read__exporter_returns_an_error__is_unavailable_with_its_status():
    meter = meter_with(httpx.Response(503))
    with pytest.raises(SourceUnavailable, match="HTTP status 503"):
        await meter.read()
    await meter.close()


async def test_read__endless_answer__is_unavailable():
    meter = meter_with(httpx.Response(200, content=b"#" * (16 * 1024 * 1024 + 1)))
    with pytest.raises(SourceUnavailable, match="larger than 16777216 bytes"):
        await meter.read()
    await meter.close()


async def test_read__several_exporters__one_that_fails_does_not_affect_the_others():
    def handle(request: httpx.Request) -> httpx.Response:
        if request.url.host == "down":
            raise httpx.ConnectError("refused")
        if request.url.host == "duplicate":
            return httpx.Response(200, text=output_without("DCGM_FI_DEV_XID"))
        return httpx.Response(200, text=EXPORTER_OUTPUT)

    client = AsyncLimitedClient(transport=httpx.MockTransport(handle))
    urls = ["http://complete/metrics", "http://down/metrics", "http://duplicate/metrics"]
    meter = ExporterMeter(urls, parse_dcgm, client, one_address)
    readings = await meter.read()
    assert readings.gpus == parse_dcgm(EXPORTER_OUTPUT).gpus
    assert readings.missing == ("http://down/metrics cannot be reached: ConnectError",)
    await meter.close()


async def test_read__host_with_several_addresses__reads_the_exporter_at_each():
    busy = {"192.0.2.1": ("GPU-a", 10), "192.0.2.2": ("GPU-b", 20)}

    def handle(request: httpx.Request) -> httpx.Response:
        assert request.headers["Host"] == "exporters:9400"
        if request.url.host not in busy:
            return httpx.Response(503)
        uuid, percent = busy[request.url.host]
        return httpx.Response(200, text=f'DCGM_FI_DEV_GPU_UTIL{{UUID="{uuid}"}} {percent}\n')

    async def resolve(host: str) -> list[str]:
        assert host == "exporters"
        return [*busy, "192.0.2.3"]

    client = AsyncLimitedClient(transport=httpx.MockTransport(handle))
    meter = ExporterMeter(["http://exporters:9400/metrics"], parse_dcgm, client, resolve)
    readings = await meter.read()
    assert [(gpu.uuid, gpu.busy_bps) for gpu in readings.gpus] == [
        ("GPU-a", 1_000),
        ("GPU-b", 2_000),
    ]
    assert readings.missing == (
        "http://exporters:9400/metrics at 192.0.2.3 answered with HTTP status 503",
    )
    await meter.close()


async def test_read__all_values_stand_still__gpu_is_missing_until_one_moves():
    """GPU-c stays, because a counter that is always 0 is unsupported, not frozen."""
    energy = {"GPU-a": [5, 5, 6], "GPU-b": [7, 8, 9], "GPU-c": [0, 0, 0]}

    def handle(request: httpx.Request) -> httpx.Response:
        lines = [
            f'DCGM_FI_DEV_GPU_UTIL{{UUID="{uuid}"}} 1\n'
            f'DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION{{UUID="{uuid}"}} {values.pop(0)}\n'
            for uuid, values in energy.items()
        ]
        return httpx.Response(200, text="".join(lines))

    client = AsyncLimitedClient(transport=httpx.MockTransport(handle))
    meter = ExporterMeter([URL], parse_dcgm, client, one_address, stale_seconds=0)
    found = [await meter.read() for _ in range(3)]
    assert [[gpu.uuid for gpu in readings.gpus] for readings in found] == [
        ["GPU-a", "GPU-b", "GPU-c"],
        ["GPU-b", "GPU-c"],
        ["GPU-a", "GPU-b", "GPU-c"],
    ]
    assert found[1].missing == ("GPU GPU-a: the exporter's values do not change",)
    await meter.close()


@pytest.mark.parametrize("moving", ["DCGM_FI_DEV_GPU_UTIL", "DCGM_FI_DEV_POWER_USAGE"])
async def test_read__only_the_energy_counter_stands_still__gpu_is_read(moving):
    values = dict.fromkeys(
        ("DCGM_FI_DEV_GPU_UTIL", "DCGM_FI_DEV_POWER_USAGE", "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION"),
        80,
    )

    def handle(request: httpx.Request) -> httpx.Response:
        values[moving] += 1
        lines = [f'{name}{{UUID="GPU-a"}} {value}\n' for name, value in values.items()]
        return httpx.Response(200, text="".join(lines))

    client = AsyncLimitedClient(transport=httpx.MockTransport(handle))
    meter = ExporterMeter([URL], parse_dcgm, client, one_address, stale_seconds=0)
    assert [len((await meter.read()).gpus) for _ in range(3)] == [1, 1, 1]
    await meter.close()


async def test_read__several_addresses_behind_a_proxy__are_reached_directly(monkeypatch):
    class ExporterAndProxy(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            # A proxy gets the whole URL.
            self.send_response(200 if self.path == "/metrics" else 502)
            self.end_headers()
            self.wfile.write(EXPORTER_OUTPUT.encode())

        def log_message(self, *_: object) -> None:
            """Nothing."""

    async def resolve(host: str) -> list[str]:
        return ["127.0.0.1", "127.0.0.1"]

    with HTTPServer(("127.0.0.1", 0), ExporterAndProxy) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        for name in ("http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{server.server_port}")
        for name in ("no_proxy", "NO_PROXY"):
            monkeypatch.setenv(name, "exporters")
        url = f"http://exporters:{server.server_port}/metrics"
        meter = ExporterMeter([url], parse_dcgm, resolve=resolve)
        assert await meter.read() == parse_dcgm(EXPORTER_OUTPUT)
        await meter.close()
        server.shutdown()


def test_exporter_meter__invalid_url__is_refused():
    with pytest.raises(ConfigurationError, match="the URL of an exporter is invalid"):
        ExporterMeter(["http://node-7:port/metrics"], parse_dcgm)


async def test_read__hanging_name_server__is_unavailable():
    async def hang(host: str) -> list[str]:
        await asyncio.sleep(60)
        return []

    meter = ExporterMeter([URL], parse_dcgm, resolve=hang, deadline_seconds=0.01)
    with pytest.raises(SourceUnavailable, match="node-7:9400 cannot be reached: TimeoutError"):
        await meter.read()
    await meter.close()


async def test_addresses_of__an_address__is_that_one():
    assert await addresses_of("127.0.0.1") == ["127.0.0.1"]
