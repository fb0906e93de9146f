"""How reader, audit, keeper, gateway and a lessee's machine follow leases on a real chain."""

from dataclasses import replace
from unittest.mock import AsyncMock, patch

import httpx
import pytest
from ape import chain

from rackstream.access.access_watch import AccessWatch
from rackstream.access.hook_runner import HookRunner
from rackstream.base.settings import KeeperSettings
from rackstream.chain.contracts import MetricsOracle
from rackstream.chain.leases.book import LeaseReader, read_book
from rackstream.chain.platform import Platform
from rackstream.chain.roles import TRANSFER_AGENT, over
from rackstream.domain.errors import ChainUnavailable
from rackstream.domain.leases.lease_statement import LeaseStatement, leases_domain
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.host.keeper.__main__ import check_reporters
from rackstream.kit.service.preflight.findings import Verdict
from rackstream.sell.gateway.inference.monitors.cluster_monitor import ClusterMonitor
from rackstream.sell.gateway.inference.monitors.lease_monitor import DRAIN_SECONDS, LeaseMonitor
from rackstream.sell.leases import keys, plans
from rackstream.sell.leases.extension import plan_extension
from rackstream.sell.leases.tasks import LeaseTasks
from tests.support.chain.isolation import restored_chain
from tests.support.clock import ManualClock
from tests.support.contracts.enforcement import ALL, REFERENCE, attest_replacement
from tests.support.contracts.scenario import USD, travel_to_epoch
from tests.support.deployments.income import read_hours
from tests.support.deployments.versions import without_market
from tests.support.features.gpu_leases import NOAH, answer_of, public_key
from tests.support.features.keeper import send_tasks, task_context
from tests.support.features.leased_machine import LeasedMachine
from tests.unit.sell.gateway.test_fleet import fleet, order, served_model


@pytest.fixture
def lose_node(client, monkeypatch):
    async def fail(*_):
        raise ChainUnavailable(client.node.url, "down")

    return lambda: monkeypatch.setattr(client, "block", fail)


def gpu_ids(uuids):
    return frozenset(map(gpu_id_of, uuids))


def test_book__reorganisation_replaces_a_transfer__has_only_the_new_event(
    run_async, client, record, contract, customer
):
    reader = LeaseReader(Platform(client, record.deployment))
    with restored_chain():
        contract.transferFrom(customer, NOAH, 1, sender=customer)
        before = run_async(reader.book())
    contract.setKey(1, b"key", sender=customer)
    after = run_async(reader.book()).lease(1)
    assert before.lease(1).holder == NOAH
    assert after.holder == customer.address
    assert after.ssh_key == b"key"


def test_book__deployment_without_leases__is_empty_and_needs_no_node(
    run_async, client, record, lose_node
):
    reader = LeaseReader(Platform(client, without_market(record.deployment)))
    lose_node()

    book = run_async(reader.book())

    assert book.leases == {}


def test_read_hours__related_lessee_passes_the_lease_on__its_rent_stays_related(
    record, lease, customer, holder, issuer
):
    """The lease pays $4.40 for one hour, and a fee of $54.45 for ending early."""
    record.system().related.declare(1, customer, lease.from_epoch - 1, b"\x44" * 32, sender=issuer)
    travel_to_epoch(lease.from_epoch)
    record.send(customer, plans.plan_transfer, 1, holder.address)
    record.send(holder, plans.plan_end, 1)

    # After 14 days the hour is overdue, and can be settled without a statement.
    travel_to_epoch(lease.from_epoch + 15 * 24)
    record.send(holder, plans.plan_overdue_settlement, 1)
    record.send(holder, plans.plan_rent_payout, 1)

    paid = [hour for hour in read_hours(record, cluster_id=1, count=16 * 24) if hour.paid_usd6]
    assert [hour.paid_usd6 for hour in paid] == [4_400_000, 54_450_000]
    assert [hour.related_usd6 for hour in paid] == [4_400_000, 54_450_000]


# -- the keeper -----------------------------------------------------------------------------------


@pytest.fixture
def run_keeper(run_async, client, record, contract, income_cluster, keeper):
    """Sends what a keeper finds due; returns the kinds of the tasks."""
    reporter = Signer(bytes(income_cluster.group.keys[0].key))
    domain = leases_domain(31337, contract.address)

    def answer(request):
        if request.url.host == "silent":
            return httpx.Response(503)
        first = contract.lease(1).settledUntilEpoch
        statement = LeaseStatement(1, first, int(request.url.params["until"]), 3_600)
        return httpx.Response(200, json=answer_of(reporter, statement, domain))

    def work(reporters=("http://reporter",), min_usd6=5 * USD):
        context = task_context(client, record.deployment, keeper.address, min_usd6)
        http = httpx.AsyncClient(transport=httpx.MockTransport(answer))
        finder = LeaseTasks(context, http, reporters, every_hours=3)
        run_async(finder.poll())
        kinds = send_tasks(run_async(finder.due()), keeper)
        assert run_async(finder.due()) == []
        return kinds

    return work


def test_due__hours_become_final__settles_when_they_are_enough(run_keeper, income_cluster, lease):
    """The keeper settles three hours at a time. The lease starts in the cluster's second hour and
    costs $4.40 an hour. The reporter states one missing GPU-hour, which refunds $2.20."""
    # The first three reports cover only two of the lease's hours.
    travel_to_epoch(lease.from_epoch + 3)
    for hour in range(3):
        income_cluster.report(hour, energy_wh=0)
    assert run_keeper() == []

    income_cluster.report(3, energy_wh=0)

    # Three hours' rent is $13.20, which must also reach the keeper's minimum.
    assert run_keeper(min_usd6=13_200_001) == []
    assert run_keeper(min_usd6=13_200_000) == ["settle-lease"]
    assert run_keeper() == ["pass-rent"]
    assert run_keeper() == []
    assert income_cluster.state.received == 3 * 4_400_000 - 2_200_000


def test_poll__two_hours_are_unsettled__exports_their_age(run_async, client, record, keeper, lease):
    travel_to_epoch(lease.from_epoch + 2)
    context = task_context(client, record.deployment, keeper.address)

    run_async(LeaseTasks(context, http=AsyncMock(), reporter_urls=(), every_hours=3).poll())

    gauge = "rackstream_keeper_lease_unsettled_hours"
    assert context.metrics.get_sample_value(gauge, {"cluster": "1"}) == 2


@pytest.mark.parametrize(("urls", "failures"), [((), ["reporters"]), (["http://reporter"], [])])
def test_poll__a_lease_is_open__fails_unless_a_quorum_of_reporters_is_known(
    run_async, client, record, keeper, urls, failures
):
    context = task_context(client, record.deployment, keeper.address)
    finder = LeaseTasks(context, http=AsyncMock(), reporter_urls=urls, every_hours=3)

    run_async(finder.poll())

    assert list(finder.failures) == failures


def test_check_reporters__no_url_is_known__is_bad_until_they_are_set(run_async, client, record):
    platform = Platform(client, record.deployment)
    unset = KeeperSettings.model_construct()
    listed = KeeperSettings.model_construct(reporters=("http://reporter",))

    finding = run_async(check_reporters(unset, platform))

    assert finding.verdict is Verdict.BAD
    assert "RACKSTREAM_KEEPER_PLATFORM_URL" in finding.text
    assert run_async(check_reporters(listed, platform)).verdict is Verdict.GOOD


def test_due__overdue_hours__count_as_delivered_only_after_asking(
    run_keeper, record, contract, income_cluster, lease
):
    """Settling without a statement forfeits refunds, so the keeper must ask a quorum first."""
    # The first hour ended less than 14 days ago, so it is not overdue yet.
    travel_to_epoch(lease.from_epoch + 14 * 24)
    for hour in range(2):
        income_cluster.report(hour, energy_wh=0)
    assert run_keeper(reporters=["http://silent"]) == []

    # Now it is overdue, but the keeper asks no reporter, or only one of four.
    travel_to_epoch(lease.from_epoch + 14 * 24 + 1)
    assert run_keeper(reporters=[]) == []
    with patch.object(MetricsOracle, "reporters", AsyncMock(return_value=["0x"] * 4)):
        assert run_keeper(reporters=["http://silent"]) == []

    # If the only reporter answers, its statement is used. This settlement is then undone.
    with restored_chain():
        assert run_keeper(reporters=["http://reporter"]) == ["settle-lease"]

    # If it is silent, the hour counts as delivered.
    assert run_keeper(reporters=["http://silent"]) == ["settle-overdue"]
    hourly_rent_usd6 = 4_400_000
    assert record.read(read_book).due_usd6(1) == contract.dueUsd6(1) == hourly_rent_usd6


def test_due__refund_that_the_stablecoin_refused__is_paid_when_it_can_be(
    run_keeper, record, terminal, customer, deployer, issuer
):
    """The lease of $440 ends before it begins, so all of it is refunded."""
    stablecoin = record.system().stablecoin
    before = stablecoin.balanceOf(customer)

    # The keeper does not end the lease of a blacklisted lessee.
    stablecoin.blacklist(customer, sender=deployer)
    record.system().registry.retire(1, sender=issuer)
    assert run_keeper() == []

    # The lessee ends it despite the warning, so the refund must wait.
    assert "Transfer the lease first" in terminal.run("lease end 1", customer).stderr
    assert run_keeper() == []

    # Once the stablecoin allows it, the refund is paid once.
    stablecoin.unBlacklist(customer, sender=deployer)
    assert run_keeper() == ["lease-refund"]
    assert run_keeper() == []
    assert stablecoin.balanceOf(customer) == before + 440 * USD


def test_due__holder_is_lost__no_refund_until_the_spare_wallet_has_the_lease(
    run_keeper, income_cluster, contract, lease, customer, holder, newcomer, issuer, transfer_agent
):
    lessee = customer
    spare_wallet = holder
    system = income_cluster.scenario.system
    contract.setApprovalForAll(spare_wallet, True, sender=lessee)

    # The lessee loses its wallet, and a recovery begins.
    system.authority.grantRole(over(TRANSFER_AGENT, 1), transfer_agent, 0, sender=issuer)
    income_cluster.scenario.attest(lessee)
    attest_replacement(income_cluster.scenario, lessee, newcomer)
    system.enforcement.freeze(1, lessee, ALL, REFERENCE, sender=transfer_agent)
    system.enforcement.proposeRecovery(1, lessee, newcomer, REFERENCE, sender=transfer_agent)

    # The cluster retires during the lease, so ending the lease would refund the rest.
    travel_to_epoch(lease.from_epoch + 3)
    for hour in range(4):
        income_cluster.report(hour, energy_wh=0)
    system.registry.retire(1, sender=issuer)

    assert run_keeper() == []
    contract.transferFrom(lessee, spare_wallet, 1, sender=spare_wallet)
    assert run_keeper() == ["end-lease"]


# -- the gateway ----------------------------------------------------------------------------------


def test_refresh__a_servers_gpu_is_leased__not_sold_until_the_end_even_without_a_node(
    run_async, client, record, lease, operator, lose_node
):
    """GPU b of the first server is leased, so only the second sells during the lease."""
    leased = served_model("leased")
    free = served_model("free")
    leased.upstream.gpu_ids, free.upstream.gpu_ids = gpu_ids("bc"), gpu_ids("d")
    servers = fleet(leased, free)
    monitor = LeaseMonitor(servers, client, record.deployment)
    record.send(operator, plans.plan_assignment, 1, gpu_ids("ab"), "node")
    begin = epoch_start(lease.from_epoch) - DRAIN_SECONDS
    end = epoch_start(lease.until_epoch)
    run_async(monitor.refresh(begin - 1))
    assert order(servers) == ["leased", "free"]

    # Every later refresh fails, so the monitor must rely on what it has read.
    lose_node()
    free.upstream.in_flight = 5
    for now, sold in ((begin, ["free"]), (end - 1, ["free"]), (end, ["leased", "free"])):
        with pytest.raises(ChainUnavailable):
            run_async(monitor.refresh(now))
        assert order(servers) == sold

        # Five requests are half of one server's capacity. Only servers that sell count.
        assert servers.load_bps(1) == 5_000 // len(sold)


def test_refresh__server_without_gpus__sold_unless_the_whole_cluster_is_leased(
    run_async, client, record, posted, lease, operator, customer
):
    """The server does not list its GPUs. First two, then all eight of the cluster's are leased."""
    old = served_model("old")
    monitor = LeaseMonitor(fleet(old), client, record.deployment)
    record.send(operator, plans.plan_assignment, 1, gpu_ids("ab"), "node")
    run_async(monitor.refresh(epoch_start(lease.from_epoch)))
    assert old.upstream.is_leased is False
    assert monitor.uncertain == [1]
    record.send(operator, plans.plan_offer, 1, gpus=6, price_usd6=1, hours=100)
    rest = list(record.read(read_book).offers.values())[-1]
    record.send(customer, plans.plan_rental, rest.short_id, gpus=6, hours=100)
    record.send(operator, plans.plan_assignment, 2, gpu_ids("cdefgh"), "node")
    run_async(monitor.refresh(epoch_start(lease.from_epoch)))
    assert old.upstream.is_leased is True
    assert monitor.uncertain == []


def test_refresh__two_hours_down__demotes_the_cluster_for_a_day(
    run_async, client, record, income_cluster, operator
):
    served = served_model("one")
    servers = fleet(replace(served, signed=replace(served.signed, operator=operator.address)))
    clock = ManualClock(epoch_start(income_cluster.first_epoch) * 1_000)
    monitor = ClusterMonitor(servers, client, record.deployment, clock)
    reliable = []
    for hour in range(25):
        travel_to_epoch(income_cluster.first_epoch + hour + 1)
        income_cluster.report(hour, 0, available=0 if hour < 2 else 3_600)
        if hour >= 23:
            run_async(monitor.refresh())
            reliable.append(servers.health[1].is_reliable)
    # 22 and then 23 of the last 24 hours were up. Over its whole life, the cluster has 92 %.
    assert reliable == [False, True]


# -- a lessee's machine ---------------------------------------------------------------------------


@pytest.fixture
def admitted_holders(run_async, client, record, operator, tmp_path):
    """The holders that a machine admits in an hour, after a restart."""
    record.send(operator, plans.plan_assignment, 1, gpu_ids("ab"), "node")

    def look(epoch, confirmations=0):
        hook = HookRunner(["true"], tmp_path / "state", 60)
        watch = AccessWatch(
            client, record.deployment, hook, cluster_id=1, uuids="a", confirmations=confirmations
        )
        run_async(watch.poll(epoch_start(epoch)))
        return [grant.holder for grant in hook.opened.values()]

    return look


def test_poll__lease_is_transferred__admits_the_new_holder_once_confirmed_and_keeps_it(
    admitted_holders, record, lease, customer
):
    record.send(customer, plans.plan_transfer, lease_id=1, to=NOAH)

    assert admitted_holders(lease.from_epoch, confirmations=1) == [customer.address]
    assert admitted_holders(lease.from_epoch, confirmations=0) == [NOAH]
    # A machine that has seen the transfer does not go back to an older block.
    assert admitted_holders(lease.from_epoch, confirmations=1) == [NOAH]


def test_poll__a_public_chain__deletes_only_once_the_end_is_finalised(
    run_async, client, record, lease, operator, tmp_path
):
    """Anvil calls a block finalised when 64 more have followed."""
    record.send(operator, plans.plan_assignment, 1, gpu_ids("ab"), "node")
    hook = HookRunner(["true"], tmp_path / "state", 60)
    public = replace(record.deployment, chain_id=8_453)
    watch = AccessWatch(client, public, hook, cluster_id=1, uuids="a", confirmations=0)
    run_async(watch.poll(epoch_start(lease.from_epoch)))
    travel_to_epoch(lease.until_epoch)

    is_kept = []
    for blocks in (1, 1, 64):
        chain.mine(blocks)
        run_async(watch.poll(epoch_start(lease.until_epoch)))
        is_kept.append(1 in hook.opened)

    assert is_kept == [True, True, False]


def test_poll__node_is_down_at_the_end__locks_until_it_shows_the_extension(
    run_async, client, record, contract, lease, operator, customer, monkeypatch, lose_node, tmp_path
):
    """The lessee extends while `access` is stopped."""
    record.send(operator, plans.plan_assignment, 1, gpu_ids("ab"), "node")
    contract.setKey(1, public_key(1), sender=customer)
    machine = LeasedMachine(tmp_path, client, record.deployment, "a")
    run_async(machine.restart_and_poll(lease.from_epoch))
    record.send(customer, plan_extension, 1, 2)
    record.send(customer, keys.plan_kept_key, 2, renews=1)
    record.send(operator, plans.plan_assignment, 2, gpu_ids("ab"), "node")
    travel_to_epoch(lease.until_epoch)
    admitted = {1: (public_key(1).decode(), ["a"])}
    lose_node()

    assert run_async(machine.restart_and_poll(lease.until_epoch - 1)) == []
    assert machine.access == admitted
    assert run_async(machine.restart_and_poll(lease.until_epoch)) == []
    assert machine.access == {1: (None, [])}
    monkeypatch.undo()
    assert run_async(machine.restart_and_poll(lease.until_epoch)) == []
    assert machine.access == admitted


def test_poll__cluster_is_retired__admits_the_holder_until_its_last_hour_ends(
    admitted_holders, record, lease, issuer
):
    travel_to_epoch(lease.from_epoch)
    record.system().registry.retire(1, sender=issuer)

    assert admitted_holders(lease.from_epoch) == [lease.holder]
    travel_to_epoch(lease.from_epoch + 1)
    assert admitted_holders(lease.from_epoch + 1) == []
