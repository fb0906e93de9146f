"""The backtest against one truth: through a real Prometheus, and through each saved format."""

import json
from datetime import UTC, datetime

import pytest

import rackstream
from rackstream.simulate.backtesting import prometheus_history
from tests.integration.measuring import exporters
from tests.integration.measuring.truth import GPUS, IS_LONG, Metrics, Truth, seeds, unix
from tests.support.measuring.prometheus import backfill, cluster_file, line, prometheus


@pytest.fixture(params=seeds(short=1, long=8))
def truth(request):
    return Truth(request.param, hours=24) if IS_LONG else Truth(request.param, 24, intervals=[60])


def token_lines(truth, engine, scrapers):
    """One model server after another. Some restart in their pod, and some get a new one."""
    served = truth.tokens.cumsum()
    start = 0
    pod = 0
    while start < truth.seconds:
        end = start + truth.dice.randint(1_800, 4 * 3_600)
        for name, scrapes in scrapers.items():
            labels = {"instance": f"10.0.0.{pod}:8000", "pod": f"llm-{pod}", "scraper": name}
            for at in (at for at in scrapes if start <= at < end):
                count = served[int(at)] - served[start]
                yield line(f"{engine}:prompt_tokens_total", labels, 3 * count, unix(at))
                yield line(f"{engine}:generation_tokens_total", labels, count, unix(at))
        pod += truth.dice.randrange(2)
        start = end


@pytest.mark.parametrize(
    ("exporter", "engine", "scraper_names"),
    [
        (exporters.dcgm, "vllm", "ab"),
        (exporters.amd, "sglang", "a"),
        (exporters.nvidia_smi, "vllm", "a"),
    ],
)
def test_backtest__random_history_in_prometheus__matches_the_true_metrics(
    truth, exporter, engine, scraper_names, tmp_path, monkeypatch
):
    """There are three input tokens per output token, so each output token earns 3 * 1 + 2."""
    # Pages of five hours, so that outages and faults cross their ends.
    monkeypatch.setattr(prometheus_history, "_PAGE_GPU_HOURS", 5 * GPUS)
    if exporter is not exporters.dcgm:
        truth.without_fault_codes()
    scrapers = {name: truth.scrapes() for name in scraper_names}
    lines = list(token_lines(truth, engine, scrapers))
    for name, scrapes in scrapers.items():
        lines += exporters.scraped(truth, exporter, scrapes, scraper=name)
    backfill(tmp_path, lines)

    with prometheus(tmp_path) as url:
        result = rackstream.backtest(
            cluster_file(tmp_path, GPUS),
            prometheus=url,
            days=1,
            until="2026-11-11",
            input_price=1,
            output_price=2,
        )

    truth.check(Metrics.of(result))
    assert result.income_usd6 == pytest.approx(5 * truth.tokens[truth.period].sum(), rel=0.02)
    true_downtime = {gpu.uuid: (~gpu.is_up[truth.period]).sum() for gpu in truth.gpus}
    assert {gpu.gpu: gpu.seconds for gpu in result.downtime} == pytest.approx(
        true_downtime, abs=86_400 // 100
    )


def clock(at, pattern):
    return datetime.fromtimestamp(unix(at), UTC).strftime(pattern)


def nvidia_smi(truth, times):
    yield "timestamp, uuid, utilization.gpu [%], power.draw [W]"
    for at in times:
        for gpu in truth.gpus:
            start = f"{clock(at + gpu.index / 500, '%Y/%m/%d %H:%M:%S.%f')[:-3]}, {gpu.uuid}"
            if gpu.is_up[int(at)]:
                yield f"{start}, {gpu.percent[int(at)]} %, {gpu.watts[int(at)]:.2f} W"
            elif gpu.xid[int(at)]:
                yield f"{start}, [GPU requires reset], [N/A]"
            else:
                yield "Unable to determine the device handle for GPU0000:2B:00.0: Unknown Error"


def dmon(truth, times):
    yield "#Date Time gpu pwr sm"
    for at in times:
        for gpu in truth.gpus:
            values = f"{gpu.watts[int(at)]} {gpu.percent[int(at)]}" if gpu.is_up[int(at)] else "- -"
            yield f" {clock(at, '%Y%m%d %H:%M:%S')} {gpu.index} {values}"


def amd_smi(truth, times):
    yield "timestamp,gpu,gfx_activity,umc_activity,socket_power"
    for second in map(int, times):
        for gpu in truth.gpus:
            if gpu.is_up[second]:
                yield f"{unix(second)},{gpu.index},{gpu.percent[second]},9,{gpu.watts[second]}"


def json_lines(truth, times):
    names, *rows = (row.split(",") for row in amd_smi(truth, times))
    return (json.dumps(dict(zip(names, map(int, row), strict=True))) for row in rows)


def grafana(truth, times):
    columns = [(gpu, pod) for gpu in truth.gpus for pod in set(gpu.pod.tolist())]
    yield ",".join(["Time", *(f"GPU {gpu.index}" for gpu, _ in columns)])
    for second in map(int, times):
        cells = (
            f"{gpu.percent[second]}%" if gpu.pod[second] == pod and gpu.is_up[second] else ""
            for gpu, pod in columns
        )
        yield ",".join([clock(second, "%Y-%m-%d %H:%M:%S"), *cells])


def prometheus_json(truth, times):
    series = {}
    for at in times:
        for gpu in truth.gpus:
            for metric, labels, value in exporters.nvidia_smi(gpu, int(at)):
                named = labels | {"__name__": metric, "pod": str(gpu.pod[int(at)])}
                entry = series.setdefault(str(named), {"metric": named, "values": []})
                entry["values"].append([unix(at), str(value)])
    yield json.dumps({"data": {"resultType": "matrix", "result": list(series.values())}})


@pytest.mark.parametrize(
    "file_format", [nvidia_smi, dmon, amd_smi, json_lines, grafana, prometheus_json]
)
def test_backtest__random_history_in_a_file__matches_the_true_metrics(truth, file_format, tmp_path):
    truth.without_fault_codes()
    times = [at for at in truth.scrapes() if int(at) in truth.period]
    # The logger is restarted with twice its interval.
    restart = truth.dice.randrange(len(times))
    times = times[:restart] + times[restart::2]
    trace = tmp_path / "trace"
    trace.write_text("\n".join([*file_format(truth, times), ""]))

    result = rackstream.backtest(cluster_file(tmp_path, GPUS), trace=trace)

    truth.check(Metrics.of(result), has_energy=file_format is not grafana)
