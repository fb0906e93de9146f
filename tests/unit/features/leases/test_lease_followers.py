"""How reader, audit, keeper, gateway and a lessee's machine follow leases on a real chain."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock, patch

import httpx
import pytest
from ape import chain

from rackstream.access.access_watch import AccessWatch
from rackstream.access.hook_runner import HookRunner
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import MetricsOracle
from rackstream.chain.leases.book import LeaseReader, read_book
from rackstream.chain.platform import Platform
from rackstream.chain.roles import TRANSFER_AGENT, over
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.errors import ChainUnavailable
from rackstream.features.leases import plans
from rackstream.features.leases.tasks import LeaseTasks
from rackstream.gateway.inference.monitors.lease_monitor import DRAIN_SECONDS, LeaseMonitor
from tests.support.chain.isolation import restored_chain
from tests.support.contracts.enforcement import ALL, REFERENCE, attest_replacement
from tests.support.contracts.scenario import USD, travel_to_epoch
from tests.support.deployments.income import read_hours
from tests.support.deployments.versions import without_market
from tests.support.features.gpu_leases import NOAH, answer_of
from tests.support.features.keeper import send_tasks, task_context
from tests.unit.gateway.test_fleet import fleet, order, served_model


@pytest.fixture
def wait():
    with asyncio.Runner() as runner:
        yield runner.run


@pytest.fixture
def client(wait):
    client = ChainClient(str(chain.provider.http_uri), chain_id=31337)
    yield client
    wait(client.close())


@pytest.fixture
def lose_node(client, monkeypatch):
    async def fail(*_):
        raise ChainUnavailable(client.node.url, "down")

    return lambda: monkeypatch.setattr(client, "block", fail)


def ids(uuids):
    return frozenset(map(gpu_id_of, uuids))


def test_book__another_event_after_a_reorganisation__has_only_that(
    wait, client, record, contract, customer
):
    reader = LeaseReader(Platform(client, record.deployment))
    with restored_chain():
        contract.transferFrom(customer, NOAH, 1, sender=customer)
        before = wait(reader.book())
    contract.setKey(1, b"key", sender=customer)
    after = wait(reader.book()).lease(1)
    assert before.lease(1).holder == NOAH
    assert after.holder == customer.address
    assert after.ssh_key == b"key"


def test_book__deployment_without_leases__is_empty_and_needs_no_node(
    wait, client, record, lose_node
):
    lose_node()
    assert (
        wait(LeaseReader(Platform(client, without_market(record.deployment))).book()).leases == {}
    )


def test_read_hours__related_lessee_passes_the_lease_on__its_rent_stays_related(
    record, lease, customer, holder, issuer
):
    """The lease pays $4.40 for one hour, and a fee of $54.45 for ending early."""
    record.system().related.declare(1, customer, lease.from_epoch - 1, b"\x44" * 32, sender=issuer)
    travel_to_epoch(lease.from_epoch)
    record.send(customer, plans.plan_transfer, 1, holder.address)
    record.send(holder, plans.plan_end, 1)
    travel_to_epoch(lease.from_epoch + 15 * 24)
    record.send(holder, plans.plan_overdue_settlement, 1)
    record.send(holder, plans.plan_rent_payout, 1)
    paid = [hour for hour in read_hours(record, cluster_id=1, count=16 * 24) if hour.paid_usd6]
    assert [(hour.paid_usd6, hour.related_usd6) for hour in paid] == [
        (4_400_000,) * 2,
        (54_450_000,) * 2,
    ]


# -- the keeper -----------------------------------------------------------------------------------


@pytest.fixture
def run_keeper(wait, client, record, contract, income_cluster, keeper):
    """Sends what a keeper finds due; returns the kinds of the tasks."""
    reporter = Signer(bytes(income_cluster.group.keys[0].key))
    domain = leases_domain(31337, contract.address)

    def answer(request):
        if request.url.host == "silent":
            return httpx.Response(503)
        first = contract.lease(1).settledUntilEpoch
        statement = LeaseStatement(1, first, int(request.url.params["until"]), 3_600)
        return httpx.Response(200, json=answer_of(reporter, statement, domain))

    def work(urls=("http://reporter",), least_usd6=5 * USD):
        context = task_context(client, record.deployment, keeper.address, least_usd6)
        http = httpx.AsyncClient(transport=httpx.MockTransport(answer))
        finder = LeaseTasks(context, http, urls, every_hours=3)
        wait(finder.poll())
        kinds = send_tasks(wait(finder.due()), keeper)
        assert wait(finder.due()) == []
        return kinds

    return work


def test_due__hours_become_final__settles_when_they_are_enough(run_keeper, income_cluster, lease):
    """Three hours at $4.40 are below the minimum of $14. One missing GPU-hour refunds $2.20."""
    travel_to_epoch(lease.from_epoch + 3)
    for hour in range(3):
        income_cluster.report(hour, 0)
    assert run_keeper() == []
    income_cluster.report(3, 0)
    assert run_keeper(least_usd6=14 * USD) == []
    assert [run_keeper(), run_keeper(), run_keeper()] == [["settle-lease"], ["pass-rent"], []]
    assert income_cluster.state.received == 11 * USD


def test_due__overdue_hours__count_as_delivered_only_after_asking(
    run_keeper, record, contract, income_cluster, lease
):
    """An hour is overdue after 14 days, and its rent is $4.40."""
    travel_to_epoch(lease.from_epoch + 14 * 24)
    for hour in range(2):
        income_cluster.report(hour, 0)
    assert run_keeper(["http://silent"]) == []
    travel_to_epoch(lease.from_epoch + 14 * 24 + 1)
    assert run_keeper([]) == []
    with patch.object(MetricsOracle, "reporters", AsyncMock(return_value=["0x"] * 4)):
        assert run_keeper(["http://silent"]) == []
    with restored_chain():
        assert run_keeper() == ["settle-lease"]
    assert run_keeper(["http://silent"]) == ["settle-overdue"]
    assert record.read(read_book).due_usd6(1) == contract.dueUsd6(1) == 4_400_000


def test_due__refund_that_the_stablecoin_refused__is_paid_when_it_can_be(
    run_keeper, record, terminal, customer, deployer, issuer
):
    """The lease of $440 ends before it begins, so all of it is refunded."""
    stablecoin = record.system().stablecoin
    before = stablecoin.balanceOf(customer)
    stablecoin.blacklist(customer, sender=deployer)
    record.system().registry.retire(1, sender=issuer)
    assert run_keeper() == []
    assert "Transfer the lease first" in terminal.run("lease end 1", customer).stderr
    assert run_keeper() == []
    stablecoin.unBlacklist(customer, sender=deployer)
    assert [run_keeper(), run_keeper()] == [["lease-refund"], []]
    assert stablecoin.balanceOf(customer) == before + 440 * USD


def test_due__holder_is_lost__no_refund_until_the_spare_wallet_has_the_lease(
    run_keeper, income_cluster, contract, lease, customer, holder, newcomer, issuer, transfer_agent
):
    system = income_cluster.scenario.system
    contract.setApprovalForAll(holder, True, sender=customer)
    system.authority.grantRole(over(TRANSFER_AGENT, 1), transfer_agent, 0, sender=issuer)
    income_cluster.scenario.attest(customer)
    attest_replacement(income_cluster.scenario, customer, newcomer)
    system.enforcement.freeze(1, customer, ALL, REFERENCE, sender=transfer_agent)
    system.enforcement.proposeRecovery(1, customer, newcomer, REFERENCE, sender=transfer_agent)
    travel_to_epoch(lease.from_epoch + 3)
    for hour in range(4):
        income_cluster.report(hour, 0)
    system.registry.retire(1, sender=issuer)

    assert run_keeper() == []
    contract.transferFrom(customer, holder, 1, sender=holder)
    assert run_keeper() == ["end-lease"]


# -- the gateway ----------------------------------------------------------------------------------


def test_refresh__a_servers_gpu_is_leased__not_sold_until_the_end_even_without_a_node(
    wait, client, record, lease, operator, lose_node
):
    """GPU b of the first server is leased, so only the second sells during the lease."""
    leased = served_model("leased")
    free = served_model("free")
    leased.upstream.gpu_ids, free.upstream.gpu_ids = ids("bc"), ids("d")
    both = fleet(leased, free)
    monitor = LeaseMonitor(both, client, record.deployment)
    record.send(operator, plans.plan_assignment, 1, ids("ab"), "node")
    begin = epoch_start(lease.from_epoch) - DRAIN_SECONDS
    end = epoch_start(lease.until_epoch)
    wait(monitor.refresh(begin - 1))
    assert order(both) == ["leased", "free"]
    lose_node()
    free.upstream.in_flight = 5
    for now, sold in ((begin, ["free"]), (end - 1, ["free"]), (end, ["leased", "free"])):
        with pytest.raises(ChainUnavailable):
            wait(monitor.refresh(now))
        assert order(both) == sold
        assert both.load_bps(1) == 5_000 // len(sold)


def test_refresh__server_without_gpus__sold_unless_the_whole_cluster_is_leased(
    wait, client, record, posted, lease, operator, customer
):
    """The server does not list its GPUs. First two, then all eight of the cluster's are leased."""
    old = served_model("old")
    monitor = LeaseMonitor(fleet(old), client, record.deployment)
    record.send(operator, plans.plan_assignment, 1, ids("ab"), "node")
    wait(monitor.refresh(epoch_start(lease.from_epoch)))
    assert old.upstream.is_leased is False
    assert monitor.uncertain == [1]
    record.send(operator, plans.plan_offer, 1, gpus=6, price_usd6=1, hours=100)
    rest = list(record.read(read_book).offers.values())[-1]
    record.send(customer, plans.plan_rental, rest.short_id, 6, 100)
    record.send(operator, plans.plan_assignment, 2, ids("cdefgh"), "node")
    wait(monitor.refresh(epoch_start(lease.from_epoch)))
    assert old.upstream.is_leased is True
    assert monitor.uncertain == []


# -- a lessee's machine ---------------------------------------------------------------------------


@pytest.fixture
def admitted(wait, client, record, operator, tmp_path):
    """The holders that a machine admits in an hour, after a restart."""
    record.send(operator, plans.plan_assignment, 1, ids("ab"), "node")

    def look(epoch, confirmations=0):
        hook = HookRunner(["true"], tmp_path / "state", 60)
        watch = AccessWatch(
            client, record.deployment, hook, cluster_id=1, uuids="a", confirmations=confirmations
        )
        wait(watch.poll(epoch_start(epoch)))
        return [grant.holder for grant in hook.opened.values()]

    return look


def test_poll__lease_is_transferred__admits_the_new_holder_once_confirmed_and_keeps_it(
    admitted, record, lease, customer
):
    record.send(customer, plans.plan_transfer, 1, NOAH)
    holders = [admitted(lease.from_epoch, confirmations) for confirmations in (1, 0, 1)]
    assert holders == [[customer.address], [NOAH], [NOAH]]


def test_poll__node_is_down__admits_the_holder_until_the_lease_ends(admitted, lease, lose_node):
    admitted(lease.from_epoch)
    lose_node()
    assert [admitted(lease.until_epoch - 1), admitted(lease.until_epoch)] == [[lease.holder], []]


def test_poll__cluster_is_retired__admits_the_holder_until_its_last_hour_ends(
    admitted, record, lease, issuer
):
    travel_to_epoch(lease.from_epoch)
    record.system().registry.retire(1, sender=issuer)
    assert [admitted(lease.from_epoch), admitted(lease.from_epoch + 1)] == [[lease.holder], []]
