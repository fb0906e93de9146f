"""Income that a waterfall cannot take waits, stops nobody else's, and is passed on later."""

from typing import Any

import pytest
from ape import reverts
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.hostile import REENTRANT, Hostile, Moment, Vice, deploy_hostile
from tests.support.contracts.payments import (
    DAY,
    FOREVER,
    ROOT,
    SECOND_CLUSTER,
    CollectingGateway,
    events,
)
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.unit.contracts.payments.conftest import INITIAL_BALANCE


@pytest.fixture
def _waterfall_paused(system: System, guardian: AccountAPI) -> None:
    system.waterfall.pauseInflow(DAY, sender=guardian)


@pytest.mark.usefixtures("_waterfall_paused")
def test_collect__waterfall_paused__records_the_income_as_owed_per_receipts_root(
    collector, customer, session_key
):
    first, second = collector.clusters
    other_root = b"\x01" * 32
    receipt = collector.collect(
        collector.voucher(customer, session_key, cumulative=3 * USD),
        collector.voucher(customer, customer, USD, SECOND_CLUSTER),
    )
    deferred = events(receipt, collector.payments, "IncomeDeferred")
    assert [(event.clusterId, event.amountUsd6, event.owedUsd6) for event in deferred] == [
        (first, 3 * USD, 3 * USD),
        (second, USD, USD),
    ]
    assert collector.balance(customer) == INITIAL_BALANCE - 4 * USD

    collector.collect(collector.voucher(customer, session_key, cumulative=5 * USD), root=ROOT)
    collector.collect(collector.voucher(customer, session_key, cumulative=6 * USD), root=other_root)
    assert collector.payments.owedUsd6(first, ROOT) == 5 * USD
    assert collector.payments.owedUsd6(first, other_root) == (6 - 5) * USD


@pytest.mark.usefixtures("_waterfall_paused")
def test_forward__waterfall_resumed__pays_the_owed_income_once(
    collector, customer, session_key, attacker, guardian, system
):
    first = collector.clusters[0]
    collector.collect(collector.voucher(customer, session_key, cumulative=3 * USD))
    with reverts(collector.payments.InflowPausable_Paused):
        collector.payments.forward(first, ROOT, sender=attacker)

    system.waterfall.resumeInflow(sender=guardian)
    receipt = collector.payments.forward(first, ROOT, sender=attacker)
    assert events(receipt, collector.payments, "IncomeForwarded") == [
        collector.payments.IncomeForwarded(first, ROOT, 3 * USD)
    ]
    (income,) = events(receipt, system.waterfall, "IncomeReceived")
    assert income.clusterId == first
    assert income.amountUsd6 == 3 * USD
    assert income.ref == ROOT
    with reverts(
        collector.payments.InferencePayments_NothingOwed, clusterId=first, receiptsRoot=ROOT
    ):
        collector.payments.forward(first, ROOT, sender=attacker)


def deploy_with_stablecoin(
    hostile: Hostile,
    collector: CollectingGateway,
    system: System,
    deployer: AccountAPI,
    admin: AccountAPI,
) -> tuple[ContractInstance, CollectingGateway]:
    """A waterfall of that stablecoin, and payments for one cluster into it."""
    waterfall = deployer.deploy(
        built.Waterfall, system.authority, system.registry, system.oracle, hostile.usd
    )
    built_on = (system.authority, system.registry, waterfall, system.models, hostile.usd)
    payments = deployer.deploy(built.InferencePayments, admin, *built_on)
    return waterfall, CollectingGateway(payments, collector.gateway, collector.clusters[:1])


@pytest.mark.parametrize("vice", [Vice.PAUSED, Vice.RETURNS_FALSE, Vice.MOVES_NOTHING], ids=str)
def test_collect__stablecoin_transfer_fails__income_is_owed_and_forwarded_later(
    collector, system, deployer, customer, admin, vice
):
    with deploy_hostile(deployer) as hostile:
        waterfall, seller = deploy_with_stablecoin(hostile, collector, system, deployer, admin)
        payments = seller.payments
        (cluster_id,) = seller.clusters
        hostile.send(customer, hostile.usd, "mint", customer, 10 * USD)
        hostile.send(customer, hostile.usd, "approve", payments, 10 * USD)
        hostile.send(customer, payments, "deposit", 10 * USD)

        hostile.set_vice(vice)
        voucher = seller.voucher(customer, customer, cumulative=4 * USD)
        hostile.send(collector.gateway, payments, "collect", voucher, seller.works, ROOT)
        assert hostile.view(payments, "owedUsd6", cluster_id, ROOT) == 4 * USD
        assert hostile.balance(payments) == 10 * USD

        hostile.set_vice(Vice.NONE)
        hostile.send(collector.gateway, payments, "forward", cluster_id, ROOT)
        assert hostile.balance(waterfall) == 4 * USD
        assert hostile.balance(payments) == (10 - 4) * USD


def test_collect__stablecoin_reenters__every_inner_call_reverts(
    collector, system, deployer, customer, admin
):
    with deploy_hostile(deployer) as hostile:
        _, seller = deploy_with_stablecoin(hostile, collector, system, deployer, admin)
        payments = seller.payments
        (cluster_id,) = seller.clusters
        hostile.send(customer, hostile.usd, "mint", customer, 10 * USD)
        hostile.send(customer, hostile.usd, "approve", payments, 10 * USD)
        inner_calls: tuple[tuple[Any, ...], ...] = (
            (payments, "deposit", USD),
            (payments, "depositFor", customer, USD),
            (payments, "withdraw"),
            (payments, "refund", customer, USD, ROOT),
            (payments, "collect", b"", seller.works, ROOT),
            (payments, "forward", cluster_id, ROOT),
            (payments, "payTreasury"),
            (payments, "payRoyalty", customer),
            (payments, "pay", seller.works[0], USD, [], ROOT),
            (payments, "release", customer, customer, customer),
            (payments, "lock", customer, customer, USD, FOREVER, b""),
        )

        hostile.call_back(Moment.BEFORE_TRANSFER, *inner_calls)
        hostile.send(customer, payments, "deposit", 10 * USD)
        assert hostile.callback_errors() == [REENTRANT] * len(inner_calls)

        hostile.call_back(Moment.AFTER_TRANSFER, *inner_calls)
        voucher = seller.voucher(customer, customer, cumulative=4 * USD)
        hostile.send(collector.gateway, payments, "collect", voucher, seller.works, ROOT)
        assert hostile.callback_errors() == [REENTRANT] * len(inner_calls)
        assert hostile.view(payments, "account", customer)["balanceUsd6"] == (10 - 4) * USD
        assert hostile.balance(payments) == (10 - 4) * USD
