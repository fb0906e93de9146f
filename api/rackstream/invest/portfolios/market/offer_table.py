"""Formats an account's open offers and its bids as tables."""

from collections.abc import Iterator, Sequence

from rackstream.domain.formatting import cents, cents_down, price, shares, utc
from rackstream.invest.portfolios.market.bids import OpenBid
from rackstream.invest.portfolios.market.offers import OfferKind, OpenOffer
from rackstream.invest.share_loans.tables import cover_cell
from rackstream.invest.trades.messages import total
from rackstream.invest.trades.tables import describe_overlap
from rackstream.kit.cli.tables import Table, numbers, table_of


def open_offers_table(offers: Sequence[OpenOffer]) -> Table:
    table = table_of("Open offers", "offer", "cluster", "side")
    numbers(table, "shares", "per share", "total")
    table.add_column("until (UTC)")
    table.optional = ("until (UTC)",)
    remarks = []
    for offer in offers:
        table.add_row(
            offer.short_id,
            str(offer.cluster_id),
            offer.kind,
            shares(offer.left_units) if offer.left_units else "–",
            price(offer.price_usd6),
            total(offer.left_usd6, buys=offer.kind is not OfferKind.SELL),
            utc(offer.expires_at).removesuffix(" UTC"),
        )
        if limits := "; ".join(_limits(offer)):
            remarks.append(f"{offer.short_id}: {limits}.")
    table.caption = "\n".join(remarks)
    return table


def open_bids_table(bids: Sequence[OpenBid]) -> Table:
    table = table_of("Bids in auctions", "cluster", "state", "bidding ends (UTC)")
    numbers(table, "bid")
    for bid in bids:
        ends = utc(bid.ends_at).removesuffix(" UTC")
        table.add_row(str(bid.cluster_id), bid.state, ends, cents(bid.amount_usd6))
    table.caption = "The auction holds this money. It is not part of the totals."
    return table


def _limits(offer: OpenOffer) -> Iterator[str]:
    if offer.kind is OfferKind.LEND:
        yield f"the cover per share is {cover_cell(offer.share_cover_usd6, offer.price_usd6)}"
    if offer.covered_usd6 < offer.left_usd6:
        yield f"only {cents_down(offer.covered_usd6)} is funded now"
    if offer.is_overlapping:
        yield describe_overlap(is_sale=offer.kind is OfferKind.SELL)
