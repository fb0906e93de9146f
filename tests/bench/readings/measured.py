"""The measured calls. Each function runs in a process of its own, and writes `RESULT`."""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from types import ModuleType

import httpx

import rackstream
from tests.bench.readings.history import INVESTOR

RESULT = Path("result.json")


def two_portfolios(portfolio: Callable[[str], object], proxy_url: str) -> None:
    """Read a portfolio before and after a payment. Another process pays, without the proxy."""
    readings = []
    for _ in range(2):
        # An equal amount would need --again, which earlier releases lack.
        dollars = f"99.{time.time_ns() // 1_000 % 10**6:06}"
        payment = f"income pay 1 --dollars {dollars} --ref {time.time_ns()}"
        for line in ("dev mint --to TEST::0 --dollars 100", payment):
            command = [sys.executable, "-m", "rackstream", *line.split(), "--yes"]
            subprocess.run(command, check=True)
        httpx.get(proxy_url)
        began = time.process_time()
        portfolio(INVESTOR)
        seconds = time.process_time() - began
        readings.append({"seconds": seconds, "requests": httpx.get(proxy_url).json()})
    RESULT.write_text(json.dumps(readings))


def in_library(proxy_url: str) -> None:
    with rackstream.connect(proxy_url, deployments="deployments") as platform:
        two_portfolios(platform.portfolio, proxy_url)


def _module(ending: str) -> ModuleType:
    """Import a module by the end of its path, because the compared releases differ in the rest."""
    package = Path(rackstream.__file__).parent
    (path,) = package.rglob(ending)
    return import_module(".".join(path.relative_to(package.parent).with_suffix("").parts))


def filtered_statement(name: str) -> None:
    read_statement = _module("income/statement_file.py").read_statement
    layout = _module("tables/layout.py").Layout.parse("only=cluster=7")
    began = time.process_time()
    lines, _ = read_statement(Path(name), int(time.time()) // 86_400, layout)
    seconds = time.process_time() - began
    RESULT.write_text(json.dumps({"seconds": seconds, "usd6": sum(line.usd6 for line in lines)}))
