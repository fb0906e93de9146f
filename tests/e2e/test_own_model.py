"""The operator's guide, from a model server to the claims of a holder and the model's owner."""

import json
import os
import re
import shlex
import subprocess
from contextlib import contextmanager
from pathlib import Path

import httpx
import pytest

import rackstream
from tests.e2e.conftest import ROOT
from tests.e2e.test_own_cluster import PROGRAMS, _empty_folder, run, running  # noqa: F401
from tests.support.gateway.ngram import NgramProcess
from tests.support.gateway.selling import until
from tests.support.servers.forked import run_forked
from tests.support.servers.ports import standing_ports

OWNER = "TEST::5"


def rackstream_command(line):
    done = run_forked("rackstream", *shlex.split(line), env=os.environ, cwd=Path.cwd(), typed="y\n")
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.fixture
def model_server(tmp_path):
    server = NgramProcess(tmp_path).start()
    yield server
    server.stop()


@contextmanager
def started(line):
    """Yield the banner."""
    log = Path("log")
    command = [PROGRAMS / "rackstream", *line.split()]
    with (
        log.open("w") as output,
        running(command, lambda: "is running" in log.read_text(), stdout=output, stderr=output),
    ):
        yield log.read_text()


def buy(banner):
    """Send the printed request, and return its receipt's id."""
    curl = shlex.split(re.search("curl .*", banner)[0])
    return re.search(r"receipt-id: (\w+)", subprocess.check_output([*curl, "-s"], text=True))[1]


def test_guide__own_model_and_holders__pays_them_and_keeps_its_prices(model_server):
    port, *_ = standing_ports(5)
    guide = (ROOT / "docs/guides/operator.md").read_text().partition("## Lease GPUs")[0]
    template, local, *claiming = re.findall(r"^rackstream (.*)", guide, re.MULTILINE)
    subprocess.run(["sh", "-c", f'"$0" {template}', PROGRAMS / "rackstream"], check=True)
    local = f"{local.replace('http://127.0.0.1:8080', model_server.url)} --port {port}"

    with started(local) as banner, rackstream.connect() as platform:
        fleet, model = re.search(r"from (\S+):\n +(\S+):", banner).groups()
        gateway = re.search(r"gateway +(\S+)", banner)[1]
        assert gateway == f"http://127.0.0.1:{port + 4}"
        rackstream_command(f"model register {model} --royalty 5% --account {OWNER} --yes")
        terms = f"--input 400 --output 2000 --until 2099-01-01 --model-owner {OWNER}"
        rackstream_command(f"model quote 1 --model {model} {terms} --fleet {fleet} --yes")
        owner = platform.as_account(OWNER)
        until(lambda: owner.address in httpx.get(f"{gateway}/v1/models").text, "the new price")
        # Running costs begin with the next full hour.
        platform.advance(hours=1)
        receipt = buy(banner)
        until(lambda: owner.portfolio().claimable_usd6, "the royalty")

        assert "paid out: royalties" in str(owner.claim().send())
        for given in ("", f"--gateway {gateway}/v1"):
            assert "not distributed" in rackstream_command(f"payment trace {receipt} {given}")
        assert "$1.000000 for inference" in rackstream_command("client deposit 1")
        audit = json.loads(run("rackstream", "audit", "--json"))
        given = json.loads(run("rackstream", "audit", "--json", f"--gateway={gateway}/v1"))
        assert audit["findings"] == given["findings"]
        assert "--gateway" not in str(audit)
        *_, claimed = map(rackstream_command, claiming)
        assert re.search(r"\$0\.\d+ paid to 0x7099", claimed)

    with started(local) as resumed:
        assert buy(banner) != receipt

    assert not re.search("Caution|Warning|Running costs", banner)
    assert "$400.00 in, $2,000.00 out, with a royalty" in resumed
