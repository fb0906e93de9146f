"""The event cache's tables in SQLite, and the conversion between rows and events."""

import sqlite3
from collections.abc import Iterable, Sequence
from typing import Final

from rackstream.chain.log_reader import LogFilter
from rackstream.chain.views import Log

PAGE_EVENTS: Final = 2_000
"""About this many events are loaded into memory at once. A page never splits a block."""

SCHEMA: Final = """
PRAGMA journal_mode = WAL;
PRAGMA synchronous = NORMAL;
CREATE TABLE IF NOT EXISTS logs (
    address, topic, block, position, topics, data, block_hash, tx_hash, time,
    PRIMARY KEY (address, topic, block, position, tx_hash)
) WITHOUT ROWID;
-- The ranges of blocks of which `logs` has all events of an address, or else of a filter.
CREATE TABLE IF NOT EXISTS spans (address, first, last, PRIMARY KEY (address, first));
-- The newest block that the cache may have. Its hash commits to all earlier blocks.
CREATE TABLE IF NOT EXISTS tip (block, hash);
-- Facts about an event that took further requests to find out, as JSON.
CREATE TABLE IF NOT EXISTS facts (
    block_hash, position, kind, fact, PRIMARY KEY (block_hash, position, kind)
) WITHOUT ROWID;
-- The Unix times at which a gap had all events discarded, and the hosts that read them again.
CREATE TABLE IF NOT EXISTS rescans (hosts, at);
-- Has a row while the events are known to have a gap, and are not discarded yet.
CREATE TABLE IF NOT EXISTS doubt (is_open PRIMARY KEY);
"""

_SAME_CONTENT: Final = (
    "FROM logs WHERE address = :address AND topic = :topic AND block = :block"
    " AND tx_hash = :tx_hash AND topics = :topics AND data = :data"
)


def store_logs(database: sqlite3.Connection, logs: Iterable[Log]) -> None:
    """Store events. They replace earlier rows of the same content, which may be misnumbered."""
    rows = list(map(_row_of, logs))
    database.executemany(f"DELETE {_SAME_CONTENT}", rows)
    database.executemany(
        "REPLACE INTO logs VALUES"
        " (:address, :topic, :block, :position, :topics, :data, :block_hash, :tx_hash, :time)",
        rows,
    )


def has_log(database: sqlite3.Connection, log: Log) -> bool:
    query = f"SELECT 1 {_SAME_CONTENT} AND position = :position"
    return database.execute(query, _row_of(log)).fetchone() is not None


def load_page(
    database: sqlite3.Connection, wanted: LogFilter, *, first: int, last: int, is_newest_first: bool
) -> tuple[list[Log], int]:
    """Load one page from the start of a block range, or from its end if `is_newest_first`. Returns
    the matching events, oldest first, and the number of blocks that the page covers."""
    topics = wanted.event_topics
    first_indexed = wanted.choices(1)
    source = f"FROM logs WHERE address IN ({_placeholders(wanted.addresses)})"
    if topics:
        source += f" AND topic IN ({_placeholders(topics)})"
    if first_indexed:
        source += f" AND substr(topics, 33, 32) IN ({_placeholders(first_indexed)})"
    source += " AND block BETWEEN ? AND ? ORDER BY block"
    keys = [*wanted.addresses, *topics, *first_indexed]
    query = f"SELECT block {source} {'DESC' if is_newest_first else 'ASC'} LIMIT 1 OFFSET ?"
    page_end = database.execute(query, [*keys, first, last, PAGE_EVENTS]).fetchone()
    if page_end and is_newest_first:
        (first,) = page_end
    elif page_end:
        (last,) = page_end
    columns = "address, topics, data, block, block_hash, tx_hash, position, time"
    rows = database.execute(f"SELECT {columns} {source}, position", [*keys, first, last])
    logs = (
        Log(
            address=address,
            topics=_words(words),
            data=data,
            block_number=block,
            block_hash=block_hash,
            tx_hash=tx_hash,
            index=index,
            removed=False,
            time=second,
        )
        for address, words, data, block, block_hash, tx_hash, index, second in rows
    )
    return list(filter(wanted.matches, logs)), last - first + 1


def add_span(database: sqlite3.Connection, address: str, first: int, last: int) -> None:
    """Record a range of blocks as cached, merged with the ranges that it overlaps or touches."""
    touching = "FROM spans WHERE address = ? AND first <= ? AND last >= ?"
    values = address, last + 1, first - 1
    spans = database.execute(f"SELECT first, last {touching}", values)
    starts, ends = zip((first, last), *spans, strict=True)
    database.execute(f"DELETE {touching}", values)
    database.execute("INSERT INTO spans VALUES (?, ?, ?)", [address, min(starts), max(ends)])


def span_around(database: sqlite3.Connection, address: str, block: int) -> tuple[int, int] | None:
    """Return the first and last block of the cached span that has `block`, if there is one."""
    query = "SELECT first, last FROM spans WHERE address = ? AND ? BETWEEN first AND last"
    span: tuple[int, int] | None = database.execute(query, [address, block]).fetchone()
    return span


def discard_after(database: sqlite3.Connection, block: int) -> None:
    """Forget all later blocks. Facts stay, because they name their block's hash."""
    database.execute("DELETE FROM logs WHERE block > ?", [block])
    database.execute("DELETE FROM tip WHERE block > ?", [block])
    database.execute("DELETE FROM spans WHERE first > ?", [block])
    database.execute("UPDATE spans SET last = min(last, ?)", [block])


def gap_around(
    database: sqlite3.Connection, address: str, block: int, *, first: int, last: int
) -> tuple[int, int]:
    """Narrow a range, so that it leaves out an address's cached spans before and after `block`."""
    for start, end in database.execute(
        "SELECT first, last FROM spans WHERE address = ?", [address]
    ):
        if end < block:
            first = max(first, end + 1)
        elif start > block:
            last = min(last, start - 1)
    return first, last


def _row_of(log: Log) -> dict[str, object]:
    topics = b"".join(log.topics)
    return {
        "address": log.address,
        "topic": topics[:32],
        "block": log.block_number,
        "position": log.index,
        "topics": topics,
        "data": log.data,
        "block_hash": log.block_hash,
        "tx_hash": log.tx_hash,
        "time": log.time,
    }


def _words(topics: bytes) -> tuple[bytes, ...]:
    return tuple(topics[start : start + 32] for start in range(0, len(topics), 32))


def _placeholders(values: Sequence[object]) -> str:
    return ", ".join("?" * len(values))
