"""Builds tables of the GPU price index and of the leases from which it is computed."""

from collections.abc import Sequence

from rackstream.chain.views import Block
from rackstream.domain.formatting import price, region_name, units, utc
from rackstream.kit.cli.tables import Table, numbers, table_of, text_cell
from rackstream.sell.leases.reader.price_index import GpuPrice


def prices_table(block: Block, prices: Sequence[GpuPrice]) -> Table:
    table = table_of(f"GPU prices at block {block.number}, {utc(block.time)}", "model", "region")
    numbers(table, "per GPU-hour", "leases", "lessees", "GPU-hours")
    for index in prices:
        table.add_row(
            text_cell(index.gpu_model),
            text_cell(index.region or "all"),
            "too few" if index.median_usd6 is None else price(index.median_usd6),
            *map(units, (len(index.counted), index.lessees, index.gpu_hours)),
        )
    return table


def leases_table(index: GpuPrice) -> Table:
    table = table_of(
        f"Leases of {text_cell(index.gpu_model)}", "lease", "block", "region", "lessee"
    )
    numbers(table, "per GPU-hour", "GPU-hours")
    for lease in index.leases:
        table.add_row(
            str(lease.lease_id),
            str(lease.block),
            text_cell(region_name(lease.region)),
            lease.lessee,
            price(lease.price_usd6),
            "related: left out" if lease.is_related else units(lease.gpu_hours),
        )
    return table
