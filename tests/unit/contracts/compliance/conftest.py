"""A share that only asks the rules, and the account that may block wallets."""

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.compliance import (
    NEWCOMER,
    OTHER_SECOND_WALLET,
    SECOND_WALLET,
    LimitedShare,
)
from tests.support.contracts.scenario import Scenario, investor_id


@pytest.fixture(scope="module")
def limited_share(
    scenario: Scenario, identity: ContractInstance, issuer: AccountAPI
) -> LimitedShare:
    """A share without limits of which nothing is issued."""
    cluster_id = scenario.register_cluster()
    token = scenario.deployer.deploy(built.TestLimitedShare, identity, cluster_id)
    return LimitedShare(token, identity, cluster_id, issuer)


@pytest.fixture(scope="module")
def two_investors(
    scenario: Scenario, limited_share: LimitedShare, holder: AccountAPI, other_holder: AccountAPI
) -> None:
    """Investor 1 holds 100 in the one of two wallets, investor 2 the same."""
    scenario.attest(holder, SECOND_WALLET, investorId=investor_id(1))
    scenario.attest(other_holder, OTHER_SECOND_WALLET, investorId=investor_id(2))
    scenario.attest(NEWCOMER, investorId=investor_id(3))
    limited_share.issue(holder, 100)
    limited_share.issue(other_holder, 100)
