"""`rackstream platform deploy` without ape, on nodes that behave like those of public chains."""

import asyncio
import itertools
import json
import sys

import pytest
from eth_account import Account

from tests.support.chain.lagging import Lagging, relayed
from tests.support.chain.own_node import Node

WITHOUT_APE = (
    "import sys; sys.modules['ape'] = None; from rackstream.__main__ import main; sys.exit(main())"
)
ROLES = ("admin", "registrar", "guardian", "compliance", "oracle-admin", "arbiter", "kyc-provider")


@pytest.fixture
def node():
    node = Node()
    yield node
    node.kill()


async def deploy(folder, url, *options):
    """The JSON result of the command."""
    words = ["platform", "deploy", "--rpc-url", url, "--yes", "--json", *options]
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-c", WITHOUT_APE, *words,
        cwd=folder, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE,
    )  # fmt: skip
    output, errors = await process.communicate()
    assert process.returncode == 0, errors.decode()
    return json.loads(output)


async def test_deploy__gas_cap_of_eip_7825__deploys_everything(node, tmp_path):
    """The first run deploys all 21 contracts, so the second has nothing left to do."""
    node.start(31_337, 10, "--hardfork", "osaka", "--enable-tx-gas-limit")

    first = await deploy(tmp_path, node.url)
    second = await deploy(tmp_path, node.url)

    assert list(first["contracts"]) == first["missing"]
    assert len(second["contracts"]) == 21
    assert second["steps"] == []


async def test_deploy__node_that_lags__leaves_a_record_that_verifies(node, tmp_path):
    """In the first run, every seventh answer of the node is two blocks behind."""
    node.start(chain_id=84_532)
    deployer = Account.create()
    holder = Account.create().address
    keystore = Account.encrypt(deployer.key, "secret", kdf="pbkdf2", iterations=1)
    (tmp_path / "deployer.json").write_text(json.dumps(keystore))
    (tmp_path / "deployer.password").write_text("secret")
    node.rpc("anvil_setBalance", deployer.address, hex(10**20))
    account = "--account", "deployer.json"
    roles = (f"--{role}={holder}" for role in ROLES)

    async with relayed(node.port, Lagging(itertools.cycle([0, 0, 0, 0, 0, 0, 2]))) as relay:
        url = f"http://127.0.0.1:{relay.port}"
        first = await deploy(tmp_path, url, *account, "--test-dollar", *roles)
    second = await deploy(tmp_path, node.url, *account)

    assert second["contracts"] == first["contracts"]
    assert second["steps"] == []
    assert second["roles"]["admin"] == holder
