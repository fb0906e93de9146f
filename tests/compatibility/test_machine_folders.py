"""Folders made by `init` and `apply` of earlier releases, with their profiles and chains.

The keys were made for this test, and have never been used on a public chain.
"""

import json
import re
import sys
from contextlib import chdir

import httpx
import pytest
from click.testing import CliRunner

from rackstream.cli.root import rackstream
from rackstream.kit.processes import is_answering, service_environment
from tests.compatibility.stored import get, unpack, until
from tests.support.chain.own_node import Node
from tests.support.gateway.ngram import NgramProcess
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

RECEIPT_IN_BACKUP = {
    "15b924b": None,
    "399b190": "7355cc7f8cab89d2fd300a6f9b989233",
    "3eec50b": "8be2e11bc0b197bd980b2e4196311bd2",
}
"""The receipt of one request, by release. 15b924b could make no backup."""


@pytest.fixture(scope="module", params=RECEIPT_IN_BACKUP)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def home(release, tmp_path_factory):
    folder = tmp_path_factory.mktemp("operator")
    unpack(f"{release}-live", folder)
    return folder


def stored_node(home):
    """Start the folder's chain. The files get its address, and the folder's new path."""
    node = Node()
    newest = int(json.loads((home / "anvil.json").read_text())["block"]["timestamp"], 16)
    node.start(84_532, 1, "--load-state", str(home / "anvil.json"), "--timestamp", str(newest))
    for file in (home / "rack/rackstream.toml", home / "config/rackstream/profiles.json"):
        text = file.read_text().replace("/home/operator", str(home))
        file.write_text(text.replace("http://127.0.0.1:24101", node.url))
    node.rpc("anvil_mine", hex(100), hex(0))
    return node


@pytest.fixture(scope="module")
def node(home):
    """The chain and the model server."""
    node = stored_node(home)
    model_server = NgramProcess(home).start()
    for file in (home / "rack/rackstream.toml", home / "rack/var/fleet.json"):
        file.write_text(file.read_text().replace("http://127.0.0.1:24102", model_server.url))
    yield node
    model_server.stop()
    node.kill()


def run(home, *words):
    environment = {"XDG_CONFIG_HOME": str(home / "config")}
    result = CliRunner().invoke(rackstream, words, env=environment, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return result.output


def test_profile__of_the_release__leads_to_the_owners_shares(home, node):
    """The old release issued 1,200 shares of RACK1 to the profile's account."""
    assert re.search(r"RACK1\W+1,200", run(home, "portfolio", "view"))


def test_apply__on_the_released_folder__only_leaves_the_slots_to_the_gateway(home, node):
    fleet = json.loads((home / "rack/var/fleet.json").read_text())
    for server in fleet["upstreams"]:
        server.pop("slots", None)
    height = node.rpc("eth_blockNumber")
    output = run(home, "apply", "--yes", "--file", str(home / "rack/rackstream.toml"))
    assert "Cluster 1 matches rackstream.toml" in output
    assert node.rpc("eth_blockNumber") == height
    assert json.loads((home / "rack/var/fleet.json").read_text()) == fleet


def test_serve__on_the_released_folder_and_backup__sells_to_its_api_key(release, home, node):
    if receipt := RECEIPT_IN_BACKUP[release]:
        with chdir(home / "rack"):
            assert "Restored." in run(home, "restore", "backups/first.tar", "--yes")
    file = home / "rack/rackstream.toml"
    # Remove the keeper and the web server, with their fixed ports. A sale needs neither.
    file.write_text(re.sub(r"\[(keeper|web)\].*\nport.*", "", file.read_text()))
    services = ("ORACLE", "GATEWAY", "AGENT")
    ports = dict(zip(services, standing_ports(len(services)), strict=True))
    environment = service_environment(
        RACKSTREAM_CLOCK="chain",
        RACKSTREAM_AGENT_RPC_URL=node.url,
        **{f"RACKSTREAM_{name}_PORT": str(port) for name, port in ports.items()},
    )
    command = [sys.executable, "-m", "rackstream", "serve"]
    log = home / "serve.log"
    serve = ForkedProgram("serve", command, environment, log, bool, directory=home / "rack")
    serve.launch()
    try:
        for name in ("ORACLE", "GATEWAY"):
            ready = f"http://127.0.0.1:{ports[name]}/readyz"
            until(lambda url=ready: is_answering(url) or not serve.is_alive(), ready)
        assert serve.is_alive(), log.read_text()
        gateway = f"http://127.0.0.1:{ports['GATEWAY']}/v1"
        if receipt:
            # The receipt still has the charge that the old release stored.
            assert get(f"{gateway}/receipts/{receipt}")["receipt"]["chargeUsd6"] == "5"
        answer = httpx.post(
            f"{gateway}/completions",
            json={"model": "rackstream-ngram", "prompt": "A rack", "max_tokens": 5},
            headers={"Authorization": f"Bearer {(home / 'rack/keys/api-key').read_text().strip()}"},
            timeout=60,
        )
        assert answer.status_code == 200, answer.text
        assert "died" not in log.read_text()
    finally:
        serve.stop()
