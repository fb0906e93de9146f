"""Yields, the map of GPUs, and the cache of pages that list many clusters."""

import asyncio
import math
from unittest.mock import AsyncMock, Mock

import pytest

from rackstream.domain.errors import ChainError
from rackstream.domain.formatting import yearly
from rackstream.host.web import overviews
from rackstream.host.web.machine.gpu_map import GpuMap, GpuTime
from rackstream.invest.trades.yields import ShareYield
from rackstream.kit.caches import Cache, RecentCache, in_time, loading_page, missing_parts
from rackstream.kit.web.filters import sentence, span

DAY, USD = 86_400, 10**6


def test_share_yield__a_month_of_income__is_annualised_less_the_write_off():
    found = ShareYield(
        income_usd6=25_668_080_000,
        seconds=30 * DAY,
        until=0,
        supply=10**6 * USD,
        price_usd6=1_040_000,
        life_left_seconds=1_746 * DAY,
    )

    assert yearly(found.bps) == "30.0%"  # $25,668 × 365 / 30, on shares worth $1,040,000.
    assert yearly(found.after_write_off_bps) == "9.1%"  # Less 365 / 1,746 = 20.9%.
    assert not found.is_too_short


def test_share_yield__hours_of_income_on_old_hardware__is_too_short_and_negative():
    found = ShareYield(
        income_usd6=USD,
        seconds=5_400,
        until=0,
        supply=1_000 * USD,
        price_usd6=100 * USD,
        life_left_seconds=365 * DAY,
    )

    assert found.is_too_short
    assert span(found.seconds) == "1.5 hours"
    assert yearly(found.after_write_off_bps) == "−94.2%"  # 5.8% income, 100% depreciation.


def test_share_yield__no_useful_life_left__has_no_yield_after_depreciation():
    found = ShareYield(
        income_usd6=USD, seconds=DAY, until=0, supply=USD, price_usd6=USD, life_left_seconds=0
    )
    assert found.after_write_off_bps is None


def test_sentence__markup_address_and_times__escapes_markup_and_formats_what_is_valid():
    address = "0x" + "aB" * 20

    assert sentence(f"<b> {address} at 2027-01-05 06:59 UTC, 2027-13-45 06:59 UTC") == (
        f'&lt;b&gt; <code class="hash">{address}</code> at 5 Jan 2027, 06:59 UTC,'
        " 2027-13-45 06:59 UTC"
    )


def test_sentence__period_with_one_time_zone__formats_both_ends():
    text = sentence("2027-01-02 07:00 to 2027-01-02 10:00 UTC")

    assert text == "2 Jan 2027, 07:00 to 2 Jan 2027, 10:00 UTC"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("Withdraw until {} UTC.", "Withdraw until 4 Mar 2027, 24:00 UTC."),
        ("{} UTC", "4 Mar 2027, 24:00 UTC"),
        ("From {} UTC on", "From 5 Mar 2027, 00:00 UTC on"),
        ("{} UTC to 2027-03-07 00:00 UTC", "5 Mar 2027, 00:00 to 6 Mar 2027, 24:00 UTC"),
    ],
)
def test_sentence__midnight__ends_the_day_before_unless_it_starts_something(text, shown):
    assert sentence(text.format("2027-03-05 00:00")) == shown


def test_gpu_map__more_gpus_than_rows__joins_neighbours_and_shows_lost_time():
    """64 GPUs share the 32 rows. The first hour is empty; in the second, GPU 0 is down half the
    time."""

    def gpu(number):
        seconds = {"contractedGpuSeconds": 3_600, "busyGpuSeconds": 900}
        return GpuTime(
            uuid=f"<{number:02}", availableGpuSeconds=3_600 if number else 1_800, **seconds
        )

    found = GpuMap([{}, {gpu(number).uuid: gpu(number) for number in range(64)}], until=7_200)

    assert len(found.rows) == 32
    assert found.rows[0].name == "1–2"
    empty_hour, (contracted, lost, busy) = found.rows[0].hours
    assert empty_hour == (0, 0, 0)
    assert contracted == 2 * 3_600
    assert lost == 3_600 - 1_800
    assert busy == 2 * 900
    # The row lost a quarter of its time: the last 59 pixels of the cell from x = 240 to 479.
    assert '<path class="lost" d="M420 0h59v7h-59z"/>' in found.chart


@pytest.mark.parametrize(
    ("age", "first", "second"),
    [
        pytest.param(1, 1, 1, id="fresh: kept"),
        pytest.param(5, 1, 2, id="stale: renewed in the background"),
        pytest.param(31, 2, 2, id="too old: waits for a new reading"),
    ],
)
async def test_recent_cache__by_age__keeps_renews_or_waits(monkeypatch, age, first, second):
    """Readings count up from 1. A result is stale after 3 s, and too old after ten times that."""
    readings = iter(range(1, 9))
    loop = asyncio.get_running_loop()

    async def read(_):
        return next(readings)

    cache = RecentCache(read, seconds=3, size=1)
    now = loop.time()
    with monkeypatch.context() as patch:
        patch.setattr(loop, "time", lambda: now)
        await cache.get("/")
        now += age

        assert await cache.get("/") == first
        await asyncio.sleep(0)
        assert await cache.get("/") == second


async def test_cache__asked_in_every_turn_of_the_event_loop__reads_once():
    read = AsyncMock(return_value=7)
    cache = Cache(read, seconds=math.inf)

    async def get_after(turns):
        for _ in range(turns):
            await asyncio.sleep(0)
        return await cache.get()

    assert await asyncio.gather(*map(get_after, range(5))) == [7] * 5
    read.assert_awaited_once()


async def estimate_and_missing_parts(lists, site, read):
    """Returns the list's estimate, and the parts that its page lacks."""
    with loading_page():
        return (await lists.values(site, read, 0))["estimate"], missing_parts()


@pytest.fixture
def site():
    return Mock(get=lambda _: AsyncMock(), **{"clock.now.return_value": 0})


async def test_overviews__slow_part__is_named_as_missing_until_the_background_has_it(
    site, monkeypatch
):
    lists = overviews.Overviews(cache_seconds=60)
    is_loaded = asyncio.Event()
    is_read = asyncio.Event()

    async def read(*_):
        estimate = await in_time("payers", is_loaded.wait(), 0)
        if estimate:
            is_read.set()
        return {"estimate": estimate}

    background = asyncio.create_task(lists.keep_fresh(site, read))
    with monkeypatch.context() as patch:
        patch.setattr(overviews, "_VISITOR_SECONDS", 0.01)
        assert await estimate_and_missing_parts(lists, site, read) == (None, {"payers"})

    is_loaded.set()
    await is_read.wait()
    is_loaded.clear()

    assert await estimate_and_missing_parts(lists, site, read) == (True, set())
    background.cancel()


async def test_overviews__part_fails_once__that_list_is_not_cached(site):
    lists = overviews.Overviews(cache_seconds=60)
    payers = AsyncMock(side_effect=[ChainError("no answer"), "21%"])

    async def read(*_):
        return {"estimate": await in_time("payers", payers())}

    assert await estimate_and_missing_parts(lists, site, read) == (None, {"payers"})
    assert await estimate_and_missing_parts(lists, site, read) == ("21%", set())
    assert await estimate_and_missing_parts(lists, site, read) == ("21%", set())


@pytest.mark.parametrize(("is_slow", "estimate"), [(False, "new"), (True, "old")])
async def test_overviews__outdated_list__is_shown_only_if_the_next_is_slow(
    site, monkeypatch, is_slow, estimate
):
    estimates = iter(["old", "new"])
    may_answer = asyncio.Event()
    may_answer.set()

    async def read(*_):
        await may_answer.wait()
        return {"estimate": next(estimates)}

    lists = overviews.Overviews(cache_seconds=60)
    await lists.values(site, read, 0)
    monkeypatch.setattr(overviews, "_OUTDATED", -1)
    loop = asyncio.get_running_loop()
    clock = loop.time
    monkeypatch.setattr(loop, "time", lambda: clock() + 60)
    if is_slow:
        monkeypatch.setattr(overviews, "_REFRESH_SECONDS", 0.01)
        may_answer.clear()

    assert (await lists.values(site, read, 0))["estimate"] == estimate


async def test_overviews__local_clock_jumps_by_a_day__the_list_is_read_again(site):
    read = AsyncMock(side_effect=[{"estimate": "old"}, {"estimate": "new"}])
    lists = overviews.Overviews(cache_seconds=60)
    await lists.values(site, read, 0)

    site.clock.now.return_value = DAY

    assert (await lists.values(site, read, 0))["estimate"] == "new"
