"""The operator settles electricity and curtailments by the command that people run."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

import click
import pytest

from rackstream.errors import Conflict, InvalidInput, NotAuthorised, NotFound
from tests.support.marketplace import FUNDS, Marketplace, open_marketplace
from tests.support.oracle import Figures, end_of
from tests.support.scenario import USD, Scenario, current_epoch, default_spec

GPU_SECONDS = 8 * 3_600


@pytest.fixture(scope="module")
def place(request: pytest.FixtureRequest, scenario: Scenario) -> Marketplace:
    return open_marketplace(request, scenario)


def _at(epoch: int) -> str:
    return f"{datetime.fromtimestamp(epoch * 3_600, UTC):%Y-%m-%dT%H:%M}"


def _metered(place: Marketplace, folder: Path, energies_wh: list[int], prices: list[int]) -> str:
    """Report the first hours; returns the command with a file of these dollars a MWh."""
    first = current_epoch()
    for epoch, energy_wh in enumerate(energies_wh, first):
        figures = Figures(1, energy_wh, GPU_SECONDS, GPU_SECONDS, 0, 0)
        place.group.post_at(end_of(epoch), place.group.report(epoch, figures, salt=epoch - first))
    rows = "".join(f"{_at(epoch)}Z,{price}\n" for epoch, price in enumerate(prices, first))
    (folder / "prices.csv").write_text(f"start,price (USD/MWh)\n{rows}")
    return f"power --cluster 1 --prices {folder / 'prices.csv'}"


def test_power__cheaper_than_the_tariff__pays_back_each_hour_once(
    place: Marketplace, tmp_path: Path
) -> None:
    first, operator = current_epoch(), place.scenario.operator
    power = _metered(place, tmp_path, [5_000, 2_000, 1_001], [40, -20, 81, 50])
    two_hours = f"{power} --pay --until {_at(first + 2)}"
    # A stranger's payment with the same reference settles nothing.
    place.run(f"pay --cluster 1 --dollars 1 --account TEST::13 --ref 'power {first}-{first + 1}'")
    with pytest.raises(NotAuthorised):
        place.run(two_hours, place.mira)

    # 6.5 kWh × (9.29 − 4) ¢ + 2.6 kWh × (9.29 + 2) ¢
    assert "$0.63739 paid to the cluster" in place.run(two_hours, operator)
    assert "Nothing sent" in place.run(two_hours, operator)
    with pytest.raises(Conflict, match="already paid for the hours"):
        place.run(f"{power} --pay", operator)
    # 1.3013 kWh: 120,890.77 units charged, rounded up; 105,405.3 paid, rounded down.
    assert "Left out: 1 h" in place.run(f"{power} --pay --from {_at(first + 2)}", operator)
    assert place.coin.balanceOf(operator) == FUNDS - 637_390 - 15_486
    assert place.scenario.system.waterfall.state(1).received == USD + 637_390 + 15_486


def test_power__free_energy_and_a_new_tariff__returns_what_the_waterfall_charged(
    place: Marketplace, tmp_path: Path
) -> None:
    system = place.scenario.system
    cheaper = default_spec(tariffUsd6PerKwh=50_000, pueBps=12_000)
    system.registry.scheduleSpec(1, current_epoch() + 2, cheaper, sender=place.scenario.issuer)
    power = _metered(place, tmp_path, [5_000, 2_000, 3_000], [0, 0, 0])

    place.run(f"{power} --pay --hourly", place.scenario.operator)

    contracted = 3 * 8 * cheaper["contractedRateUsd6PerGpuHour"]
    assert system.waterfall.state(1).received == system.waterfall.operatorDueUsd6(1)[0] - contracted


def test_power__dearer_than_the_tariff__moves_no_money(place: Marketplace, tmp_path: Path) -> None:
    with pytest.raises(NotFound, match="no final hour"):
        place.run(_metered(place, tmp_path, [], [90]))
    power = _metered(place, tmp_path, [1_000], [90])
    said = place.run(f"{power} --surcharge 0.1029 --pay", place.scenario.operator)
    assert "The operator is owed $0.13." in said
    assert place.coin.balanceOf(place.scenario.operator) == FUNDS


def test_curtail__announced_in_time__the_grids_payment_becomes_income_once(
    place: Marketplace,
) -> None:
    now, operator = current_epoch(), place.scenario.operator
    place.rent(place.mira, 4, 24, 2_000_000)
    place.rent(place.ben, 3, 2, 3_000_000)

    def curtail(gpus: int, first: int, until: int) -> str:
        hours = f"--from {_at(now + first)} --until {_at(now + until)}"
        return place.run(f"power --cluster 1 --curtail {gpus} {hours}", operator)

    paid = f"power --cluster 1 --grid-paid 29 --from {_at(now + 2)}"
    with pytest.raises(NotFound, match="no curtailment"):
        place.run(paid, operator)
    with pytest.raises(click.BadParameter, match="full hour"):
        place.run(f"{paid}:30", operator)
    for wrong, words in (
        ((4, 0, 2), "before its first"),
        ((9, 2, 4), "GPUs"),
        ((4, 3, 2), "hours"),
    ):
        with pytest.raises(InvalidInput, match=words):
            curtail(*wrong)

    # 3 × $3 + $2 in the first hour, 4 × $2 in the second.
    assert "saves 7.280 kWh. Lessees get back up to $19.00" in curtail(4, 2, 4)
    with pytest.raises(Conflict, match="another curtailment"):
        curtail(1, 3, 5)
    curtail(1, 4, 5)
    curtail(0, 4, 5)
    place.run(paid, operator)
    assert "Nothing sent" in place.run(paid, operator)
    assert place.scenario.system.waterfall.state(1).received == 29 * USD
    listed = place.run("power --cluster 1")
    assert (listed.count("from"), "UTC 4 $29.00" in listed) == (1, True)
