"""Formats offers and trades as tables."""

from collections.abc import Iterator, Mapping, Sequence

from rackstream.domain.formatting import cents_down, duration, percent, price, shares, utc
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS, Address
from rackstream.invest.trades.collateral import CollateralSale
from rackstream.invest.trades.list_sales import Allocation
from rackstream.invest.trades.reader import CoveredOffer, ShareTrade, short_id
from rackstream.invest.trades.yields import PricedCluster
from rackstream.kit.cli.tables import Table, numbers, table_of, text_cell


def offers_table(cluster_id: int, offers: Sequence[CoveredOffer]) -> Table | str:
    if not offers:
        return f"Cluster {cluster_id} has no open offers."
    table = table_of(f"Offers of cluster {cluster_id}", "offer", "maker", "side")
    numbers(table, "shares", "price")
    table.add_column("until (UTC)")
    table.optional = ("maker", "until (UTC)")
    remarks = []
    for offer in offers:
        terms = offer.terms
        table.add_row(
            short_id(offer.id),
            terms.maker,
            "sells" if terms.is_sale else "buys",
            shares(offer.left),
            price(terms.price_usd6),
            utc(terms.expires_at).removesuffix(" UTC"),
        )
        if limits := "; ".join(_limits(offer)):
            remarks.append(f"{short_id(offer.id)}: {limits}.")
    table.caption = "\n".join(remarks)
    return table


def _limits(offer: CoveredOffer) -> Iterator[str]:
    terms = offer.terms
    if terms.reserved_for:
        yield f"only for {terms.taker}"
    if terms.min_shares:
        yield f"at least {shares(min(terms.min_shares, offer.left))}"
    if offer.covered < offer.left:
        yield f"[bold]{shares(offer.covered)} can be taken now[/bold]"
    if offer.is_overlapping:
        yield describe_overlap(is_sale=terms.is_sale)


def describe_overlap(*, is_sale: bool) -> str:
    return f"rests on the same {'shares' if is_sale else 'dollars'} as another offer"


def collateral_table(sales: Sequence[CollateralSale]) -> Table:
    """Tabulate the collateral that is for sale, the cheapest first."""
    table = table_of("Collateral for sale", "borrower", "sold by")
    numbers(table, "shares", "price")
    for sale in sales:
        seller = "auction" if sale.is_auction else "borrower"
        table.add_row(sale.borrower, seller, shares(sale.units), price(sale.price_usd6))
    return table


def trades_table(cluster_id: int, trades: Sequence[ShareTrade]) -> Table | str:
    if not trades:
        return f"Cluster {cluster_id} has no trades."
    table = table_of(f"Trades of cluster {cluster_id}", "time (UTC)", "seller", "buyer")
    numbers(table, "shares", "price", "paid")
    for trade in trades:
        amounts = shares(trade.shares), price(trade.price_usd6), price(trade.amount_usd6)
        table.add_row(utc(trade.time).removesuffix(" UTC"), trade.seller, trade.buyer, *amounts)
    return table


def allocations_table(
    cluster_id: int, allocations: Sequence[Allocation], names: Mapping[Address, str]
) -> Table:
    table = table_of(f"Sale of cluster {cluster_id} to a list", "row", "investor")
    numbers(table, "shares", "bought", "paid")
    table.add_column("offer")
    table.add_column("until (UTC)")
    table.optional = ("until (UTC)",)
    for row in allocations:
        finished = "paid in full" if row.bought else "withdrawn"
        offer_cells = ["no open offer" if row.unpaid else finished, ""]
        if offer := row.newest_open:
            offer_cells = [short_id(offer.id), utc(offer.terms.expires_at).removesuffix(" UTC")]
        amounts = shares(row.units), shares(row.bought), cents_down(row.paid_usd6)
        investor = text_cell(names.get(row.wallet, row.wallet))
        table.add_row(str(row.row), investor, *amounts, *offer_cells)
    return table


def price_cells(priced: PricedCluster) -> tuple[str, str]:
    """Format a share's price and its yearly yield as two table cells."""
    usd6 = priced.price_usd6
    found = priced.share_yield
    if found is None:
        price_cell = price(usd6) if usd6 else "–"
        return price_cell, "–"
    unit = DAY_SECONDS if found.seconds >= DAY_SECONDS else EPOCH_SECONDS
    lines = [percent(found.bps, BPS)]
    net_bps = found.after_write_off_bps
    if net_bps is not None:
        sign = "-" if net_bps < 0 else ""
        lines.append(f"[dim]{sign}{percent(abs(net_bps), BPS)} after depreciation[/dim]")
    lines.append(f"[dim]{duration(found.seconds // unit * unit)} of income[/dim]")
    if priced.last_paid_at:
        method = "rough estimate" if priced.is_rough else "accrued"
        lines.append(f"[dim]{method}; last paid on {utc(priced.last_paid_at)[:10]}[/dim]")
    return price(found.price_usd6), "\n".join(lines)
