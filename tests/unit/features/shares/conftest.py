import pytest

from rackstream.chain import roles
from tests.support.scenario import Scenario


@pytest.fixture(scope="module")
def life(record, deployer, registrar, kyc_provider, issuer, operator, trustee):
    return Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def share(life, issuer, transfer_agent):
    """The share of cluster 1, which is funding and has a trustee and a transfer agent."""
    share = life.open_funding(life.register_cluster())
    role = roles.over(roles.TRANSFER_AGENT, 1)
    life.system.authority.grantRole(role, transfer_agent, 0, sender=issuer)
    return share
