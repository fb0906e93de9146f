"""Who paid by x402, as it is read from a chain: to the unit, whichever way it came."""

from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain.abi import contract_abi
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainUnavailable
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.payers import PayersReader
from tests.support.chain.ape_chain import query_chain
from tests.support.contracts.payments import FEE_NOTICE
from tests.support.contracts.revenue import IncomeCluster
from tests.support.contracts.scenario import USD, current_epoch
from tests.support.deployments.income import read_hours
from tests.support.deployments.record import Record

DAY = 86_400
WHY = b"\x44" * 32


class Purchase(NamedTuple):
    payer: AccountAPI
    paid: int
    used: int
    nonce: int


@dataclass
class Related:
    """What `quality` says of the running hour."""

    record: Record
    cluster_id: int

    def __call__(self) -> dict[str, int]:
        hour = read_hours(self.record, self.cluster_id, 1)[0]
        return {"paid": hour.paid_usd6, "related": hour.related_usd6, "unknown": hour.unknown_usd6}


@pytest.fixture
def related_party(attacker: AccountAPI) -> AccountAPI:
    return attacker


@pytest.fixture
def current_hour(
    record: Record, income_cluster: IncomeCluster, related_party: AccountAPI, issuer: AccountAPI
) -> Related:
    related = record.system().related
    related.declare(income_cluster.cluster_id, related_party, current_epoch(), WHY, sender=issuer)
    return Related(record, income_cluster.cluster_id)


def test_read_hours__settled_batch__counts_the_used_part_of_each_payment(
    exact, current_hour, customer, related_party
):
    exact.settle(
        Purchase(customer, paid=50, used=20, nonce=1),
        Purchase(related_party, paid=90, used=7, nonce=2),
        Purchase(related_party, paid=10, used=10, nonce=3),
    )
    assert current_hour() == {"paid": 20 + 7 + 10, "related": 7 + 10, "unknown": 0}


def test_read_hours__with_a_platform_fee__counts_it_as_paid(
    exact, current_hour, record, customer, related_party, admin
):
    record.system().payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    exact.settle(
        Purchase(customer, paid=3 * USD, used=USD, nonce=1),
        Purchase(related_party, paid=5 * USD, used=4 * USD, nonce=2),
    )
    assert current_hour() == {"paid": 5 * USD, "related": 4 * USD, "unknown": 0}


def test_read_hours__settled_in_advance__counts_once_its_use_is_reported(
    exact, current_hour, customer, related_party
):
    batch = exact.ahead(
        Purchase(customer, paid=50, used=20, nonce=1),
        Purchase(related_party, paid=90, used=7, nonce=2),
    )
    waiting = current_hour()
    exact.till.allocate(batch.entries, {0: 50 - 20, 1: 90 - 7}, b"\x01" * 32)
    assert waiting == {"paid": 0, "related": 0, "unknown": 0}
    assert current_hour() == {"paid": 20 + 7, "related": 7, "unknown": 0}


def test_read_hours__use_is_not_reported_for_a_day__counts_the_whole_payments(
    exact, current_hour, customer, related_party
):
    batch = exact.ahead(
        Purchase(customer, paid=50, used=20, nonce=1),
        Purchase(related_party, paid=90, used=7, nonce=2),
    )
    chain.pending_timestamp = int(chain.pending_timestamp) + DAY
    exact.till.pass_on(batch.entries, customer)
    assert current_hour() == {"paid": 50 + 90, "related": 90, "unknown": 0}


def test_read_hours__swept_transfers__count_for_their_senders(
    exact, current_hour, income_cluster, customer, related_party, keeper
):

    def sweep() -> Any:
        return exact.till.settler.sweep(income_cluster.cluster_id, keeper, sender=customer)

    exact.front(related_party, value=1_000, name=1, by=customer)
    sweep()
    # What the settler moves meanwhile is not swept.
    exact.settle(Purchase(related_party, paid=400, used=400, nonce=2))
    exact.front(related_party, value=30, name=3, by=customer)
    exact.till.usd.transfer(exact.till.pay_to, 5, sender=customer)
    sweep()
    assert current_hour() == {
        "paid": 1_000 + 400 + 30 + 5,
        "related": 1_000 + 400 + 30,
        "unknown": 0,
    }


def test_read_hours__swept_for_several_gateways__the_sweeps_are_read_once(
    exact, current_hour, income_cluster, customer, related_party, keeper, holder, monkeypatch
):
    settler = exact.till.settler
    usd = exact.till.usd
    payments = [
        (keeper, related_party, 1_000),
        (holder, customer, 7),
        (keeper, customer, 20),
        (holder, related_party, 300),
        (customer, related_party, 4),
        (keeper, related_party, 50),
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

    related = 1_000 + 300 + 4 + 50
    assert current_hour() == {"paid": related + 7 + 20, "related": related, "unknown": 0}
    assert requested_topics.count([contract_abi("X402Settler").events["Swept"].topic]) == 1


def test_payers_of__block_was_reorganised_meanwhile__raises_chain_unavailable(
    exact, record, income_cluster, customer
):
    exact.settle(Purchase(customer, paid=50, used=20, nonce=1))

    async def read(client: ChainClient) -> None:
        deployment = record.deployment
        to = await client.block()
        payments = InferencePayments(client, deployment.address_of("InferencePayments"))
        (allocated,) = await payments.events(["IncomeAllocated"], from_block=to.number)
        cluster_id = ClusterId(income_cluster.cluster_id)
        payers = PayersReader(Platform(client, deployment), payments, cluster_id)
        assert await payers.of(allocated, to.number) == {Address(str(customer.address)): 20}
        in_another_block = replace(
            allocated.log, block_hash=to.parent_hash, block_number=to.number - 1
        )
        with pytest.raises(ChainUnavailable, match="in another block"):
            await payers.of(replace(allocated, log=in_another_block), to.number)

    query_chain(record.chain_id, read)
