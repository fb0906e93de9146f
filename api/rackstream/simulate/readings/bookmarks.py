"""Remembers how far a request has got, so that its retry after a crash records no hour twice."""

from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple

from pydantic import TypeAdapter, ValidationError

from rackstream.base.files.atomic import write_atomically
from rackstream.library.shortcuts.hours import SimulatedAgent


class Portion(NamedTuple):
    """The hours of a request from the index `start` up to `stop` (exclusive)."""

    body: bytes
    start: int
    stop: int


@dataclass(frozen=True, kw_only=True)
class _Bookmark:
    """A portion is recorded once the reporter has the cluster's samples through `end_ms`."""

    digest: str
    start: int
    stop: int
    cluster_id: int
    end_ms: int


_STORED: Final = TypeAdapter(_Bookmark)


class Bookmarks:
    """Keeps the newest bookmark in a file."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def save(self, portion: Portion, cluster_id: int, end_ms: int) -> None:
        """Call this before the portion is delivered. `cluster_id` gets its last samples."""
        bookmark = _Bookmark(
            digest=sha256(portion.body).hexdigest(),
            start=portion.start,
            stop=portion.stop,
            cluster_id=cluster_id,
            end_ms=end_ms,
        )
        write_atomically(self._file, _STORED.dump_json(bookmark))

    async def count_recorded(self, agent: SimulatedAgent, body: bytes, hours: int) -> int:
        """Count the recorded hours of a request that has `hours` in all. A finished request is new
        again once later readings have followed it."""
        try:
            bookmark = _STORED.validate_json(self._file.read_bytes())
        except FileNotFoundError, ValidationError:
            return 0
        if bookmark.digest != sha256(body).hexdigest():
            return 0
        declared_ms = await agent.newest_declared_ms(bookmark.cluster_id)
        if declared_ms < bookmark.end_ms:
            return bookmark.start
        return 0 if bookmark.stop == hours and declared_ms > bookmark.end_ms else bookmark.stop

    def clear(self) -> None:
        self._file.unlink(missing_ok=True)
