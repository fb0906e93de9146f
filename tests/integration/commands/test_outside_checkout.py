"""Where there are neither sources nor a compiler, contracts come from the newest release file."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.deployments import FINANCING
from tests.support.chain.own_node import Node


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    node.start()
    yield node
    node.kill()


@pytest.mark.parametrize("block_seconds", [0, 1], ids=["instant mining", "one block per second"])
def test_roll_out__in_an_empty_folder__deploys_the_newest_release(node, tmp_path, block_seconds):
    if block_seconds:
        node.rpc("evm_setIntervalMining", block_seconds)
    # No solc on PATH: anything that compiles would fail.
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path), "PATH": str(tmp_path)}
    ran = subprocess.run(
        [sys.executable, "-m", "tests.support.deployments.deploy_elsewhere", node.url],
        cwd=tmp_path,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )

    assert ran.returncode == 0, ran.stderr
    record = json.loads((tmp_path / "records" / "31337.json").read_text())
    deployed = [*record["contracts"].values(), record["shares"]["1"]]
    newest = contract_releases.load(contract_releases.newest_name())
    assert {contract["release"] for contract in deployed} == {newest.name}
    assert {contract["sourceHash"] for contract in deployed} == {
        released.source_hash for name, released in newest.contracts.items() if name not in FINANCING
    }
