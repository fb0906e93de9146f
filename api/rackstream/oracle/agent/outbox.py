"""Stores signed batches on disk until every reporter has accepted or rejected them.

The file is an SQLite database in WAL mode, flushed to disk at every commit. It guarantees:

- A batch is on disk before it is sent for the first time, with the exact bytes that are sent.
- A sequence number is assigned in the transaction that stores its batch, and never used again.
  After a crash, the agent cannot sign a different batch with the same number.
- A batch is sent to a reporter until it is accepted, is rejected permanently, or expires. If a
  crash loses the reporter's answer, the same bytes are sent again. Reporters recognise duplicates.
- A batch can be replaced by one with another sequence number (see `unregistered_gpus.py`).
- A new file may replace a lost one, whose numbers are used up. So it can be renumbered, once.
- A file belongs to one agent, cluster, chain and oracle, and cannot be used for another.
"""

import os
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

from rackstream.base.files.presence import exists
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.telemetry.samples import SignedBatch
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.agent.errors import OutboxDamaged, OutboxUnavailable

_SCHEMA = """
create table if not exists meta (
    name text primary key,
    value text not null
) strict;
create table if not exists batches (
    sequence integer primary key,
    stored_ms integer not null,
    body blob not null
) strict;
create table if not exists deliveries (
    reporter text not null,
    sequence integer not null references batches,
    primary key (reporter, sequence)
) strict, without rowid;
create index if not exists deliveries_of_batch on deliveries (sequence);
create table if not exists refusals (
    sequence integer not null,
    reporter text not null,
    status integer not null,
    reason text not null,
    primary key (sequence, reporter)
) strict;
"""

_KEPT_REFUSALS = 10_000
_REASON_CHARS = 1_000

EXPIRED = 0
"""The status of an expired delivery."""


@dataclass(frozen=True, slots=True)
class Delivery:
    """A batch that still has to be delivered to a reporter."""

    reporter: str
    sequence: int
    body: bytes


@dataclass(frozen=True, slots=True)
class Refusal:
    """A reporter's rejection of a batch. `status` is the HTTP status, or EXPIRED if the batch
    expired before it could be delivered."""

    reporter: str
    sequence: int
    status: int
    reason: str


class Outbox:
    """A durable queue of an agent's signed batches, in SQLite. It is not thread-safe, and only one
    process can open it."""

    def __init__(
        self,
        path: Path,
        *,
        agent: Address,
        cluster_id: ClusterId,
        chain_id: int,
        oracle: Address,
        reporters: Sequence[str],
        first_sequence: int = 1,
    ) -> None:
        """Open or create the file.

        Stored batches are delivered to all `reporters`, including new ones. Deliveries to reporters
        that are no longer in the list are dropped.

        Raises:
            OutboxUnavailable: The disk is full or failing. Trying again can help.
            ConfigurationError: The file may not be written, is damaged or not an outbox, belongs to
                another agent, cluster, chain or oracle, or another process has it open.
        """
        self._reporters = tuple(reporters)
        self.rejecting: dict[str, str] = {}
        """Each reporter that has rejected its last batch, with the reason."""
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            if not os.access(path.parent, os.W_OK):
                raise PermissionError("no permission to write in this folder")
            self._db = sqlite3.connect(path, isolation_level=None, timeout=0.0)
        except (PermissionError, NotADirectoryError, FileExistsError) as error:
            raise ConfigurationError(
                f"{path} cannot be created: {error}", value=str(path)
            ) from None
        except (OSError, sqlite3.Error) as error:
            raise OutboxUnavailable(f"{path} cannot be opened: {error}", value=str(path)) from None
        try:
            self._lock(path)
            if self._db.execute("pragma quick_check(1)").fetchone() != ("ok",):
                raise OutboxDamaged(f"{path} has damaged pages", value=str(path))
            self._db.executescript(_SCHEMA)
            with self._transaction():
                self._claim(path, f"{agent} {cluster_id} {chain_id} {oracle}")
                if not self._get("next_sequence", ""):
                    self._put("next_sequence", str(first_sequence))
                    self._put("may_renumber", "yes")
                self._set_reporters(self._reporters)
        except sqlite3.Error as error:
            self._db.close()
            # The low byte is the primary error code.
            is_damaged = error.sqlite_errorcode & 0xFF in (
                sqlite3.SQLITE_NOTADB,
                sqlite3.SQLITE_CORRUPT,
            )
            kind = OutboxDamaged if is_damaged else OutboxUnavailable
            raise kind(f"{path} cannot be used: {error}", value=str(path)) from None
        except ConfigurationError, OutboxUnavailable:
            self._db.close()
            raise

    def close(self) -> None:
        self._db.close()

    def deliver_to(self, reporters: Sequence[str]) -> None:
        """Replace the list of reporters that batches are delivered to. Raises OutboxUnavailable."""
        with self._transaction():
            self._set_reporters(reporters)
        self._reporters = tuple(reporters)

    def append(self, make: Callable[[int], SignedBatch], stored_ms: int) -> SignedBatch:
        """Call `make` with the next sequence number, and durably store the batch that it returns.

        `stored_ms` is the machine's time, which `expire` uses later. If OutboxUnavailable is
        raised, nothing was stored, and the sequence number stays unused.
        """
        with self._transaction():
            sequence = int(self._get("next_sequence"))
            signed = make(sequence)
            self._db.execute(
                "insert into batches (sequence, stored_ms, body) values (?, ?, ?)",
                (sequence, stored_ms, signed.to_json()),
            )
            self._db.executemany(
                "insert into deliveries (reporter, sequence) values (?, ?)",
                [(reporter, sequence) for reporter in self._reporters],
            )
            self._put("next_sequence", str(sequence + 1))
            self._put("through_ms", str(signed.batch.through_ms))
        return signed

    def replace_from(self, sequence: int, make: Callable[[bytes, int], SignedBatch]) -> None:
        """Replace a batch and all later ones, giving each a new sequence number.

        `make(stored_body, new_number)` returns each replacement. The batches keep their order, age
        and pending deliveries. If the batch with the number `sequence` is no longer stored, nothing
        happens. If OutboxUnavailable is raised, nothing was replaced.
        """
        with self._transaction():
            if self._has(sequence):
                self._replace_from(sequence, make)

    def renumber(self, reused: int, first: int, make: Callable[[bytes, int], SignedBatch]) -> bool:
        """Number all batches from `first` on, as `replace_from` does, unless this was done before.
        Return whether the batch with the number `reused` is replaced now."""
        with self._transaction():
            if self._get("may_renumber", ""):
                self._put("may_renumber", "")
                self._put("next_sequence", str(max(first, int(self._get("next_sequence")))))
                self._replace_from(0, make)
            return not self._has(reused)

    def _has(self, sequence: int) -> bool:
        found = self._db.execute("select 1 from batches where sequence = ?", (sequence,))
        return found.fetchone() is not None

    def _replace_from(self, sequence: int, make: Callable[[bytes, int], SignedBatch]) -> None:
        old = self._db.execute(
            "select sequence from batches where sequence >= ? order by sequence", (sequence,)
        ).fetchall()
        next_sequence = int(self._get("next_sequence"))
        for new, (replaced,) in enumerate(old, next_sequence):
            stored_ms, body = self._db.execute(
                "select stored_ms, body from batches where sequence = ?", (replaced,)
            ).fetchone()
            self._db.execute(
                "insert into batches (sequence, stored_ms, body) values (?, ?, ?)",
                (new, stored_ms, make(body, new).to_json()),
            )
            self._db.execute(
                "update deliveries set sequence = ? where sequence = ?", (new, replaced)
            )
            self._db.execute("delete from batches where sequence = ?", (replaced,))
        self._put("next_sequence", str(next_sequence + len(old)))

    @property
    def through_ms(self) -> int | None:
        """The time up to which all samples were stored here; None before the first batch."""
        found = self._db.execute("select value from meta where name = 'through_ms'").fetchone()
        return None if found is None else int(found[0])

    def next_for(self, reporter: str, after: int = 0) -> Delivery | None:
        """Return the reporter's oldest undelivered batch with a sequence number above `after`."""
        found = self._db.execute(
            "select sequence, body from deliveries join batches using (sequence)"
            " where reporter = ? and sequence > ? order by sequence limit 1",
            (reporter, after),
        ).fetchone()
        return None if found is None else Delivery(reporter, *found)

    def undelivered(self, reporter: str) -> int:
        count = self._db.execute(
            "select count(*) from deliveries where reporter = ?", (reporter,)
        ).fetchone()
        return int(count[0])

    def acknowledged(self, reporter: str, sequence: int) -> None:
        """Record that the reporter accepted the batch. If this raises OutboxUnavailable, the batch
        will be sent again."""
        with self._transaction():
            self._end(reporter, sequence)
        self.rejecting.pop(reporter, None)

    def refused(self, reporter: str, sequence: int, status: int, reason: str) -> None:
        """Record that the reporter rejected the batch permanently. If this raises
        OutboxUnavailable, the batch will be sent again."""
        with self._transaction():
            self._record(reporter, sequence, status, reason)
            self._end(reporter, sequence)
        self.rejecting[reporter] = reason[:_REASON_CHARS]

    def expire(self, before_ms: int) -> int:
        """Drop the deliveries of batches stored before `before_ms`, and return how many."""
        with self._transaction():
            old = self._db.execute(
                "select reporter, sequence from deliveries join batches using (sequence)"
                " where stored_ms < ?",
                (before_ms,),
            ).fetchall()
            for reporter, sequence in old:
                self._record(reporter, sequence, EXPIRED, "expired")
                self._end(reporter, sequence)
            return len(old)

    def refusals(self) -> list[Refusal]:
        """List the latest refusals, oldest first."""
        return [
            Refusal(*row)
            for row in self._db.execute(
                "select reporter, sequence, status, reason from refusals"
                " order by sequence, reporter"
            )
        ]

    def _lock(self, path: Path) -> None:
        try:
            self._db.execute("pragma locking_mode = exclusive")
            self._db.execute("pragma foreign_keys = on")
            self._db.execute("pragma journal_mode = wal")
            self._db.execute("pragma synchronous = full")
            # In exclusive mode, the first write locks the file until it is closed.
            self._db.execute("begin immediate")
            self._db.execute("commit")
        except sqlite3.OperationalError as error:
            # The low byte is the primary error code.
            if error.sqlite_errorcode & 0xFF == sqlite3.SQLITE_BUSY:
                raise ConfigurationError(
                    f"another agent is using {path}: stop that agent, or give each agent its own"
                    f" outbox",
                    value=str(path),
                ) from None
            raise

    def _claim(self, path: Path, owner: str) -> None:
        self._put_if_absent("owner", owner)
        known = self._get("owner")
        if known != owner:
            names = ("agent address", "cluster", "chain", "oracle address")
            changes = "; ".join(
                f"the {name} was {old} and is now {new}"
                for name, old, new in zip(names, known.split(), owner.split(), strict=False)
                if old != new
            )
            raise ConfigurationError(
                f"the outbox file {path} was created with other settings: {changes}. Correct the"
                f" settings, or use another file",
                value=owner,
                limit=known,
            )

    def _set_reporters(self, reporters: Sequence[str]) -> None:
        for (known,) in self._db.execute("select distinct reporter from deliveries").fetchall():
            if known not in reporters:
                self._db.execute("delete from deliveries where reporter = ?", (known,))
        known = set(self._get("reporters", "").split())
        for reporter in reporters:
            if reporter not in known:
                self._db.execute(
                    "insert or ignore into deliveries (reporter, sequence)"
                    " select ?, sequence from batches",
                    (reporter,),
                )
        # Without any reporter, the batches wait for the first one.
        if reporters:
            self._db.execute(
                "delete from batches where not exists"
                " (select 1 from deliveries where deliveries.sequence = batches.sequence)"
            )
        self._put("reporters", " ".join(reporters))

    def _end(self, reporter: str, sequence: int) -> None:
        self._db.execute(
            "delete from deliveries where reporter = ? and sequence = ?", (reporter, sequence)
        )
        self._db.execute(
            "delete from batches where sequence = ?1 and not exists"
            " (select 1 from deliveries where sequence = ?1)",
            (sequence,),
        )

    def _record(self, reporter: str, sequence: int, status: int, reason: str) -> None:
        self._db.execute(
            "insert or replace into refusals (sequence, reporter, status, reason)"
            " values (?, ?, ?, ?)",
            (sequence, reporter, status, reason[:_REASON_CHARS]),
        )
        self._db.execute(
            "delete from refusals where rowid <= (select max(rowid) from refusals) - ?",
            (_KEPT_REFUSALS,),
        )

    def _get(self, name: str, default: str | None = None) -> str:
        found = self._db.execute("select value from meta where name = ?", (name,)).fetchone()
        if found is not None:
            return str(found[0])
        if default is None:
            raise OutboxUnavailable(
                f"the agent's file of unsent samples is damaged: the entry {name!r} is missing",
                value=name,
            )
        return default

    def _put(self, name: str, value: str) -> None:
        self._db.execute("insert or replace into meta (name, value) values (?, ?)", (name, value))

    def _put_if_absent(self, name: str, value: str) -> None:
        self._db.execute("insert or ignore into meta (name, value) values (?, ?)", (name, value))

    @contextmanager
    def _transaction(self) -> Iterator[None]:
        try:
            self._db.execute("begin immediate")
            try:
                yield
                self._db.execute("commit")
            except BaseException:
                # SQLite may already have rolled back, for example if the disk is full.
                if self._db.in_transaction:
                    self._db.execute("rollback")
                raise
        except sqlite3.Error as error:
            raise OutboxUnavailable(
                f"the agent's file of unsent samples cannot be written: {error}"
            ) from None


def read_cluster_id(path: Path) -> int | None:
    """Return the cluster that an outbox belongs to; None if it is missing, in use or damaged."""
    if not exists(path):
        return None
    try:
        with closing(sqlite3.connect(path, timeout=0.0)) as database:
            row = database.execute("select value from meta where name = 'owner'").fetchone()
    except sqlite3.Error:
        return None
    return int(row[0].split()[1]) if row else None
