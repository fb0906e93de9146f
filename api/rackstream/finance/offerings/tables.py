"""Formats offerings as tables for the terminal and the console."""

from collections.abc import Sequence

from rackstream.domain.formatting import counted, price, utc
from rackstream.finance.offerings.messages import OfferingPage, describe_state
from rackstream.finance.offerings.terms import Term
from rackstream.kit.cli.tables import Table, facts_of, numbers, table_of, text_cell
from rackstream.own.income.tables import cluster_name


def offerings_table(offerings: Sequence[OfferingPage]) -> Table:
    table = table_of("Offerings", "id", "share", "state", "closes (UTC)")
    numbers(table, "price", "subscribed", "needed", "at most")
    table.optional = ("at most",)
    for offering in offerings:
        terms = offering.reading.terms
        table.add_row(
            str(offering.reading.cluster_id),
            text_cell(cluster_name(offering.cluster.reading)),
            _state(offering),
            utc(terms.closes_at).removesuffix(" UTC"),
            price(terms.price_usd6),
            f"{offering.reading.totals.subscribed_shares:,}",
            f"{terms.soft_cap_shares:,}",
            f"{terms.hard_cap_shares:,}",
        )
    return table


def facts_table(offering: OfferingPage, terms: Sequence[Term]) -> Table:
    totals = offering.reading.totals
    title = f"Offering of cluster {offering.reading.cluster_id}: {text_cell(offering.cluster.name)}"
    table = facts_of(title)
    for row in (
        ("state", _state(offering)),
        *((term.name.lower(), term.text) for term in terms),
        (
            "subscribed",
            f"{totals.subscribed_shares:,} by {counted(totals.subscribers, 'investor')}",
        ),
        ("issued", f"{totals.issued_shares:,}"),
        ("GPUs accepted", f"{totals.accepted_gpus:,} of {totals.planned_gpus:,}"),
        ("Vehicle", totals.vehicle),
        *(("for the supplier", str(term)) for term in offering.reading.promises.supplier),
    ):
        table.add_row(*row)
    return table


def money_table(offering: OfferingPage) -> Table:
    totals = offering.reading.totals
    table = table_of("Investors’ money", "place")
    numbers(table, "dollars")
    for name, usd6 in (
        ("paid in", offering.usd6(totals.subscribed_shares)),
        ("paid to the payee", totals.released_usd6),
        ("returned by the payee", totals.returned_usd6),
        ("refunded to investors", totals.refunded_usd6),
        ("held for the investors", totals.escrow_usd6),
    ):
        table.add_row(name, price(usd6))
    return table


def _state(offering: OfferingPage) -> str:
    return "not open yet" if offering.awaits_funding else describe_state(offering.reading)
