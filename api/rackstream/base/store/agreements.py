"""Stores proposed reports, this reporter's signatures, and the reports that reached a quorum."""

from dataclasses import dataclass

from sqlalchemy import and_, bindparam, select
from sqlalchemy.dialects.postgresql import insert
from sqlalchemy.ext.asyncio import AsyncConnection

from rackstream.base.store.database import Database
from rackstream.base.store.records import pack_words, record_of, row_of, unpack_words
from rackstream.base.store.tables.reporter import agreed, proposals, settlements, signatures
from rackstream.domain.types import Digest, Epoch, Signature

_PROMISES = (
    select(signatures, proposals.c.content)
    .join(proposals, proposals.c.root == signatures.c.root)
    .where(
        signatures.c.reporter_set_id == bindparam("set_id"),
        signatures.c.epoch == bindparam("epoch"),
    )
    .order_by(signatures.c.round, signatures.c.signed_at_ms)
)
_PROPOSAL = select(proposals.c.content).where(proposals.c.root == bindparam("root"))
_UNSETTLED = (
    select(agreed)
    .outerjoin(
        settlements,
        and_(
            settlements.c.reporter_set_id == agreed.c.reporter_set_id,
            settlements.c.root == agreed.c.root,
        ),
    )
    .where(settlements.c.root.is_(None))
    .order_by(agreed.c.epoch, agreed.c.agreed_at_ms)
)
_PROMISE = insert(signatures).on_conflict_do_nothing()
_SIGN = insert(signatures).on_conflict_do_update(
    index_elements=list(signatures.primary_key),
    set_={"signature": insert(signatures).excluded.signature},
    where=signatures.c.signature.is_(None),
)
# Different batches can have the same root. Keep the proposal that was verified last.
_KEEP_PROPOSAL = insert(proposals).on_conflict_do_update(
    index_elements=[proposals.c.root], set_={"content": insert(proposals).excluded.content}
)


@dataclass(frozen=True, slots=True)
class PromisedRoot:
    """A report root that this reporter has promised to sign, with the proposal's content. In this
    round, the reporter will sign no other root for the same clusters."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    root: Digest
    content: bytes


@dataclass(frozen=True, slots=True)
class SignedRoot:
    """A signature that this reporter made, with the content of the proposal that it signed."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    root: Digest
    signature: Signature
    content: bytes


@dataclass(frozen=True, slots=True)
class AgreedReport:
    """A report signed by a quorum: the arguments of `postReport`."""

    reporter_set_id: int
    epoch: Epoch
    round: int
    root: Digest
    figures: tuple[int, ...]
    signatures: bytes


class AgreementStore:
    """Records what a reporter has signed or is about to sign.

    Each record is stored before the signature is made or shared, so a restarted reporter never
    signs conflicting reports.
    """

    def __init__(self, database: Database) -> None:
        self._database = database

    async def promise(self, promised: PromisedRoot, at_ms: int) -> None:
        """Store a commitment to sign a root, with its proposal. Repeating it has no effect."""
        async with self._database.writing() as connection:
            await _keep_proposal(connection, promised, at_ms)
            await connection.execute(_PROMISE, {**_key(promised), "signed_at_ms": at_ms})

    async def add_signature(self, signed: SignedRoot, at_ms: int) -> None:
        """Store a signature and its proposal. Do nothing if the signature is already stored."""
        async with self._database.writing() as connection:
            await _keep_proposal(connection, signed, at_ms)
            await connection.execute(
                _SIGN, {**_key(signed), "signature": signed.signature, "signed_at_ms": at_ms}
            )

    async def promised(self, reporter_set_id: int, epoch: Epoch) -> list[PromisedRoot]:
        """List the roots that this reporter promised to sign for an epoch, sorted by round."""
        rows = await self._database.rows(_PROMISES, set_id=reporter_set_id, epoch=epoch)
        return [record_of(PromisedRoot, row) for row in rows]

    async def signed(self, reporter_set_id: int, epoch: Epoch) -> list[SignedRoot]:
        """Return the roots that this reporter signed for an epoch, by round."""
        rows = await self._database.rows(_PROMISES, set_id=reporter_set_id, epoch=epoch)
        return [record_of(SignedRoot, row) for row in rows if row.signature is not None]

    async def add_proposal(
        self, root: Digest, epoch: Epoch, content: bytes, received_at_ms: int
    ) -> None:
        """Store the content of a report that other reporters signed; no effect if it exists."""
        await self._database.write(
            insert(proposals)
            .values(root=root, epoch=epoch, content=content, received_at_ms=received_at_ms)
            .on_conflict_do_nothing()
        )

    async def proposal(self, root: Digest) -> bytes | None:
        rows = await self._database.rows(_PROPOSAL, root=root)
        return rows[0].content if rows else None

    async def add_agreed(self, report: AgreedReport, at_ms: int) -> None:
        """Store a report with its quorum of signatures. Do nothing if it is already stored."""
        values = row_of(report, figures=pack_words(report.figures), agreed_at_ms=at_ms)
        await self._database.write(insert(agreed).values(values).on_conflict_do_nothing())

    async def unsettled(self) -> list[AgreedReport]:
        """List the agreed reports that have no final outcome, oldest epoch first."""
        rows = await self._database.rows(_UNSETTLED)
        return [record_of(AgreedReport, row, figures=unpack_words(row.figures)) for row in rows]


async def _keep_proposal(
    connection: AsyncConnection, promised: PromisedRoot | SignedRoot, at_ms: int
) -> None:
    await connection.execute(
        _KEEP_PROPOSAL,
        {
            "root": promised.root,
            "epoch": promised.epoch,
            "content": promised.content,
            "received_at_ms": at_ms,
        },
    )


def _key(promised: PromisedRoot | SignedRoot) -> dict[str, object]:
    return {
        "reporter_set_id": promised.reporter_set_id,
        "epoch": promised.epoch,
        "round": promised.round,
        "root": promised.root,
    }
