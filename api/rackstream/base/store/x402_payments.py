"""x402 payments of the scheme `exact`, each accepted once, and the batches that settle them."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from sqlalchemy import Row, Select, and_, bindparam, case, delete, insert, or_, select, update
from sqlalchemy.dialects.postgresql import insert as insert_once

from rackstream.base.store.database import Database
from rackstream.base.store.records import pack_words, record_of, unpack_words
from rackstream.base.store.tables.gateway import exact_batches, exact_payments
from rackstream.domain.payments.eip3009 import Authorization, ExactPayment
from rackstream.domain.payments.work import NO_MODEL, Work
from rackstream.domain.signing.codec import address_bytes, to_address
from rackstream.domain.telemetry.shards import split_roots
from rackstream.domain.types import Address, ClusterId, Digest


class PaymentState(StrEnum):
    """The state of a payment.

    TAKEN: reserved for a request that is being served. DUE: to be settled. SETTLING: in a batch.
    SETTLED: settled by this gateway. FAILED: not paid; see `reason`. EXTERNAL: somebody submitted
    it directly to the stablecoin, so the gateway must refund the unused part instead of crediting
    it.
    """

    TAKEN = "taken"
    DUE = "due"
    SETTLING = "settling"
    SETTLED = "settled"
    EXTERNAL = "fronted"
    FAILED = "failed"

    @property
    def is_paid(self) -> bool:
        return self in (PaymentState.SETTLED, PaymentState.EXTERNAL)

    @property
    def is_final(self) -> bool:
        return self.is_paid or self is PaymentState.FAILED


_UNSETTLED: Final = (PaymentState.TAKEN, PaymentState.DUE, PaymentState.SETTLING)

_UNORDERED: Final = exact_payments.c.kind.is_(None)


class SettlementKind(StrEnum):
    """The way in which a payment is settled.

    SETTLE: after its usage is known. AHEAD: before its usage is known. PLAIN: directly through the
    stablecoin, because the payment is not for a cluster of this gateway.
    """

    SETTLE = "settle"
    AHEAD = "ahead"
    PLAIN = "plain"


class BatchState(StrEnum):
    """The state of a batch.

    SETTLING: the transaction is pending. WAITING: settled, but the usage is not known. ALLOCATING:
    the transaction that reports the usage is pending. CLOSED: complete.
    """

    SETTLING = "settling"
    WAITING = "waiting"
    ALLOCATING = "allocating"
    CLOSED = "closed"


@dataclass(frozen=True, slots=True)
class AcceptedPayment:
    """An x402 payment that the gateway has accepted, and its progress towards settlement.

    `cluster_id` is None if the payment is not for a cluster of this gateway. `model_id` is set when
    the settlement is scheduled. The authorisation was still unused at block `from_block`.
    `request_digest` identifies the request across retries, if its client gave it a key.
    """

    payment: ExactPayment
    cluster_id: ClusterId | None
    from_block: int
    taken_at_ms: int
    state: PaymentState = PaymentState.TAKEN
    kind: SettlementKind | None = None
    used_usd6: int | None = None
    receipt_hash: Digest | None = None
    batch_id: int | None = None
    place: int | None = None
    reason: str | None = None
    tx_hash: Digest | None = None
    model_id: Digest = NO_MODEL
    request_digest: bytes | None = None

    @property
    def authorization(self) -> Authorization:
        return self.payment.authorization

    @property
    def work(self) -> Work:
        """The cluster and model that the payment is for. `cluster_id` must be set."""
        assert self.cluster_id is not None
        return Work(self.cluster_id, self.model_id)


@dataclass(frozen=True, slots=True)
class Batch:
    """A batch of x402 payments, settled by one call to the contract `target`. `leaves` are the
    sorted hashes of the payments' receipts. Their Merkle `root` is None until the usage is
    known."""

    id: int
    kind: SettlementKind
    target: Address
    calldata: bytes
    cluster_id: ClusterId | None
    state: BatchState
    entries: tuple[int, ...] = ()
    root: Digest | None = None
    model_id: Digest = NO_MODEL
    leaves: tuple[Digest, ...] = ()

    @property
    def work(self) -> Work:
        """The cluster and model that the batch pays. `cluster_id` must be set."""
        assert self.cluster_id is not None
        return Work(self.cluster_id, self.model_id)

    @property
    def purpose(self) -> str:
        """The `purpose` under which the batch's transactions are stored."""
        does = "allocate" if self.state is BatchState.ALLOCATING else "settle"
        return f"{does}/{self.id}"


# A parameter of an update must not have a column's name.
_IS_OF_PAYER: Final = exact_payments.c.payer == bindparam("of_payer")
_HAS_KEY: Final = and_(_IS_OF_PAYER, exact_payments.c.nonce == bindparam("of_nonce"))

_PAYMENTS: Final = select(exact_payments).order_by(exact_payments.c.taken_at_ms)
_BY_KEY: Final = _PAYMENTS.where(_HAS_KEY)
_BY_RECEIPT: Final = _PAYMENTS.where(exact_payments.c.receipt_hash == bindparam("receipt_hash"))
_FOR_REQUEST: Final = _PAYMENTS.where(exact_payments.c.request_digest == bindparam("digest"))
_OF_BATCH: Final = _PAYMENTS.where(exact_payments.c.batch_id == bindparam("batch_id"))
_DUE: Final = _PAYMENTS.where(exact_payments.c.state == PaymentState.DUE)
_UNFINISHED: Final = _PAYMENTS.where(
    or_(
        _UNORDERED,
        and_(
            exact_payments.c.kind == SettlementKind.AHEAD,
            exact_payments.c.used_usd6.is_(None),
            exact_payments.c.state != PaymentState.FAILED,
        ),
    )
)
_UNSETTLED_OF_PAYER: Final = _PAYMENTS.where(
    _IS_OF_PAYER, or_(*(exact_payments.c.state == state for state in _UNSETTLED))
)
_FAILED_OF_PAYER: Final = _PAYMENTS.where(
    _IS_OF_PAYER,
    exact_payments.c.state == PaymentState.FAILED,
    exact_payments.c.taken_at_ms >= bindparam("since_ms"),
)

_UPDATE: Final = update(exact_payments).where(_HAS_KEY)
_RECORD_USAGE: Final = _UPDATE.where(exact_payments.c.used_usd6.is_(None))
_REPORT: Final = (
    _UPDATE.where(exact_payments.c.is_unreported)
    .values(is_unreported=False)
    .returning(exact_payments.c.nonce)
)
_SCHEDULE: Final = _UPDATE.where(_UNORDERED).values(
    state=case(
        (exact_payments.c.state == PaymentState.TAKEN, PaymentState.DUE),
        else_=exact_payments.c.state,
    )
)

_BATCHES: Final = select(exact_batches).order_by(exact_batches.c.id)
_BATCH: Final = _BATCHES.where(exact_batches.c.id == bindparam("batch_id"))
_OPEN_BATCHES: Final = _BATCHES.where(
    or_(
        exact_batches.c.state == BatchState.SETTLING, exact_batches.c.state == BatchState.ALLOCATING
    )
)
_USED_BATCHES: Final = _BATCHES.where(
    exact_batches.c.state == BatchState.WAITING,
    ~select(exact_payments.c.nonce)
    .where(
        exact_payments.c.batch_id == exact_batches.c.id,
        exact_payments.c.state == PaymentState.SETTLED,
        exact_payments.c.used_usd6.is_(None),
    )
    .exists(),
)


class ExactPaymentStore:
    def __init__(self, database: Database) -> None:
        self._database = database

    async def accept(self, taken: AcceptedPayment) -> bool:
        """Store a payment; returns whether it was accepted.

        A second payment with the same payer and nonce is rejected. There is one exception: a
        payment that failed and was then settled externally is accepted again.
        """
        auth = taken.authorization
        adding = insert_once(exact_payments).values(
            payer=address_bytes(auth.payer),
            nonce=auth.nonce,
            pay_to=address_bytes(auth.to),
            value_usd6=auth.value,
            valid_after=auth.valid_after,
            valid_before=auth.valid_before,
            signature=taken.payment.signature,
            cluster_id=taken.cluster_id,
            model_id=taken.model_id,
            from_block=taken.from_block,
            taken_at_ms=taken.taken_at_ms,
            state=taken.state,
            tx_hash=taken.tx_hash,
            request_digest=taken.request_digest,
        )
        if taken.state is PaymentState.EXTERNAL:
            # While its batch is open, the payment still belongs to it.
            is_closed = (
                select(exact_batches.c.id)
                .where(
                    exact_batches.c.id == exact_payments.c.batch_id,
                    exact_batches.c.state == BatchState.CLOSED,
                )
                .exists()
            )
            anew = ("model_id", "from_block", "taken_at_ms", "state", "tx_hash", "request_digest")
            no_more = (
                "kind",
                "used_usd6",
                "receipt_hash",
                "batch_id",
                "place",
                "reason",
                "is_unreported",
            )
            adding = adding.on_conflict_do_update(
                index_elements=[exact_payments.c.payer, exact_payments.c.nonce],
                set_={name: adding.excluded[name] for name in anew} | dict.fromkeys(no_more),
                where=and_(exact_payments.c.state == PaymentState.FAILED, is_closed),
            )
        else:
            adding = adding.on_conflict_do_nothing()
        async with self._database.writing() as connection:
            added = await connection.scalar(adding.returning(exact_payments.c.from_block))
        return added is not None

    async def delete(self, auth: Authorization) -> None:
        """Delete a payment for which nothing was served, so that it can be used again."""
        await self._database.write(delete(exact_payments).where(_HAS_KEY, _UNORDERED), _key(auth))

    async def schedule(
        self,
        auth: Authorization,
        kind: SettlementKind,
        used_usd6: int | None = None,
        receipt_hash: Digest | None = None,
        *,
        model_id: Digest = NO_MODEL,
        is_facilitated: bool = False,
    ) -> None:
        """Record how an accepted payment is to be settled, and mark it as due if it is unpaid. Only
        the first call has an effect."""
        values = {
            "kind": kind,
            "model_id": model_id,
            "used_usd6": used_usd6,
            "receipt_hash": receipt_hash,
            "is_unreported": is_facilitated,
        }
        await self._database.write(_SCHEDULE, _key(auth) | values)

    async def report(self, auth: Authorization) -> bool:
        """Record that another server is told of its payment's success. Returns False if one has
        been told before, or if the payment was for a request at this gateway."""
        async with self._database.writing() as connection:
            return await connection.scalar(_REPORT, _key(auth)) is not None

    async def record_usage(self, auth: Authorization, used_usd6: int, receipt_hash: Digest) -> None:
        """Record the usage of a payment that was settled in advance, unless already recorded."""
        await self._database.write(
            _RECORD_USAGE, _key(auth) | {"used_usd6": used_usd6, "receipt_hash": receipt_hash}
        )

    async def find(self, payer: Address, nonce: Digest) -> AcceptedPayment | None:
        found = await self._payments(_BY_KEY, of_payer=address_bytes(payer), of_nonce=nonce)
        return found[0] if found else None

    async def by_receipt(self, receipt_hash: Digest) -> AcceptedPayment | None:
        found = await self._payments(_BY_RECEIPT, receipt_hash=receipt_hash)
        return found[0] if found else None

    async def for_request(self, digest: bytes) -> AcceptedPayment | None:
        """Find the newest payment for a request."""
        found = await self._payments(_FOR_REQUEST, digest=digest)
        return found[-1] if found else None

    async def unfinished(self) -> list[AcceptedPayment]:
        """List the payments whose settlement is not scheduled, or whose usage is not known yet."""
        return await self._payments(_UNFINISHED)

    async def unsettled(self, payer: Address) -> list[AcceptedPayment]:
        """List a payer's payments that are not final yet."""
        return await self._payments(_UNSETTLED_OF_PAYER, of_payer=address_bytes(payer))

    async def failed(self, payer: Address, since_ms: int) -> list[AcceptedPayment]:
        """List a payer's failed payments among those accepted since `since_ms`."""
        return await self._payments(
            _FAILED_OF_PAYER, of_payer=address_bytes(payer), since_ms=since_ms
        )

    async def batch(self, batch_id: int) -> Batch | None:
        found = await self._batches(_BATCH, batch_id=batch_id)
        return found[0] if found else None

    async def due(self, limit: int) -> list[AcceptedPayment]:
        """The payments for the next batch, oldest first, with the same kind, cluster and model.
        Payments that are not for a cluster of this gateway come last.
        """
        waiting = await self._payments(_DUE)
        waiting.sort(key=lambda payment: payment.kind is SettlementKind.PLAIN)
        together = [payment for payment in waiting if _group(payment) == _group(waiting[0])]
        return together[:limit]

    async def form(
        self,
        payments: Sequence[AcceptedPayment],
        target: Address,
        calldata: bytes,
        root: Digest | None,
        formed_at_ms: int,
        leaves: Collection[Digest] = (),
    ) -> None:
        """Store a new batch of these payments, in order. `leaves` are their receipts' hashes."""
        first = payments[0]
        async with self._database.writing() as connection:
            batch_id = await connection.scalar(
                insert(exact_batches)
                .values(
                    kind=first.kind,
                    target=address_bytes(target),
                    calldata=calldata,
                    cluster_id=first.cluster_id,
                    model_id=first.model_id,
                    root=root,
                    leaves=_joined(leaves),
                    formed_at_ms=formed_at_ms,
                    state=BatchState.SETTLING,
                )
                .returning(exact_batches.c.id)
            )
            in_batch = {"state": PaymentState.SETTLING, "batch_id": batch_id}
            changes = [
                _key(payment.authorization) | in_batch | {"place": place}
                for place, payment in enumerate(payments)
            ]
            await connection.execute(_UPDATE, changes)

    async def open_batches(self) -> list[Batch]:
        """List the batches that have a pending transaction, oldest first."""
        return await self._batches(_OPEN_BATCHES)

    async def used_batches(self) -> list[Batch]:
        """List the batches that were settled in advance, and whose usage can now be reported."""
        return await self._batches(_USED_BATCHES)

    async def payments_in(self, batch_id: int) -> list[AcceptedPayment]:
        found = await self._payments(_OF_BATCH, batch_id=batch_id)
        return sorted(found, key=lambda payment: payment.place or 0)

    async def settle(
        self,
        auth: Authorization,
        state: PaymentState,
        *,
        tx_hash: Digest | None = None,
        reason: str | None = None,
    ) -> None:
        await self._database.write(
            _UPDATE, _key(auth) | {"state": state, "tx_hash": tx_hash, "reason": reason}
        )

    async def move(
        self,
        batch: Batch,
        state: BatchState,
        *,
        entries: Sequence[int] = (),
        calldata: bytes | None = None,
        root: Digest | None = None,
        leaves: Collection[Digest] = (),
    ) -> None:
        """Set a batch's state, and its `entries` if given. With `calldata`, also replace the
        batch's call, `root` and `leaves`."""
        values: dict[str, Any] = {"state": state}
        if entries:
            values["entries"] = pack_words(entries)
        if calldata is not None:
            values |= {"calldata": calldata, "root": root, "leaves": _joined(leaves)}
        await self._database.write(
            update(exact_batches).where(exact_batches.c.id == batch.id).values(values)
        )

    async def _payments(
        self, query: Select[*tuple[Any, ...]], **values: object
    ) -> list[AcceptedPayment]:
        return [_payment(row) for row in await self._database.rows(query, **values)]

    async def _batches(self, query: Select[*tuple[Any, ...]], **values: object) -> list[Batch]:
        return [_batch(row) for row in await self._database.rows(query, **values)]


def _key(auth: Authorization) -> dict[str, object]:
    return {"of_payer": address_bytes(auth.payer), "of_nonce": auth.nonce}


def _joined(leaves: Collection[Digest]) -> bytes | None:
    return b"".join(sorted(leaves)) or None


def _group(payment: AcceptedPayment) -> tuple[SettlementKind | None, ClusterId | None, Digest]:
    return payment.kind, payment.cluster_id, payment.model_id


def _payment(row: Row[*tuple[Any, ...]]) -> AcceptedPayment:
    authorization = Authorization(
        payer=to_address(row.payer),
        to=to_address(row.pay_to),
        value=row.value_usd6,
        valid_after=row.valid_after,
        valid_before=row.valid_before,
        nonce=Digest(row.nonce),
    )
    return record_of(
        AcceptedPayment,
        row,
        payment=ExactPayment(authorization, row.signature),
        state=PaymentState(row.state),
        kind=None if row.kind is None else SettlementKind(row.kind),
    )


def _batch(row: Row[*tuple[Any, ...]]) -> Batch:
    return record_of(
        Batch,
        row,
        kind=SettlementKind(row.kind),
        target=to_address(row.target),
        state=BatchState(row.state),
        entries=unpack_words(row.entries or b""),
        leaves=tuple(split_roots(row.leaves or b"")),
    )
