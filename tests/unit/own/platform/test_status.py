"""`rackstream platform status`."""

import re

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.chain.views import IncomeKind
from tests.support.cli.terminal import Terminal, table_rows
from tests.support.contracts.scenario import (
    EPOCH_SECONDS,
    SHARE,
    USD,
    Scenario,
    current_epoch,
    default_spec,
)


@pytest.fixture(scope="module", autouse=True)
def _clusters(record, deployer, registrar, kyc_provider, issuer, operator, trustee, holder):
    """Cluster 1 is live and has income; cluster 2 is proposed."""
    system = record.system()
    scenario = Scenario(system, deployer, registrar, kyc_provider, issuer, operator, trustee)
    # Well before the first measured epoch, so that no running cost is due.
    chain.mine(timestamp=(current_epoch() + 1) * EPOCH_SECONDS)
    cluster_id = scenario.register_cluster()
    share = record.deploy_share(cluster_id, "Node 1", "RACK1", registrar)
    system.registry.registerShare(cluster_id, share, sender=registrar)
    system.registry.openFunding(cluster_id, sender=registrar)
    scenario.issue(share, [holder], [400 * SHARE])
    system.registry.goLive(cluster_id, sender=issuer)
    scenario.give_usd(holder, 1_000 * USD)
    system.stablecoin.approve(system.waterfall, 1_000 * USD, sender=holder)
    system.waterfall.receiveIncome(
        cluster_id, 1_000 * USD, IncomeKind.LEASE, bytes(32), sender=holder
    )
    system.waterfall.distribute(cluster_id, sender=holder)
    system.registry.registerCluster(issuer, SHARE, default_spec(gpuCount=16), sender=registrar)


def test_status__sound_deployment__agrees(terminal, record, oracle_admin, issuer):
    """Cluster 1 has 400 shares. It received $1,000, of which the holders got $900."""
    text = terminal.ok("platform status")

    assert "All contracts have the recorded code and sources." in text
    rows = {row[0]: row for row in table_rows(text)}
    for key, entry in record.contracts().items():
        assert rows[key][1:] == [entry.address, record.release_of(key).name]
    assert rows["oracle admin"][1] == oracle_admin.address
    assert rows["issuer of cluster 1"][1] == issuer.address
    assert not re.search(r"role \d", text)
    # Both clusters have a row in the table of shares, and then in the table of income.
    shares, _, income, _ = [row for row in table_rows(text) if row[0] in ("1", "2")]
    assert shares[1:4] == ["Live", "RACK1", "400"]
    assert income[1:4] == ["$1,000.00", "$0.00", "$900.00"]


def test_status__changed_code__fails_and_ends_there(terminal, record):
    chain.provider.make_request("anvil_setCode", [record.addresses()["MetricsOracle"], "0x00"])

    result = terminal.run("platform status")

    assert result.exit_code == 1
    assert re.search(r"^MetricsOracle .*\n +differs$", result.stdout, re.MULTILINE)
    assert "MetricsOracle: code is" in result.stdout
    assert "Roles" not in result.stdout


def test_status__revoked_role__is_not_shown(terminal, record, admin, guardian):
    name = roles.name_of(roles.GUARDIAN_ROLE)
    assert terminal.json("platform status")["roles"][name] == [guardian.address]

    record.system().authority.revokeRole(roles.GUARDIAN_ROLE, guardian, sender=admin)

    assert name not in terminal.json("platform status")["roles"]


def test_status__no_record__names_the_command(tmp_path):
    assert "rackstream platform deploy" in Terminal(tmp_path).refused("platform status")
