"""Converts between rows and dataclasses whose fields have the names of the columns."""

from collections.abc import Sequence
from dataclasses import fields
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from _typeshed import DataclassInstance


def record_of[Record: DataclassInstance](
    kind: type[Record], row: object, /, **converted: object
) -> Record:
    """Build a record from a row. Values in `converted` replace the columns of the same name."""
    names = (field.name for field in fields(kind) if field.name not in converted)
    return kind(**{name: getattr(row, name) for name in names}, **converted)


def row_of(record: DataclassInstance, /, **converted: object) -> dict[str, Any]:
    """Return a record's values by column. `converted` adds or replaces values."""
    return {field.name: getattr(record, field.name) for field in fields(record)} | converted


def pack_words(words: Sequence[int]) -> bytes:
    """Concatenate unsigned integers as 32-byte words."""
    return b"".join(word.to_bytes(32, "big") for word in words)


def unpack_words(data: bytes) -> tuple[int, ...]:
    return tuple(int.from_bytes(data[at : at + 32], "big") for at in range(0, len(data), 32))
