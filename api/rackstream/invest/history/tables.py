"""Prints a cluster's history."""

from rackstream.domain.formatting import cents, mid_sentence, utc
from rackstream.invest.history.messages import columns_of, describe_outages, describe_timing
from rackstream.invest.history.reader import History
from rackstream.invest.outlooks.messages import describe_trend
from rackstream.invest.outlooks.tables import delivery_parts
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.tables import numbers, table_of


def history_parts(history: History) -> list[Part]:
    if not history.months:
        return [f"Cluster {history.cluster_id} has no history, because it has not gone live."]
    columns = columns_of(history.months)
    months = [utc(month.start)[:7] for month in history.months]
    # Two tables fit a terminal of 80 columns.
    results = ["Uptime", "Utilisation", "Rent per GPU-hour", "Income per share", "Debt"]
    titles = {
        f"History of cluster {history.cluster_id}": [name for name in columns if name in results],
        "Where the income went": [name for name in columns if name not in results],
    }
    parts: list[Part] = []
    for title, names in titles.items():
        table = table_of(title, "month (UTC)")
        numbers(table, *map(mid_sentence, names))
        table.optional = ("rounding",)
        for row in zip(months, *(columns[name] for name in names), strict=True):
            table.add_row(*row)
        parts.append(table)
    parts += [
        describe_timing(history),
        *describe_outages(history.disruptions, history.curtailments),
    ]
    if history.rent_trend_bps is not None:
        parts += [describe_trend(history.rent_trend_bps), *_rent_change(history)]
    return [*parts, *delivery_parts(history.forecast)]


def _rent_change(history: History) -> list[str]:
    """Name the first and the last rent. The trend is a median, so it ignores a recent jump."""
    rents = [
        (cents(month.rent_usd6), utc(month.start)[:7])
        for month in history.months
        if month.rent_usd6 is not None
    ]
    if not rents:
        return []
    first, first_month = rents[0]
    last, last_month = rents[-1]
    return (
        [] if first == last else [f"It was {first} in {first_month}, and {last} in {last_month}."]
    )
