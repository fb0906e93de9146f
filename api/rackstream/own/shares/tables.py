"""Builds the table of an owner's pledges for the terminal and the console."""

from collections.abc import Sequence

from rackstream.domain.formatting import shares, utc
from rackstream.domain.types import Address
from rackstream.kit.cli.tables import Table, numbers, table_of
from rackstream.own.shares.reader import Pledge


def pledges_table(owner: Address, pledges: Sequence[Pledge]) -> Table | str:
    if not pledges:
        return f"{owner} has pledged no shares."
    table = table_of(f"Pledges of {owner}", "cluster", "to", "until", "income to")
    numbers(table, "shares", "income of")
    for pledge in pledges:
        table.add_row(
            str(pledge.cluster_id),
            pledge.taker,
            "released" if pledge.expires_at is None else utc(pledge.expires_at),
            pledge.payee or "the owner",
            shares(pledge.amount),
            shares(pledge.assigned),
        )
    return table
