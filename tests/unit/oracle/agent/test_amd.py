import pytest

from rackstream.domain.errors import SourceUnavailable
from rackstream.oracle.agent.sources.amd import parse_amd
from rackstream.oracle.agent.sources.meter import Reading


def gpu_metrics(serial: str, partition: int | str = 0, **values: float) -> str:
    labels = f'card_model="0x74a1",gpu_id="3",gpu_partition_id="{partition}",hostname="node-a"'
    return "".join(
        f'{name}{{{labels},serial_number="{serial}"}} {value}\n' for name, value in values.items()
    )


def test_parse_amd__default_fields__are_the_readings():
    text = gpu_metrics(
        "B", gpu_gfx_activity=87, gpu_energy_consumed=1.4e17, gpu_package_power=655, gpu_health=1
    )
    text += gpu_metrics("A", gpu_gfx_activity=0, gpu_average_package_power=90.5)
    assert parse_amd(text).gpus == (
        Reading("A", busy_bps=0, energy_mj=None, power_mw=90_500, xid=0),
        Reading("B", busy_bps=8_700, energy_mj=140_000_000_000_000, power_mw=655_000, xid=0),
    )


def test_parse_amd__partitioned_gpu__is_its_first_partition():
    text = gpu_metrics("A", gpu_gfx_activity=60, gpu_package_power=500)
    text += gpu_metrics("A", partition=1, gpu_gfx_activity=0, gpu_package_power=0)
    assert parse_amd(text).gpus == (
        Reading("A", busy_bps=6_000, energy_mj=None, power_mw=500_000, xid=0),
    )


def test_parse_amd__unhealthy_gpu_or_none_of_its_activity__is_missing():
    text = gpu_metrics("A", gpu_gfx_activity=60, gpu_health=0) + gpu_metrics("B", gpu_health=1)
    readings = parse_amd(text + gpu_metrics("C", gpu_gfx_activity=1))
    assert [gpu.uuid for gpu in readings.gpus] == ["C"]
    assert readings.missing == ("GPU A is unhealthy", "GPU B has no gpu_gfx_activity")


def test_parse_amd__no_gpu__is_unavailable():
    with pytest.raises(SourceUnavailable, match="no GPU has the metric gpu_gfx_activity"):
        parse_amd("go_threads 5\n")


@pytest.mark.parametrize("prefix", ["amd_", "site2_"])
def test_parse_amd__prefixed_names__are_read(prefix):
    values = {f"{prefix}gpu_gfx_activity": 80, f"{prefix}gpu_average_package_power": 400}
    assert parse_amd(gpu_metrics("A", **values)).gpus == (
        Reading("A", busy_bps=8_000, energy_mj=None, power_mw=400_000, xid=0),
    )


def test_parse_amd__gpu_without_partitions__is_read():
    assert (
        parse_amd(gpu_metrics("A", partition="NA", gpu_gfx_activity=80)).gpus[0].busy_bps == 8_000
    )


def two_gpus(labels: str, busy_percent: tuple[int, int]) -> str:
    return "".join(
        f'gpu_gfx_activity{{gpu_id="{number}",{labels.format(gpu_id=number)}}} {busy}\n'
        for number, busy in enumerate(busy_percent, 1)
    )


@pytest.mark.parametrize("serial", ["", "N/A", "0x0000"])
def test_parse_amd__no_serial_number__needs_the_uuid(serial):
    gpus = parse_amd(
        two_gpus(f'serial_number="{serial}",gpu_uuid="{{gpu_id}}-aa"', busy_percent=(80, 20))
    ).gpus
    assert [(gpu.uuid, gpu.busy_bps) for gpu in gpus] == [("1-aa", 8_000), ("2-aa", 2_000)]
    with pytest.raises(SourceUnavailable, match="GPU 1 has no serial_number: add GPU_UUID"):
        parse_amd(two_gpus(f'serial_number="{serial}"', busy_percent=(80, 20)))


def test_parse_amd__shared_serial_number__is_the_mean_and_is_reported():
    readings = parse_amd(two_gpus('serial_number="A"', busy_percent=(80, 20)))
    assert readings.gpus == (Reading("A", busy_bps=5_000, energy_mj=None, power_mw=None, xid=0),)
    assert readings.missing == ("GPUs 1, 2 share the name A and count as one",)
