"""Checks the rows of a history. Each row is one hour's post: a reading, or a list of readings."""

from collections.abc import Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from rackstream.domain.errors import Incoherent, InvalidInput, Malformed, NotFound, Oversized
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.oracle.agent.sources.posts import (
    Post,
    PostedGpu,
    entries_of,
    parse_body,
    read_post,
)

MAX_BYTES: Final = 16 * 1024 * 1024
MAX_HOURS: Final = 366 * 24

MAX_GPU_HOURS: Final = 64 * MAX_HOURS
"""Each GPU-hour has 60 samples, which the reporter keeps."""

_SPLIT: Final = "Post the history in parts"


def parse_rows(body: bytes) -> list[list[dict[str, Any]]]:
    """Return each row's readings. Raises Malformed or Oversized."""
    rows = parse_body(body)
    if not isinstance(rows, list) or not rows:
        raise Malformed("the body", rows, 'a list of hours, such as [{"uptime": 1}, {"uptime": 0}]')
    if len(rows) > MAX_HOURS:
        raise Oversized("hours", len(rows), MAX_HOURS, advice=_SPLIT)
    return list(map(entries_of, rows))


def read_rows(rows: Sequence[list[dict[str, Any]]], gpus: Mapping[str, PostedGpu]) -> list[Post]:
    """Judge all rows, and raise the error of the first invalid one."""
    _require_size(len(rows), len(gpus))
    posts = []
    for number, entries in enumerate(rows, start=1):
        try:
            posts.append(_read_row(entries, gpus))
        except (InvalidInput, NotFound) as error:
            error.reword(f"row {number}: {error.message}. Nothing was recorded")
            raise
    epochs = [post.epoch for post in posts if post.epoch is not None]
    if epochs:
        _require_order(epochs, len(rows))
        _require_size(epochs[-1] - epochs[0] + 1, len(gpus))
    return posts


def _read_row(entries: list[dict[str, Any]], gpus: Mapping[str, PostedGpu]) -> Post:
    post = read_post(entries, gpus, default_seconds=EPOCH_SECONDS)
    for error in post.refused.values():
        raise error
    if not post.is_hourly:
        raise Incoherent("a row covers a whole hour: leave out `seconds`")
    return post


def _require_size(hours: int, gpus: int) -> None:
    if hours > MAX_HOURS:
        raise Oversized("hours from the first epoch to the last", hours, MAX_HOURS, advice=_SPLIT)
    if hours * gpus > MAX_GPU_HOURS:
        raise Oversized("GPU-hours", hours * gpus, MAX_GPU_HOURS, advice=_SPLIT)


def _require_order(epochs: Sequence[int], rows: int) -> None:
    if len(epochs) < rows:
        message = f"{len(epochs):,} of {rows:,} rows have an `epoch`: give it in all, or in none"
        raise Incoherent(message, value=len(epochs), limit=rows)
    for number, (before, epoch) in enumerate(pairwise(epochs), start=2):
        if epoch <= before:
            message = f"row {number}: the epoch {epoch} follows {before}. List the hours in order"
            raise Incoherent(message, value=epoch, limit=before + 1)
