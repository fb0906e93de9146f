"""An account's income statement, by month.

`rackstream.statement.reader` reads it.
"""

from __future__ import annotations

from collections import Counter

from rich.table import Table

from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.kit.cli.tables import money, numbers, table_of
from rackstream.statement.income_statement import IncomeStatement, Year, parse_zone
from rackstream.statement.reader import StatementReader
from rackstream.types import Address


def read(record: Record, owner: Address, year: int, zone: str) -> IncomeStatement:
    """The account's statement. Raises as `StatementReader.read`, and Malformed, OutOfRange."""
    wanted = Year(year, parse_zone(zone))
    return query_chain(
        record.chain_id,
        lambda client: StatementReader(client, record.deployment).read(owner, wanted),
        origin=record.deployment.origin,
    )


def table(statement: IncomeStatement) -> Table:
    """The months in which something was earned or paid."""
    earned, paid, interest = Counter[int](), Counter[int](), Counter[int]()
    for day in statement.earned:
        earned[day.day.month] += day.amount_usd6
    for months, payments in ((paid, statement.paid), (interest, statement.interest_paid)):
        for payment in payments:
            months[payment.at.month] += payment.amount_usd6
    columns = {"earned": earned, "paid out": paid}
    if interest:
        columns["interest paid"] = interest
    shown = table_of(f"Income of {statement.holder}", f"month ({statement.zone})")
    numbers(shown, *columns)
    for month in sorted({*earned, *paid, *interest}):
        amounts = (money(one[month]) for one in columns.values())
        shown.add_row(f"{statement.year}-{month:02}", *amounts)
    shown.add_section()
    shown.add_row(str(statement.year), *(money(one.total()) for one in columns.values()))
    return shown
