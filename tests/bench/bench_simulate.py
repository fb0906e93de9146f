"""`simulate` and `advance` on a folder of `rackstream.local`, beside a loop of `report_hour`."""

import subprocess
import sys
import time

import psutil

import rackstream
from tests.bench.tables import Aim, Table, publish

HOUR = {"uptime": 0.99, "utilisation": 0.7, "watts": 500}
LOOP_DAYS = 3


def loop(platform):
    for _ in range(LOOP_DAYS):
        for _ in range(24):
            platform.report_hour(1, **HOUR)
        platform.pay(1, "282.24").send()
        platform.distribute(1).send()


def skip_a_year(platform):
    platform.advance(days=365)
    platform.distribute(1).send()


def test_simulate__a_year__is_measured(tmp_path):
    works = {
        "loop": loop,
        "month": lambda platform: platform.simulate(1, 30, rent=2.10, **HOUR),
        "year": lambda platform: platform.simulate(1, 365, rent=2.10, **HOUR),
        "advance": skip_a_year,
    }
    seconds = {}
    for name, work in works.items():
        with rackstream.local(tmp_path / name, quiet=True) as platform:
            platform.create_cluster("My rack", "MINE", gpus=8, model="H100").send()
            began = time.perf_counter()
            work(platform)
            seconds[name] = time.perf_counter() - began

    megabytes = sum(file.stat().st_size for file in (tmp_path / "year").rglob("*")) / 10**6
    gain = seconds["loop"] / LOOP_DAYS * 365 / seconds["year"]
    growth = seconds["year"] / seconds["month"]
    skipping = seconds["advance"] / seconds["year"]
    publish(
        "simulate",
        Table(
            f"Simulated time; the loop has {LOOP_DAYS} days",
            ["", "seconds"],
            [[name, f"{taken:.1f}"] for name, taken in seconds.items()],
        ),
        Aim("at least 30 times as fast as the loop", gain >= 30, f"{gain:.0f}"),
        Aim("a year takes at most 15 months' time", growth <= 15, f"{growth:.1f}"),
        Aim("skipping a year is no slower", skipping <= 1, f"{skipping:.2f}"),
        Aim("under 1 GB of disk", megabytes < 1_000, f"{megabytes:.0f} MB"),
    )


def memory_mb():
    """The resident memory of this program and of all that it has started, except PostgreSQL."""
    own = psutil.Process()
    return sum(part.memory_info().rss for part in (own, *own.children(recursive=True))) / 10**6


def run_years(years):
    loan = {"lender": "TEST::3", "dollars": 125_000, "rate": "11%", "months": 60}
    deal = {"holders": {"TEST::1": 750}, "share_price": 100, "loans": [loan]}
    with rackstream.local(quiet=True, long_run=True) as platform:
        platform.create_cluster("SPV", "SPV", gpus=8, model="H100", **deal).send()
        began = time.perf_counter()
        platform.simulate(1, 365 * years, rent=2.10, **HOUR)
        print(time.perf_counter() - began, memory_mb())


def test_simulate__five_years_of_a_financed_cluster__cost_in_proportion():
    seconds = {}
    megabytes = {}
    for years in (1, 5):
        # A program of its own, so that pytest and ape do not count towards the memory.
        code = f"from tests.bench.bench_simulate import run_years; run_years({years})"
        printed = subprocess.check_output([sys.executable, "-c", code])
        seconds[years], megabytes[years] = map(float, printed.split())

    growth = seconds[5] / seconds[1]
    publish(
        "simulate-years",
        Table(
            "A financed cluster on local(long_run=True)",
            ["years", "seconds", "MB at the end"],
            [[str(years), f"{seconds[years]:.1f}", f"{megabytes[years]:.0f}"] for years in seconds],
        ),
        Aim("five years take at most 7 times one year", growth <= 7, f"{growth:.1f}"),
        Aim("under 1.5 GB of memory", megabytes[5] < 1_500, f"{megabytes[5]:.0f} MB"),
    )
