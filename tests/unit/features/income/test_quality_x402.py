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
def paid_related_unknown(
    record: Record, income_cluster: IncomeCluster, attacker: AccountAPI, issuer: AccountAPI
) -> Related:
    related = record.system().related
    related.declare(income_cluster.cluster_id, attacker, current_epoch(), WHY, sender=issuer)
    return Related(record, income_cluster.cluster_id)


def test_read_hours__settled_batch__counts_the_used_part_of_each_payment(
    exact, paid_related_unknown, customer, attacker
):
    """Each purchase is (payer, paid, used, nonce). `attacker` is a related party."""
    exact.settle((customer, 50, 20, 1), (attacker, 90, 7, 2), (attacker, 10, 10, 3))
    assert paid_related_unknown() == (20 + 7 + 10, 7 + 10, 0)


def test_read_hours__with_a_platform_fee__counts_it_as_paid(
    exact, paid_related_unknown, record, customer, attacker, admin
):
    """Each purchase is (payer, paid, used, nonce). `attacker` is a related party."""
    record.system().payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    exact.settle((customer, 3 * USD, USD, 1), (attacker, 5 * USD, 4 * USD, 2))
    assert paid_related_unknown() == (5 * USD, 4 * USD, 0)


def test_read_hours__settled_in_advance__counts_once_its_use_is_reported(
    exact, paid_related_unknown, customer, attacker
):
    """Each purchase is (payer, paid, used, nonce). `attacker` is a related party."""
    batch = exact.ahead((customer, 50, 20, 1), (attacker, 90, 7, 2))
    waiting = paid_related_unknown()
    exact.till.allocate(batch.entries, {0: 30, 1: 83}, b"\x01" * 32)
    assert waiting == (0, 0, 0)
    assert paid_related_unknown() == (20 + 7, 7, 0)


def test_read_hours__use_is_not_reported_for_a_day__counts_the_whole_payments(
    exact, paid_related_unknown, customer, attacker
):
    """Each purchase is (payer, paid, used, nonce). `attacker` is a related party."""
    batch = exact.ahead((customer, 50, 20, 1), (attacker, 90, 7, 2))
    chain.pending_timestamp = int(chain.pending_timestamp) + DAY
    exact.till.pass_on(batch.entries, customer)
    assert paid_related_unknown() == (50 + 90, 90, 0)


def test_read_hours__swept_transfers__count_for_their_senders(
    exact, paid_related_unknown, income_cluster, customer, attacker, keeper
):
    """`attacker` is a related party, and pays 1,000, 400 and 30. The customer pays 5."""

    def sweep() -> Any:
        return exact.till.settler.sweep(income_cluster.cluster_id, keeper, sender=customer)

    exact.front(attacker, 1_000, 1, customer)
    sweep()
    # What the settler moves meanwhile is not swept.
    exact.settle((attacker, 400, 400, 2))
    exact.front(attacker, 30, 3, customer)
    exact.till.usd.transfer(exact.till.pay_to, 5, sender=customer)
    sweep()
    assert paid_related_unknown() == (1_435, 1_430, 0)


def test_read_hours__swept_for_several_gateways__the_sweeps_are_read_once(
    exact, paid_related_unknown, income_cluster, customer, attacker, keeper, holder, monkeypatch
):
    """The payments total 1,381, of which 1,354 are from `attacker`, a related party."""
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
    requested_topics = []
    logs = ChainClient.past_logs

    def counted(client: ChainClient, **asked: Any) -> Any:
        requested_topics.append(asked["topics"][0])
        return logs(client, **asked)

    monkeypatch.setattr(ChainClient, "past_logs", counted)

    assert paid_related_unknown() == (1_381, 1_354, 0)
    assert requested_topics.count([contract_abi("X402Settler").events["Swept"].topic]) == 1


def test_payers_of__block_was_reorganised_meanwhile__raises_chain_unavailable(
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
