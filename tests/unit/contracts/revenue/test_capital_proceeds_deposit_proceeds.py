"""CapitalProceeds.depositProceeds: sale and insurance, once a cluster's lenders are paid."""

from fractions import Fraction

import ape
import pytest
from ape import chain
from ape.contracts import ContractInstance

from rackstream.chain.views import IncomeKind
from tests.support.chain import built
from tests.support.contracts.capital import INSURANCE, OTHER, REFERENCE, SALE, ProceedsCluster
from tests.support.contracts.revenue import add_debt
from tests.support.contracts.scenario import USD

MAX_PROCEEDS = 10**18
UNKNOWN_CLUSTER = 10_000


@pytest.fixture
def capital(retired_cluster: ProceedsCluster) -> ContractInstance:
    return retired_cluster.capital


def test_deposit_proceeds__first__closes_the_books_and_credits_by_shares(
    retired_cluster, capital, stablecoin, holder, other_holder, customer
):
    """The two holders have three quarters and a quarter of the shares."""
    assert not retired_cluster.share.booksClosed()

    receipt = retired_cluster.deposit(1_000 * USD, INSURANCE)
    [event] = receipt.decode_logs(capital.ProceedsReceived)
    assert event.clusterId == retired_cluster.cluster_id
    assert event.payer == customer.address
    assert event.kind == INSURANCE
    assert bytes(event.reference_) == REFERENCE
    assert event.amountUsd6 == 1_000 * USD
    assert event.totalUsd6 == 1_000 * USD
    assert retired_cluster.share.booksClosed()
    assert stablecoin.balanceOf(capital) == 1_000 * USD
    rounding = Fraction(1, 2**40)  # Capital per share is rounded, by far less than a unit.
    assert abs(retired_cluster.capital_of(holder) - 750 * USD) < rounding
    assert abs(retired_cluster.capital_of(other_holder) - 250 * USD) < rounding
    assert retired_cluster.is_conserved(holder, other_holder)


def test_deposit_proceeds__books_already_closed__accepted(retired_cluster, capital, keeper):
    retired_cluster.share.closeBooks(sender=keeper)
    retired_cluster.deposit(USD)
    assert capital.proceeds(retired_cluster.cluster_id).receivedUsd6 == USD


def test_deposit_proceeds__again__adds_up(retired_cluster, capital, holder, other_holder):
    total = 0
    for amount, kind in ((5 * USD, SALE), (1, OTHER), (7 * USD + 3, INSURANCE)):
        [event] = retired_cluster.deposit(amount, kind).decode_logs(capital.ProceedsReceived)
        total += amount
        assert event.amountUsd6 == amount
        assert event.totalUsd6 == total
    assert capital.proceeds(retired_cluster.cluster_id).receivedUsd6 == total
    assert retired_cluster.is_conserved(holder, other_holder)


def test_deposit_proceeds__by_anyone__logs_the_payer(retired_cluster, capital, stablecoin, keeper):
    retired_cluster.scenario.give_usd(keeper, USD)
    stablecoin.approve(capital, USD, sender=keeper)
    receipt = capital.depositProceeds(
        retired_cluster.cluster_id, USD, SALE, REFERENCE, sender=keeper
    )
    [event] = receipt.decode_logs(capital.ProceedsReceived)
    assert event.payer == keeper.address


def test_deposit_proceeds__cluster_live_or_suspended__refused(live_cluster, registry, registrar):
    books_open = live_cluster.capital.CapitalProceeds_BooksOpen
    with ape.reverts(books_open, clusterId=live_cluster.cluster_id):
        live_cluster.deposit(USD)

    registry.suspend(live_cluster.cluster_id, sender=registrar)
    with ape.reverts(books_open, clusterId=live_cluster.cluster_id):
        live_cluster.deposit(USD)


def test_deposit_proceeds__before_there_is_a_share__refused(live_cluster, scenario, customer):
    proposed_id = scenario.register_cluster()
    with ape.reverts(live_cluster.capital.CapitalProceeds_BooksOpen, clusterId=proposed_id):
        live_cluster.capital.depositProceeds(proposed_id, USD, SALE, REFERENCE, sender=customer)


def test_deposit_proceeds__unknown_cluster__refused(live_cluster, registry, customer):
    with ape.reverts(registry.ClusterRegistry_UnknownCluster, clusterId=UNKNOWN_CLUSTER):
        live_cluster.capital.depositProceeds(UNKNOWN_CLUSTER, USD, SALE, REFERENCE, sender=customer)


def test_deposit_proceeds__zero_amount__refused(retired_cluster, capital):
    with ape.reverts(capital.CapitalProceeds_ZeroAmount):
        retired_cluster.deposit(0)


def test_deposit_proceeds__all_shares_burnt_before__refused(
    retired_cluster, capital, holder, other_holder
):
    for owner in (holder, other_holder):
        retired_cluster.share.burn(retired_cluster.share.balanceOf(owner), sender=owner)

    with ape.reverts(capital.CapitalProceeds_NoHolders, clusterId=retired_cluster.cluster_id):
        retired_cluster.deposit(USD)


def test_deposit_proceeds__total_above_the_limit__refused(retired_cluster, capital):
    retired_cluster.deposit(MAX_PROCEEDS - USD)
    with ape.reverts(capital.CapitalProceeds_OverLimit, amountUsd6=USD + 1, limit=USD):
        retired_cluster.deposit(USD + 1)
    retired_cluster.deposit(USD)  # Reaches the limit exactly.
    with ape.reverts(capital.CapitalProceeds_OverLimit, amountUsd6=1, limit=0):
        retired_cluster.deposit(1)


# ---------------------------------------------------------------------- lenders


def test_deposit_proceeds__lender_is_unpaid__refused_until_the_waterfall_covers_the_debt(
    retired_cluster, capital, waterfall, customer
):
    add_debt(retired_cluster.tranche, 400 * USD, sender=customer)
    with ape.reverts(
        capital.CapitalProceeds_LendersUnpaid,
        clusterId=retired_cluster.cluster_id,
        owedUsd6=400 * USD,
    ):
        retired_cluster.deposit(1_000 * USD)

    # The lender's part goes through the waterfall, with enough extra for the costs.
    retired_cluster.scenario.system.stablecoin.approve(waterfall, 10_000 * USD, sender=customer)
    waterfall.receiveIncome(
        retired_cluster.cluster_id, 1_000 * USD, IncomeKind.INFERENCE, REFERENCE, sender=customer
    )
    with ape.reverts(capital.CapitalProceeds_LendersUnpaid, owedUsd6=400 * USD):
        retired_cluster.deposit(1_000 * USD)

    waterfall.distribute(retired_cluster.cluster_id, sender=customer)
    _, [assigned], [paid] = waterfall.tranches(retired_cluster.cluster_id)
    assert assigned == 400 * USD
    assert paid == 0

    # Deposits are now accepted, both before and after the lender withdraws.
    retired_cluster.deposit(1_000 * USD)
    waterfall.withdrawTranche(retired_cluster.cluster_id, retired_cluster.tranche, sender=customer)
    retired_cluster.deposit(1_000 * USD)


def test_deposit_proceeds__one_unit_due__refused(retired_cluster, capital, customer):
    add_debt(retired_cluster.tranche, 1, sender=customer)
    with ape.reverts(capital.CapitalProceeds_LendersUnpaid, owedUsd6=1):
        retired_cluster.deposit(USD)


def test_deposit_proceeds__debt_accrues_per_second__refused_once_any_is_due(
    retired_cluster, capital, customer
):
    since = add_debt(retired_cluster.tranche, per_second=5, sender=customer).timestamp
    chain.pending_timestamp = since
    retired_cluster.deposit(USD)  # Accepted: nothing is due yet.

    chain.pending_timestamp = since + 3
    with ape.reverts(capital.CapitalProceeds_LendersUnpaid, owedUsd6=3 * 5):
        retired_cluster.deposit(USD)


def test_deposit_proceeds__lender_cannot_be_read__refused(retired_cluster, customer):
    retired_cluster.tranche.setUnreadable(True, sender=customer)
    with ape.reverts(retired_cluster.tranche.TestTranche_Unreadable):
        retired_cluster.deposit(USD)
    retired_cluster.tranche.setUnreadable(False, sender=customer)
    # Does not revert.
    retired_cluster.deposit(USD)


# ---------------------------------------------------------------------- the stablecoin


def test_deposit_proceeds__without_allowance__refused(retired_cluster, keeper):
    with ape.reverts("ERC20: transfer amount exceeds allowance"):
        retired_cluster.capital.depositProceeds(
            retired_cluster.cluster_id, USD, SALE, REFERENCE, sender=keeper
        )


@pytest.mark.parametrize("decimals", [0, 18])
def test_constructor__stablecoin_of_other_decimals__refused(scenario, deployer, decimals):
    unsupported_usd = deployer.deploy(built.HostileUsd, decimals)
    system = scenario.system
    with ape.reverts(
        built.CapitalProceeds.CapitalProceeds_UnsupportedStablecoin,
        stablecoin=unsupported_usd.address,
        decimals=decimals,
        required=6,
    ):
        deployer.deploy(built.CapitalProceeds, system.registry, system.waterfall, unsupported_usd)
