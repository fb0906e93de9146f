"""Stores other reporters' signed reports, as evidence in case a reporter signs conflicting ones."""

from typing import Any

from sqlalchemy import Row, bindparam, func, select
from sqlalchemy.dialects.postgresql import insert

from rackstream.base.store.database import Database
from rackstream.base.store.records import pack_words, record_of, row_of, unpack_words
from rackstream.base.store.tables.reporter import claims
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.telemetry.equivocation import SignedReport
from rackstream.domain.types import Address, Digest, Epoch

_ROUND = (claims.c.reporter_set_id, claims.c.epoch, claims.c.round, claims.c.signer)

_IS_OF_EPOCH = (claims.c.reporter_set_id == bindparam("set_id")) & (
    claims.c.epoch == bindparam("epoch")
)
_IS_OF_SIGNER = claims.c.signer == bindparam("signer")
_OF_EPOCH = (
    select(claims)
    .where(_IS_OF_EPOCH)
    .order_by(claims.c.round, claims.c.heard_at_ms, claims.c.digest)
)
_OF_ROUND = _OF_EPOCH.where(claims.c.round == bindparam("round"), _IS_OF_SIGNER)
_COUNT = select(func.count()).where(_IS_OF_EPOCH, _IS_OF_SIGNER)
_ADD = insert(claims).on_conflict_do_nothing().returning(claims.c.round)


class SignedReportStore:
    """Stores other reporters' signed reports. They are never deleted."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def add(self, signer: Address, report: SignedReport, digest: Digest, at_ms: int) -> bool:
        """Store a report that `signer` signed; returns whether it is new."""
        values = row_of(
            report,
            signer=address_bytes(signer),
            digest=digest,
            figures=pack_words(report.figures),
            heard_at_ms=at_ms,
        )
        async with self._database.writing() as connection:
            added = await connection.scalar(_ADD, values)
        return added is not None

    async def list_round(
        self, reporter_set_id: int, epoch: Epoch, round_: int, signer: Address
    ) -> list[SignedReport]:
        """List the reports that `signer` signed in a round, in order of arrival."""
        rows = await self._database.rows(
            _OF_ROUND,
            set_id=reporter_set_id,
            epoch=epoch,
            round=round_,
            signer=address_bytes(signer),
        )
        return [_signed(row) for row in rows]

    async def count(self, reporter_set_id: int, epoch: Epoch, signer: Address) -> int:
        (row,) = await self._database.rows(
            _COUNT, set_id=reporter_set_id, epoch=epoch, signer=address_bytes(signer)
        )
        return int(row[0])

    async def list_epoch(self, reporter_set_id: int, epoch: Epoch) -> list[SignedReport]:
        """List all signed reports for an epoch, sorted by round and then by arrival."""
        rows = await self._database.rows(_OF_EPOCH, set_id=reporter_set_id, epoch=epoch)
        return [_signed(row) for row in rows]

    async def repeated(self, limit: int) -> list[tuple[Address, list[SignedReport]]]:
        """Find up to `limit` cases in which a reporter signed several reports in one round. Return
        the reporter and the reports of each case, newest round first."""
        several = (
            select(*_ROUND)
            .group_by(*_ROUND)
            .having(func.count() > 1)
            .order_by(claims.c.epoch.desc(), claims.c.round.desc(), claims.c.signer)
            .limit(limit)
        )
        rounds = (await self._database.read(several)).all()
        return [
            (
                to_address(row.signer),
                await self.list_round(
                    row.reporter_set_id, Epoch(row.epoch), row.round, to_address(row.signer)
                ),
            )
            for row in rounds
        ]


def _signed(row: Row[*tuple[Any, ...]]) -> SignedReport:
    return record_of(SignedReport, row, figures=unpack_words(row.figures))
