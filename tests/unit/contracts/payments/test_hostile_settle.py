"""What a stablecoin that turns can do to settled payments: refuse them, and nothing else."""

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
from tests.unit.contracts.payments.test_forward import deploy_with_stablecoin

PAYER_BALANCE = 10 * USD


@dataclass(frozen=True)
class HostileSetup:
    hostile: Hostile
    x402_gateway: SettlingGateway
    payments: ContractInstance
    waterfall: ContractInstance
    payer: AccountAPI

    @property
    def gateway(self) -> AccountAPI:
        return self.x402_gateway.gateway

    @property
    def settler(self) -> ContractInstance:
        return self.x402_gateway.settler

    def packed(self, value: int, nonce_seed: object) -> bytes:
        return self.x402_gateway.authorization(self.payer, value, nonce_seed).packed(b"")

    def entries(self, value: int) -> Any:
        return self.x402_gateway.authorization(self.payer, value, nonce_seed="first").entry

    def settle_call(self, value: int, nonce_seed: object = "first") -> tuple[Any, ...]:
        payment = self.packed(value, nonce_seed)
        return (self.settler, "settle", self.x402_gateway.work, payment, [], ROOT)

    def settle_ahead_call(self, value: int, nonce_seed: object = "first") -> tuple[Any, ...]:
        return (self.settler, "settleAhead", self.x402_gateway.work, self.packed(value, nonce_seed))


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
        waterfall, seller = deploy_with_stablecoin(hostile, collector, system, deployer, admin)
        settler = deployer.deploy(built.X402Settler, seller.payments, hostile.usd)
        hostile.send(customer, hostile.usd, "mint", customer, PAYER_BALANCE)
        x402_gateway = SettlingGateway(settler, hostile.usd, collector.gateway, seller.clusters[0])
        yield HostileSetup(hostile, x402_gateway, seller.payments, waterfall, customer)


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
def test_settle__stablecoin_delivers_less__is_refused_despite_an_existing_balance(
    hostile_setup, vice, arrived
):
    hostile = hostile_setup.hostile
    gateway = hostile_setup.gateway
    hostile.send(gateway, hostile.usd, "mint", hostile_setup.x402_gateway.pay_to, 5 * USD)
    hostile.set_vice(vice)
    short = error("X402Settler_Short(uint256,uint256)", arrived, USD)
    assert hostile.refusal(gateway, *hostile_setup.settle_call(USD)) == short
    assert hostile.refusal(gateway, *hostile_setup.settle_ahead_call(USD)) == short


@pytest.mark.parametrize("vice", [Vice.RETURNS_TWO, Vice.HIDES_BALANCES], ids=str)
def test_settle__stablecoin_that_cannot_be_read__is_refused(hostile_setup, vice):
    hostile_setup.hostile.set_vice(vice)
    assert hostile_setup.hostile.refusal(hostile_setup.gateway, *hostile_setup.settle_call(USD))
    hostile_setup.hostile.set_vice(Vice.NONE)
    # The same payment succeeds once the stablecoin behaves.
    hostile_setup.hostile.send(hostile_setup.gateway, *hostile_setup.settle_call(USD))


def test_settle__stablecoin_without_a_return_value__is_settled(hostile_setup):
    hostile_setup.hostile.set_vice(Vice.NO_RETURN_VALUE)
    hostile_setup.hostile.send(hostile_setup.gateway, *hostile_setup.settle_call(USD))
    assert hostile_setup.hostile.balance(hostile_setup.waterfall) == USD


def test_settle__settler_blacklisted__is_refused_and_nobody_pays(hostile_setup):
    hostile_setup.hostile.blacklist(hostile_setup.settler)
    assert hostile_setup.hostile.refusal(hostile_setup.gateway, *hostile_setup.settle_call(USD))
    assert hostile_setup.hostile.balance(hostile_setup.payer) == PAYER_BALANCE


def test_allocate__stablecoin_with_a_fee__cluster_bears_the_fee(hostile_setup):
    """The fee is taken twice: on the way to the payments contract, and to the waterfall."""
    hostile = hostile_setup.hostile
    hostile.send(hostile_setup.gateway, *hostile_setup.settle_ahead_call(USD))
    entries = hostile_setup.entries(USD)
    credit = USD // 2

    hostile.set_vice(Vice.FEE)
    allocate = ("allocate", hostile_setup.x402_gateway.work, entries, [credit], ROOT)
    hostile.send(hostile_setup.gateway, hostile_setup.settler, *allocate)
    assert (
        hostile.view(hostile_setup.payments, "account", hostile_setup.payer)["balanceUsd6"]
        == credit
    )
    assert hostile.balance(hostile_setup.payments) == credit
    assert hostile.balance(hostile_setup.waterfall) == less_fee(less_fee(USD) - credit)


def test_settle__stablecoin_reenters__every_inner_call_reverts(hostile_setup):
    hostile = hostile_setup.hostile
    cluster = hostile_setup.x402_gateway.cluster
    gateway = hostile_setup.gateway
    hostile.send(gateway, *hostile_setup.settle_ahead_call(USD))
    entries = hostile_setup.entries(USD)
    inner_calls: tuple[tuple[Any, ...], ...] = (
        hostile_setup.settle_call(USD, nonce_seed="second"),
        hostile_setup.settle_ahead_call(USD, nonce_seed="second"),
        (hostile_setup.settler, "allocate", hostile_setup.x402_gateway.work, entries, [], ROOT),
        (hostile_setup.settler, "passOn", gateway, hostile_setup.x402_gateway.work, entries),
        (hostile_setup.settler, "sweep", cluster, gateway),
    )
    for moment in (Moment.BEFORE_TRANSFER, Moment.AFTER_TRANSFER):
        # A payment's gas is limited, so each makes only one inner call.
        for inner_call in inner_calls:
            hostile.call_back(moment, inner_call)
            hostile.send(gateway, *hostile_setup.settle_call(USD, nonce_seed=moment))
            assert hostile.callback_errors() == [REENTRANT]

    # The first dollar is still pending. The loop has spent the rest of the payer's money.
    assert hostile.balance(hostile_setup.settler) == USD
    assert hostile.balance(hostile_setup.waterfall) == PAYER_BALANCE - USD


def test_settle__balance_raised_during_the_transfer__cluster_gets_only_the_signed_amount(
    hostile_setup,
):
    """A stablecoin that raises a balance meanwhile gives the cluster no more than was signed."""
    hostile = hostile_setup.hostile
    gateway = hostile_setup.gateway
    mint_call = (hostile.usd, "mint", hostile_setup.x402_gateway.pay_to, 3 * USD)
    hostile.call_back(Moment.AFTER_TRANSFER, mint_call)
    hostile.send(gateway, *hostile_setup.settle_call(USD))
    assert hostile.balance(hostile_setup.waterfall) == USD
    assert hostile.balance(hostile_setup.x402_gateway.pay_to) == 3 * USD
