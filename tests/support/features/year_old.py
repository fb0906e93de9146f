"""A year-old platform behind an `OldNode`, and machines that read from it.

As a program, this is `rackstream` with the local chain treated as public. It writes its CPU
seconds to the file `cpu`.
"""

import json
import shlex
import sys
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

import rackstream
from rackstream.__main__ import main
from rackstream.chain import providers
from rackstream.domain.types import DAY_SECONDS, LOCAL_CHAIN_ID
from rackstream.host.web import app
from rackstream.kit.cli import run
from rackstream.kit.processes import service_environment
from tests.support.chain.own_node import Node
from tests.support.servers.forked import ForkedProgram, run_forked
from tests.support.servers.ports import standing_ports

HOLDER, BUYER, LENDER = (f"TEST::{number}" for number in (10, 11, 12))
RECORD = f"{LOCAL_CHAIN_ID}.json"
USD = 10**6
STATEMENT = "statement --holder {holder} --from {first_day} --to {last_day} --format json"


@dataclass(frozen=True)
class YearOld:
    """`names` has the values that commands and routes need, such as the holder's address."""

    anvil_url: str
    record: Path
    names: dict


@contextmanager
def year_old_platform(folder):
    """Deploy, wait ten months, do business for two days, and wait another 60. By then, the
    business has left geth's index of transactions."""
    anvil = Node()
    anvil.start(LOCAL_CHAIN_ID, 20)
    try:
        with rackstream.local(node=anvil.url, deployments=folder, quiet=True) as platform:
            opened = platform.advance(days=303)
            _do_business(platform, anvil.url, folder)
            closed = platform.advance(seconds=1)
            names = {
                "holder": platform.as_account(HOLDER).address,
                "buyer": platform.as_account(BUYER).address,
                "share": platform.contract("ClusterShare", 1).address,
                "first_day": opened.date(),
                "last_day": closed.date(),
                "month": f"{closed:%Y-%m}",
            }
        anvil.rpc("evm_mine", int(closed.timestamp()) + 60 * DAY_SECONDS)
        yield YearOld(anvil.url, folder / RECORD, names)
    finally:
        anvil.kill()


def _do_business(platform, url, records):
    """Finance a cluster with shares and a loan, trade, lease GPUs, sell inference, and claim."""
    holder = platform.as_account(HOLDER)
    buyer = platform.as_account(BUYER)
    for account in ("TEST::0", HOLDER, BUYER):
        platform.fund(account, 500_000)
    platform.create_cluster(
        "Aurora",
        "FIN",
        gpus=8,
        model="H100",
        holders={HOLDER: 2_200},
        share_price=100,
        loans=[{"lender": LENDER, "dollars": 60_000, "rate": "10%", "months": 48}],
        forecast={"rent": 2.6, "utilisation": 0.75},
    ).send()
    holder.sell(1, 50, price=95).send()
    buyer.buy(1, 50).send()

    line = "lease offer 1 --gpus 4 --price 2 --hours 48 --yes --json"
    variables = service_environment(RACKSTREAM_RPC_URL=url, RACKSTREAM_DEPLOYMENTS_DIR=str(records))
    offered = run_forked("rackstream", *line.split(), env=variables)
    assert offered.returncode == 0, offered.stderr
    buyer.rent(json.loads(offered.stdout)["offerId"], gpus=2, hours=3).send()

    payments = platform.contract("InferencePayments")
    for call in (
        platform.contract("TestUsd").functions.approve(payments.address, 500 * USD),
        payments.functions.pay((1, bytes(32)), 500 * USD, [], b"r" * 32),
    ):
        platform.web3.eth.wait_for_transaction_receipt(call.transact({"from": buyer.address}))
    platform.pay(1, 700, ref="A", model="llama", input_tokens=10**9, output_tokens=10**8).send()
    platform.simulate(1, 2, uptime=0.99, utilisation=0.7, rent=2.6)
    holder.claim().send()


class Reader:
    """A machine with its own event cache, which is empty at first."""

    def __init__(self, platform, node, folder):
        self._names = platform.names
        self.folder = folder

        def renumber(entry):
            return entry | {"block": node.numbers[entry["block"]]} if "block" in entry else entry

        record = json.loads(platform.record.read_text(), object_hook=renumber)
        folder.mkdir()
        (folder / RECORD).write_text(json.dumps(record))
        self._environment = service_environment(
            XDG_CACHE_HOME=str(folder),
            XDG_DATA_HOME=str(folder),
            RACKSTREAM_RPC_URL=node.url,
            RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
            RACKSTREAM_DEPLOYMENTS_DIR=".",
        )

    def run(self, line):
        words = shlex.split(line.format(**self._names))
        return run_forked(__name__, *words, env=self._environment, cwd=self.folder)

    def json(self, line):
        done = self.run(line)
        assert done.returncode == 0, done.stderr + done.stdout
        return json.loads(done.stdout)

    def cpu_seconds(self, line):
        self.json(line)
        return float((self.folder / "cpu").read_text())

    @contextmanager
    def website(self, database_url):
        """Run the web service, and yield a client of it once its index is complete."""
        (port,) = standing_ports(1)
        variables = {
            "RACKSTREAM_WEB_PORT": str(port),
            "RACKSTREAM_CLOCK": "chain",
            "RACKSTREAM_WEB_DATABASE_URL": database_url,
        }
        with httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=60) as client:
            web = ForkedProgram(
                "web",
                [sys.executable, "-m", __name__, "web"],
                self._environment | variables,
                self.folder / "web.log",
                lambda: _has_indexed(client),
                directory=self.folder,
            )
            web.launch()
            try:
                web.wait_until_ready()
                yield client
            finally:
                web.stop()


def _has_indexed(client):
    try:
        ready = client.get("/readyz").json()
    except httpx.TransportError:
        return False
    return ready["isReady"] and ready["index"].get("block") == ready["block"]


if __name__ == "__main__":
    providers.LOCAL_CHAIN_ID = None
    providers.MAX_HEAD_AGE_SECONDS = 10**10
    # A scan takes half an hour of the chain's time, but only a moment of real time.
    providers._SHARED_HEAD_SECONDS = 0
    providers.Providers.pace = lambda _, local_seconds, *__: local_seconds
    app.SCAN_SECONDS = 60
    run.has_shortcuts = lambda _: False
    began = time.process_time()
    try:
        sys.exit(main())
    finally:
        Path("cpu").write_text(str(time.process_time() - began))
