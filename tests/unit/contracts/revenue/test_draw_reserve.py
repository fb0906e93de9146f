"""Waterfall.drawReserve: the trustee pays for replacements."""

import ape
import pytest
from ape import chain

from rackstream.chain.roles import TRUSTEE
from tests.support.contracts.revenue import RESERVE_TARGET, IncomeCluster
from tests.support.contracts.scenario import EPOCH_SECONDS, USD

DOCUMENT = b"\x44" * 32


@pytest.fixture
def full_reserve(income_cluster: IncomeCluster) -> IncomeCluster:
    """The reserve holds its target."""
    income_cluster.receive(150 * USD)
    income_cluster.distribute()
    assert income_cluster.state.reserveAssigned == RESERVE_TARGET
    return income_cluster


def test_draw_reserve__two_draws__pays_both_and_logs_the_document_and_total(
    full_reserve, waterfall, stablecoin, trustee, keeper
):
    payee = keeper
    waterfall.drawReserve(full_reserve.cluster_id, 3, payee, DOCUMENT, sender=trustee)
    receipt = waterfall.drawReserve(full_reserve.cluster_id, 4, payee, DOCUMENT, sender=trustee)
    [event] = receipt.decode_logs(waterfall.ReserveDrawn)
    assert event.clusterId == full_reserve.cluster_id
    assert event.trustee == trustee.address
    assert event.payee == payee.address
    assert event.amountUsd6 == 4
    assert event.documentHash == DOCUMENT
    assert event.totalUsd6 == 3 + 4
    assert stablecoin.balanceOf(payee) == full_reserve.state.reserveDrawn == 3 + 4
    assert full_reserve.is_conserved()


def test_draw_reserve__after_a_draw__refills_only_from_later_income(
    full_reserve, waterfall, trustee, keeper
):
    """The reserve gets a tenth of the income after costs, until it is full."""
    # $70 are in and not distributed: they pass to the holders before the draw makes room.
    full_reserve.receive(70 * USD)
    waterfall.drawReserve(full_reserve.cluster_id, 4 * USD, keeper, DOCUMENT, sender=trustee)
    assert full_reserve.state.undistributed == 0
    assert full_reserve.state.reserveAssigned == RESERVE_TARGET

    full_reserve.receive(30 * USD)
    full_reserve.distribute()
    refilled = full_reserve.state.reserveAssigned - RESERVE_TARGET
    max_costs = 10 * USD
    assert (30 * USD - max_costs) // 10 < refilled <= 30 * USD // 10

    full_reserve.receive(100 * USD)
    full_reserve.distribute()
    # `reserveAssigned` is cumulative, so it includes the $4 that were drawn.
    assert full_reserve.state.reserveAssigned == RESERVE_TARGET + 4 * USD
    assert full_reserve.is_conserved()


def test_draw_reserve__more_than_it_holds__refused(full_reserve, waterfall, trustee):
    with ape.reverts(
        waterfall.Waterfall_ReserveTooSmall, amountUsd6=RESERVE_TARGET + 1, limit=RESERVE_TARGET
    ):
        waterfall.drawReserve(
            full_reserve.cluster_id, RESERVE_TARGET + 1, trustee, DOCUMENT, sender=trustee
        )
    with ape.reverts(waterfall.Waterfall_ReserveTooSmall, amountUsd6=2**256 - 1):
        waterfall.drawReserve(
            full_reserve.cluster_id, 2**256 - 1, trustee, DOCUMENT, sender=trustee
        )


def test_draw_reserve__zero_amount__refused(full_reserve, waterfall, trustee):
    with ape.reverts(waterfall.Waterfall_ZeroAmount):
        waterfall.drawReserve(full_reserve.cluster_id, 0, trustee, DOCUMENT, sender=trustee)


def test_draw_reserve__not_the_trustee__refused(
    full_reserve, waterfall, issuer, operator, attacker
):
    for account in (attacker, issuer, operator):
        with ape.reverts(
            waterfall.Authorised_MissingPower,
            account=account.address,
            power=TRUSTEE,
            clusterId=full_reserve.cluster_id,
        ):
            waterfall.drawReserve(full_reserve.cluster_id, 1, account, DOCUMENT, sender=account)


def test_draw_reserve__retired_and_last_epoch_reported__refused(
    full_reserve, waterfall, registry, issuer, trustee
):
    """Once a retired cluster's last epoch is reported, its reserve goes to the holders."""
    registry.retire(full_reserve.cluster_id, sender=issuer)
    chain.pending_timestamp = full_reserve.start + EPOCH_SECONDS
    full_reserve.report(epochs_after_first=0, energy_wh=0)
    with ape.reverts(waterfall.Waterfall_ReserveTooSmall, amountUsd6=1, limit=0):
        waterfall.drawReserve(full_reserve.cluster_id, 1, trustee, DOCUMENT, sender=trustee)


def test_draw_reserve__retired_but_last_epoch_unreported__accepted(
    full_reserve, waterfall, registry, issuer, trustee
):
    registry.retire(full_reserve.cluster_id, sender=issuer)
    waterfall.drawReserve(full_reserve.cluster_id, 1, trustee, DOCUMENT, sender=trustee)
    assert full_reserve.state.reserveDrawn == 1


def test_draw_reserve__before_live__refused(waterfall, scenario, trustee):
    cluster_id = scenario.register_cluster()
    with ape.reverts(waterfall.Waterfall_NotEarning, clusterId=cluster_id):
        waterfall.drawReserve(cluster_id, 1, trustee, DOCUMENT, sender=trustee)


def test_draw_reserve__tranche_unreadable__refused_until_it_is_readable(
    full_reserve, waterfall, trustee
):
    full_reserve.senior.setUnreadable(True, sender=trustee)
    with ape.reverts(full_reserve.senior.TestTranche_Unreadable):
        waterfall.drawReserve(full_reserve.cluster_id, 1, trustee, DOCUMENT, sender=trustee)
    full_reserve.senior.setUnreadable(False, sender=trustee)
    waterfall.drawReserve(full_reserve.cluster_id, 1, trustee, DOCUMENT, sender=trustee)
    assert full_reserve.state.reserveDrawn == 1
