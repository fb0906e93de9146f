"""Shows the list of clusters, and one cluster, at a terminal."""

import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from rich.text import Text

from rackstream.base.option_names import uses_keywords
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import (
    dollars,
    in_region,
    one_line,
    percent,
    price,
    region_name,
    shares,
    utc,
)
from rackstream.domain.revenue.stream.growing_amount import grown
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import Epoch
from rackstream.invest.notices.notice import Notice, marks
from rackstream.invest.notices.protections import Protection, Standing, not_noticed
from rackstream.invest.trades.tables import price_cells
from rackstream.invest.trades.yields import PricedCluster
from rackstream.kit.cli.parts import Details, Fact, Part
from rackstream.kit.cli.tables import numbers, table_of, text_cell
from rackstream.own.clusters.outlook import Outlook
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.income import tables
from rackstream.own.income.gpu_state import GpuState
from rackstream.own.income.utilisation import RECENT_HOURS, Utilisation


@dataclass(frozen=True, kw_only=True)
class ShownCluster:
    """An investor's summary of a cluster at the Unix time `now`."""

    priced: PricedCluster
    notices: Sequence[Notice]
    protections: Sequence[Protection]
    state: GpuState
    utilisation: Utilisation
    outlook: Outlook | None
    now: int

    @property
    def reading(self) -> ClusterReading:
        return self.priced.cluster.reading

    @property
    def uptime(self) -> str:
        meters = self.reading.reports.meters
        return percent(meters.available_gpu_seconds, meters.contracted_gpu_seconds)

    @property
    def annual_return(self) -> str:
        return self.outlook.return_summary if self.outlook else "–"

    @property
    def income_per_day(self) -> str:
        usd6 = self.priced.income_per_day_usd6
        return "–" if usd6 is None else dollars(usd6)

    @property
    def warnings(self) -> list[str]:
        grave = (check.title for check in self.protections if check.standing is Standing.WARNING)
        return list(dict.fromkeys([*marks(self.notices), *grave]))


def list_parts(clusters: Sequence[ShownCluster]) -> Iterator[Part]:
    """Give each cluster a row. Below, each warning names the clusters that have it."""
    table = table_of("", "id", "share", "name", "GPUs", "model", "region", "proof", "now")
    numbers(table, "uptime", "utilisation", "shares", "expected per day", "price", "annual return")
    table.optional = ("expected per day", "region", "name", "proof", "shares", "model")
    names_by_warning = defaultdict[str, list[str]](list)
    for cluster in clusters:
        reading = cluster.reading
        share = reading.share
        spec = reading.spec
        table.add_row(
            str(reading.id),
            text_cell(share.symbol) if share else "–",
            text_cell(share.name) if share else "–",
            f"{spec.gpu_count:,} × {text_cell(_family_of(spec.gpu_model))}",
            text_cell(spec.gpu_model),
            text_cell(region_name(spec.region)),
            reading.assurance.label,
            cluster.state.cell,
            cluster.uptime,
            str(cluster.utilisation),
            shares(share.supply if share else 0),
            cluster.income_per_day,
            price(cluster.priced.price_usd6) if cluster.priced.price_usd6 else "–",
            cluster.annual_return,
        )
        for warning in cluster.warnings:
            names_by_warning[warning].append(tables.name_in_sentence(reading))
    yield table
    periods = f"Uptime is since going live, utilisation of the last {RECENT_HOURS} measured hours."
    yield Text(periods, "dim")
    for warning, names in names_by_warning.items():
        yield Fact("Warning", f"{', '.join(names)}: {warning}.", colour="red")


def view_parts(cluster: ShownCluster, details: Sequence[Part]) -> Iterator[Part]:
    """Answer whether a cluster runs, what it pays, and what its risks are."""
    reading = cluster.reading
    name = one_line(reading.share.name) if reading.share else "no share yet"
    checks = not_noticed(cluster.protections, cluster.notices)
    kept = [check for check in checks if check.standing is Standing.PROTECTED]
    prices = (cluster.income_per_day, *price_cells(cluster.priced))
    yield Details(
        tables.facts_table(cluster.priced.cluster, prices),
        *details,
        *(check.term(reading.id) for check in kept),
        "",
    )
    symbol = f" ({one_line(reading.share.symbol)})" if reading.share else ""
    yield Text(f"Cluster {reading.id}{symbol}: {name}", "bold")
    yield from _figures(cluster)
    if kept:
        yield Fact("Protected", "; ".join(check.title for check in kept))
    for check in checks:
        if check not in kept:
            yield Fact.of(check.term(reading.id), names_cluster=False)
    yield from (notice.fact(names_cluster=False) for notice in cluster.notices)


def _figures(cluster: ShownCluster) -> Iterator[Part]:
    reading = cluster.reading
    spec = reading.spec
    yield Fact("GPUs", one_line(f"{spec.gpu_count:,} × {spec.gpu_model}{in_region(spec.region)}"))
    yield Fact("Now", f"The cluster {cluster.state.sentence}")
    if reading.reports.meters.epoch:
        ended = utc(epoch_end(Epoch(reading.reports.meters.epoch)))
        is_past = reading.reports.is_stale or reading.registered.status is ClusterStatus.RETIRED
        until = f", until {ended}" if is_past else ""
        yield Fact("Uptime", f"{cluster.uptime} since it went live{until}")
        yield Fact("Utilisation", f"{cluster.utilisation} in the last {RECENT_HOURS} hours{until}")
    if cluster.priced.price_usd6:
        yield Fact("Price", f"{price(cluster.priced.price_usd6)} per share")
    if cluster.outlook and cluster.outlook.cases:
        command = f"rackstream cluster outlook {reading.id}"
        source = f"outlook({reading.id})" if uses_keywords() else command
        yield Fact("Return", f"{cluster.annual_return} a year, estimated: `{source}`")
    paid = cluster.priced.cluster.paid
    stream = paid and grown(paid, cluster.now)
    if received_usd6 := reading.income.received:
        holders = dollars(stream.usd6 if stream else 0)
        yield Fact("Income", f"{dollars(received_usd6)} received, {holders} paid to holders so far")
    if stream and stream.to_come:
        yield Fact("Streaming", tables.describe_stream(stream))
        yield from map(Details, tables.explain_rates(stream, cluster.priced.income_per_day_usd6))


def _family_of(gpu_model: str) -> str:
    """Cut a model's name after its number: H100-SXM5-80GB becomes H100."""
    return re.sub(r"(?<=\d)([^- ]*)[- ].*", r"\1", gpu_model)
