"""A distribution does more work after a payment or an hour's end, which an estimate cannot know."""

import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Plan
from rackstream.own.income.plans.waterfall import plan_distribution
from tests.support.contracts.scenario import EPOCH_SECONDS, USD


@pytest.mark.parametrize("hour", [1, 25, 28])
def test_distribute__hour_ends_between_estimate_and_mining__has_enough_gas(
    record, income_cluster, keeper, monkeypatch, hour
):
    """From the 25th hour on, an unreported hour lapses. Its escrow then starts a stream to the
    holders, where the estimate saw nothing to move."""
    end = income_cluster.start + hour * EPOCH_SECONDS
    income_cluster.receive(100 * USD, at=end - 120)
    income_cluster.distribute()
    assigned = income_cluster.state.holdersAssigned
    estimate = ChainClient.estimate

    async def estimate_then_end_the_hour(client, transaction):
        gas = await estimate(client, transaction)
        chain.mine(timestamp=end + 1)
        return gas

    monkeypatch.setattr(ChainClient, "estimate", estimate_then_end_the_hour)

    sent = record.send(keeper, plan_distribution, income_cluster.cluster_id)

    assert chain.blocks[sent.receipt.block_number].timestamp > end
    assert (income_cluster.state.holdersAssigned > assigned) == (hour >= 25)


def test_draw_reserve__income_arrives_between_estimate_and_mining__has_enough_gas(
    record, income_cluster, trustee, monkeypatch
):
    income_cluster.receive(10_000 * USD, at=income_cluster.start + 60)
    income_cluster.distribute()
    estimate = ChainClient.estimate

    async def estimate_then_pay(client, transaction):
        gas = await estimate(client, transaction)
        income_cluster.receive(10_000 * USD, at=income_cluster.start + 30 * EPOCH_SECONDS)
        return gas

    async def draw(platform, sender):
        arguments = (income_cluster.cluster_id, USD, sender, b"1" * 32)
        return Plan.of(platform.waterfall.step("drawReserve", *arguments, text="Draw."))

    # The first dollar is drawn undisturbed.
    record.send(trustee, draw)

    # After the second estimate, income arrives, and hours lapse that were unreported for a day.
    monkeypatch.setattr(ChainClient, "estimate", estimate_then_pay)

    record.send(trustee, draw)

    assert income_cluster.state.reserveDrawn == 2 * USD
