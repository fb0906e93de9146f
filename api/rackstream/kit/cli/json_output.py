"""Converts values to the JSON that commands print with `--json`."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from typing import Any

from rackstream.domain.signing.codec import json_integer, to_hex


def plain(value: Any) -> Any:
    """Convert a value for `json.dumps` in the REST API's format: keys in camelCase, bytes in
    hexadecimal, and amounts and large integers as strings."""
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if is_dataclass(value):
        value = {camel_case(part.name): getattr(value, part.name) for part in fields(value)}
    if isinstance(value, Mapping):
        return {
            str(key): str(item) if _is_amount(key, item) else plain(item)
            for key, item in value.items()
        }
    if isinstance(value, list | tuple | set | frozenset):
        return [plain(item) for item in value]
    if isinstance(value, Enum):
        return value.value if isinstance(value.value, str) else value.name.lower()
    if isinstance(value, bytes):
        return to_hex(value)
    if value is None or isinstance(value, bool | str):
        return value
    return json_integer(value) if isinstance(value, int) else str(value)


def _is_amount(key: object, value: object) -> bool:
    return isinstance(value, int) and "usd6" in str(key).lower()


def camel_case(name: str) -> str:
    first, *others = name.split("_")
    return first + "".join(word.capitalize() for word in others)
