"""Shows by the hour which GPU time was busy but not billed, and what related parties paid.

`rackstream.audit.revenue_auditor` collects the figures.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rich.table import Table

from rackstream.audit.revenue_auditor import RevenueAuditor
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.domain.revenue.revenue_audit import AuditedHour, is_billing_known
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.formatting import percent, utc
from rackstream.kit.cli.tables import gpu_hours, money, numbers, table_of
from rackstream.types import ClusterId, Epoch

HOURS_SHOWN: Final = 24

BILLING_UNKNOWN: Final = (
    "Customers paid, but the agents report no billable time: it is not known which busy time was"
    " paid for. Agents of live GPUs report none, unless RACKSTREAM_AGENT_BILLABLE is busy."
)


def read_hours(record: Record, cluster_id: int, count: int = HOURS_SHOWN) -> list[AuditedHour]:
    """The newest `count` hours of a cluster, the current one first. Raises as `RevenueAuditor`."""
    return query_chain(
        record.chain_id,
        lambda client: RevenueAuditor(client, record.deployment, ClusterId(cluster_id)).hours(
            count
        ),
        origin=record.deployment.origin,
    )


def table(cluster_id: int, hours: Sequence[AuditedHour]) -> Table:
    """The hours as a table, with totals."""
    shown = table_of(f"Quality of cluster {cluster_id}", "hour from", "epoch")
    numbers(
        shown, "busy", "billable", "busy, not billed", "paid", "by related parties", "related share"
    )
    measured = [hour for hour in hours if hour.busy_gpu_seconds is not None]
    total = AuditedHour(
        Epoch(0),
        sum(hour.busy_gpu_seconds or 0 for hour in measured),
        sum(hour.billable_gpu_seconds or 0 for hour in measured),
        sum(hour.paid_usd6 for hour in hours),
        sum(hour.related_usd6 for hour in hours),
        sum(hour.unknown_usd6 for hour in hours),
    )
    has_billing = is_billing_known(
        total.busy_gpu_seconds or 0, total.billable_gpu_seconds or 0, total.paid_usd6
    )
    if not has_billing:
        shown.caption, shown.caption_justify = BILLING_UNKNOWN, "left"
    for hour in hours:
        cells = _cells(hour, has_billing)
        shown.add_row(utc(epoch_start(hour.epoch)), str(hour.epoch), *cells)
    shown.add_section()
    shown.add_row("total", "", *_cells(total, has_billing))
    return shown


def _cells(hour: AuditedHour, has_billing: bool) -> list[str]:
    related = money(hour.related_usd6)
    if hour.unknown_usd6:
        related += f"\n[dim]payer unknown: {hour.unknown_usd6:,}[/dim]"
    billing = (hour.billable_gpu_seconds, hour.leaked_gpu_seconds)
    return [
        _gpu_hours(hour.busy_gpu_seconds),
        *(_gpu_hours(time) if has_billing else "–" for time in billing),
        money(hour.paid_usd6),
        related,
        percent(hour.related_usd6, hour.paid_usd6),
    ]


def _gpu_hours(gpu_seconds: int | None) -> str:
    return "not final" if gpu_seconds is None else gpu_hours(gpu_seconds)
