"""`rackstream cluster history`."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.features.clusters.commands import cluster
from rackstream.kit.cli.options import InputFile, cluster_argument

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


@cluster.reads("history")
@cluster_argument
@click.option("--csv", "path", type=InputFile(), help="Write the monthly accounts to this file.")
async def show_history(run: Run, cluster_id: int, path: Path | None = None) -> None:
    """Show a cluster's income, availability, rent and debt by month, and its outages."""
    from rackstream.features.history.books import BooksReader
    from rackstream.features.history.reader import HistoryReader
    from rackstream.features.history.schemas import history_answer
    from rackstream.features.history.tables import history_parts
    from rackstream.features.income.reader import newest_block
    from rackstream.features.income.sources import PayerReader
    from rackstream.features.outlooks.accounts import write_accounts
    from rackstream.features.outlooks.reader import OutlookReader

    outlooks = OutlookReader.of(run.platform, PayerReader(run.platform))
    reader = HistoryReader(outlooks, BooksReader(run.platform, outlooks.notices))
    history = await reader.read(await newest_block(run.platform), cluster_id)
    parts = history_parts(history)
    if path is not None:
        starts = (month.start for month in history.months)
        write_accounts(path, zip(starts, history.accounts, strict=True))
        parts.append(f"The monthly accounts are in {path}.")
    run.show(history_answer(history), *parts)
