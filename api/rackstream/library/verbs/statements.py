"""Reads an account's income statement for the library, and tabulates it by month."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import wraps
from pathlib import Path
from typing import Any

from rackstream.base.tables.layout import Layout
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import cents_down, dollars, floor_cent, mid_sentence, shares
from rackstream.domain.types import Address
from rackstream.invest.portfolios.rate_file import find_rates
from rackstream.invest.statement.files import kind_of, to_json, write
from rackstream.invest.statement.income_statement import (
    Amounts,
    IncomeStatement,
    parse_period,
    parse_zone,
    total_in_cents,
)
from rackstream.invest.statement.reader import StatementReader
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.kit.cli.tables import Table, numbers, table_of
from rackstream.own.shares.names import read_names


def accepts_owner_first[**Parameters, Value](
    method: Callable[Parameters, Value],
) -> Callable[Parameters, Value]:
    """Let a method of `(year, owner)` take the owner first, as the console's verb does."""

    @wraps(method)
    def reordered(*arguments: Any, **named: Any) -> Value:
        client, *given = arguments
        first = given[0] if given else None
        is_account = hasattr(first, "address") or str(first).startswith(("0x", "TEST::"))
        if is_account and named.get("owner") is None:
            named["owner"] = given.pop(0)
        arguments = client, *given
        return method(*arguments, **named)

    return reordered


async def read(
    platform: Platform,
    owner: Address,
    year: int | None,
    zone: str,
    days: tuple[str | None, str | None] = (None, None),
) -> IncomeStatement:
    """Read the statement of a year, or between two days. The default is the chain's year."""
    if year is None and not any(days):
        year = datetime.fromtimestamp(await platform.now(), parse_zone(zone)).year
    return await StatementReader(platform).read(owner, parse_period(year, *days, zone))


async def _show(
    run: Run,
    owner: Address | None,
    year: int | None,
    zone: str,
    path: Path | None,
    currency: str | None,
    rates: Sequence[Path],
    first_day: str | None = None,
    last_day: str | None = None,
    names_path: Path | None = None,
    names_layout: str = "",
) -> None:
    kind = None if path is None else kind_of(path)
    daily_rates = find_rates(currency, rates)
    names = {}
    if names_path is not None:
        layout = Layout.parse(names_layout, "names_layout")
        names = read_names(names_path, layout, find=run.connection.find_signer, say=run.say)
    holder = owner or run.address
    found = await read(run.platform, holder, year=year, zone=zone, days=(first_day, last_day))
    statement = replace(found, rates=daily_rates).named(names)
    notes = [statement.rate_note] if statement.rate_note else []
    run.show(to_json(statement), *_by_month(statement), *_balances(statement), *notes)
    if path is not None and kind is not None:
        files = write(statement, kind, path)
        run.say(f"Written to {' and '.join(map(str, files))}")


show = Verb("statement", _show, Needs())


def _by_month(statement: IncomeStatement) -> Iterator[Table]:
    held = {month for cluster in statement.clusters for month in cluster.months}
    whose = statement.name or statement.holder
    yield _table(statement, f"Income of {whose}", statement.income, held)
    if capital := statement.capital:
        yield _table(statement, "Purchases, sales and capital", capital)


def _table(
    statement: IncomeStatement, title: str, columns: Mapping[str, Amounts], held: Iterable[str] = ()
) -> Table:
    """Tabulate totals by month. The months in `held` get a row even without any amount."""
    rates = statement.rates

    def amounts_in(month: str) -> dict[str, Amounts]:
        """Return each column's amounts in a month, or in the period if `month` is empty."""
        return {
            label: [(day, usd6) for day, usd6 in rows if str(day).startswith(month)]
            for label, rows in columns.items()
        }

    def cells(month: str) -> Iterator[str]:
        for label, amounts in amounts_in(month).items():
            cell = dollars(total_in_cents(label, amounts))
            if rates:
                cell += f"\n{rates.format(rates.total_down(amounts))}"
            yield cell

    shown = table_of(title, f"month ({statement.zone})")
    numbers(shown, *map(mid_sentence, columns))
    months = {f"{day:%Y-%m}" for rows in columns.values() for day, _ in rows}
    rounding = {label: total_in_cents(label, rows) for label, rows in columns.items()}
    for month in sorted(months.union(held)):
        shown.add_row(month, *cells(month))
        for label, amounts in amounts_in(month).items():
            rounding[label] -= total_in_cents(label, amounts)
    if any(rounding.values()):
        shown.add_row("Rounding", *map(dollars, rounding.values()))
    shown.add_section()
    shown.add_row(statement.period.name, *cells(""))
    return shown


def _balances(statement: IncomeStatement) -> Iterator[Table | str]:
    if not statement.balances:
        return
    shown = table_of("Shares and unclaimed income", "cluster")
    numbers(shown, "opening\nshares", "closing\nshares")
    numbers(shown, "opening\nunclaimed", "earned", "claimed", "rounding", "closing\nunclaimed")
    shown.optional = ("rounding",)
    for row in statement.balances:
        flows_usd6 = row.opening_usd6, row.earned_usd6, row.claimed_usd6
        opening, earned, claimed = map(floor_cent, flows_usd6)
        shown.add_row(
            str(row.share.cluster_id),
            *map(shares, (row.opening_units, row.closing_units)),
            *map(cents_down, flows_usd6),
            dollars(floor_cent(row.closing_usd6) - (opening + earned - claimed)),
            cents_down(row.closing_usd6),
        )
    yield shown
    yield f"Still to stream on these shares at the end: {cents_down(statement.to_stream_usd6)}."
