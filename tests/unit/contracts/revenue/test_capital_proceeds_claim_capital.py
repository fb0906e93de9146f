"""CapitalProceeds.claimCapital: by anyone, to the owner's payee or to who replaced the owner."""

import ape
import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.contracts.capital import ProceedsCluster, open_proceeds_cluster
from tests.support.contracts.holdings import equals_or_one_less
from tests.support.contracts.income import DAY, now
from tests.support.contracts.scenario import SHARE, USD, YEAR_SECONDS, travel_to

PROCEEDS = 1_000 * USD
HOLDER_PROCEEDS = 750 * USD
UNKNOWN_CLUSTER = 10_000


@pytest.fixture
def capital(retired_cluster: ProceedsCluster) -> ContractInstance:
    return retired_cluster.capital


@pytest.fixture
def sold_cluster(retired_cluster: ProceedsCluster) -> ProceedsCluster:
    retired_cluster.deposit(PROCEEDS)
    return retired_cluster


@pytest.fixture
def replacement(
    sold_cluster: ProceedsCluster,
    identity: ContractInstance,
    holder: AccountAPI,
    keeper: AccountAPI,
) -> AccountAPI:
    """Another wallet of the holder's."""
    investor = identity.attestationOf(holder).investorId
    sold_cluster.scenario.attest(keeper, investorId=investor)
    return keeper


def test_claim_capital__by_anyone__goes_to_the_owner_once(
    sold_cluster, capital, stablecoin, holder, other_holder, customer, attacker
):
    cluster_id = sold_cluster.cluster_id
    claimable = capital.claimableCapitalUsd6(cluster_id, holder)
    receipt = capital.claimCapital(cluster_id, holder, sender=attacker)
    assert receipt.return_value == claimable == stablecoin.balanceOf(holder)
    assert equals_or_one_less(claimable, HOLDER_PROCEEDS)

    [event] = receipt.decode_logs(capital.CapitalClaimed)
    assert event.clusterId == cluster_id
    assert event.owner == holder.address
    assert event.payee == holder.address
    assert event.amountUsd6 == claimable
    assert event.totalUsd6 == claimable
    assert capital.claimableCapitalUsd6(cluster_id, holder) == 0
    assert capital.capitalPaidUsd6(cluster_id, holder) == claimable
    assert capital.proceeds(cluster_id).paidUsd6 == claimable
    assert sold_cluster.is_conserved(holder, other_holder)
    with ape.reverts(
        capital.CapitalProceeds_NothingToClaim, clusterId=cluster_id, owner=holder.address
    ):
        capital.claimCapital(cluster_id, holder, sender=holder)


def test_claim_capital__after_each_deposit__total_adds_up(
    sold_cluster, capital, stablecoin, holder, other_holder
):
    """`sold_cluster` already has one deposit of `PROCEEDS`. Rounding leaves at most one unit for
    each of the two holders."""
    sold_cluster.claim(holder)
    sold_cluster.deposit(PROCEEDS)
    [event] = sold_cluster.claim(holder).decode_logs(capital.CapitalClaimed)
    assert equals_or_one_less(event.totalUsd6, 2 * HOLDER_PROCEEDS)
    assert event.totalUsd6 == stablecoin.balanceOf(holder)

    sold_cluster.claim(other_holder)
    assert stablecoin.balanceOf(capital) <= 2
    assert sold_cluster.is_conserved(holder, other_holder)


def test_claim_capital__amount_above_56_bits__is_not_truncated(
    sold_cluster, capital, scenario, holder
):
    """`holder` has 3/4 of the shares, and is already due `HOLDER_PROCEEDS`."""
    amount = 2**57
    scenario.give_usd(sold_cluster.payer, amount)
    sold_cluster.deposit(amount)
    sold_cluster.claim(holder)
    paid = capital.proceeds(sold_cluster.cluster_id).paidUsd6
    assert equals_or_one_less(paid, HOLDER_PROCEEDS + amount * 3 // 4)
    assert paid > 2**56


def test_claim_capital__fifty_years_later__still_pays(sold_cluster, stablecoin, holder):
    travel_to(now() + 50 * YEAR_SECONDS)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)


def test_claim_capital__holder_has_set_a_payee__pays_the_payee(
    sold_cluster, stablecoin, holder, keeper
):
    sold_cluster.share.setPayee(keeper, sender=holder)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(keeper), HOLDER_PROCEEDS)
    assert stablecoin.balanceOf(holder) == 0


def test_claim_capital__no_proceeds_or_no_shares__refused(
    retired_cluster, capital, holder, attacker
):
    with ape.reverts(capital.CapitalProceeds_NothingToClaim, owner=holder.address):
        retired_cluster.claim(holder)
    retired_cluster.deposit(PROCEEDS)
    with ape.reverts(capital.CapitalProceeds_NothingToClaim, owner=attacker.address):
        retired_cluster.claim(attacker)
    with ape.reverts(capital.CapitalProceeds_NothingToClaim, clusterId=UNKNOWN_CLUSTER):
        capital.claimCapital(UNKNOWN_CLUSTER, holder, sender=holder)


def test_claim_capital__less_than_a_unit__refused_and_kept(retired_cluster, capital, other_holder):
    """`other_holder` has a quarter of the shares: 3/4 of a unit at first, then 5/4."""
    retired_cluster.deposit(3)
    assert capital.earnedCapital(retired_cluster.cluster_id, other_holder) > 0
    with ape.reverts(capital.CapitalProceeds_NothingToClaim):
        retired_cluster.claim(other_holder)
    retired_cluster.deposit(2)
    assert retired_cluster.claim(other_holder).return_value == 1


# ---------------------------------------------------------------------- freezes and orders


def test_claim_capital__fully_frozen__refused_until_it_is_lifted(
    sold_cluster, capital, stablecoin, holder
):
    sold_cluster.freeze(holder)
    with ape.reverts(
        capital.CapitalProceeds_Frozen, clusterId=sold_cluster.cluster_id, owner=holder.address
    ):
        sold_cluster.claim(holder)

    sold_cluster.freeze(holder, amount=0)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)


def test_claim_capital__largest_partial_freeze__paid(sold_cluster, stablecoin, holder):
    """As with income, only a full freeze (2**64 - 1) blocks payouts."""
    sold_cluster.freeze(holder, 2**64 - 2)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)


def test_claim_capital__forced_transfer_between_deposits__each_goes_to_the_holders_at_its_time(
    sold_cluster, stablecoin, holder, other_holder
):
    """After the fixture's deposit of `PROCEEDS`, all of `holder`'s 300 shares are moved."""
    sold_cluster.force_transfer(holder, other_holder, 300 * SHARE)
    sold_cluster.deposit(400 * USD)
    sold_cluster.claim(holder)
    sold_cluster.claim(other_holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)
    assert equals_or_one_less(
        stablecoin.balanceOf(other_holder), PROCEEDS - HOLDER_PROCEEDS + 400 * USD
    )
    assert sold_cluster.is_conserved(holder, other_holder)


def test_claim_capital__recovery_between_two_deposits__the_replacement_gets_both(
    sold_cluster, capital, stablecoin, holder, other_holder, replacement
):
    """The fixture made the first deposit. A recovery leaves the replacement frozen."""
    sold_cluster.recover(holder, replacement)
    sold_cluster.deposit(PROCEEDS)
    for owner in (holder, replacement):
        with ape.reverts(capital.CapitalProceeds_Frozen, owner=replacement.address):
            sold_cluster.claim(owner)
    sold_cluster.freeze(replacement, amount=0)
    [event] = sold_cluster.claim(holder).decode_logs(capital.CapitalClaimed)
    assert event.owner == holder.address
    assert event.payee == replacement.address

    sold_cluster.claim(replacement)
    assert equals_or_one_less(stablecoin.balanceOf(replacement), 2 * HOLDER_PROCEEDS)
    assert stablecoin.balanceOf(holder) == 0
    assert sold_cluster.is_conserved(holder, other_holder, replacement)


def test_claim_capital__recovered_twice__pays_the_last_wallets_payee(
    sold_cluster, scenario, stablecoin, identity, holder, replacement, newcomer, operator
):
    investor = identity.attestationOf(holder).investorId
    scenario.attest(newcomer, investorId=investor)
    sold_cluster.recover(holder, replacement)
    sold_cluster.recover(replacement, newcomer)
    sold_cluster.freeze(newcomer, amount=0)  # Lifts the freeze that a recovery leaves.
    sold_cluster.share.setPayee(operator, sender=newcomer)
    sold_cluster.claim(holder)

    assert equals_or_one_less(stablecoin.balanceOf(operator), HOLDER_PROCEEDS)


def test_claim_capital__payee_of_a_lost_wallet__is_ignored(
    sold_cluster, stablecoin, holder, replacement, attacker
):
    """A thief with the lost key sets a payee, before and after the recovery."""
    sold_cluster.share.setPayee(attacker, sender=holder)
    sold_cluster.recover(holder, replacement)
    sold_cluster.freeze(replacement, amount=0)
    sold_cluster.share.setPayee(attacker, sender=holder)
    sold_cluster.claim(holder)
    assert stablecoin.balanceOf(attacker) == 0
    assert equals_or_one_less(stablecoin.balanceOf(replacement), HOLDER_PROCEEDS)


# ---------------------------------------------------------------------- the stablecoin


def test_claim_capital__payee_blacklisted__blocks_only_that_owner(
    sold_cluster, capital, stablecoin, deployer, holder, other_holder, keeper
):
    stablecoin.blacklist(holder, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        sold_cluster.claim(holder)

    sold_cluster.claim(other_holder)
    assert equals_or_one_less(stablecoin.balanceOf(other_holder), PROCEEDS - HOLDER_PROCEEDS)
    assert equals_or_one_less(
        capital.claimableCapitalUsd6(sold_cluster.cluster_id, holder), HOLDER_PROCEEDS
    )

    sold_cluster.share.setPayee(keeper, sender=holder)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(keeper), HOLDER_PROCEEDS)


def test_claim_capital__stablecoin_paused__refused_and_nothing_lost(
    sold_cluster, stablecoin, deployer, holder
):
    stablecoin.pause(sender=deployer)
    with ape.reverts("Pausable: paused"):
        sold_cluster.claim(holder)

    stablecoin.unpause(sender=deployer)
    travel_to(now() + DAY)
    sold_cluster.claim(holder)

    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)


def test_claim_capital__of_one_cluster__leaves_the_others_alone(
    sold_cluster, scenario, customer, deployer, stablecoin, holder
):
    other = open_proceeds_cluster(scenario, customer, deployer, {holder: 10 * SHARE})
    other.retire()
    other.deposit(20 * USD)
    sold_cluster.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS)
    assert other.capital.proceeds(other.cluster_id).paidUsd6 == 0

    other.claim(holder)
    assert equals_or_one_less(stablecoin.balanceOf(holder), HOLDER_PROCEEDS + 20 * USD)
