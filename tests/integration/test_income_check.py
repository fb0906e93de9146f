"""Three operators of offered clusters run the same 90 days. Their agents report no billed time."""

import asyncio

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from rackstream.own.clusters.deal.forecast import Forecast
from tests.support.contracts import raising
from tests.support.contracts.oracle import Figures, ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD, current_epoch, default_spec, travel_to_epoch
from tests.support.deployments.fixtures import record, records, terminal  # noqa: F401
from tests.support.website.pages import text_of, visiting

# ruff: noqa: F811

GPU_SECONDS = 8 * 3_600
PASSED_ON = {1: lambda usd: usd, 2: lambda usd: usd / 2, 3: lambda _: 1}


@pytest.fixture
def reporters(
    recorded_scenario, admin, oracle_admin, keeper, issuer, newcomer, transfer_agent, holder
):
    """The clusters are live, each with a forecast of $2.40."""
    system = recorded_scenario.system
    offers = []
    recorded_scenario.attest(holder)
    for _ in PASSED_ON:
        vehicle, cluster_id, share = raising.found_cluster(recorded_scenario, issuer)
        charter = raising.charter(recorded_scenario.operator, transfer_agent)
        terms = raising.terms(newcomer)
        data = vehicle.constitute.encode_input(cluster_id, [], charter, terms)
        issuer.transfer(vehicle, 0, data=data + Forecast(2_400_000, is_stated=True).published)
        system.registry.openFunding(cluster_id, sender=recorded_scenario.registrar)
        offer = raising.Raise(
            recorded_scenario, system.offering, vehicle, cluster_id, share, issuer, newcomer
        )
        offer.subscribe(holder, raising.HARD_CAP)
        offers.append(offer)
    offers[-1].close()
    epoch = current_epoch() + 3
    for offer in offers:
        offer.allot([holder])
        offer.vehicle.scheduleSpec(epoch, default_spec(), sender=recorded_scenario.trustee)
    travel_to_epoch(epoch)
    for offer in offers:
        offer.vehicle.goLive(bytes([offer.cluster_id]) * 32, sender=recorded_scenario.trustee)
    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(1))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    recorded_scenario.give_usd(recorded_scenario.operator, 100_000 * USD)
    return ReporterGroup(system.oracle, keys, keeper)


async def test_income_check__three_operators__warns_of_the_two_who_keep_income(
    reporters, record, terminal, operator, tmp_path
):
    """Operator 1 passes on all income, operator 2 half of it, and operator 3 one dollar a month."""
    first = int(reporters.oracle.nextEpoch(1))
    figures = [
        Figures(
            number,
            energy_wh=8 * 600,
            contracted=GPU_SECONDS,
            available=GPU_SECONDS,
            busy=GPU_SECONDS,
            billable=0,
        )
        for number in PASSED_ON
    ]

    def live_through(day):
        """Ten days after each month of 30 days, its statement is imported."""
        for epoch in range(first + 24 * (day - 1), first + 24 * day):
            at = max(int(chain.pending_timestamp), (epoch + 1) * 3_600)
            reporters.post_at(at, reporters.report(epoch, *figures))
        if day in (40, 70):
            # A month of eight GPUs at the forecast $2.40 per hour, falling by 20% a year.
            mid_month = day - 10 - 15
            usd = 30 * 24 * 8 * 2.4 * 0.8 ** (mid_month / 365)
            last_day = utc(first * 3_600 + (day - 11) * DAY)[:10]
            for number, passed_on in PASSED_ON.items():
                path = tmp_path / "month.csv"
                path.write_text(f"date,amount,reference\n{last_day},{passed_on(usd):.2f},M-{day}\n")
                terminal.ok(f"income import {number} {path} --days 30", operator)

    warning_days = {number: [] for number in PASSED_ON}
    async with visiting(record.deployment) as site:
        for day in range(1, 91):
            await asyncio.to_thread(live_through, day)
            for number, days in warning_days.items():
                notices = await site.get(f"/v1/clusters/{number}/notices")
                if "unpaid-hours" in notices.raise_for_status().text:
                    days.append(day)
        honest, half, none = [
            (await site.get(f"/v1/clusters/{number}/payers")).json()["incomeCheck"]
            for number in PASSED_ON
        ]
        page = text_of((await site.get("/cluster/2")).text)

    # Income may be 41 days late, and a comparison needs 3 days. So warnings begin on day 44.
    assert warning_days == {1: [], 2: list(range(44, 91)), 3: list(range(44, 91))}
    assert honest["result"] == "matches"
    assert honest["yardstick"] == "forecast"
    assert int(half["missingUsd6"]) == pytest.approx(int(half["expectedUsd6"]) / 2, rel=0.05)
    assert int(none["receivedUsd6"]) < 2 * USD
    assert half["text"] in page
    assert half["text"] in await asyncio.to_thread(terminal.ok, "cluster view 2")
