"""Formats an account's open offers as a table."""

from __future__ import annotations

from collections.abc import Sequence

from rich.table import Table

from rackstream.features.portfolios.market.offers import OfferKind, OpenOffer
from rackstream.features.share_loans.tables import cover_cell
from rackstream.formatting import cents, price, shares, utc
from rackstream.kit.cli.tables import numbers, table_of


def open_offers_table(offers: Sequence[OpenOffer]) -> Table:
    lends = any(offer.kind is OfferKind.LEND for offer in offers)
    table = table_of("Open offers")
    # Never wrap an id, because it could then not be copied.
    table.add_column("offer", no_wrap=True)
    numbers(table, "cluster", "side", "shares", "per share")
    if lends:
        numbers(table, "cover")
    numbers(table, "total", "until", "funded")
    for offer in offers:
        cover = ""
        if offer.kind is OfferKind.LEND:
            cover = cover_cell(offer.share_cover_usd6, offer.price_usd6)
        table.add_row(
            offer.short_id,
            str(offer.cluster_id),
            offer.kind,
            shares(offer.left_units) if offer.left_units else "",
            price(offer.price_usd6),
            *([cover] if lends else []),
            cents(offer.left_usd6),
            utc(offer.expires_at),
            _funded_cell(offer),
        )
    return table


def _funded_cell(offer: OpenOffer) -> str:
    amount = "all" if offer.covered_usd6 == offer.left_usd6 else cents(offer.covered_usd6)
    return f"{amount}, shared" if offer.is_overlapping else amount
