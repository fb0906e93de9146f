from functools import partial
from unittest.mock import Mock

import httpx
import pytest

from rackstream.host.machine import hardware
from rackstream.oracle.agent.sources.exporter import ExporterMeter
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn

METRICS = (
    'DCGM_FI_DEV_GPU_UTIL{gpu="0",UUID="GPU-a",modelName="NVIDIA H100 80GB HBM3"} 50\n'
    'DCGM_FI_DEV_POWER_USAGE{gpu="0",UUID="GPU-a",modelName="NVIDIA H100 80GB HBM3"} 400\n'
)


async def test_find__dcgm_exporter__reads_uuid_and_model_from_the_metric_labels(monkeypatch):
    transport = httpx.MockTransport(lambda _: httpx.Response(200, text=METRICS))
    meter = partial(ExporterMeter, client=httpx.AsyncClient(transport=transport))
    monkeypatch.setattr(hardware, "ExporterMeter", meter)

    found = await hardware.find({"source": "dcgm", "dcgm_url": "http://127.0.0.1:9400/metrics"})

    assert found.uuids == ["GPU-a"]
    assert found.model == "NVIDIA H100 80GB HBM3"


@pytest.mark.parametrize(
    ("name", "model"), [(b"NVIDIA RTX 5090", "NVIDIA RTX 5090"), (b"\xf8\x95\xa0", None)]
)
async def test_find__one_capped_gpu__takes_the_highest_limit_whatever_the_name(
    monkeypatch, name, model
):
    nvml = NvmlStandIn(Gpu("GPU-a"), Gpu("GPU-b"))
    nvml.nvmlDeviceGetName = lambda _: name.decode()
    nvml.nvmlDeviceGetPowerManagementLimit = Mock(side_effect=[575_000, 400_000])
    monkeypatch.setattr(hardware, "pynvml", nvml)

    found = await hardware.find({"source": "nvml"})

    assert found.max_watts == 575
    assert found.model == model


def test_model_warnings__one_t4_among_h100s__names_the_t4():
    models = {
        "GPU-t": "NVIDIA T4",
        "GPU-a": "NVIDIA H100 80GB HBM3",
        "GPU-b": "NVIDIA H100 80GB HBM3",
    }
    found = hardware.Hardware(list(models), {}).with_models(models)

    (warning,) = hardware.model_warnings(found.uuids, found.models, found.figures(None).name)

    assert "model is H100-SXM5-80GB, but these GPUs are NVIDIA T4: GPU-t." in warning


def test_model_warnings__unknown_model_named_by_the_user__has_no_warning():
    assert hardware.model_warnings(["GPU-a"], {"GPU-a": "Acme X9"}, "X9-fast") == []
