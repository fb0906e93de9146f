"""`rackstream cluster history`."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.options import InputFile, cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.kit.cli.run import Run


@cluster.reads("history")
@cluster_argument
@click.option("--csv", "path", type=InputFile(), help="Write the monthly accounts to this file.")
async def show_history(run: Run, cluster_id: int, path: Path | None = None) -> None:
    """Show a cluster's income, availability, rent and debt by month, and its outages."""
    from rackstream.invest.history.books import BooksReader
    from rackstream.invest.history.reader import HistoryReader
    from rackstream.invest.history.schemas import history_answer
    from rackstream.invest.history.tables import history_parts
    from rackstream.invest.outlooks.accounts import write_accounts
    from rackstream.invest.outlooks.reader import OutlookReader
    from rackstream.own.income.reader import newest_block
    from rackstream.own.income.sources import PayerReader

    outlooks = OutlookReader.of(run.platform, PayerReader(run.platform))
    reader = HistoryReader(outlooks, BooksReader(run.platform, outlooks.notices))
    history = await reader.read(await newest_block(run.platform), cluster_id)
    parts = history_parts(history)
    if path is not None:
        starts = (month.start for month in history.months)
        write_accounts(path, zip(starts, history.accounts, strict=True))
        parts.append(f"The monthly accounts are in {path}.")
    run.show(history_answer(history), *parts)
