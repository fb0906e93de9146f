"""A hundred dollars for the holder."""

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.contracts.scenario import USD


@pytest.fixture(scope="module")
def usd(stablecoin: ContractInstance, deployer: AccountAPI, holder: AccountAPI) -> ContractInstance:
    stablecoin.mint(holder, 100 * USD, sender=deployer)
    return stablecoin
