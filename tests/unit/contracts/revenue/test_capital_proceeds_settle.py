"""CapitalProceeds.settle and its views: exact, beside fractions, whoever settles and when."""

from fractions import Fraction
from random import Random

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain import roles
from tests.support.contracts.capital import ProceedsCluster, open_proceeds_cluster
from tests.support.contracts.income import SCALE
from tests.support.contracts.scenario import SHARE, USD

DEPOSITS = [1, 2, 3, 999_999_999, 10**12 + 7, 1, 5 * USD]
UNKNOWN_CLUSTER = 10_000


class ExactProceeds:
    """One cluster's proceeds by definition: the index is the whole number of 2⁻⁷² × 10⁻⁶ dollars
    that a share unit has been due, and each holder has balance × index, deposit by deposit."""

    def __init__(self, balances: dict[AccountAPI, int]) -> None:
        self.balances = balances
        self.supply = sum(balances.values())
        self.received = 0
        self.capital = {owner: Fraction(0) for owner in balances}
        self.exact = dict(self.capital)

    @property
    def index(self) -> int:
        return int(Fraction(self.received * SCALE, self.supply))

    def deposit(self, amount: int) -> None:
        before = self.index
        self.received += amount
        for owner, balance in self.balances.items():
            self.capital[owner] += Fraction(balance * (self.index - before), SCALE)
            self.exact[owner] += Fraction(amount * balance, self.supply)

    def move(self, owner: AccountAPI, to: AccountAPI, amount: int) -> None:
        self.balances[owner] -= amount
        self.balances[to] += amount

    @property
    def remainder(self) -> Fraction:
        return self.received - Fraction(self.index * self.supply, SCALE)


@pytest.fixture
def capital(retired_cluster: ProceedsCluster) -> ContractInstance:
    return retired_cluster.capital


@pytest.mark.parametrize("settles_everyone", [False, True])
def test_settle__deposits_transfers_and_claims__match_an_exact_model(
    retired_cluster,
    capital,
    scenario,
    stablecoin,
    authority,
    admin,
    holder,
    other_holder,
    keeper,
    attacker,
    settles_everyone,
):
    """Shares move between the deposits. Extra calls of `settle` must not change the result."""
    taker = attacker
    third_holder = keeper
    scenario.attest(third_holder)
    owners = [holder, other_holder, third_holder]
    model = ExactProceeds({holder: 300 * SHARE, other_holder: 100 * SHARE, third_holder: 0})
    authority.grantRole(roles.ENCUMBRANCER_ROLE, taker, 0, sender=admin)
    retired_cluster.share.closeBooks(sender=taker)
    random = Random(72)
    for number, amount in enumerate(DEPOSITS):
        retired_cluster.deposit(amount)
        model.deposit(amount)
        if settles_everyone:
            for owner in owners:
                capital.settle(retired_cluster.cluster_id, owner, sender=taker)

        # Move a random amount, by pledge or by forced transfer. Then one owner claims.
        sender = random.choice([owner for owner in owners if model.balances[owner]])
        receiver = owners[number % 3]
        moved = random.randint(1, model.balances[sender])
        if sender == receiver or number % 2:
            retired_cluster.share.encumber(taker, moved, sender=sender)
            retired_cluster.share.transferFrom(sender, receiver, moved, sender=taker)
        else:
            retired_cluster.force_transfer(sender, receiver, moved)
            retired_cluster.freeze(sender, 0)
        model.move(sender, receiver, moved)
        payee = owners[number % 2]
        if capital.claimableCapitalUsd6(retired_cluster.cluster_id, payee):
            retired_cluster.claim(payee)

        # After each round, the contract agrees with the model.
        state = capital.proceeds(retired_cluster.cluster_id)
        assert state.receivedUsd6 == model.received
        assert state.index == model.index
        assert Fraction(state.remainder, SCALE) == model.remainder
        for owner in owners:
            assert retired_cluster.capital_of(owner) == model.capital[owner]
            # By how much the index can have rounded, over all deposits: far below a unit.
            error = abs(model.capital[owner] - model.exact[owner])
            assert error < Fraction((number + 1) * model.supply, SCALE) < Fraction(1, 2**30)
        assert retired_cluster.is_conserved(*owners)
        held = sum(model.capital.values()) + model.remainder - state.paidUsd6
        assert stablecoin.balanceOf(capital) == held


def test_settle__all_claimed__at_most_one_unit_per_holder_is_left(
    retired_cluster, capital, stablecoin, holder, other_holder
):
    for amount in DEPOSITS:
        retired_cluster.deposit(amount)
    for owner in (holder, other_holder):
        retired_cluster.claim(owner)
        assert capital.earnedCapital(retired_cluster.cluster_id, owner) < SCALE
    assert stablecoin.balanceOf(capital) <= 2
    assert (
        stablecoin.balanceOf(capital)
        == sum(DEPOSITS) - capital.proceeds(retired_cluster.cluster_id).paidUsd6
    )


def test_settle__called_by_anyone__changes_no_view_and_logs_nothing(
    retired_cluster, capital, holder, attacker
):
    retired_cluster.deposit(12_345)
    before = retired_cluster.capital_of(holder)
    state = capital.proceeds(retired_cluster.cluster_id)
    for _ in range(2):
        receipt = capital.settle(retired_cluster.cluster_id, holder, sender=attacker)
        assert list(receipt.events) == []
        assert retired_cluster.capital_of(holder) == before
        assert capital.proceeds(retired_cluster.cluster_id) == state


def test_settle__no_proceeds_or_unknown_cluster__does_nothing(
    retired_cluster, capital, holder, attacker
):
    capital.settle(retired_cluster.cluster_id, holder, sender=attacker)
    capital.settle(UNKNOWN_CLUSTER, holder, sender=attacker)
    assert capital.earnedCapital(retired_cluster.cluster_id, holder) == 0
    assert (
        capital.proceeds(UNKNOWN_CLUSTER)
        == capital.proceeds(retired_cluster.cluster_id)
        == (0, 0, 0, 0)
    )


def test_settle__deposit_not_divisible_by_the_supply__carries_the_remainder(
    scenario, customer, deployer, holder
):
    """Each unit is multiplied by `SCALE` before it is divided among the shares."""
    supply = SHARE + 1
    retired_cluster = open_proceeds_cluster(scenario, customer, deployer, {holder: supply})
    retired_cluster.retire()
    carried = []
    for _ in range(3):
        retired_cluster.deposit(amount_usd6=1)
        carried.append(retired_cluster.capital.proceeds(retired_cluster.cluster_id).remainder)

    assert carried == [n * SCALE % supply for n in (1, 2, 3)]
    assert len(set(carried)) == 3
    assert retired_cluster.is_conserved(holder)
