"""The issuer's commands for a crowd of holders, and for a tenth of it. Each is its own process."""

import csv
import json
import os
import shlex
import subprocess
import sys
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import rackstream
from rackstream.domain.formatting import parse_utc
from rackstream.simulate.localnet.anvil import Anvil
from tests.bench.tables import Aim, Table, publish
from tests.support.features.crowd import crowd_of, write_list
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[2]
ISSUER = "TEST::1"
YEAR = 2040


class Cost(NamedTuple):
    seconds: float
    requests: int
    megabytes: float


def measure(count, folder, url):
    """Return each step's cost, and the gas per holder of the second payout."""
    costs = {}
    environment = os.environ | {
        "RACKSTREAM_RPC_URL": url,
        "RACKSTREAM_CHAIN_ID": "31337",
        "PYTHONPATH": str(ROOT),
    }

    def run(step, line):
        command = [sys.executable, "-m", "tests.bench.measured_command", "cost", *shlex.split(line)]
        done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        costs[step] = Cost(*json.loads((folder / "cost").read_text()))
        print(f"{count:,} holders, {step}: {costs[step]}", flush=True)
        return done.stdout

    def rows_of(name):
        return list(csv.DictReader((folder / name).read_text().splitlines()))

    write_list(folder / "crowd.csv", crowd_of(count))
    with rackstream.deploy(url, deployments=folder / "deployments") as platform:
        # The registrar only registers another issuer's cluster. `holders` authorises the shares.
        terms = {"gpus": 8, "model": "H100", "holders": {ISSUER: 7 * count}, "issuer": ISSUER}
        platform.create_cluster("Crowd", "CROWD", **terms).send()
        run("admit", "investor admit --csv crowd.csv --salt secret --yes")
        run("issue", f"share issue 1 --csv crowd.csv --account {ISSUER} --yes")
        registry = platform.contract("ClusterRegistry")
        live = registry.functions.goLive(1).transact({"from": platform.web3.eth.accounts[1]})
        platform.web3.eth.wait_for_transaction_receipt(live)
        paid_usd6 = 0
        for step in ("first payout", "repeat payout"):
            platform.pay(1, 5_000 + 50 * count).send()
            platform.distribute(1).send()
            platform.web3.provider.make_request("evm_increaseTime", [2 * 86_400])
            payout = json.loads(run(step, "income pay-holders 1 --yes --json"))
            assert len(payout["payments"]) == count
            paid_usd6 += int(payout["paidUsd6"])
    run("register", "share holders 1 --csv register.csv")
    assert len(rows_of("register.csv")) == count
    run("statements", f"statement --all-holders --year {YEAR} --out statements")
    summary = rows_of("statements/summary.csv")
    assert len(summary) == count
    assert sum(Decimal(row["paid_usd"]) for row in summary) * 10**6 == paid_usd6
    return costs, payout["gasUsed"] // count


def on_a_new_chain(count, folder):
    folder.mkdir()
    start = parse_utc(f"{YEAR}-06-01")
    anvil = Anvil(*standing_ports(1), folder / "state", folder / "log", genesis_time=start)
    anvil.options = ("--prune-history", "16")
    anvil.start()
    try:
        return measure(count, folder, anvil.url)
    finally:
        anvil.stop()


def test_crowd__ten_times_the_holders__is_measured(request, tmp_path):
    count = request.config.getoption("--holders")
    few, _ = on_a_new_chain(count // 10, tmp_path / "few")
    many, gas = on_a_new_chain(count, tmp_path / "many")

    lines = [
        [
            step,
            f"{few[step].seconds:.1f} / {cost.seconds:.1f}",
            f"{few[step].requests:,} / {cost.requests:,}",
            f"{few[step].megabytes:.0f} / {cost.megabytes:.0f}",
        ]
        for step, cost in many.items()
    ]
    cpu = max(many[step].seconds / few[step].seconds for step in many)
    requests = max(many[step].requests / few[step].requests for step in many)
    megabytes = max(cost.megabytes for cost in many.values())
    title = f"{count // 10:,} / {count:,} holders"
    publish(
        "crowd",
        Table(title, ["step", "CPU seconds", "requests", "MB"], lines),
        Aim("each step takes at most 12 times the CPU", cpu <= 12, f"{cpu:.1f}"),
        Aim("each step takes at most 12 times the requests", requests <= 12, f"{requests:.1f}"),
        Aim("less than 1 GB", megabytes < 1_000, f"{megabytes:.0f} MB"),
        Aim("a repeat payout costs at most 35,000 gas per holder", gas <= 35_000, f"{gas:,}"),
    )
