"""How keeper and readers follow loans against shares on a real chain."""

import asyncio

import pytest
from ape import chain
from prometheus_client import generate_latest

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.invest.share_loans.reader.cache import ShareLoanCache
from rackstream.invest.share_loans.reader.share_value import ShareValueReader
from rackstream.invest.share_loans.tasks import ShareLoanTasks
from rackstream.own.income.reader import newest_block
from tests.support.contracts.scenario import SHARE, USD, default_spec
from tests.support.features.keeper import send_tasks, task_context
from tests.support.features.marketplace import FUNDS
from tests.support.features.share_loans import (
    DAY,
    lend_to_holder,
    loan_command,
    loans_of,
    pass_days,
    stream_income,
)


@pytest.fixture
def run_async():
    with asyncio.Runner() as runner:
        yield runner.run


@pytest.fixture
def client(run_async):
    client = ChainClient(str(chain.provider.http_uri), chain_id=31337)
    yield client
    run_async(client.close())


@pytest.fixture
def finder(client, marketplace, keeper):
    return ShareLoanTasks(
        task_context(client, marketplace.record.deployment, keeper.address), every_hours=24
    )


@pytest.fixture
def run_keeper(run_async, finder, keeper):
    """Lets days pass, and sends what a keeper finds due; returns the kinds of the tasks."""

    def work(after_days=0.01):
        pass_days(after_days)
        run_async(finder.poll())
        return send_tasks(run_async(finder.due()), keeper)

    return work


def test_due__income_arrives__collects_daily_and_releases_once(marketplace, run_keeper):
    lend_to_holder(marketplace)
    wallet = loans_of(marketplace).walletOf(1, marketplace.holder)

    # The keeper collects only once the loan wallet has $5.
    marketplace.stablecoin.transfer(wallet, 4 * USD, sender=marketplace.newcomer)
    assert run_keeper(after_days=2) == []
    marketplace.stablecoin.transfer(wallet, USD, sender=marketplace.newcomer)
    assert run_keeper() == ["collect-loan"]

    # This income repays the loan with interest, so the holder has all its shares again.
    stream_income(marketplace, 40_000 * USD)
    assert run_keeper() == ["collect-loan"]
    assert run_keeper() == ["release-loan"]
    assert marketplace.share.balanceOf(marketplace.holder) == 1_000 * SHARE
    assert marketplace.stablecoin.balanceOf(marketplace.lender) > FUNDS

    # Later gifts to the loan wallet are ignored.
    marketplace.share.transfer(wallet, 1, sender=marketplace.holder)
    marketplace.stablecoin.transfer(wallet, 10 * USD, sender=marketplace.newcomer)
    assert run_keeper(after_days=2) == []


def test_due__collected_within_a_day__waits(marketplace, run_keeper):
    lend_to_holder(marketplace)
    marketplace.stablecoin.transfer(
        loans_of(marketplace).walletOf(1, marketplace.holder),
        100 * USD,
        sender=marketplace.newcomer,
    )
    assert run_keeper(after_days=0.9) == []
    assert run_keeper(after_days=0.2) == ["collect-loan"]


def test_due__called_loan__warns_and_lowers_daily_to_the_floor(marketplace, run_keeper, finder):
    """The price starts at $90, and falls by a fifth a day. A ninth cut would go below $15."""
    lend_to_holder(marketplace)
    marketplace.run(loan_command(marketplace, "call"), marketplace.lender)
    assert run_keeper(after_days=7.5) == []
    assert f"to {marketplace.holder.address} in cluster 1 is called" in finder.warnings[0]
    assert (
        f'borrower="{marketplace.holder.address}"'
        in generate_latest(finder.context.metrics).decode()
    )

    daily_tasks = [run_keeper(after_days=1) for _ in range(10)]
    assert daily_tasks == [["lower-price"]] * 8 + [[]] * 2
    price_usd6, *_ = loans_of(marketplace).saleOf(1, marketplace.holder)
    assert price_usd6 == 15_099_495  # $90 × 0.8⁸, rounded up.

    marketplace.run(loan_command(marketplace, "cancel-call"), marketplace.lender)
    assert run_keeper() == []
    assert finder.warnings == ()
    assert "borrower=" not in generate_latest(finder.context.metrics).decode()


def test_due__lender_is_no_longer_blocked__pays_it(marketplace, run_keeper):
    lend_to_holder(marketplace)
    marketplace.stablecoin.blacklist(marketplace.lender, sender=marketplace.scenario.deployer)
    marketplace.run("share-loan repay 1 --dollars 500", marketplace.holder)
    assert run_keeper() == []
    marketplace.stablecoin.unBlacklist(marketplace.lender, sender=marketplace.scenario.deployer)
    assert run_keeper() == ["pay-lender"]
    assert run_keeper() == []


def test_read__value_of_a_share__follows_income_hardware_and_trades(marketplace, run_async, client):
    """The cluster has 1,900 shares, and the trade is at $30.40."""
    _, sale = marketplace.post(marketplace.holder)
    marketplace.approve_all(marketplace.newcomer)
    marketplace.market.take(sale, 100 * SHARE, sender=marketplace.newcomer)
    waterfall = marketplace.scenario.system.waterfall
    pass_days(2)
    stream_income(marketplace, 700 * USD)
    platform = Platform(client, marketplace.record.deployment)
    reading = run_async(newest_block(platform))
    block = reading.block
    values = ShareValueReader(platform)

    value = run_async(values.read(1, block))
    per_day_usd6 = run_async(values.income_per_day_down(reading, 1))

    assert value.last_trade.price_usd6 == 30_400_000
    spec = default_spec()
    age = block.time - marketplace.scenario.system.registry.epochRange(1).firstEpoch * 3_600
    life = spec["depreciationLifeSeconds"]
    hardware = spec["pricePaidUsd6"] * (life - age) // life
    equity = hardware + waterfall.state(1).reserveAssigned - waterfall.state(1).operatorShortfall
    # The book value also counts what was earned since the payment, which a lender cannot rely on.
    assert value.book_usd6 > value.cover_usd6 == equity // 1_900
    # The stream has ended, as it does between two invoices.
    assert per_day_usd6 == waterfall.state(1).holdersAssigned * DAY // age // 1_900 > 0


def test_loans_of__one_loan__is_borrowed_by_one_account_and_lent_by_the_other(marketplace):
    lend_to_holder(marketplace)

    async def read_loans(platform):
        cache = ShareLoanCache(platform, ShareValueReader(platform))
        block = await platform.client.block()
        accounts = (marketplace.holder, marketplace.lender)
        return [await cache.loans_of(block, account.address) for account in accounts]

    of_borrower, of_lender = marketplace.record.read(read_loans)

    assert of_borrower.borrowed == of_lender.lent != ()
    assert of_borrower.lent == of_lender.borrowed == ()
