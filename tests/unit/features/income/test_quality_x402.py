"""Who paid by x402, as it is read from a chain: to the unit, whichever way it came."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.audit.payers import PayersReader
from rackstream.chain.abi import contract_abi
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.platform import Platform
from rackstream.errors import ChainUnavailable
from rackstream.types import Address, ClusterId
from tests.support.chain.ape_chain import query_chain
from tests.support.contracts.payments import FEE_NOTICE
from tests.support.contracts.revenue import IncomeCluster
from tests.support.contracts.scenario import USD, current_epoch
from tests.support.deployments.income import read_hours
from tests.support.deployments.record import Record

DAY = 86_400
WHY = b"\x44" * 32


@dataclass
class Related:
    """What `quality` says of the running hour; the attacker is related to the cluster."""

    record: Record
    cluster_id: int

    def __call__(self) -> tuple[int, int, int]:
        hour = read_hours(self.record, self.cluster_id, 1)[0]
        return hour.paid_usd6, hour.related_usd6, hour.unknown_usd6


@pytest.fixture
def found(
    record: Record, income_cluster: IncomeCluster, attacker: AccountAPI, issuer: AccountAPI
) -> Related:
    related = record.system().related
    related.declare(income_cluster.cluster_id, attacker, current_epoch(), WHY, sender=issuer)
    return Related(record, income_cluster.cluster_id)


def test_read_hours__settled__what_was_used_of_each_payers_payments(
    exact, found, customer, attacker
):
    exact.settle((customer, 50, 20, 1), (attacker, 90, 7, 2), (attacker, 10, 10, 3))
    assert found() == (37, 17, 0)


def test_read_hours__with_a_platform_fee__counts_it_as_paid(
    exact, found, record, customer, attacker, admin
):
    record.system().payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    exact.settle((customer, 3 * USD, USD, 1), (attacker, 5 * USD, 4 * USD, 2))
    assert found() == (5 * USD, 4 * USD, 0)


def test_read_hours__settled_ahead__counts_when_its_use_is_said(exact, found, customer, attacker):
    batch = exact.ahead((customer, 50, 20, 1), (attacker, 90, 7, 2))
    waiting = found()
    exact.till.allocate(batch.entries, {0: 30, 1: 83}, b"\x01" * 32)
    assert waiting == (0, 0, 0)
    assert found() == (27, 7, 0)


def test_read_hours__passed_on__counts_all_of_it(exact, found, customer, attacker):
    batch = exact.ahead((customer, 50, 20, 1), (attacker, 90, 7, 2))
    chain.pending_timestamp = int(chain.pending_timestamp) + DAY
    exact.till.pass_on(batch.entries, customer)
    assert found() == (140, 90, 0)


def test_read_hours__swept__whose_transfers_came_since_the_last_sweep(
    exact, found, income_cluster, customer, attacker, keeper
):
    def sweep() -> Any:
        return exact.till.settler.sweep(income_cluster.cluster_id, keeper, sender=customer)

    exact.front(attacker, 1_000, 1, customer)
    sweep()
    # What the settler moves meanwhile is not swept.
    exact.settle((attacker, 400, 400, 2))
    exact.front(attacker, 30, 3, customer)
    exact.till.usd.transfer(exact.till.pay_to, 5, sender=customer)
    sweep()
    assert found() == (1_435, 1_430, 0)


def test_read_hours__swept_for_several_gateways__the_sweeps_are_read_once(
    exact, found, income_cluster, customer, attacker, keeper, holder, monkeypatch
):
    settler = exact.till.settler
    usd = exact.till.usd
    payments = [
        (keeper, attacker, 1_000),
        (holder, customer, 7),
        (keeper, customer, 20),
        (holder, attacker, 300),
        (customer, attacker, 4),
        (keeper, attacker, 50),
    ]
    for gateway, payer, amount in payments:
        usd.transfer(settler.payTo(income_cluster.cluster_id, gateway), amount, sender=payer)
        settler.sweep(income_cluster.cluster_id, gateway, sender=customer)
    looks = []
    logs = ChainClient.past_logs

    def counted(client: ChainClient, **asked: Any) -> Any:
        looks.append(asked["topics"][0])
        return logs(client, **asked)

    monkeypatch.setattr(ChainClient, "past_logs", counted)

    assert found() == (1_381, 1_354, 0)
    assert looks.count([contract_abi("X402Settler").events["Swept"].topic]) == 1


def test_of__its_block_was_taken_back_meanwhile__unavailable(
    exact, record, income_cluster, customer
):
    exact.settle((customer, 50, 20, 1))

    async def read(client: ChainClient) -> None:
        deployment = record.deployment
        to = await client.block()
        payments = InferencePayments(client, deployment.address_of("InferencePayments"))
        (allocated,) = await payments.events(["IncomeAllocated"], from_block=to.number)
        cluster_id = ClusterId(income_cluster.cluster_id)
        payers = PayersReader(Platform(client, deployment), payments, cluster_id)
        assert await payers.of(allocated, to.number) == {Address(str(customer.address)): 20}
        before = replace(allocated.log, block_hash=to.parent_hash, block_number=to.number - 1)
        with pytest.raises(ChainUnavailable, match="in another block"):
            await payers.of(replace(allocated, log=before), to.number)

    query_chain(record.chain_id, read)
