"""Tests of UptimeVault.sol, for `ape test`. Each gets an empty local platform with a reporter."""

import ape
import pytest

pytest_plugins = ["rackstream.testing"]


@pytest.fixture
def vault(ape_platform, project, accounts):
    owner = accounts[0]
    ape_platform.create_cluster("Rack", "MINE", gpus=8, model="H100", holders={owner: 1000}).send()
    oracle = ape_platform.contract("MetricsOracle").address
    share = ape_platform.contract("ClusterShare", "MINE").address
    vault = project.UptimeVault.deploy(oracle, share, sender=owner)
    ape_platform.fund(vault)  # admits it
    ape_platform.transfer("MINE", vault, 400).send()
    return vault


def test_reads_the_uptime(ape_platform, vault):
    ape_platform.report_hour("MINE", uptime=0.9, utilisation=0.5)
    assert vault.uptimeBps() == 9_000


def test_admits_no_stranger(vault, accounts):
    share = ape.Contract(vault.SHARE())
    with ape.reverts(share.ERC7943CannotReceive):
        share.transfer(accounts[9], 1, sender=accounts[0])


def test_earns_its_part(ape_platform, vault, accounts):
    ape_platform.pay("MINE", dollars=1000).send()
    ape_platform.distribute("MINE").send()
    ape_platform.advance(days=2)
    balance = ape_platform.contract("Stablecoin").functions.balanceOf(accounts[0].address)
    before = balance.call()
    vault.claim(sender=accounts[0])
    assert balance.call() - before == pytest.approx(360e6)  # 40 %, after a reserve of 10 %
