"""For how many days a balance lasts: by what was sent lately, or by the plan."""

from math import inf

import pytest

from rackstream.base.store.transactions import StoredTransaction, TransactionState, TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.domain.types import LOCAL_CHAIN_ID, Address, Digest
from rackstream.kit.service.transactions.balance import (
    BalanceForecaster,
    Forecast,
    PlannedDay,
    planned,
)
from tests.support.chain.provider import Provider, serving

ACCOUNT = Address("0x" + "11" * 20)
NOW_MS = 1_700_000_000_000
HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
GAS_PRICE = 1_000
"""Wei per gas: the provider's base fee of 1, and a tip."""
REPORTS_PER_DAY = 24
REPORT_GAS = 100_000
PLAN = PlannedDay("24 reports", [planned(REPORTS_PER_DAY, REPORT_GAS, 500)])


async def add_transactions_aged(
    store: TransactionStore, *ages_ms: int, gas: int, purpose: str = "report"
) -> None:
    """Mined transactions that were signed so long ago."""
    for age in ages_ms:
        tx_hash = Digest(f"{purpose}{age}".encode().rjust(32, b"\0"))
        await store.add(
            StoredTransaction(
                f"{purpose}/{age}", ACCOUNT, age, tx_hash, bytes(200), 1, 1, NOW_MS - age
            )
        )
        await store.update(tx_hash, TransactionState.MINED, gas_used=gas)


async def forecast(
    store: TransactionStore | None,
    *,
    l1_fee: int | None = None,
    max_fee: int = 10**12,
    day_limit_wei: int | None = None,
) -> Forecast:
    provider = Provider(balance=24 * 10**9, tip=GAS_PRICE - 1, l1_fee=l1_fee)
    async with serving(provider) as urls:
        client = ChainClient(*urls, chain_id=LOCAL_CHAIN_ID)

        async def plan() -> PlannedDay:
            return PLAN

        forecaster = BalanceForecaster(
            client=client,
            account=ACCOUNT,
            transactions=store,
            plan=plan,
            max_fee_per_gas=max_fee,
            day_limit_wei=day_limit_wei,
        )
        try:
            return await forecaster.forecast(NOW_MS)
        finally:
            await client.close()


async def test_forecast__nothing_sent__costs_the_plan(database):
    """The plan is 24 reports of 100,000 gas per day. The balance covers ten such days."""
    for store in (None, TransactionStore(database)):
        found = await forecast(store)
        assert found.day_wei == REPORTS_PER_DAY * REPORT_GAS * GAS_PRICE
        assert found.days == 10
        assert "planned: 24 reports" in str(found)


async def test_forecast__data_on_l1__costs_its_fee_as_well():
    found = await forecast(store=None, l1_fee=7)
    assert found.day_wei == REPORTS_PER_DAY * (REPORT_GAS * GAS_PRICE + 7)


async def test_forecast__sent_lately__costs_the_same_at_todays_price(database):
    """Only the three transactions of the last 24 hours count."""
    store = TransactionStore(database)
    await add_transactions_aged(store, HOUR_MS, 2 * HOUR_MS, 30 * HOUR_MS, gas=50_000)
    await add_transactions_aged(store, 3 * HOUR_MS, gas=20_000, purpose="finalize")
    found = await forecast(store, l1_fee=7)
    assert found.day_wei == (2 * 50_000 + 20_000) * GAS_PRICE + 3 * 7
    assert "as lately" in str(found)


async def test_forecast__quiet_day_in_a_busy_week__costs_the_average(database):
    """Seven transactions in the last week average one per day. An older one does not count."""
    store = TransactionStore(database)
    await add_transactions_aged(store, *(2 * DAY_MS + number for number in range(7)), gas=300_000)
    await add_transactions_aged(store, 8 * DAY_MS, gas=10**9)
    assert (await forecast(store)).day_wei == 300_000 * GAS_PRICE


@pytest.mark.parametrize(
    ("gas", "expected"),
    [
        pytest.param(100_000, REPORTS_PER_DAY * REPORT_GAS, id="below the plan"),
        pytest.param(3_000_000, 3_000_000, id="above the plan"),
    ],
)
async def test_forecast__first_day__costs_at_least_the_plan(database, gas, expected):
    store = TransactionStore(database)
    await add_transactions_aged(store, HOUR_MS, gas=gas)
    assert (await forecast(store)).day_wei == expected * GAS_PRICE


async def test_forecast__maximum_fee__caps_the_gas_price():
    assert (await forecast(store=None, max_fee=10)).day_wei == REPORTS_PER_DAY * REPORT_GAS * 10


async def test_forecast__daily_budget__caps_the_cost():
    limited = await forecast(store=None, day_limit_wei=5)
    assert limited.day_wei == 5
    assert "daily budget" in str(limited)


def test_forecast__low_balance__says_how_much_to_send_where():
    low = Forecast(ACCOUNT, balance_wei=2 * 10**15, day_wei=10**15, basis="as lately")
    assert low.is_low
    assert str(low) == (
        "0.002 ETH; the next day costs about 0.001 (as lately), so it lasts for 2.0 days."
        f" Send 0.028 to {ACCOUNT} for 30 days"
    )


def test_forecast__three_days_left__is_not_low():
    assert not Forecast(ACCOUNT, balance_wei=3 * 10**15, day_wei=10**15, basis="as lately").is_low


def test_forecast__no_daily_cost__lasts_forever():
    assert Forecast(ACCOUNT, balance_wei=0, day_wei=0, basis="as lately").days == inf
