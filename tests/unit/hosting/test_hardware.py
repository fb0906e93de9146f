from functools import partial

import httpx

from rackstream.agent.sources.exporter import ExporterMeter
from rackstream.hosting import hardware

METRICS = (
    'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-a",modelName="NVIDIA H100 80GB HBM3"} 50\n'
    'DCGM_FI_DEV_POWER_USAGE{gpu="0",UUID="GPU-a",modelName="NVIDIA H100 80GB HBM3"} 400\n'
)


async def test_find__dcgm_exporter__has_the_model_of_its_label(monkeypatch):
    transport = httpx.MockTransport(lambda _: httpx.Response(200, text=METRICS))
    meter = partial(ExporterMeter, client=httpx.AsyncClient(transport=transport))
    monkeypatch.setattr(hardware, "ExporterMeter", meter)

    found = await hardware.find({"source": "dcgm", "dcgm_url": "http://127.0.0.1:9400/metrics"})

    assert (found.uuids, found.model) == (["GPU-a"], "NVIDIA H100 80GB HBM3")
