"""The files for block explorers, of contracts on a real node."""

import json
from urllib.parse import parse_qsl

from rackstream.chain import contract_releases
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.cli.explorer_files import read_creations, write_files
from rackstream.domain.types import LOCAL_CHAIN_ID

ADMIN = "0xf39fd6e51aad88f6f4ce6ab8827279cfffb92266"


async def test_write_files__recorded_contract__has_its_release_and_arguments(
    node, client, tmp_path
):
    """The Waterfall's record points to the Authority's creation, so it is skipped."""
    # Deploy the Authority of release 0.1.0, with the admin as its constructor argument.
    arguments = ADMIN[2:].rjust(64, "0")
    code = contract_releases.load("0.1.0").contracts["Authority"].creation_code.hex()
    tx_hash = node.rpc("eth_sendTransaction", {"from": ADMIN, "data": f"0x{code}{arguments}"})
    receipt = await client.wait_for_receipt(bytes.fromhex(tx_hash[2:]), 60)
    record = ContractRecord(receipt.contract_address, receipt.block_number, tx_hash, {}, "", "")
    deployment = Deployment(LOCAL_CHAIN_ID, None, {"Authority": record, "Waterfall": record})

    (creation,), (skipped,) = await read_creations(Platform(client, deployment))
    folder = write_files(creation, tmp_path)

    assert creation.release == "0.1.0"
    assert skipped.split()[0] == "Waterfall"
    etherscan = dict(parse_qsl((folder / "etherscan.form").read_text()))
    sourcify = json.loads((folder / "sourcify.json").read_text())
    assert etherscan["constructorArguments"] == arguments
    assert etherscan["compilerversion"] == "v0.8.37+commit.f401782d"
    assert etherscan["contractname"] == "contracts/access/Authority.sol:Authority"
    assert json.loads(etherscan["sourceCode"]) == sourcify["stdJsonInput"]
    assert sourcify["creationTransactionHash"] == tx_hash
