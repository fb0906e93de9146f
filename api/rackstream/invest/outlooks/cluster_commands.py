"""Defines `rackstream cluster list` and `view`, which show prices, notices and outlooks too."""

from typing import TYPE_CHECKING, Any

from rackstream.kit.cli.options import cluster_argument
from rackstream.own.clusters.commands import cluster

if TYPE_CHECKING:
    from rackstream.invest.outlooks.cluster_screens import ShownCluster
    from rackstream.invest.outlooks.reader import OutlookReader
    from rackstream.kit.cli.run import Run
    from rackstream.own.clusters.reader.blocks import BlockReader


@cluster.reads("list")
async def list_clusters(run: Run) -> None:
    """List all clusters, with hardware, status, warnings, price, return, uptime and utilisation."""
    from rackstream.invest.outlooks.cluster_screens import list_parts
    from rackstream.kit.cli.json_output import plain
    from rackstream.own.clusters.schemas import clusters_answer
    from rackstream.own.income.reader import newest_block

    at = await newest_block(run.platform)
    _, found = await _for_investors(run, at, *range(1, at.cluster_count + 1))
    readings = [shown.reading for shown in found]
    document = plain(clusters_answer(at.block, at.cluster_count, 0, readings))
    for listed, shown in zip(document["clusters"], found, strict=True):
        listed |= _fields(shown)
        listed["returnRange"] = shown.outlook.return_range if shown.outlook else "–"
    if not found:
        hint = "No cluster is registered yet. `rackstream cluster register` registers one."
        run.show(document, hint)
        return
    run.show(document, *list_parts(found))


@cluster.reads("view")
@cluster_argument
async def view_cluster(run: Run, cluster_id: int) -> None:
    """Show a cluster's notices, protections, specification, price, yield, payers and income."""
    from rackstream.chain.contracts.prepayments import read_prepaid
    from rackstream.invest.outlooks.cluster_screens import view_parts
    from rackstream.invest.outlooks.schemas import DeliveryAnswer, payers_answer
    from rackstream.invest.outlooks.tables import delivery_parts, payers_table
    from rackstream.kit.cli.json_output import plain
    from rackstream.own.clusters.schemas import cluster_answer
    from rackstream.own.income import reader, schemas, tables
    from rackstream.sell.prepayments.messages import describe_prepaid
    from rackstream.sell.prepayments.schemas import PrepaidTotals

    at = await reader.newest_block(run.platform)
    reading, tranches = await at.waterfall(cluster_id)
    outlooks, (shown,) = await _for_investors(run, at, cluster_id)
    found = await outlooks.read(at, cluster_id)
    waterfall = schemas.waterfall_answer(at.block, reading, tranches)
    prepaid = await read_prepaid(run.platform, cluster_id, at.block)
    details = [
        *delivery_parts(found.delivery),
        tables.waterfall_table(reading.income),
        payers_table(found),
        *describe_prepaid(prepaid),
    ]
    run.show(
        plain(cluster_answer(at.block, reading))
        | {"waterfall": waterfall, "payers": payers_answer(found)}
        | {"forecast": found.delivery and DeliveryAnswer.from_record(found.delivery)}
        | {"prepaid": PrepaidTotals.from_record(prepaid)}
        | _fields(shown),
        *view_parts(shown, details),
    )


async def _for_investors(
    run: Run, at: BlockReader, *cluster_ids: int
) -> tuple[OutlookReader, list[ShownCluster]]:
    """Read what investors see of these clusters. The reader has their outlooks in its cache."""
    from rackstream.invest.notices.reader import NoticeReader
    from rackstream.invest.outlooks.cluster_screens import ShownCluster
    from rackstream.invest.outlooks.reader import OutlookReader
    from rackstream.invest.trades.reader import TradeCache
    from rackstream.invest.trades.yields import read_prices
    from rackstream.own.income.sources import PayerReader
    from rackstream.own.income.utilisation import recent_utilisation

    reader = NoticeReader(run.platform, PayerReader(run.platform))
    trades = TradeCache(run.platform)
    outlooks = OutlookReader(reader, trades, reader.leases)
    clusters = list((await at.by_id(cluster_ids)).values())
    prices = await read_prices(trades, reader.payers, reader.loans, at, clusters)
    notices = await reader.read_many(at, cluster_ids)
    now = await run.platform.now()
    found = []
    for reading, priced in zip(clusters, prices, strict=True):
        prospects = await outlooks.find(at, reading.id)
        shown = ShownCluster(
            priced=priced,
            notices=notices[reading.id],
            protections=await reader.protections(at, reading.id),
            state=await reader.gpu_state(at, reading.id, now),
            utilisation=await recent_utilisation(run.platform, reading.id),
            outlook=prospects.outlook if prospects else None,
            now=now,
        )
        found.append(shown)
    return outlooks, found


def _fields(shown: ShownCluster) -> dict[str, Any]:
    from rackstream.invest.notices.schemas import ListedProtection, listed_notices

    priced = shown.priced
    return {
        "askUsd6": priced.quotes.ask_usd6,
        "bidUsd6": priced.quotes.bid_usd6,
        "recentYieldBps": priced.recent_yield_bps,
        "incomePerDayUsd6": priced.income_per_day_usd6,
        "notices": listed_notices(shown.notices),
        "protections": [ListedProtection.from_record(check) for check in shown.protections],
        "returnLabels": shown.outlook.labels if shown.outlook else [],
        "recentUtilisationBps": shown.utilisation.bps,
    }
