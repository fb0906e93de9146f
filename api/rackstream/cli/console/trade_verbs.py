"""The console's verbs for the market for shares."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, TypeVar

from rich.console import Console

from rackstream.chain.client import ChainClient
from rackstream.deployment.network import query_chain
from rackstream.features.trades.plans import next_block_time
from rackstream.features.trades.reader import ShareOfferReader, of_cluster, short_id
from rackstream.formatting import price, shares, utc
from rackstream.kit.cli.tables import numbers, table_of
from rackstream.operations.clusters import require_cluster
from rackstream.operations.command_line import open_record

TRADES_SHOWN: Final = 20

_Read = TypeVar("_Read")


class TradeVerbs:
    """See InvestorConsole, which guards them."""

    def __init__(self, directory: Path | str | None, output: Console) -> None:
        self._directory = directory
        self._output = output

    def verbs(self) -> Mapping[str, Callable[..., None]]:
        """The functions by their names in the console."""
        return {"offers": self.offers, "trades": self.trades}

    def usages(self) -> Sequence[tuple[str, Callable[..., None]]]:
        """For `help()`."""
        return ("offers(1)", self.offers), ("trades(1)", self.trades)

    def offers(self, cluster_id: int) -> None:
        """Open offers to sell or buy a cluster's shares, the best price first."""
        book = self._read(cluster_id, lambda reader, block, now: reader.book(block, now))
        table = table_of(f"Offers of cluster {cluster_id}")
        # An id that continues on the next line cannot be copied.
        table.add_column("offer", no_wrap=True)
        numbers(table, "maker", "shares", "price")
        table.add_column("terms", overflow="fold")
        for offer in of_cluster(book, cluster_id):
            terms = offer.terms
            notes = [f"by {terms.maker}", f"until {utc(terms.expires_at)}"]
            if terms.reserved_for:
                notes.append(f"only for {terms.taker}")
            if terms.min_shares:
                notes.append(f"at least {shares(min(terms.min_shares, offer.left))}")
            if offer.covered < offer.left:
                notes.append(f"[bold]{shares(offer.covered)} can be taken now[/bold]")
            side = "sells" if terms.is_sale else "buys"
            table.add_row(
                short_id(offer.id),
                side,
                shares(offer.left),
                price(terms.price_usd6),
                "\n".join(notes),
            )
        nothing = f"Cluster {cluster_id} has no open offers. `rackstream run trade` posts one."
        self._output.print(table if table.row_count else nothing)

    def trades(self, cluster_id: int) -> None:
        """The newest trades of a cluster's shares."""
        table = table_of(f"Trades of cluster {cluster_id}", "time", "seller, buyer")
        numbers(table, "shares", "price", "paid")
        for one in self._read(
            cluster_id, lambda reader, block, _: reader.trades(cluster_id, block, TRADES_SHOWN)
        ):
            table.add_row(
                utc(one.time),
                f"{one.seller}\n{one.buyer}",
                shares(one.shares),
                price(one.price_usd6),
                price(one.amount_usd6),
            )
        self._output.print(table if table.row_count else f"Cluster {cluster_id} has no trades.")

    def _read(
        self, cluster_id: int, read: Callable[[ShareOfferReader, int, int], Awaitable[_Read]]
    ) -> _Read:
        """`read` gets the newest block's number and the present second."""
        record = open_record(self._directory)
        require_cluster(record.system(), cluster_id)

        async def query(client: ChainClient) -> _Read:
            reader = ShareOfferReader(client, record.deployment)
            return await read(reader, (await client.block()).number, await next_block_time(client))

        return query_chain(record.chain_id, query, origin=record.deployment.origin)
