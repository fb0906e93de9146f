"""Formats power bills and curtailments as tables."""

from itertools import groupby

from rackstream.domain.formatting import dollars, exact_dollars, price, utc
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.cli.tables import Table, numbers, table_of
from rackstream.sell.power.reader import PowerBill, kilowatt_hours, period_of
from rackstream.sell.power.schemas import CurtailmentJson


def bill_table(cluster_id: int, bill: PowerBill, *, is_hourly: bool) -> Table:
    """Tabulate a power bill by UTC day, or by hour."""
    table = table_of(f"Power of cluster {cluster_id} {period_of(bill.epochs)}", "from")
    numbers(table, "kWh", "per kWh", "supplier", "tariff", "owed back")
    for _, hours in groupby(bill.hours, lambda hour: hour.epoch // (1 if is_hourly else 24)):
        part = PowerBill(tuple(hours))
        table.add_row(utc(part.epochs.start * EPOCH_SECONDS), *_cells(part))
    table.add_section()
    table.add_row("total", *_cells(bill))
    return table


def _cells(bill: PowerBill) -> list[str]:
    mean = round(bill.cost_down_usd6 / bill.kwh / 100) * 100 if bill.kwh else None
    return [
        kilowatt_hours(bill.kwh),
        "–" if mean is None else dollars(mean, decimals=4),
        *map(exact_dollars, (bill.cost_down_usd6, bill.charged_up_usd6, bill.rebate_usd6)),
    ]


def curtailment_table(cluster_id: int, curtailments: list[CurtailmentJson]) -> Table:
    table = table_of(f"Curtailments of cluster {cluster_id}", "hours")
    numbers(table, "GPUs", "grid paid")
    for row in curtailments:
        paid = price(int(row["gridPaidUsd6"])) if int(row["gridPaidUsd6"]) else "–"
        gpus = f"{row['gpus']:,}" if row["gpus"] else "not announced"
        table.add_row(period_of(range(row["fromEpoch"], row["untilEpoch"])), gpus, paid)
    return table
