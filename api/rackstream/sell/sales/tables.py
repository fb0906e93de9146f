"""Prints a cluster's sales."""

from rich.text import Text

from rackstream.domain.formatting import cents_down, rounding_down
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import money, numbers, table_of
from rackstream.own.income.statements.lines import describe_days
from rackstream.sell.sales import messages
from rackstream.sell.sales.reader import SalesReading


def sales_tables(found: SalesReading) -> list[Part]:
    sales = found.sales
    period = describe_days(sales.days)
    if not sales.rows and not sales.received_usd6:
        return [f"Cluster {found.cluster_id} has no sales for {period}."]
    rows = table_of(
        f"Sales of cluster {found.cluster_id}, {period}", "day (UTC)", "model", "source"
    )
    numbers(rows, "requests", "input tokens", "output tokens", "income")
    for row in sales.rows:
        rows.add_row(
            describe_days(range(row.day, row.day + 1)),
            Text(row.model or "unknown"),
            row.source,
            *map(messages.count_text, (row.requests, row.input_tokens, row.output_tokens)),
            cents_down(row.income_usd6),
        )
    if rounding_usd6 := rounding_down([row.income_usd6 for row in sales.rows]):
        rows.add_row("Rounding", *[""] * 5, cents_down(rounding_usd6))
    totals = table_of("", "total")
    numbers(totals, "amount")
    for label, usd6 in messages.reconciliation(sales):
        totals.add_row(label, cents_down(usd6))
    totals.add_section()
    for label, usd6 in messages.per_million_tokens(found):
        totals.add_row(label, money(usd6))
    return [rows, totals, messages.CAVEAT]
