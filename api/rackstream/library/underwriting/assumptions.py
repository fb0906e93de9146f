"""Writes a program's assumptions for an outlook as a person would type them."""

from collections.abc import Iterable

from rackstream.domain.errors import InvalidInput
from rackstream.library import values


def listed(given: object) -> list[object]:
    """Convert one value, or a list, range or array of values, to a list."""
    if isinstance(given, Iterable) and not isinstance(given, str):
        return list(given)
    return [] if given is None else [given]


def as_typed(**given: object) -> dict[str, str]:
    """Convert the keywords of `outlook`, leaving out those without a value."""
    typed = {}
    for keyword, value in given.items():
        name = "utilisation" if keyword == "utilization" else keyword
        entries = listed(value)
        if not entries or value is False:
            continue
        if name == "rent" and len(entries) > 1:
            typed["rents"] = " ".join(_rent(entry) for entry in entries)
            continue
        entry = values.only(keyword, entries)
        if name in ("utilisation", "rent_change"):
            typed[name] = values.percentage(name, entry, is_one_all=name == "utilisation")
        else:
            typed[name] = values.number(name, entry)
    return typed


def _rent(value: object) -> str:
    if not (text := "".join(values.number("rent", value).split())):
        raise InvalidInput("each year in the list `rent` needs a value", value=value)
    return text
