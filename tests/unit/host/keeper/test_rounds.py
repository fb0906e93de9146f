"""Whole rounds of a keeper that has the default settings of a public chain."""

import re

import httpx
import pytest
from ape import chain

from rackstream.base.settings import KeeperSettings
from rackstream.chain.client import ChainClient
from rackstream.chain.clock import ChainClock
from rackstream.chain.contracts import prepayments
from rackstream.chain.views import Fees
from rackstream.domain.signing.signatures import Signer
from rackstream.finance.offerings.contract import OfferingState
from rackstream.host.keeper import keeper as keeping
from rackstream.host.keeper.__main__ import check_budget
from rackstream.host.keeper.app import create_app
from rackstream.kit.service.preflight.findings import Verdict
from rackstream.kit.service.transactions.sender import Sender
from tests.support.contracts.raising import DAY, HARD_CAP, PRICE, offer_shares
from tests.support.contracts.scenario import SHARE, USD, travel_to
from tests.support.features.crowd import counting_requests, crowd_of
from tests.support.features.owners import days_later, deployment  # noqa: F401

# ruff: noqa: F811

SETTINGS = KeeperSettings.model_construct(chain_id=8453)


@pytest.fixture
async def keeper_service(deployment, keeper, url, monkeypatch):
    """All its waiting follows the chain's clock."""
    node = str(chain.provider.http_uri)
    clock = ChainClock(node, deployment.chain_id, cache_seconds=0)
    monkeypatch.setattr(keeping, "monotonic", clock.now)
    settings = SETTINGS.model_copy(update={"rpc_urls": (node,)})
    signer = Signer.from_hex(str(keeper.private_key))
    keeper_service = keeping.Keeper(settings, signer, deployment, url, clock)
    await keeper_service._start()
    yield keeper_service
    await keeper_service._http.aclose()
    await keeper_service._runtime.close()
    clock.close()


async def poll(keeper_service, times):
    for _ in range(times):
        await keeper_service.work()
        travel_to(chain.pending_timestamp + int(SETTINGS.poll_seconds))


@pytest.fixture
def create_earning_cluster(recorded_scenario, holder, customer):
    """Creates a live cluster with $1,000 to distribute."""

    def create():
        cluster_id, _ = recorded_scenario.live_cluster([holder], [1_000 * SHARE])
        recorded_scenario.give_usd(customer, 1_000 * USD)
        recorded_scenario.system.stablecoin.approve(
            recorded_scenario.system.waterfall, 1_000 * USD, sender=customer
        )
        recorded_scenario.system.waterfall.receiveIncome(
            cluster_id, 1_000 * USD, 1, bytes(32), sender=customer
        )
        return cluster_id

    return create


@pytest.fixture
def sold_out(recorded_scenario, issuer, newcomer, transfer_agent, customer, monkeypatch):
    """At 60 gwei, ten investors are too many for the budget, as a thousand are at 1 gwei."""

    async def fees(_):
        return Fees(62 * 10**9, 60 * 10**9)

    monkeypatch.setattr(ChainClient, "fees", fees)
    raised = offer_shares(recorded_scenario, issuer, newcomer, transfer_agent)
    recorded_scenario.give_usd(customer, HARD_CAP * PRICE)
    recorded_scenario.system.stablecoin.approve(raised.offering, HARD_CAP * PRICE, sender=customer)
    for wallet in crowd_of(10):
        recorded_scenario.attest(wallet)
        raised.offering.subscribe(1, wallet, HARD_CAP // 10, sender=customer)
    raised.close()
    return raised


async def test_work__budget_cannot_finish_an_allotment__warns_at_once_of_a_budget_that_can(
    keeper_service, sold_out, create_earning_cluster, recorded_scenario
):
    # `sold_out` is offering 1. At its gas price, the budget cannot pay for all its allotments.
    cluster_id = create_earning_cluster()
    await keeping.poll_each(keeper_service._finders)

    await poll(keeper_service, times=1)

    (warning,) = keeper_service.warnings
    assert "`rackstream offering allot 1`" in warning
    assert b"rackstream_keeper_deadlines_at_risk 1.0" in keeper_service.metrics.text()

    # The suggested budget pays for the allotment and for the other cluster's distribution.
    needed = int(re.search(r"DAY_GWEI to (\d+)", warning)[1])
    keeper_service._settings = SETTINGS.model_copy(update={"day_gwei": needed})
    await poll(keeper_service, times=2)
    assert sold_out.offering.stateOf(1) == OfferingState.SOLD
    assert recorded_scenario.system.waterfall.state(cluster_id).undistributed == 0
    assert keeper_service.warnings == ()


async def test_check__budget_is_used_up__says_so(keeper_service, create_earning_cluster):
    create_earning_cluster()
    keeper_service._settings = SETTINGS.model_copy(update={"day_gwei": 1})
    await keeping.poll_each(keeper_service._finders)
    transport = httpx.ASGITransport(create_app(keeper_service))

    async with httpx.AsyncClient(transport=transport) as http:
        assert (await check_budget(http, "http://keeper")).verdict is Verdict.GOOD
        await poll(keeper_service, times=2)
        finding = await check_budget(http, "http://keeper")

    assert finding.verdict is Verdict.NOTED
    assert "RACKSTREAM_KEEPER_DAY_GWEI" in finding.text


async def test_work__three_times_the_clusters__at_most_three_times_the_requests(
    keeper_service, create_earning_cluster, recorded_scenario
):
    """The second round adds four clusters to the first two."""

    async def requests_for(cluster_ids):
        days_later(1)
        with counting_requests() as counts:
            await poll(keeper_service, times=2)
        assert not any(
            recorded_scenario.system.waterfall.state(cluster_id).undistributed
            for cluster_id in cluster_ids
        )
        return counts["eth_call"]

    calls_with_two_clusters = await requests_for([create_earning_cluster() for _ in range(2)])
    calls_with_six_clusters = await requests_for([create_earning_cluster() for _ in range(4)])

    assert calls_with_six_clusters <= 3 * calls_with_two_clusters


async def test_work__somebody_distributes_during_the_round__does_not_repeat_it(
    keeper_service, create_earning_cluster, recorded_scenario, customer, monkeypatch
):
    """Clusters 1 and 2 have income. Somebody distributes that of cluster 2 before the keeper
    can."""
    create_earning_cluster()
    second = create_earning_cluster()
    days_later(1)
    advance = Sender.advance

    async def distribute_and_then_advance(sender, call):
        recorded_scenario.system.waterfall.distribute(second, sender=customer)
        await advance(sender, call)

    monkeypatch.setattr(Sender, "advance", distribute_and_then_advance)

    await poll(keeper_service, times=2)

    assert recorded_scenario.system.waterfall.state(1).undistributed == 0
    sent = [tx.purpose.split("/")[:2] for tx in await keeper_service._sender.store.since(0)]
    assert sent == [["distribute", "1"]]


async def test_work__releases_take_longer_than_the_interval__still_distributes(
    keeper_service, create_earning_cluster, recorded_scenario, customer, monkeypatch
):
    """Each round sends one transaction, so three prepayments take three hourly rounds to
    release."""
    monkeypatch.setattr(prepayments, "BATCH", 1)
    create_earning_cluster()
    contract = recorded_scenario.system.prepayments
    recorded_scenario.give_usd(customer, 10**6 * USD)
    recorded_scenario.system.stablecoin.approve(contract, 10**6 * USD, sender=customer)
    period = chain.pending_timestamp, chain.pending_timestamp + 30 * DAY
    for number in range(3):
        contract.deposit(1, 100_000 * USD, *period, customer, number.to_bytes(32), sender=customer)

    for _ in range(8):
        travel_to(chain.pending_timestamp + 3_601)
        await keeper_service.work()

    sent = [tx.purpose.partition("/")[0] for tx in await keeper_service._sender.store.since(0)]
    assert sent[:8] == (["release-prepaid"] * 3 + ["distribute"]) * 2
