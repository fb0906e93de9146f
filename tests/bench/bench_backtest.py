"""A month's backtest: of a real Prometheus, beside fetching and parsing the same answers, and of a
log, beside splitting it into cells.

Each run on Prometheus has a process of its own, so that its memory can be measured. Its CPU time
includes Prometheus's. Its peak memory is an upper bound, since it starts at the parent's.
"""

import csv
import random
import re
import resource
import time
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from typing import NamedTuple
from unittest.mock import patch

import httpx

import rackstream
from rackstream.domain.formatting import parse_utc
from rackstream.oracle.recordings.gpu_metrics import BUSY, ENERGY
from tests.bench.tables import Aim, Table, publish
from tests.support.measuring.prometheus import backfill, cluster_file, line, prometheus

UNTIL = "2026-12-01"
STEPS = 30 * 288
GPUS = 1_000
FEW = 100


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mb: float


def month():
    start = parse_utc(UNTIL) - STEPS * 300
    for gpu in range(GPUS):
        labels = {"UUID": f"GPU-{gpu}", "hall": gpu // FEW}
        for step in range(STEPS):
            at = start + step * 300 + 17
            yield line(BUSY, labels, (gpu + step * 7) % 101, at)
            yield line(ENERGY, labels, (step + 1) * 135_000_000, at)


def backtest(url, file, gpus):
    """Run a backtest, and return the URLs that it has fetched."""
    fetched = []
    send = httpx.Client.send

    def recording(client, request, **options):
        fetched.append(str(request.url))
        return send(client, request, **options)

    selector = 'hall="0"' if gpus == FEW else ""
    with patch.object(httpx.Client, "send", recording):
        result = rackstream.backtest(file, prometheus=url, until=UNTIL, selector=selector)
    assert result.available_gpu_seconds == gpus * STEPS * 300
    return fetched


def fetch_and_parse(urls):
    with httpx.Client(timeout=150) as http:
        for url in urls:
            assert http.get(url).json()["status"] == "success"


def cpu_seconds(url):
    metrics = httpx.get(f"{url}/metrics", timeout=60).text
    server = re.search(r"^process_cpu_seconds_total (\S+)", metrics, re.MULTILINE)
    return time.process_time() + float(server[1])


def measured(url, work, *arguments):
    cpu_before = cpu_seconds(url)
    began = time.perf_counter()
    result = work(*arguments)
    return result, Cost(
        seconds=time.perf_counter() - began,
        cpu_seconds=cpu_seconds(url) - cpu_before,
        peak_mb=resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1_000,
    )


def logged_month(gpus):
    """nvidia-smi's log, in which each row has a time of its own."""
    dice = random.Random(1)
    yield "timestamp, uuid, utilization.gpu [%], power.draw [W]\n"
    for minute in range(-5 * STEPS, 0):
        stamp = time.strftime("%Y/%m/%d %H:%M", time.gmtime(parse_utc(UNTIL) + 60 * minute))
        for gpu in range(gpus):
            values = f"{dice.randrange(101)} %, {dice.uniform(90, 700):.2f} W"
            yield f"{stamp}:07.{10 * gpu + dice.randrange(10):03}, GPU-{gpu:036}, {values}\n"


def test_backtest__logged_month_of_eighty_gpus__is_measured(tmp_path):
    trace = tmp_path / "month.csv"
    with trace.open("w") as file:
        file.writelines(logged_month(80))

    began = time.process_time()
    with trace.open() as file:
        rows = sum(1 for _ in csv.reader(file))
    bare = time.process_time() - began
    result = rackstream.backtest(cluster_file(tmp_path, 80), trace=trace)
    whole = time.process_time() - began - bare

    assert not result.warnings
    publish(
        "backtest-trace",
        Table(
            f"A log of {rows:,} rows",
            ["", "CPU seconds"],
            [["backtest", f"{whole:.1f}"], ["splitting it into cells", f"{bare:.1f}"]],
        ),
        Aim("at most 10 times splitting it", whole <= 10 * bare, f"{whole / bare:.1f}"),
    )


def test_backtest__month_of_a_thousand_gpus__is_measured(tmp_path):
    backfill(tmp_path, month())
    pool = ProcessPoolExecutor(1, get_context("spawn"), max_tasks_per_child=1)
    with prometheus(tmp_path) as url, pool:

        def run(work, *arguments):
            return pool.submit(measured, url, work, *arguments).result()

        _, few = run(backtest, url, cluster_file(tmp_path, FEW), FEW)
        urls, many = run(backtest, url, cluster_file(tmp_path, GPUS), GPUS)
        _, bare = run(fetch_and_parse, urls)

    costs = {"100 GPUs": few, "1,000 GPUs": many, "fetching and parsing these": bare}
    overhead = many.seconds / bare.seconds
    growth = many.seconds / few.seconds
    publish(
        "backtest",
        Table(
            "A month's backtest",
            ["", "seconds", "CPU seconds", "peak MB"],
            [[name, *(f"{figure:.1f}" for figure in cost)] for name, cost in costs.items()],
        ),
        Aim("at most 3 times fetching and parsing", overhead <= 3, f"{overhead:.2f}"),
        Aim("at most 12 times the time of 100 GPUs", growth <= 12, f"{growth:.1f}"),
        Aim("under 1 GB", many.peak_mb < 1_000, f"{many.peak_mb:.0f} MB"),
    )
