"""Tells a holder that nobody releases its cluster's instalments."""

from collections.abc import Iterator

from rackstream.domain.formatting import CENT, dollars, utc
from rackstream.domain.revenue.stream.earned_income import BOUNDARY_SECONDS
from rackstream.invest.notices.notice import WARNING, Action, Kind, Notice
from rackstream.own.income.reader import PortfolioPage


def warn_late_instalments(page: PortfolioPage, now: int) -> Iterator[Notice]:
    """A release is late once the previous instalment has streamed."""
    for row in page.rows:
        plan = row.share.instalments
        is_late = plan.is_releasable(now - BOUNDARY_SECONDS)
        if not (is_late and row.claimable.held_usd6 >= CENT):
            continue
        cluster_id = row.cluster.reading.id
        text = (
            f"{dollars(row.claimable.held_usd6)} of your income waits in daily instalments. One was"
            f" due on {utc(plan.due_at)}, and no keeper has released it. Anybody can, once a day."
        )
        command = f"rackstream income distribute {cluster_id}"
        action = Action("Release it", f"/portfolio/{page.owner}", command, wallet_route="release")
        since = plan.releasable_at + BOUNDARY_SECONDS
        yield Notice(Kind.LATE_INSTALMENTS, WARNING, cluster_id, text, action, since=since)
