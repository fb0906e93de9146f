"""Builds the terminal's table of a cluster's prepayments."""

from rackstream.domain.formatting import dollars, utc
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.kit.cli.tables import Table, numbers, table_of


def prepayments_table(cluster_id: int, prepaid: Prepaid) -> Table:
    title = f"Prepayments of cluster {cluster_id}"
    table = table_of(title, "number", "payer", "from", "until", "refund to")
    numbers(table, "amount", "released", "refunded", "held")
    table.optional = ("refund to", "refunded", "payer")
    for held in prepaid.prepayments:
        amounts = held.amount_usd6, held.released_usd6, held.refunded_usd6, held.held_usd6
        table.add_row(
            str(held.number),
            held.payer,
            utc(held.starts_at),
            utc(held.ends_at),
            held.refund_to or "nobody",
            *map(dollars, amounts),
        )
    return table
