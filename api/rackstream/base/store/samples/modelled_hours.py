"""Reads the hours whose energy was modelled. `commits` writes them."""

from typing import Final

from rackstream.base.store.database import Database
from rackstream.domain.types import ClusterId

# A simulated hour has no samples: a contract posted it, and no proposal explains it. Skipped hours
# are posted that way too, but have no energy: bits 128 to 159 of their metrics are zero.
_RUNS: Final = """
with hours as (
    select epoch from modelled_hours where cluster_id = %(cluster)s
    union
    select counted.epoch from counted join reports using (root) left join proposals using (root)
    where cluster_id = %(cluster)s and reports.figures is null and proposals.root is null
        and substring(counted.figures from length(counted.figures) - 19 for 4)
            <> decode('00000000', 'hex')
)
select min(epoch), max(epoch)
from (select epoch, epoch - row_number() over (order by epoch) as run from hours) numbered
group by run order by run
"""


class ModelledHourStore:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def runs(self, cluster_id: ClusterId) -> list[range]:
        """List the runs of consecutive epochs with any modelled energy, oldest first."""
        rows = await self._database.fetch(_RUNS, cluster=cluster_id)
        return [range(first, last + 1) for first, last in rows]
