"""Who becomes the transfer agent of a token issue."""

import pytest

from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import Conflict
from rackstream.finance.offerings.owned import with_offering
from rackstream.own.clusters import cluster_file
from tests.support.cli.hosting import edit, run


@pytest.fixture
def path(tmp_path):
    path = tmp_path / "cluster.toml"
    path.write_text(run("cluster template --owned --value 150000 --age '2 years'").stdout)
    return path


@pytest.fixture
def agent_for(record, path):
    def agent_for(owner):
        cluster = cluster_file.read(path, needs_gpus=False)
        offered = record.read(
            lambda platform: with_offering(platform, cluster, owner.address, None)
        )
        return offered.offering.charter.transfer_agent

    return agent_for


@pytest.fixture
def _real_money(monkeypatch):
    monkeypatch.setattr(Deployment, "is_test_money", False)


def test_with_offering__test_money__makes_even_the_admin_its_own_agent(agent_for, admin):
    assert agent_for(admin) == admin.address


@pytest.mark.usefixtures("_real_money")
def test_with_offering__owner_without_a_role__is_its_own_agent(agent_for, issuer):
    assert agent_for(issuer) == issuer.address


@pytest.mark.usefixtures("_real_money")
@pytest.mark.parametrize("role", ["admin", "registrar"])
def test_with_offering__owner_appoints_the_trustee__must_name_an_agent(
    request, agent_for, path, transfer_agent, role
):
    owner = request.getfixturevalue(role)
    with pytest.raises(Conflict, match=f"platform's {role}.* transferAgent"):
        agent_for(owner)

    edit(path, "[owned]", f'[owned]\ntransferAgent = "{transfer_agent.address}"')

    assert agent_for(owner) == transfer_agent.address
