"""Tables that never truncate: long amounts and addresses continue on the next line."""

from __future__ import annotations

from typing import Final

from rich.console import Console
from rich.table import Table

from rackstream.formatting import dollars, price

PIPE_COLUMNS: Final = 132


def standard_output() -> Console:
    """A console for standard output. Files and pipes, which have no width, get a fixed one."""
    terminal = Console()
    return terminal if terminal.is_terminal else Console(width=PIPE_COLUMNS)


def table_of(title: str, *columns: str) -> Table:
    table = Table(title=title, title_justify="left", header_style="bold")
    for column in columns:
        table.add_column(column, overflow="fold")
    return table


def numbers(table: Table, *columns: str) -> None:
    for column in columns:
        table.add_column(column, justify="right", overflow="fold")


def money(usd6: int) -> str:
    """An exact amount: dollars and cents, and the further decimals dimmed."""
    cents, exact = dollars(usd6), price(usd6)
    return f"{cents}[dim]{exact.removeprefix(cents)}[/dim]"


def gpu_hours(gpu_seconds: int) -> str:
    """GPU-seconds as GPU-hours, rounded down."""
    hundredths = gpu_seconds // 36
    return f"{hundredths // 100:,}.{hundredths % 100:02d} GPU-h"
