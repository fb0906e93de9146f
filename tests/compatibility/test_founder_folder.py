"""A founder's folder, backup and event cache, as release 3eec50b made them.

The keys were made for this test, and have never been used on a public chain.
"""

import json
import sys
from contextlib import chdir

import pytest

from rackstream.kit.processes import is_answering, service_environment
from tests.compatibility.stored import get, unpack, until
from tests.compatibility.test_machine_folders import run, stored_node
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

KYC_PROVIDER = "0x4B74d89d88B095962b2205019C540df558886bE8"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    folder = tmp_path_factory.mktemp("founder")
    unpack("3eec50b-founder", folder)
    return folder


@pytest.fixture(scope="module", autouse=True)
def node(home):
    node = stored_node(home)
    yield node
    node.kill()


@pytest.fixture(autouse=True)
def _users_folders(home, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(home / "cache"))
    monkeypatch.setenv("XDG_DATA_HOME", str(home / "data"))


def test_status__event_cache_of_an_old_release__gives_the_same_output_as_an_empty_cache(
    home, monkeypatch, tmp_path
):
    cached = run(home, "platform", "status", "--json")
    assert KYC_PROVIDER in cached
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert json.loads(cached) == json.loads(run(home, "platform", "status", "--json"))


def test_apply__on_the_released_folder__sends_nothing(home, node):
    height = node.rpc("eth_blockNumber")
    assert "Your steps are done" in run(
        home, "apply", "--yes", "--file", str(home / "rack/rackstream.toml")
    )
    assert node.rpc("eth_blockNumber") == height


def test_serve__on_the_released_backup__publishes_the_platform(home):
    with chdir(home / "rack"):
        assert "Restored." in run(home, "restore", "backups/first.tar", "--yes")
    ports = dict(zip(("WEB", "KEEPER", "ADMISSIONS"), standing_ports(3), strict=True))
    environment = service_environment(
        RACKSTREAM_CLOCK="chain",
        **{f"RACKSTREAM_{name}_PORT": str(port) for name, port in ports.items()},
    )
    command = [sys.executable, "-m", "rackstream", "serve"]
    log = home / "serve.log"
    serve = ForkedProgram("serve", command, environment, log, bool, directory=home / "rack")
    serve.launch()
    try:
        for port in ports.values():
            ready = f"http://127.0.0.1:{port}/readyz"
            until(lambda url=ready: is_answering(url) or not serve.is_alive(), ready)
        assert serve.is_alive(), log.read_text()
        published = get(f"http://127.0.0.1:{ports['WEB']}/platform.json")
        assert [service["signer"] for service in published["services"]] == [KYC_PROVIDER]
    finally:
        serve.stop()
