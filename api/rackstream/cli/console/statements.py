"""An account's income statement, by month.

`rackstream.statement.reader` reads it.
"""

from __future__ import annotations

from collections import Counter
from pathlib import Path

from rich.table import Table

from rackstream.chain.platform import Platform
from rackstream.kit.cli.nouns import Needs, Verb
from rackstream.kit.cli.run import Run
from rackstream.kit.cli.tables import money, numbers, table_of
from rackstream.statement.files import kind_of, write
from rackstream.statement.income_statement import IncomeStatement, Year, parse_zone
from rackstream.statement.reader import StatementReader
from rackstream.types import Address


async def read(platform: Platform, owner: Address, year: int, zone: str) -> IncomeStatement:
    """The account's statement. Raises as `StatementReader.read`, and Malformed, OutOfRange."""
    reader = StatementReader(platform.client, platform.deployment)
    return await reader.read(owner, Year(year, parse_zone(zone)))


async def _show(run: Run, owner: Address, year: int, zone: str, path: Path | None) -> None:
    kind = None if path is None else kind_of(path)
    statement = await read(run.platform, owner, year, zone)
    run.show(statement, table(statement))
    if path is not None and kind is not None:
        run.say(f"Written to {' and '.join(map(str, write(statement, kind, path)))}")


show = Verb("statement", _show, Needs())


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
        amounts = (money(column[month]) for column in columns.values())
        shown.add_row(f"{statement.year}-{month:02}", *amounts)
    shown.add_section()
    shown.add_row(str(statement.year), *(money(column.total()) for column in columns.values()))
    return shown
