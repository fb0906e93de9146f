"""What a stablecoin that turns can do to settled payments: refuse them, and nothing else."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.hostile import (
    REENTRANT,
    Hostile,
    Moment,
    Vice,
    deploy_hostile,
    error,
    less_fee,
)
from tests.support.contracts.payments import ROOT, CollectingGateway
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.support.contracts.x402 import SettlingGateway
from tests.unit.contracts.payments.test_forward import shop_with


@dataclass(frozen=True)
class HostileSetup:
    hostile: Hostile
    settling: SettlingGateway
    payments: ContractInstance
    waterfall: ContractInstance
    payer: AccountAPI

    @property
    def settler(self) -> ContractInstance:
        return self.settling.settler

    def packed(self, name: object, value: int = USD) -> bytes:
        return self.settling.authorization(self.payer, value, name).packed(b"")

    def settle(self, *names: object) -> tuple[Any, ...]:
        payments = b"".join(map(self.packed, names))
        return (self.settler, "settle", self.settling.work, payments, [], ROOT)

    def ahead(self, *names: object) -> tuple[Any, ...]:
        payments = b"".join(map(self.packed, names))
        return (self.settler, "settleAhead", self.settling.work, payments)


@pytest.fixture
def hostile_setup(
    collector: CollectingGateway,
    system: System,
    deployer: AccountAPI,
    admin: AccountAPI,
    customer: AccountAPI,
) -> Iterator[HostileSetup]:
    """The customer has ten of a stablecoin that asks for no signatures."""
    with deploy_hostile(deployer) as hostile:
        waterfall, here = shop_with(hostile, collector, system, deployer, admin)
        settler = deployer.deploy(built.X402Settler, here.payments, hostile.usd)
        hostile.do(customer, hostile.usd, "mint", customer, 10 * USD)
        settling = SettlingGateway(settler, hostile.usd, collector.gateway, here.clusters[0])
        yield HostileSetup(hostile, settling, here.payments, waterfall, customer)


@pytest.mark.parametrize(
    ("vice", "arrived"),
    [
        (Vice.FEE, less_fee(USD)),
        (Vice.FEE_OF_ALL, 0),
        (Vice.MOVES_NOTHING, 0),
        (Vice.RETURNS_FALSE, 0),
    ],
    ids=str,
)
def test_settle__less_arrives_than_it_says__is_refused_whatever_lies_there(
    hostile_setup, vice, arrived
):
    hostile = hostile_setup.hostile
    gateway = hostile_setup.settling.gateway
    hostile.do(gateway, hostile.usd, "mint", hostile_setup.settling.pay_to, 5 * USD)
    hostile.turn(vice)
    short = error("X402Settler_Short(uint256,uint256)", arrived, USD)
    assert hostile.refusal(gateway, *hostile_setup.settle(1)) == short
    assert hostile.refusal(gateway, *hostile_setup.ahead(1)) == short


@pytest.mark.parametrize("vice", [Vice.RETURNS_TWO, Vice.HIDES_BALANCES], ids=str)
def test_settle__stablecoin_that_cannot_be_read__is_refused(hostile_setup, vice):
    hostile_setup.hostile.turn(vice)
    assert hostile_setup.hostile.refusal(hostile_setup.settling.gateway, *hostile_setup.settle(1))
    hostile_setup.hostile.turn(Vice.NONE)
    hostile_setup.hostile.do(hostile_setup.settling.gateway, *hostile_setup.settle(1))


def test_settle__returns_nothing_as_usdt__is_settled(hostile_setup):
    hostile_setup.hostile.turn(Vice.NO_RETURN_VALUE)
    hostile_setup.hostile.do(hostile_setup.settling.gateway, *hostile_setup.settle(1))
    assert hostile_setup.hostile.balance(hostile_setup.waterfall) == USD


def test_settle__settler_blacklisted__is_refused_and_nobody_pays(hostile_setup):
    hostile_setup.hostile.blacklist(hostile_setup.settler)
    assert hostile_setup.hostile.refusal(hostile_setup.settling.gateway, *hostile_setup.settle(1))
    assert hostile_setup.hostile.balance(hostile_setup.payer) == 10 * USD


def test_pass_on__stablecoin_with_a_fee__is_the_clusters_loss(hostile_setup):
    hostile = hostile_setup.hostile
    hostile.do(hostile_setup.settling.gateway, *hostile_setup.ahead(1))
    entries = hostile_setup.settling.authorization(hostile_setup.payer, USD, 1).entry
    hostile.turn(Vice.FEE)
    allocate = ("allocate", hostile_setup.settling.work, entries, [USD // 2], ROOT)
    hostile.do(hostile_setup.settling.gateway, hostile_setup.settler, *allocate)
    assert (
        hostile.see(hostile_setup.payments, "account", hostile_setup.payer)["balanceUsd6"]
        == USD // 2
    )
    assert hostile.balance(hostile_setup.payments) == USD // 2
    assert hostile.balance(hostile_setup.waterfall) == less_fee(less_fee(USD) - USD // 2)


def test_settle__stablecoin_that_calls_back__finds_every_door_shut(hostile_setup):
    hostile = hostile_setup.hostile
    cluster = hostile_setup.settling.cluster
    gateway = hostile_setup.settling.gateway
    hostile.do(gateway, *hostile_setup.ahead(1))
    entries = hostile_setup.settling.authorization(hostile_setup.payer, USD, 1).entry
    doors: tuple[tuple[Any, ...], ...] = (
        hostile_setup.settle(2),
        hostile_setup.ahead(2),
        (hostile_setup.settler, "allocate", hostile_setup.settling.work, entries, [], ROOT),
        (hostile_setup.settler, "passOn", gateway, hostile_setup.settling.work, entries),
        (hostile_setup.settler, "sweep", cluster, gateway),
    )
    for moment in (Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER):
        # One by one: what a payment may use is bounded.
        for door in doors:
            hostile.call_back(moment, door)
            hostile.do(gateway, *hostile_setup.settle(moment))
            assert hostile.answers() == [REENTRANT]
    assert hostile.balance(hostile_setup.settler) == USD
    assert hostile.balance(hostile_setup.waterfall) == 10 * USD - USD


def test_settle__money_given_back_in_mid_call__counts_once(hostile_setup):
    """A stablecoin that raises a balance meanwhile gives the cluster no more than was signed."""
    hostile = hostile_setup.hostile
    gateway = hostile_setup.settling.gateway
    raise_it = (hostile.usd, "mint", hostile_setup.settling.pay_to, 3 * USD)
    hostile.call_back(Moment.AFTER_TRANSFER, raise_it)
    hostile.do(gateway, *hostile_setup.settle(1))
    assert hostile.balance(hostile_setup.waterfall) == USD
    assert hostile.balance(hostile_setup.settling.pay_to) == 3 * USD
