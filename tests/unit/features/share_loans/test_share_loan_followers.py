"""How keeper and readers follow loans against shares on a real chain."""

from __future__ import annotations

import asyncio

import pytest
from ape import chain
from prometheus_client import generate_latest

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.features.income.reader import newest_block
from rackstream.features.share_loans.reader.share_value import ShareValueReader
from rackstream.features.share_loans.tasks import ShareLoanTasks
from tests.support.keeper import send_tasks, task_context
from tests.support.marketplace import FUNDS
from tests.support.scenario import SHARE, USD, default_spec
from tests.support.share_loans import DAY, lend_to_ada, loans_of, of_ada, pass_days, stream_income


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
def finder(client, place, keeper):
    return ShareLoanTasks(
        task_context(client, place.record.deployment, keeper.address), every_hours=24
    )


@pytest.fixture
def keep(wait, finder, keeper):
    """Lets days pass, and sends what a keeper finds due; returns the kinds of the tasks."""

    def work(days=0.01):
        pass_days(days)
        wait(finder.poll())
        return send_tasks(wait(finder.due()), keeper)

    return work


def test_due__income_arrives__collects_daily_and_releases_once(place, keep):
    lend_to_ada(place)
    wallet = loans_of(place).walletOf(1, place.ada)
    place.coin.transfer(wallet, 4 * USD, sender=place.ben)
    assert keep(2) == []
    place.coin.transfer(wallet, USD, sender=place.ben)
    assert keep() == ["collect-loan"]
    stream_income(place, 40_000 * USD)
    assert keep() == ["collect-loan"]
    assert keep() == ["release-loan"]
    assert place.share.balanceOf(place.ada) == 1_000 * SHARE
    assert place.coin.balanceOf(place.mira) > FUNDS

    place.share.transfer(wallet, 1, sender=place.ada)
    place.coin.transfer(wallet, 10 * USD, sender=place.ben)
    assert keep(2) == []


def test_due__collected_within_a_day__waits(place, keep):
    lend_to_ada(place)
    place.coin.transfer(loans_of(place).walletOf(1, place.ada), 100 * USD, sender=place.ben)
    assert (keep(0.9), keep(0.2)) == ([], ["collect-loan"])


def test_due__called_loan__warns_and_lowers_daily_to_the_floor(place, keep, finder):
    lend_to_ada(place)
    place.run(of_ada(place, "--call"), place.mira)
    assert keep(7.5) == []
    assert f"to {place.ada.address} in cluster 1 is called" in finder.warnings[0]
    assert f'borrower="{place.ada.address}"' in generate_latest(finder.context.metrics).decode()

    assert [keep(1) for _ in range(10)] == [["lower-price"]] * 8 + [[]] * 2
    assert loans_of(place).saleOf(1, place.ada)[0] == 15_099_495

    place.run(of_ada(place, "--withdraw-call"), place.mira)
    assert (keep(), finder.warnings) == ([], ())
    assert "borrower=" not in generate_latest(finder.context.metrics).decode()


def test_due__lender_is_no_longer_blocked__pays_it(place, keep):
    lend_to_ada(place)
    place.coin.blacklist(place.mira, sender=place.scenario.deployer)
    place.run("share_loan --cluster 1 --repay --dollars 500", place.ada)
    assert keep() == []
    place.coin.unBlacklist(place.mira, sender=place.scenario.deployer)
    assert (keep(), keep()) == (["pay-lender"], [])


def test_read__value_of_a_share__follows_income_hardware_and_trades(place, wait, client):
    _, sale = place.post(place.ada)
    place.approve_all(place.ben)
    place.market.take(sale, 100 * SHARE, sender=place.ben)
    stream_income(place, 1)
    waterfall, issuer = place.scenario.system.waterfall, place.scenario.issuer
    place.scenario.give_usd(issuer, 40_000 * USD)
    place.coin.approve(waterfall, 40_000 * USD, sender=issuer)
    waterfall.receiveIncome(1, 40_000 * USD, 0, bytes(32), sender=issuer)
    waterfall.distribute(1, sender=issuer)
    pass_days(3)
    platform = Platform(client, place.record.deployment)
    reading = wait(newest_block(platform))
    block = reading.block
    values = ShareValueReader(platform)

    value = wait(values.read(1, block))
    per_day_usd6 = wait(values.income_per_day_down(reading, 1))

    assert value.last_trade.price_usd6 == 30_400_000
    spec = default_spec()
    age = block.time - place.scenario.system.registry.epochRange(1).firstEpoch * 3_600
    life = spec["depreciationLifeSeconds"]
    equity = spec["pricePaidUsd6"] * (life - age) // life + waterfall.state(1).reserveAssigned
    assert value.book_usd6 == equity // 1_900
    # The stream has ended, as it does between two invoices.
    assert per_day_usd6 == waterfall.state(1).holdersAssigned * DAY // age // 1_900 > 0
