"""The operator settles electricity and curtailments by the command that people run."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from rackstream.chain.views import IncomeKind
from tests.support.cli.terminal import Terminal
from tests.support.contracts.oracle import Figures, end_of
from tests.support.contracts.scenario import USD, current_epoch, default_spec
from tests.support.features.marketplace import FUNDS, Marketplace

GPU_SECONDS = 8 * 3_600


@pytest.fixture(scope="module")
def terminal(marketplace: Marketplace) -> Terminal:
    return Terminal(marketplace.folder)


def _at(epoch: int) -> str:
    return f"{datetime.fromtimestamp(epoch * 3_600, UTC):%Y-%m-%dT%H:%M}"


def _report_hours(
    marketplace: Marketplace, folder: Path, energies_wh: list[int], usd_per_mwh: list[int]
) -> str:
    """Report the first hours; returns the arguments with a file of these dollars a MWh."""
    first = current_epoch()
    for epoch, energy_wh in enumerate(energies_wh, first):
        figures = Figures(1, energy_wh, GPU_SECONDS, GPU_SECONDS, 0, 0)
        marketplace.group.post_at(
            end_of(epoch), marketplace.group.report(epoch, figures, salt=epoch - first)
        )
    rows = "".join(f"{_at(epoch)}Z,{price}\n" for epoch, price in enumerate(usd_per_mwh, first))
    (folder / "prices.csv").write_text(f"start,price (USD/MWh)\n{rows}")
    return f"1 --prices {folder / 'prices.csv'}"


def test_power__cheaper_than_the_tariff__pays_back_each_hour_once(marketplace, terminal, tmp_path):
    """The tariff is $92.90 per MWh, and the PUE 1.3. The operator owes back what the tariff charged
    above the market price."""
    first = current_epoch()
    operator = marketplace.scenario.operator
    arguments = _report_hours(
        marketplace, tmp_path, energies_wh=[5_000, 2_000, 1_001], usd_per_mwh=[40, -20, 81, 50]
    )
    two_hours = f"{arguments} --end {_at(first + 2)}"
    # A stranger's payment with the same reference settles nothing.
    waterfall = marketplace.scenario.system.waterfall
    reference = f"power {first}-{first + 1}".encode()
    marketplace.stablecoin.approve(waterfall, USD, sender=marketplace.customer)
    waterfall.receiveIncome(
        1, USD, IncomeKind.OTHER, reference.ljust(32, b"\0"), sender=marketplace.customer
    )
    assert "is not an operator" in terminal.refused(f"power pay {two_hours}", marketplace.customer)

    # 6.5 kWh × (9.29 − 4) ¢ + 2.6 kWh × (9.29 + 2) ¢
    assert "$0.63739 paid to the cluster" in terminal.ok(f"power pay {two_hours}", operator)
    assert "Nothing sent" in terminal.ok(f"power pay {two_hours}", operator)
    bill = terminal.json(f"power bill {two_hours}")
    assert bill["energyWh"] == 6_500 + 2_600
    assert bill["owedBackUsd6"] == "637390"
    assert len(bill["hours"]) == 2
    assert bill["payments"] == [{"fromEpoch": first, "untilEpoch": first + 2, "usd6": "637390"}]

    # A range that includes the paid hours is refused. The fourth hour has a price but no report.
    assert "already paid for the hours" in terminal.refused(f"power pay {arguments}", operator)

    # The third hour's 1.3013 kWh were charged at 9.29 ¢, rounded up, and cost 8.1 ¢, rounded down.
    third_hour_usd6 = 120_891 - 105_405
    assert "Left out: 1 h" in terminal.ok(
        f"power pay {arguments} --start {_at(first + 2)}", operator
    )
    assert marketplace.stablecoin.balanceOf(operator) == FUNDS - 637_390 - third_hour_usd6
    assert (
        marketplace.scenario.system.waterfall.state(1).received == USD + 637_390 + third_hour_usd6
    )


def test_pay__hours_that_a_former_operator_paid_for__are_not_paid_again(
    marketplace, terminal, tmp_path
):
    first = current_epoch()
    scenario = marketplace.scenario
    former = scenario.operator
    successor = marketplace.customer
    arguments = _report_hours(marketplace, tmp_path, energies_wh=[5_000] * 2, usd_per_mwh=[40] * 2)
    first_hour = f"power pay {arguments} --end {_at(first + 1)}"
    terminal.ok(first_hour, former)
    terminal.ok(f"cluster appoint 1 --power operator --who {successor}", scenario.issuer)
    terminal.ok(f"cluster dismiss-operator 1 --who {former}", scenario.issuer)
    # Once it is dismissed, the former operator is a stranger.
    reference = f"power {first + 1}-{first + 1}".encode().ljust(32, b"\0")
    marketplace.stablecoin.approve(scenario.system.waterfall, USD, sender=former)
    scenario.system.waterfall.receiveIncome(1, USD, IncomeKind.OTHER, reference, sender=former)

    assert "Nothing sent" in terminal.ok(first_hour, successor)
    second_hour = f"power pay {arguments} --start {_at(first + 1)}"
    assert "paid to the cluster" in terminal.ok(second_hour, successor)


def test_power__free_energy_and_a_new_tariff__returns_what_the_waterfall_charged(
    marketplace, terminal, tmp_path
):
    """Power was free in all three hours, so the operator keeps only the cost of its eight GPUs."""
    system = marketplace.scenario.system
    cheaper = default_spec(tariffUsd6PerKwh=50_000, pueBps=12_000)
    system.registry.scheduleSpec(
        1, current_epoch() + 2, cheaper, sender=marketplace.scenario.issuer
    )
    arguments = _report_hours(
        marketplace, tmp_path, energies_wh=[5_000, 2_000, 3_000], usd_per_mwh=[0, 0, 0]
    )

    columns = "--layout time=start,price=usd,stamps=start"
    line = f"power pay {arguments} {columns} --end {_at(current_epoch())} --hourly"
    paid = terminal.run(line, marketplace.scenario.operator)

    assert paid.exit_code == 0, paid.stderr
    contracted = 3 * 8 * cheaper["contractedRateUsd6PerGpuHour"]
    assert system.waterfall.state(1).received == system.waterfall.operatorDueUsd6(1)[0] - contracted


def test_outlook__refund_and_grid_payment__are_no_rent(marketplace, terminal, tmp_path):
    """The eight GPUs earn $8 in their first hour. Its 6.5 kWh were free, and charged at 9.29 ¢."""
    operator = marketplace.scenario.operator
    later = current_epoch() + 3
    arguments = _report_hours(marketplace, tmp_path, energies_wh=[5_000], usd_per_mwh=[0])
    terminal.ok("income pay 1 --dollars 8 --kind lease", marketplace.customer)
    before = terminal.json("cluster outlook 1")

    terminal.ok(f"power pay {arguments}", operator)
    terminal.ok(f"power curtail 1 --gpus 1 --start {_at(later)} --end {_at(later + 1)}", operator)
    terminal.ok(f"power pass-on 1 --dollars 3 --start {_at(later)}", operator)

    after = terminal.json("cluster outlook 1")
    assert after["rentUsd6"] == before["rentUsd6"] == str(USD)
    notes = " ".join(after["notes"])
    assert "One-off payments of $3.00 are left out. Power refunds of $0.60 are left out" in notes
    assert "If power refunds of $0.0754 per busy GPU-hour go on" in notes


def test_bill__no_hour_is_reported__is_refused(marketplace, terminal, tmp_path):
    early = _report_hours(marketplace, tmp_path, energies_wh=[], usd_per_mwh=[90])

    assert "no finalised measurements" in terminal.refused(f"power bill {early}")


def test_power__dearer_than_the_tariff__moves_no_money(marketplace, terminal, tmp_path):
    """With the surcharge, power cost $0.10 per kWh more than the tariff, for 1.3 kWh."""
    arguments = _report_hours(marketplace, tmp_path, energies_wh=[1_000], usd_per_mwh=[90])
    output = terminal.ok(f"power pay {arguments} --surcharge 0.1029", marketplace.scenario.operator)
    assert "The operator is owed $0.13." in output
    assert "UTC, $0.09 per kWh, from row 2" in output
    assert marketplace.stablecoin.balanceOf(marketplace.scenario.operator) == FUNDS


def test_curtail__announced_in_time__the_grids_payment_becomes_income_once(marketplace, terminal):
    now = current_epoch()
    operator = marketplace.scenario.operator
    marketplace.rent(marketplace.customer, gpus=4, hours=24, price_usd6=2_000_000)
    marketplace.rent(marketplace.newcomer, gpus=3, hours=2, price_usd6=3_000_000)

    def curtail(gpus: int, first: int, until: int) -> str:
        return f"power curtail 1 --gpus {gpus} --start {_at(now + first)} --end {_at(now + until)}"

    pass_on = f"power pass-on 1 --dollars 29 --start {_at(now + 2)}"

    # Nothing is announced yet, and the cluster has eight GPUs.
    for wrong, words in (
        (pass_on, "no curtailment"),
        (f"{pass_on}:30", "full hour"),
        (curtail(gpus=4, first=0, until=2), "announced in advance"),
        (curtail(gpus=9, first=2, until=4), "GPUs"),
        (curtail(gpus=4, first=3, until=2), "hours"),
    ):
        assert words in terminal.refused(wrong, operator)

    # The saving is 4 GPUs × 2 hours × 0.7 kW × PUE 1.3.
    # The refunds are 3 × $3 + $2 in the first hour, 4 × $2 in the second.
    terms = " ".join(terminal.json(f"{curtail(gpus=4, first=2, until=4)} --yes", operator)["terms"])
    assert "saves 7.280 kWh. Lessees get back up to $19.00" in terms
    assert "a grid price of $2.609891 per kWh" in terms  # $19 ÷ 7.28, rounded up.

    # An overlapping curtailment is refused. An adjacent one is accepted, and then withdrawn.
    assert "another curtailment" in terminal.refused(curtail(gpus=1, first=3, until=5), operator)
    terminal.ok(curtail(gpus=1, first=4, until=5), operator)
    withdraw = f"power curtail 1 --gpus 0 --start {_at(now + 4)} --end {_at(now + 5)}"
    assert terminal.run(withdraw, operator).exit_code == 0

    # The grid's $29 are passed on. Repeating that sends nothing.
    terminal.ok(pass_on, operator)
    again = terminal.run(pass_on, operator)
    assert "Nothing sent" in again.stdout
    assert marketplace.scenario.system.waterfall.state(1).received == 29 * USD
    assert terminal.json("power curtailments 1") == [
        {"fromEpoch": now + 2, "untilEpoch": now + 4, "gpus": 4, "gridPaidUsd6": "29000000"}
    ]
    assert "$29.00" in terminal.run("power curtailments 1").stdout


def test_pass_on__event_that_was_not_announced__is_paid_once_and_listed(marketplace, terminal):
    now = current_epoch()
    operator = marketplace.scenario.operator

    def pass_on(dollars: int, first: int, until: int) -> str:
        hours = f"--start {_at(now + first)} --end {_at(now + until)}"
        return f"power pass-on 1 --dollars {dollars} {hours}"

    terminal.ok(pass_on(29, first=-1, until=1), operator)

    assert "Nothing sent" in terminal.ok(pass_on(29, first=-1, until=1), operator)
    assert "already paid" in terminal.refused(pass_on(29, first=0, until=2), operator)
    assert "have not begun" in terminal.refused(pass_on(29, first=5, until=6), operator)
    assert "hours" in terminal.refused(pass_on(29, first=-3, until=-3), operator)
    assert marketplace.scenario.system.waterfall.state(1).received == 29 * USD
    assert terminal.json("power curtailments 1") == [
        {"fromEpoch": now - 1, "untilEpoch": now + 1, "gpus": 0, "gridPaidUsd6": "29000000"}
    ]
