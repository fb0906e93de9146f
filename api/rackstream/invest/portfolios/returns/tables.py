"""Prints a cluster's returns."""

from collections import defaultdict
from typing import Final

from rackstream.domain.formatting import at_least, cents, dollars, nearest_cent, utc, yearly
from rackstream.invest.portfolios.returns.investment import InvestorRole
from rackstream.invest.portfolios.returns.schemas import ReturnsAnswer
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import numbers, table_of, text_cell

_IN_DEFAULT: Final = "A loan is in default. The return depends on what the hardware sells for."


def returns_tables(found: ReturnsAnswer) -> list[Part]:
    if not found.rows:
        return [f"No investment in cluster {found.cluster_id} was found."]
    title = f"Returns in cluster {found.cluster_id}, as of {utc(found.block.time)}"
    table = table_of(title, "owner", "role")
    numbers(table, "invested", "received", "value", "annual return")
    table.add_column("valued at")
    table.optional = ("valued at",)
    owners_by_note = defaultdict[str, list[str]](list)
    for row in found.rows:
        table.add_row(
            row.owner,
            f"{row.role}, in default" if row.is_in_default else row.role,
            "–" if row.invested_usd6 is None else at_least(row.invested_usd6),
            dollars(row.received_usd6),
            dollars(nearest_cent(row.value_usd6)),
            "–" if row.irr_bps is None else yearly(row.irr_bps),
            row.value_basis,
        )
        if row.is_in_default:
            owners_by_note[_IN_DEFAULT].append(row.owner)
        if row.lost_usd6 and row.role is InvestorRole.LENDER:
            unpaid = f"{cents(row.lost_usd6)} of the principal stayed unpaid."
            owners_by_note[unpaid].append(row.owner)
        if row.note:
            owners_by_note[row.note].append(row.owner)
    notes = (
        note if len(owners) == len(found.rows) > 1 else f"{', '.join(owners)}: {note}"
        for note, owners in owners_by_note.items()
    )
    table.caption = "\n".join(map(text_cell, notes))
    return [
        table,
        "The annual return is the IRR. Income counts when it was earned, whether claimed or not.",
    ]
