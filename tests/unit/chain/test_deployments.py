"""Deployment records are written atomically and validated."""

import json
import os
from dataclasses import replace

import pytest

from rackstream.chain import deployments
from rackstream.chain.deployments import ContractRecord, Deployment, PendingRecord
from rackstream.domain.errors import DeploymentMalformed, DeploymentMissing
from rackstream.domain.signing.codec import to_address

ALICE = to_address(b"\x01" * 20)
RECORD = ContractRecord(
    to_address(b"\x02" * 20),
    7,
    "0x" + "ab" * 32,
    {"authority_": ALICE, "clusterId_": 1, "cap": 2**60},
    "0x" + "cd" * 32,
    "0x" + "ef" * 32,
)
DEPLOYMENT = Deployment(
    31337, ALICE, {"Waterfall": RECORD}, {1: RECORD}, PendingRecord(ALICE, 9, 8)
)


def test_save__deployment__loads_unchanged(tmp_path):
    """The deployment has a constructor argument `cap` of 2**60."""
    path = deployments.save(tmp_path / "new" / "folder", DEPLOYMENT)

    loaded = deployments.load(tmp_path / "new" / "folder", chain_id=31337)

    # Large integers are strings on disk, so that no other reader rounds them.
    cap = loaded.contracts["Waterfall"].constructor_arguments["cap"]
    assert cap == str(2**60)
    arguments = {**RECORD.constructor_arguments, "cap": cap}
    record = replace(RECORD, constructor_arguments=arguments)
    assert loaded == replace(DEPLOYMENT, contracts={"Waterfall": record}, shares={1: record})
    assert path.name == "31337.json"
    assert list(path.parent.iterdir()) == [path]


def test_save__disk_fails__keeps_the_old_file(tmp_path, monkeypatch):
    path = deployments.save(tmp_path, DEPLOYMENT)
    before = path.read_bytes()

    def fail(_: int) -> None:
        raise OSError("disk full")

    monkeypatch.setattr(os, "fsync", fail)
    with pytest.raises(OSError, match="disk full"):
        deployments.save(tmp_path, replace(DEPLOYMENT, stablecoin=None))

    assert path.read_bytes() == before
    assert list(tmp_path.iterdir()) == [path]


def test_load__no_file__is_missing(tmp_path):
    with pytest.raises(DeploymentMissing, match="not deployed on chain 5"):
        deployments.load(tmp_path, chain_id=5)


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("{", "JSONDecodeError"),
        ("[]", "AttributeError"),
        ('{"chainId": 31337}', "KeyError: 'contracts'"),
        ('{"chainId": 1, "contracts": {}, "shares": {}}', "it is for chain 1"),
        (
            '{"chainId": 31337, "contracts": {"A": {"address": "0x12"}}, "shares": {}}',
            "address is '0x12'",
        ),
    ],
)
def test_load__invalid_record__is_malformed(tmp_path, text, reason):
    (tmp_path / "31337.json").write_text(text)

    with pytest.raises(DeploymentMalformed, match="not a valid deployment record") as caught:
        deployments.load(tmp_path, chain_id=31337)

    assert reason in str(caught.value)


@pytest.mark.parametrize("value", [None, True, 1.5, ["0x"]])
def test_load__invalid_constructor_argument__is_malformed(tmp_path, value):
    path = deployments.save(tmp_path, DEPLOYMENT)
    document = json.loads(path.read_text())
    document["contracts"]["Waterfall"]["constructorArguments"]["authority_"] = value
    path.write_text(json.dumps(document))

    with pytest.raises(DeploymentMalformed, match="constructor argument authority_"):
        deployments.load(tmp_path, chain_id=31337)


def test_address_of__recorded_contract__is_its_address():
    assert DEPLOYMENT.address_of("Waterfall") == RECORD.address
    assert DEPLOYMENT.share_of(1) == RECORD.address


def test_address_of__unrecorded_contract__is_missing():
    with pytest.raises(DeploymentMissing, match="MetricsOracle"):
        DEPLOYMENT.address_of("MetricsOracle")
    with pytest.raises(DeploymentMissing, match="ClusterShare of cluster 2"):
        DEPLOYMENT.share_of(2)
