"""A live cluster's outlook and payers, in the terminal, the REST API and on the pages."""

import asyncio

import pytest
from ape import chain

from rackstream.domain.formatting import utc, yearly
from rackstream.invest.outlooks import measured
from rackstream.invest.trades.reader import TradeCache
from rackstream.invest.trades.yields import read_prices
from rackstream.own.income.reader import newest_block
from rackstream.own.income.sources import PayerReader
from tests.support.contracts.oracle import Figures
from tests.support.contracts.revenue import CONTRACTED
from tests.support.contracts.scenario import EPOCH_SECONDS, USD
from tests.support.website.pages import text_of, visiting


@pytest.fixture(scope="module")
def import_command(income_cluster, record, terminal, issuer, operator, holder, tmp_path_factory):
    """Two half-busy hours: $1 from a customer, $6 from a friend, and $1 an hour from outside."""
    system = record.system()
    system.related.declare(1, holder, income_cluster.first_epoch, bytes(32), sender=issuer)
    for hour in range(2):
        chain.pending_timestamp = income_cluster.start + (hour + 1) * EPOCH_SECONDS
        figures = Figures(1, 400, 3_600, 3_600, 1_800, 900)
        income_cluster.group.post(
            income_cluster.group.report(income_cluster.first_epoch + hour, figures, salt=hour)
        )
    for account in (holder, operator):
        income_cluster.scenario.give_usd(account, 100 * USD)
    terminal.ok("income pay 1 --dollars 1 --kind lease", income_cluster.customer)
    terminal.ok("income pay 1 --dollars 6 --kind lease", holder)
    path = tmp_path_factory.mktemp("statement") / "invoices.csv"
    path.write_text(f"date,amount,reference\n{utc(income_cluster.start + 86_400)[:10]},48,A\n")
    return f"income import 1 {path} --days 2"


def test_outlook__a_live_cluster__starts_from_what_unrelated_payers_brought(
    import_command, terminal, operator
):
    """The cluster has one busy GPU-hour in two hours. A customer paid $1 for it, and a related
    party $6. The import adds $2 of outside income."""
    before = terminal.json("cluster outlook 1")
    terminal.ok(import_command, operator)
    after = terminal.json("cluster outlook 1")

    assert before["basis"] == "measured"
    assert before["utilisationBps"] == 5_000
    assert "$6.00 from related parties is left out." in before["notes"]
    assert before["notes"][-1].startswith("With 15% less rent, the return is ")
    assert "rests on only 2 hours" in before["warning"]
    assert before["rentUsd6"] == str(1 * USD)
    assert after["rentUsd6"] == str(3 * USD)
    # 400 Wh × 1.5 × $0.10 per kWh, and the contracted rate.
    first, second = (int(month["operatorUsd6"]) for month in after["cases"][0]["months"][1:3])
    assert first == second == 730 * (60_000 + CONTRACTED)
    for case in after["cases"]:
        assert case["returnWithoutOutsideBps"] < case["returnBps"]


async def test_payers__page_rest_and_command__agree_and_follow_new_blocks(
    import_command, record, terminal, operator
):
    """The import pays $48 of outside income, at $1 an hour. Two hours have passed,
    and a related party has paid $6."""
    async with visiting(record.deployment) as site:
        before = (await site.get("/v1/clusters/1/payers")).json()
        notices = (await site.get("/v1/clusters/1/notices")).text
        await asyncio.to_thread(terminal.ok, import_command, operator)
        payers = (await site.get("/v1/clusters/1/payers")).json()
        outlook = (await site.get("/v1/clusters/1/outlook")).json()
        page = text_of((await site.get("/cluster/1")).text)

    assert (await asyncio.to_thread(terminal.json, "cluster view 1"))["payers"] == payers
    assert await asyncio.to_thread(terminal.json, "cluster outlook 1") == outlook

    # Half of the one busy GPU-hour was not billable. The imported income covers it.
    assert before["unpaidGpuSeconds"] == 1_800
    assert payers["unpaidGpuSeconds"] == 0
    assert payers["incomeCheck"]["result"] == "unchecked"
    assert "unpaid-hours" not in notices
    assert payers["incomeCheck"]["text"] in page
    assert payers["payers"] == 2
    assert payers["offices"]["operator"] == [operator.address]
    assert "Related parties $6.00" in page
    assert "$48.00 reported by the operator; $2.00, whenever it arrived, is for 1.0 busy" in page

    # `yearly` rounds down to 10 bps, so adding 5 rounds to the nearest, as the page does.
    assert " ".join(yearly(case["returnBps"] + 5) for case in outlook["cases"]) in page
    assert page.count("not advice") == 1


def test_view__rent_between_two_cents__is_rounded_to_the_nearest(
    import_command, terminal, income_cluster
):
    """The one busy GPU-hour has earned $1 so far."""
    terminal.ok("income pay 1 --dollars 1.036 --kind lease", income_cluster.customer)

    shown = " ".join(terminal.ok("cluster view 1 --details").split())

    assert "Revenue per busy GPU-hour $2.04" in shown


async def test_yield__related_and_prepaid_income__is_left_out(
    import_command, record, income_cluster, terminal, operator
):
    """A related party has paid $6. The import pays $48, of which $46 is for other
    hours."""
    await asyncio.to_thread(terminal.ok, import_command, operator)
    income_cluster.distribute()

    async def read(platform):
        at = await newest_block(platform)
        readers = TradeCache(platform), PayerReader(platform)
        return await read_prices(*readers, None, at, [await at.cluster(1)])

    (priced,) = await asyncio.to_thread(record.read, read)

    excluded = (6 + 46) * USD
    to_holders = income_cluster.state.holdersAssigned
    assert priced.income.excluded_usd6 == excluded
    assert priced.yield_at(USD).income_usd6 == max(to_holders - excluded, 0)


async def test_pages__uneven_revenue__show_the_label_and_the_range(
    import_command, record, terminal, holder, monkeypatch
):
    """The cluster is too young for a cross-check, so its result is given."""
    monkeypatch.setattr(measured, "uneven_rates", lambda ledger: (USD // 2, 2 * USD))
    await asyncio.to_thread(terminal.ok, "trade sell 1 --shares 100 --price 20", holder)

    async with visiting(record.deployment) as site:
        outlook = (await site.get("/v1/clusters/1/outlook")).json()
        pages = [text_of((await site.get(path)).text) for path in ("/cluster/1", "/")]

    low, high = (f"{(bps + 50) // 100:,}%".replace("-", "−") for bps in outlook["unevenReturnsBps"])
    for page in pages:
        assert f"{low} to {high} a year, middle case" in page
        assert "Uneven revenue" in page


async def test_page__a_visitors_figures__change_the_cases_or_are_refused(import_command, record):
    async with visiting(record.deployment) as site:
        own = text_of((await site.get("/cluster/1?invest=2,500&rent=0&rent_change=-35")).text)
        wrong = text_of((await site.get("/cluster/1?utilisation=400")).text)
        refused = await site.get("/v1/clusters/1/outlook?utilisation=400")

    assert "If I invest $2,500" in own
    assert "Rents fall 35% a year Money back $0.00 $0.00 $0.00 $0.00" in own
    assert "utilisation is 400%, but must be" in wrong
    assert refused.status_code == 422
