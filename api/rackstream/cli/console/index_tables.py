"""Shows the price index of `rackstream.features.leases.reader.price_index`, and its inputs."""

from __future__ import annotations

from collections.abc import Sequence

from rich.markup import escape
from rich.table import Table

from rackstream.chain.client import ChainClient
from rackstream.chain.views import Block
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.features.leases.reader.book import LeaseReader
from rackstream.features.leases.reader.price_index import GpuPrice, IndexedLease, NewLeaseReader
from rackstream.formatting import price, units, utc
from rackstream.kit.cli.tables import numbers, table_of


def read_new_leases(record: Record) -> tuple[Block, list[IndexedLease]]:
    """The newest block, and the inputs of its index."""

    async def read(client: ChainClient) -> tuple[Block, list[IndexedLease]]:
        block = await client.block()
        book = await LeaseReader(client, record.deployment).book(block.number)
        return block, await NewLeaseReader(client, record.deployment).read(book, block)

    return query_chain(record.chain_id, read, origin=record.deployment.origin)


def prices_table(block: Block, prices: Sequence[GpuPrice]) -> Table:
    table = table_of(f"GPU prices at block {block.number}, {utc(block.time)}", "model", "region")
    numbers(table, "a GPU-hour", "leases", "lessees", "GPU-hours")
    for one in prices:
        table.add_row(
            escape(one.gpu_model),
            escape(one.region or "all"),
            "too few" if one.median_usd6 is None else price(one.median_usd6),
            *map(units, (len(one.counted), one.lessees, one.gpu_hours)),
        )
    return table


def leases_table(index: GpuPrice) -> Table:
    table = table_of(f"Leases of {escape(index.gpu_model)}", "lease", "block", "region", "lessee")
    numbers(table, "a GPU-hour", "GPU-hours")
    for one in index.leases:
        table.add_row(
            str(one.lease_id),
            str(one.block),
            escape(one.region),
            one.lessee,
            price(one.price_usd6),
            "related: left out" if one.is_related else units(one.gpu_hours),
        )
    return table
