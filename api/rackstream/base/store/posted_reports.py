"""Caches the oracle's on-chain reports in a reporter's database."""

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from operator import itemgetter
from typing import Any

from sqlalchemy import Row, Table, Text, and_, bindparam, case, cast, column, delete, func, select
from sqlalchemy.dialects.postgresql import JSON, Insert, insert

from rackstream.base.store.database import Database
from rackstream.base.store.records import pack_words, record_of, row_of, unpack_words
from rackstream.base.store.tables.reporter import counted, cursor, proposals, reports
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.equivocation import SignedReport, split_signatures
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import GRACE_SECONDS, Address, ClusterId, Digest, Epoch


@dataclass(frozen=True, slots=True)
class PostedReport:
    """A report that the contract accepted, and its transaction. `round`, `figures` and `signatures`
    are None unless the transaction called `postReport` directly.
    """

    root: Digest
    epoch: Epoch
    reporter_set_id: int
    transmitter: Address
    round: int | None
    figures: tuple[int, ...] | None
    signatures: bytes | None
    final_at: int
    tx_hash: Digest
    block_number: int
    block_hash: Digest

    def signed_reports(self) -> list[SignedReport]:
        """Return one SignedReport per signature, or an empty list if the signatures are unknown."""
        if self.round is None or self.figures is None or self.signatures is None:
            return []
        return split_signatures(
            self.reporter_set_id, self.epoch, self.round, self.root, self.figures, self.signatures
        )


@dataclass(frozen=True, slots=True)
class CountedEpoch:
    """The metrics that the contract accepted for a cluster's epoch, from the report with `root`.
    `is_held` means that a dispute prevents these metrics from becoming final."""

    cluster_id: ClusterId
    epoch: Epoch
    root: Digest
    figures: int
    is_final: bool
    is_held: bool = False


@dataclass(frozen=True, slots=True)
class CountedHour:
    """An hour's metrics on chain, and how they relate to its samples.

    Attributes:
        is_simulated: A contract posted them, and no known proposal explains them.
        is_corrected: A dispute has replaced the reported metrics with these.
    """

    figures: ClusterFigures
    is_simulated: bool
    is_corrected: bool


@dataclass(frozen=True, slots=True)
class WaitingFigures:
    """A summary of a cluster's reported epochs that are not final yet.

    Attributes:
        epoch: The oldest such epoch.
        count: The number of such epochs.
        held_count: The number of those that are disputed.
        final_at: The Unix second from which the oldest one can become final.
        is_held: Whether the oldest one is disputed. If so, the later ones must wait too.
    """

    cluster_id: ClusterId
    epoch: Epoch
    count: int
    held_count: int
    final_at: int
    is_held: bool


@dataclass(frozen=True, slots=True)
class Position:
    """The last block whose events are stored."""

    block_number: int
    block_hash: Digest


def _insert_json(table: Table) -> Insert:
    """Build an insert whose parameter `rows` comes from `_to_json`. The driver would take several
    times as long to convert each value by itself."""
    columns = [column(name, own.type) for name, own in table.columns.items()]
    document = cast(bindparam("rows", type_=Text), JSON)
    rows = func.json_to_recordset(document).table_valued(*columns).render_derived(with_types=True)
    return insert(table).from_select(table.columns.keys(), select(rows))


def _upsert(table: Table, adding: Insert) -> Insert:
    """Make an insert replace the rows that have the same primary key."""
    others = [column.name for column in table.columns if not column.primary_key]
    return adding.on_conflict_do_update(
        index_elements=list(table.primary_key),
        set_={name: adding.excluded[name] for name in others},
    )


def _to_json(table: Table, rows: Sequence[dict[str, Any]]) -> str:
    """Encode rows as JSON. One statement cannot write a key twice, so its last row wins."""
    key_of = itemgetter(*table.primary_key.columns.keys())
    newest = {key_of(row): row for row in rows}
    return json.dumps(list(newest.values()), default=_bytea_literal)


def _bytea_literal(data: bytes) -> str:
    return rf"\x{data.hex()}"


_SET_REPORTS = _upsert(reports, _insert_json(reports))
_SET_COUNTED = _upsert(counted, _insert_json(counted))
_SET_POSITION = _upsert(cursor, insert(cursor))
_POSITION = select(cursor)
_REPORT = select(reports).where(reports.c.root == bindparam("root"))
_COUNTED = select(counted).where(
    counted.c.cluster_id == bindparam("cluster_id"), counted.c.epoch == bindparam("epoch")
)
_LAST_COUNTED = (
    select(counted)
    .where(counted.c.cluster_id == bindparam("cluster_id"))
    .order_by(counted.c.epoch.desc())
    .limit(1)
)
_IS_CHANGED = func.pg_catalog.position(reports.c.figures, counted.c.figures) == 0
_HOURS = (
    select(
        counted.c.epoch,
        counted.c.figures,
        reports.c.final_at,
        and_(reports.c.figures.is_(None), proposals.c.root.is_(None)).label("is_simulated"),
        # A report has the metrics of many clusters, so it is fetched only if it differs.
        case((_IS_CHANGED, reports.c.figures)).label("reported"),
    )
    .join(reports, reports.c.root == counted.c.root)
    .outerjoin(proposals, proposals.c.root == counted.c.root)
    .where(counted.c.cluster_id == bindparam("cluster_id"))
    .where(counted.c.epoch.between(bindparam("first"), bindparam("last")))
)
_OLDEST = (
    select(
        counted.c.cluster_id,
        func.min(counted.c.epoch).label("epoch"),
        func.count().label("count"),
        func.count().filter(counted.c.is_held).label("held_count"),
    )
    .where(~counted.c.is_final)
    .group_by(counted.c.cluster_id)
    .subquery()
)
_WAITING = (
    select(_OLDEST, reports.c.final_at, counted.c.is_held)
    .join(
        counted,
        and_(counted.c.cluster_id == _OLDEST.c.cluster_id, counted.c.epoch == _OLDEST.c.epoch),
    )
    .join(reports, reports.c.root == counted.c.root)
    .order_by(_OLDEST.c.epoch, _OLDEST.c.cluster_id)
)
_WITHOUT_PROPOSAL = (
    select(reports.c.root, reports.c.epoch)
    .outerjoin(proposals, proposals.c.root == reports.c.root)
    .where(proposals.c.root.is_(None))
    .order_by(reports.c.block_number.desc())
    .limit(bindparam("limit"))
)


class ReportStore:
    """Stores the reports that were posted on chain, and the last block that was read."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def position(self) -> Position | None:
        """Return the last block that was indexed, or None if none has been indexed yet."""
        rows = await self._database.rows(_POSITION)
        return Position(rows[0].block_number, Digest(rows[0].block_hash)) if rows else None

    async def advance(
        self,
        position: Position,
        posted: Sequence[PostedReport],
        taken: Sequence[CountedEpoch],
    ) -> None:
        """Store the events up to `position` in one transaction."""
        async with self._database.writing() as connection:
            if posted:
                rows = [_report_row(report) for report in posted]
                await connection.execute(_SET_REPORTS, {"rows": _to_json(reports, rows)})
            if taken:
                rows = [row_of(entry, figures=pack_words([entry.figures])) for entry in taken]
                await connection.execute(_SET_COUNTED, {"rows": _to_json(counted, rows)})
            await connection.execute(_SET_POSITION, row_of(position))

    async def clear(self) -> None:
        """Delete everything after a reorganisation, so that the chain is read again."""
        async with self._database.writing() as connection:
            await connection.execute(delete(reports))
            await connection.execute(delete(cursor))

    async def counted(self, cluster_id: ClusterId, epoch: Epoch) -> CountedEpoch | None:
        """Return the metrics that the contract accepted for a cluster's epoch."""
        rows = await self._database.rows(_COUNTED, cluster_id=cluster_id, epoch=epoch)
        return _counted(rows[0]) if rows else None

    async def hours(self, cluster_id: ClusterId, epochs: range) -> dict[Epoch, CountedHour]:
        """Return the metrics on chain of those epochs that have been reported."""
        rows = await self._database.rows(
            _HOURS, cluster_id=cluster_id, first=epochs.start, last=epochs.stop - 1
        )
        return {Epoch(row.epoch): _hour(row) for row in rows}

    async def newest_figures(self, cluster_ids: Collection[ClusterId]) -> list[ClusterFigures]:
        """Return the newest metrics on chain of each of these clusters that has any."""
        rows = await self._database.fetch(
            "select figures from unnest(%(ids)s::bigint[]) as id, lateral (select figures from"
            " counted where cluster_id = id order by epoch desc limit 1) as newest",
            ids=list(cluster_ids),
        )
        return [ClusterFigures.unpack(int.from_bytes(figures)) for (figures,) in rows]

    async def report(self, root: Digest) -> PostedReport | None:
        rows = await self._database.rows(_REPORT, root=root)
        return _posted(rows[0]) if rows else None

    async def last_counted(self, cluster_id: ClusterId) -> CountedEpoch | None:
        """Return a cluster's newest metrics that the contract accepted, if it has any."""
        rows = await self._database.rows(_LAST_COUNTED, cluster_id=cluster_id)
        return _counted(rows[0]) if rows else None

    async def waiting(self) -> list[WaitingFigures]:
        """List the clusters with metrics that are not final yet, oldest epoch first."""
        rows = await self._database.rows(_WAITING)
        return [WaitingFigures(ClusterId(row[0]), Epoch(row[1]), *row[2:]) for row in rows]

    async def without_proposal(self, limit: int) -> list[tuple[Digest, Epoch]]:
        """List the posted reports whose proposal this reporter has not stored, newest first."""
        rows = await self._database.rows(_WITHOUT_PROPOSAL, limit=limit)
        return [(Digest(row.root), Epoch(row.epoch)) for row in rows]


def _report_row(report: PostedReport) -> dict[str, Any]:
    figures = None if report.figures is None else pack_words(report.figures)
    return row_of(report, transmitter=address_bytes(report.transmitter), figures=figures)


def _counted(row: Row[*tuple[Any, ...]]) -> CountedEpoch:
    return record_of(CountedEpoch, row, figures=int.from_bytes(row.figures))


def _hour(row: Row[*tuple[Any, ...]]) -> CountedHour:
    figures = ClusterFigures.unpack(int.from_bytes(row.figures))
    is_corrected = row.reported is not None
    if is_corrected and row.final_at >= epoch_end(row.epoch) + GRACE_SECONDS:
        # The contract also drops a late report's energy, which is no correction.
        reported = map(ClusterFigures.unpack, unpack_words(row.reported))
        is_corrected = all(replace(late, energy_wh=0) != figures for late in reported)
    return CountedHour(figures, is_simulated=row.is_simulated, is_corrected=is_corrected)


def _posted(row: Row[*tuple[Any, ...]]) -> PostedReport:
    figures = None if row.figures is None else unpack_words(row.figures)
    return record_of(PostedReport, row, transmitter=to_address(row.transmitter), figures=figures)
