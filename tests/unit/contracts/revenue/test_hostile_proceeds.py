"""CapitalProceeds whose stablecoin turns hostile after proceeds were taken.

As of the waterfall's income: paid, or refused by name, and no more owed than is held but for what
the stablecoin itself took.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.features.platform.rollout import RoleHolders
from tests.support.contracts.hostile import (
    REENTRANT,
    Hostile,
    Moment,
    Vice,
    deploy_hostile,
    error,
    less_fee,
)
from tests.support.contracts.income import UINT256_MAX
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.deployments.record import deploy_system

PROCEEDS = 100 * USD
HALF = PROCEEDS // 2
DEPOSIT = 60 * USD
REFERENCE = b"\x44" * 32
TRANSFERS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


@dataclass(frozen=True)
class Deployment:
    """A retired cluster of two equal holders, whose sale brought `PROCEEDS`."""

    hostile: Hostile
    capital: ContractInstance
    cluster_id: int
    payer: AccountAPI

    @property
    def deposit_call(self) -> tuple[Any, ...]:
        """The payer's call that pays `DEPOSIT`."""
        arguments = (self.cluster_id, DEPOSIT, 0, REFERENCE)
        return (self.payer, self.capital, "depositProceeds", *arguments)

    def claim_call(self, owner: AccountAPI) -> tuple[Any, ...]:
        """Anybody's call that pays `owner`."""
        return (self.payer, self.capital, "claimCapital", self.cluster_id, owner)

    @property
    def received(self) -> int:
        return int(self.hostile.view(self.capital, "proceeds", self.cluster_id)["receivedUsd6"])

    @property
    def surplus(self) -> int:
        """What is held beyond all that is owed; negative where more is owed."""
        paid = self.hostile.view(self.capital, "proceeds", self.cluster_id)["paidUsd6"]
        return self.hostile.balance(self.capital) - (self.received - int(paid))


@pytest.fixture(scope="module")
def deployment(
    scenario: Scenario,
    deployer: AccountAPI,
    role_holders: RoleHolders,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> Iterator[Deployment]:
    with deploy_hostile(deployer) as hostile:
        system = deploy_system(deployer, role_holders, stablecoin=hostile.usd.address)
        scenario = replace(scenario, system=system)
        cluster_id, _ = scenario.live_cluster([holder, other_holder], [SHARE, SHARE])
        system.registry.retire(cluster_id, sender=scenario.issuer)
        hostile.send(customer, hostile.usd, "mint", customer, 10 * PROCEEDS)
        hostile.send(customer, hostile.usd, "approve", system.capital, UINT256_MAX)
        arguments = (cluster_id, PROCEEDS, 0, REFERENCE)
        hostile.send(customer, system.capital, "depositProceeds", *arguments)
        yield Deployment(hostile, system.capital, cluster_id, customer)


def shortfall_error(received: int) -> bytes:
    return error("CapitalProceeds_Short(uint256,uint256)", DEPOSIT, received)


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_deposit_proceeds__faulty_stablecoin__takes_the_full_amount_or_reverts(
    deployment, holder, vice
):
    hostile = deployment.hostile
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.FEE: shortfall_error(less_fee(DEPOSIT)),
        Vice.FEE_OF_ALL: shortfall_error(0),
        Vice.MOVES_NOTHING: shortfall_error(0),
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }.get(vice)
    hostile.set_vice(vice)
    assert hostile.refusal(*deployment.deposit_call) == refusal
    if refusal is None:
        hostile.send(*deployment.deposit_call)
    hostile.set_vice(Vice.NONE)
    assert deployment.received == PROCEEDS + (0 if refusal else DEPOSIT)
    assert deployment.surplus == 0

    hostile.send(*deployment.deposit_call)
    hostile.send(*deployment.claim_call(holder))
    assert hostile.balance(holder) == (PROCEEDS + DEPOSIT * (1 if refusal else 2)) // 2
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", Vice, ids=str)
def test_claim_capital__faulty_stablecoin__pays_or_reverts_and_the_other_holder_is_paid(
    deployment, holder, other_holder, vice
):
    hostile = deployment.hostile
    failed = error("SafeERC20FailedOperation(address)", hostile.usd)
    refusal = {
        Vice.RETURNS_FALSE: failed,
        Vice.RETURNS_TWO: failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }.get(vice)
    hostile.set_vice(vice)
    assert hostile.refusal(*deployment.claim_call(holder)) == refusal
    if refusal is None:
        hostile.send(*deployment.claim_call(holder))
    hostile.set_vice(Vice.NONE)
    if refusal is not None:
        hostile.send(*deployment.claim_call(holder))
    arrived = {Vice.FEE: less_fee(HALF), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}
    assert hostile.balance(holder) == arrived.get(vice, HALF)
    taken = {Vice.SURCHARGE: HALF // 100, Vice.MOVES_NOTHING: -HALF}.get(vice, 0)
    assert deployment.surplus == -taken
    if taken > 0:
        held = hostile.balance(deployment.capital)
        assert hostile.refusal(*deployment.claim_call(other_holder)) == error(
            "ERC20InsufficientBalance(address,uint256,uint256)", deployment.capital, held, HALF
        )
        hostile.send(deployment.payer, hostile.usd, "transfer", deployment.capital, taken)
    hostile.send(*deployment.claim_call(other_holder))
    assert hostile.balance(other_holder) == HALF


def test_claim_capital__stablecoin_blacklists_a_holder__only_that_one_waits(
    deployment, holder, other_holder
):
    hostile = deployment.hostile
    hostile.blacklist(holder)
    refusal = error("HostileUsd_Blacklisted(address)", holder)
    assert hostile.refusal(*deployment.claim_call(holder)) == refusal

    hostile.send(*deployment.claim_call(other_holder))
    hostile.blacklist(None)
    hostile.send(*deployment.claim_call(holder))
    assert hostile.balance(holder) == hostile.balance(other_holder) == HALF


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
def test_deposit_proceeds__stablecoin_reenters__inner_calls_revert_and_it_counts_once(
    deployment, holder, other_holder, moment
):
    """The first three inner calls move money, and hit the reentrancy guard. `settle` succeeds."""
    hostile = deployment.hostile
    hostile.call_back(
        moment,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
        (deployment.capital, "depositProceeds", deployment.cluster_id, 1, 0, REFERENCE),
        # `settle` moves no money, so it has no reentrancy guard.
        (deployment.capital, "settle", deployment.cluster_id, other_holder),
    )
    hostile.send(*deployment.deposit_call)
    assert hostile.callback_errors() == [REENTRANT] * 3 + [None]
    assert deployment.received == PROCEEDS + DEPOSIT
    assert deployment.surplus == 0

    hostile.send(*deployment.claim_call(holder))
    hostile.send(*deployment.claim_call(other_holder))
    assert hostile.balance(holder) == hostile.balance(other_holder) == deployment.received // 2


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
def test_claim_capital__stablecoin_reenters__inner_calls_revert_and_it_counts_once(
    deployment, holder, other_holder, moment
):
    """The first three inner calls move money, and hit the reentrancy guard. `settle` succeeds."""
    hostile = deployment.hostile
    hostile.call_back(
        moment,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
        (deployment.capital, "depositProceeds", deployment.cluster_id, 1, 0, REFERENCE),
        # `settle` moves no money, so it has no reentrancy guard.
        (deployment.capital, "settle", deployment.cluster_id, other_holder),
    )
    hostile.send(*deployment.claim_call(holder))
    assert hostile.callback_errors() == [REENTRANT] * 3 + [None]
    assert deployment.received == PROCEEDS
    assert deployment.surplus == 0

    hostile.send(*deployment.claim_call(other_holder))
    assert hostile.balance(holder) == hostile.balance(other_holder) == deployment.received // 2


def test_claim_capital__stablecoin_calls_it_during_an_unrelated_transfer__succeeds(
    deployment, holder, other_holder
):
    hostile = deployment.hostile
    hostile.call_back(
        Moment.AFTER_TRANSFER,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
    )
    hostile.send(deployment.payer, hostile.usd, "transfer", holder, 0)
    assert hostile.callback_errors() == [None, None]
    assert hostile.balance(holder) == hostile.balance(other_holder) == HALF


@pytest.mark.parametrize("moment", TRANSFERS, ids=str)
@pytest.mark.parametrize(
    ("change", "refusal"),
    [
        (1, shortfall_error(DEPOSIT + 1)),
        (-1, shortfall_error(DEPOSIT - 1)),
        (-DEPOSIT, shortfall_error(0)),
        (-DEPOSIT - 1, shortfall_error(0)),
    ],
    ids=["up", "down", "down by all", "below what it was"],
)
def test_deposit_proceeds__balance_changed_during_the_transfer__refused_and_nothing_moved(
    deployment, change, refusal, moment
):
    hostile = deployment.hostile
    balance = PROCEEDS + change + (DEPOSIT if moment is Moment.AFTER_TRANSFER else 0)
    hostile.call_back(moment, (hostile.usd, "rebase", deployment.capital, balance))
    assert hostile.refusal(*deployment.deposit_call) == refusal
    assert deployment.surplus == 0
