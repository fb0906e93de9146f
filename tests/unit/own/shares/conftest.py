import pytest

from rackstream.chain import roles


@pytest.fixture(scope="module")
def share(recorded_scenario, issuer, transfer_agent):
    """The share of cluster 1, which is funding and has a trustee and a transfer agent."""
    share = recorded_scenario.open_funding(recorded_scenario.register_cluster())
    role = roles.over(roles.TRANSFER_AGENT, 1)
    recorded_scenario.system.authority.grantRole(role, transfer_agent, 0, sender=issuer)
    return share
