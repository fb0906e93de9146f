"""Formats a cluster's outlook and its payers as tables for the terminal."""

from typing import TYPE_CHECKING

from rackstream.domain.formatting import whole_dollars
from rackstream.domain.terms import grave_risk
from rackstream.invest.outlooks.messages import case_rows, describe_trend, payer_rows, period_of
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import Table, facts_of, numbers, table_of
from rackstream.own.clusters.outlook import NO_ADVICE, STAKE_USD6, Outlook

if TYPE_CHECKING:
    from rackstream.invest.outlooks.delivery import Delivery
    from rackstream.invest.outlooks.reader import Prospects


def outlook_parts(outlook: Outlook, trend_bps: int | None = None) -> list[Part]:
    if outlook.missing:
        return [outlook.missing]
    table = table_of(f"If I invest {whole_dollars(STAKE_USD6)}", "")
    numbers(table, *outlook.named_cases)
    for name, values in case_rows(outlook, STAKE_USD6).items():
        table.add_row(name, *values)
    warning = [grave_risk(outlook.warning)] if outlook.warning else []
    trend = [] if trend_bps is None else [describe_trend(trend_bps)]
    return [table, *warning, f"{outlook.premise}.", *trend, *outlook.remarks, NO_ADVICE]


def delivery_parts(delivery: Delivery | None) -> list[Part]:
    if delivery is None:
        return []
    table = table_of("Forecast and actual", "figure", "period")
    numbers(table, "forecast", "actual", "difference")
    for row in delivery.rows():
        table.add_row(*row)
    return [table, delivery.verdict]


def payers_table(found: Prospects) -> Table:
    table = facts_of(f"Who paid in {period_of(found)}")
    for name, value, explanation in payer_rows(found):
        table.add_row(name, f"{value}  [dim]{explanation}[/dim]" if explanation else value)
    table.add_section()
    for office, accounts in found.offices.items():
        table.add_row(office.capitalize(), "\n".join(accounts) or "nobody")
    return table
