"""A cluster's days, with their GPU time and money. Backtests and simulations both return them."""

from collections.abc import Sequence

from rackstream.base.schemas import BigInteger, Row
from rackstream.domain.formatting import dollars, percent, rounding_down
from rackstream.kit.cli.tables import Table, gpu_hours, numbers, table_of


class Day(Row):
    """Up to 24 hours from the Unix time `start`. The last four amounts add up to the income."""

    start: int
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int
    energy_wh: int
    income_usd6: BigInteger
    operator_usd6: BigInteger
    lenders_usd6: BigInteger
    reserve_usd6: BigInteger
    holders_usd6: BigInteger


def sums_of(days: Sequence[Day]) -> dict[str, int]:
    return {name: sum(day[name] for day in days) for name in Day.model_fields if name != "start"}


def totals_table(totals: Day, income_label: str = "income", earlier_costs_usd6: int = 0) -> Table:
    """`earlier_costs_usd6` is the part of the running costs that is for hours before these days."""
    table = table_of("", "metric")
    table.show_header = False
    numbers(table, "value")
    all_seconds = totals.contracted_gpu_seconds
    table.add_row("uptime", percent(totals.available_gpu_seconds, all_seconds))
    table.add_row("utilisation", percent(totals.busy_gpu_seconds, all_seconds))
    table.add_row("busy time", gpu_hours(totals.busy_gpu_seconds))
    table.add_row("energy, before PUE", f"{totals.energy_wh / 1_000:,.1f} kWh", end_section=True)
    table.add_row(income_label, dollars(totals.income_usd6))
    steps = {"− running costs": totals.operator_usd6 - earlier_costs_usd6}
    if earlier_costs_usd6:
        steps["− costs of earlier hours"] = earlier_costs_usd6
    if totals.lenders_usd6:
        steps["− lenders"] = totals.lenders_usd6
    steps["− reserve"] = totals.reserve_usd6
    if rest_usd6 := rounding_down([*steps.values(), totals.holders_usd6]):
        steps["− rounding"] = rest_usd6
    steps["= holders"] = totals.holders_usd6
    for step, usd6 in steps.items():
        table.add_row(step, dollars(usd6))
    table.add_section()
    return table
