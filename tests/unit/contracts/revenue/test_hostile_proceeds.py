"""CapitalProceeds whose stablecoin turns hostile after proceeds were taken.

As of the waterfall's income: paid, or refused by name, and no more owed than is held but for what
the stablecoin itself took.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.own.platform.rollout import RoleHolders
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

EARLIER_PROCEEDS = 100 * USD
HALF_OF_PROCEEDS = EARLIER_PROCEEDS // 2
DEPOSIT = 60 * USD
REFERENCE = b"\x44" * 32
BLOCKS_PAYOUTS = {Vice.RETURNS_FALSE, Vice.RETURNS_TWO, Vice.PAUSED}
BLOCKS_DEPOSITS = BLOCKS_PAYOUTS | {
    Vice.FEE,
    Vice.FEE_OF_ALL,
    Vice.MOVES_NOTHING,
    Vice.HIDES_BALANCES,
}
TRANSFER_MOMENTS = [Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER]


@dataclass(frozen=True)
class Deployment:
    """A retired cluster of two equal holders, whose sale brought `EARLIER_PROCEEDS`."""

    faulty_usd: Hostile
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
        return int(self.faulty_usd.view(self.capital, "proceeds", self.cluster_id)["receivedUsd6"])

    @property
    def surplus(self) -> int:
        """What is held beyond all that is owed; negative where more is owed."""
        paid = self.faulty_usd.view(self.capital, "proceeds", self.cluster_id)["paidUsd6"]
        return self.faulty_usd.balance(self.capital) - (self.received - int(paid))


@pytest.fixture(scope="module")
def deployment(
    scenario: Scenario,
    deployer: AccountAPI,
    role_holders: RoleHolders,
    customer: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> Iterator[Deployment]:
    with deploy_hostile(deployer) as faulty_usd:
        system = deploy_system(deployer, role_holders, stablecoin=faulty_usd.usd.address)
        scenario = replace(scenario, system=system)
        cluster_id, _ = scenario.live_cluster([holder, other_holder], [SHARE, SHARE])
        system.registry.retire(cluster_id, sender=scenario.issuer)
        faulty_usd.send(customer, faulty_usd.usd, "mint", customer, 10 * EARLIER_PROCEEDS)
        faulty_usd.send(customer, faulty_usd.usd, "approve", system.capital, UINT256_MAX)
        arguments = (cluster_id, EARLIER_PROCEEDS, 0, REFERENCE)
        faulty_usd.send(customer, system.capital, "depositProceeds", *arguments)
        yield Deployment(faulty_usd, system.capital, cluster_id, customer)


def shortfall_error(received: int) -> bytes:
    return error("CapitalProceeds_Short(uint256,uint256)", DEPOSIT, received)


@pytest.mark.parametrize("vice", sorted(BLOCKS_DEPOSITS), ids=str)
def test_deposit_proceeds__stablecoin_fails_or_delivers_less__refused_until_it_works(
    deployment, holder, vice
):
    faulty_usd = deployment.faulty_usd
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.FEE: shortfall_error(less_fee(DEPOSIT)),
        Vice.FEE_OF_ALL: shortfall_error(0),
        Vice.MOVES_NOTHING: shortfall_error(0),
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
        Vice.HIDES_BALANCES: error("HostileUsd_BalancesHidden()"),
    }[vice]

    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.deposit_call) == refusal

    faulty_usd.set_vice(Vice.NONE)
    assert deployment.received == EARLIER_PROCEEDS
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.deposit_call)
    faulty_usd.send(*deployment.claim_call(holder))
    # `holder` has half of the shares.
    assert faulty_usd.balance(holder) == (EARLIER_PROCEEDS + DEPOSIT) // 2
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", sorted(set(Vice) - BLOCKS_DEPOSITS), ids=str)
def test_deposit_proceeds__faulty_stablecoin_delivers_in_full__accepted(deployment, holder, vice):
    faulty_usd = deployment.faulty_usd
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.deposit_call) is None
    faulty_usd.send(*deployment.deposit_call)
    faulty_usd.set_vice(Vice.NONE)

    assert deployment.received == EARLIER_PROCEEDS + DEPOSIT
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.deposit_call)
    faulty_usd.send(*deployment.claim_call(holder))
    # `holder` has half of the shares.
    assert faulty_usd.balance(holder) == (EARLIER_PROCEEDS + DEPOSIT * 2) // 2
    assert deployment.surplus == 0


@pytest.mark.parametrize("vice", sorted(BLOCKS_PAYOUTS), ids=str)
def test_claim_capital__transfer_fails__refused_and_both_holders_are_paid_later(
    deployment, holder, other_holder, vice
):
    faulty_usd = deployment.faulty_usd
    transfer_failed = error("SafeERC20FailedOperation(address)", faulty_usd.usd)
    refusal = {
        Vice.RETURNS_FALSE: transfer_failed,
        Vice.RETURNS_TWO: transfer_failed,
        Vice.PAUSED: error("HostileUsd_Paused()"),
    }[vice]

    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.claim_call(holder)) == refusal

    faulty_usd.set_vice(Vice.NONE)
    faulty_usd.send(*deployment.claim_call(holder))
    assert faulty_usd.balance(holder) == HALF_OF_PROCEEDS
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.claim_call(other_holder))
    assert faulty_usd.balance(other_holder) == HALF_OF_PROCEEDS


@pytest.mark.parametrize("vice", sorted(set(Vice) - BLOCKS_PAYOUTS - {Vice.SURCHARGE}), ids=str)
def test_claim_capital__faulty_transfer_succeeds__the_other_holder_is_still_paid_in_full(
    deployment, holder, other_holder, vice
):
    """The claim counts as paid whatever arrives, so money that never moved is a surplus."""
    faulty_usd = deployment.faulty_usd
    faulty_usd.set_vice(vice)
    assert faulty_usd.refusal(*deployment.claim_call(holder)) is None
    faulty_usd.send(*deployment.claim_call(holder))
    faulty_usd.set_vice(Vice.NONE)

    arrived = {Vice.FEE: less_fee(HALF_OF_PROCEEDS), Vice.FEE_OF_ALL: 0, Vice.MOVES_NOTHING: 0}
    assert faulty_usd.balance(holder) == arrived.get(vice, HALF_OF_PROCEEDS)
    assert deployment.surplus == (HALF_OF_PROCEEDS if vice is Vice.MOVES_NOTHING else 0)

    faulty_usd.send(*deployment.claim_call(other_holder))
    assert faulty_usd.balance(other_holder) == HALF_OF_PROCEEDS


def test_claim_capital__sender_pays_a_surcharge__last_claim_waits_until_it_is_replaced(
    deployment, holder, other_holder
):
    faulty_usd = deployment.faulty_usd
    surcharge = HALF_OF_PROCEEDS // 100
    faulty_usd.set_vice(Vice.SURCHARGE)
    assert faulty_usd.refusal(*deployment.claim_call(holder)) is None
    faulty_usd.send(*deployment.claim_call(holder))
    faulty_usd.set_vice(Vice.NONE)

    assert faulty_usd.balance(holder) == HALF_OF_PROCEEDS
    assert deployment.surplus == -surcharge
    assert faulty_usd.refusal(*deployment.claim_call(other_holder)) == error(
        "ERC20InsufficientBalance(address,uint256,uint256)",
        deployment.capital,
        HALF_OF_PROCEEDS - surcharge,
        HALF_OF_PROCEEDS,
    )

    faulty_usd.send(deployment.payer, faulty_usd.usd, "transfer", deployment.capital, surcharge)
    faulty_usd.send(*deployment.claim_call(other_holder))
    assert faulty_usd.balance(other_holder) == HALF_OF_PROCEEDS


def test_claim_capital__stablecoin_blacklists_a_holder__only_that_one_waits(
    deployment, holder, other_holder
):
    faulty_usd = deployment.faulty_usd
    faulty_usd.blacklist(holder)
    refusal = error("HostileUsd_Blacklisted(address)", holder)
    assert faulty_usd.refusal(*deployment.claim_call(holder)) == refusal

    faulty_usd.send(*deployment.claim_call(other_holder))
    faulty_usd.blacklist(None)
    faulty_usd.send(*deployment.claim_call(holder))
    assert faulty_usd.balance(holder) == faulty_usd.balance(other_holder) == HALF_OF_PROCEEDS


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
def test_deposit_proceeds__stablecoin_reenters__inner_calls_revert_and_it_counts_once(
    deployment, holder, other_holder, moment
):
    """The first three inner calls move money, and hit the reentrancy guard. `settle` succeeds."""
    faulty_usd = deployment.faulty_usd
    faulty_usd.call_back(
        moment,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
        (deployment.capital, "depositProceeds", deployment.cluster_id, 1, 0, REFERENCE),
        # `settle` moves no money, so it has no reentrancy guard.
        (deployment.capital, "settle", deployment.cluster_id, other_holder),
    )
    faulty_usd.send(*deployment.deposit_call)

    assert faulty_usd.callback_errors() == [REENTRANT] * 3 + [None]
    assert deployment.received == EARLIER_PROCEEDS + DEPOSIT
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.claim_call(holder))
    faulty_usd.send(*deployment.claim_call(other_holder))
    assert (
        faulty_usd.balance(holder) == faulty_usd.balance(other_holder) == deployment.received // 2
    )


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
def test_claim_capital__stablecoin_reenters__inner_calls_revert_and_it_counts_once(
    deployment, holder, other_holder, moment
):
    """The first three inner calls move money, and hit the reentrancy guard. `settle` succeeds."""
    faulty_usd = deployment.faulty_usd
    faulty_usd.call_back(
        moment,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
        (deployment.capital, "depositProceeds", deployment.cluster_id, 1, 0, REFERENCE),
        # `settle` moves no money, so it has no reentrancy guard.
        (deployment.capital, "settle", deployment.cluster_id, other_holder),
    )
    faulty_usd.send(*deployment.claim_call(holder))

    assert faulty_usd.callback_errors() == [REENTRANT] * 3 + [None]
    assert deployment.received == EARLIER_PROCEEDS
    assert deployment.surplus == 0

    faulty_usd.send(*deployment.claim_call(other_holder))
    assert (
        faulty_usd.balance(holder) == faulty_usd.balance(other_holder) == deployment.received // 2
    )


def test_claim_capital__stablecoin_calls_it_during_an_unrelated_transfer__succeeds(
    deployment, holder, other_holder
):
    faulty_usd = deployment.faulty_usd
    faulty_usd.call_back(
        Moment.AFTER_TRANSFER,
        (deployment.capital, "claimCapital", deployment.cluster_id, holder),
        (deployment.capital, "claimCapital", deployment.cluster_id, other_holder),
    )
    faulty_usd.send(deployment.payer, faulty_usd.usd, "transfer", holder, 0)

    assert faulty_usd.callback_errors() == [None, None]  # Both calls succeeded.
    assert faulty_usd.balance(holder) == faulty_usd.balance(other_holder) == HALF_OF_PROCEEDS


@pytest.mark.parametrize("moment", TRANSFER_MOMENTS, ids=str)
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
    """A rebase shifts the contract's balance, so `DEPOSIT + change` seems to arrive."""
    faulty_usd = deployment.faulty_usd
    arrived = DEPOSIT if moment is Moment.AFTER_TRANSFER else 0
    balance = EARLIER_PROCEEDS + arrived + change
    faulty_usd.call_back(moment, (faulty_usd.usd, "rebase", deployment.capital, balance))
    assert faulty_usd.refusal(*deployment.deposit_call) == refusal
    assert deployment.surplus == 0
