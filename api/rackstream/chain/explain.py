"""Turns contract errors into sentences for the terminal, the console and the web pages.

Each feature lists the errors of its contracts in `REVERTS` in its `messages.py`. An entry is a
template, a function of the error's fields, or either of them with a hint:

    "Offering_Closed": "The offering of cluster {clusterId} closed on {closesAt}.",
    "Waterfall_NotLive": ("Cluster {clusterId} is not live.", "rackstream cluster list"),

Fields that end in `Usd6`, `At`, `Bps` or `Seconds` are formatted in readable units. Others can name
their unit: `{amount:usd}`, `{amount:shares}`, `{deadline:time}`, `{rate:bps}`, `{wait:duration}`,
`{roleId:role}`. `{amount:share_count}` adds the noun, as in "1 share".
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from importlib.util import find_spec
from pkgutil import iter_modules
from string import Formatter
from typing import Any, Final

from rackstream.chain import roles
from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import duration, percent, price, share_count, shares, utc

Sentence = str | Callable[[Mapping[str, Any]], str]
Reverts = Mapping[str, Sentence | tuple[Sentence, str]]

HOW_TO_APPLY: Final = "Apply on the platform’s page “Get ready”."
"""The last sentence of each error that says a wallet is not admitted. Commands replace the sentence
with a link if the profile has an `apply_url`."""

_FLOORS_WITH_FEATURES: Final = ("oracle", "own", "sell", "finance", "invest")

_UNITS: Final[Mapping[str, Callable[[int], str]]] = {
    "usd": price,
    "shares": shares,
    "share_count": share_count,
    "time": utc,
    "bps": lambda bps: percent(bps, 10_000),
    "duration": duration,
    "role": lambda role: roles.name_of(role) or str(role),
}

_SUFFIXES: Final = {"Usd6": "usd", "At": "time", "Bps": "bps", "Seconds": "duration"}


@dataclass(frozen=True, slots=True)
class Explanation:
    """A revert in plain words. `hint` is a command that may fix the problem; web pages omit it."""

    sentence: str
    hint: str | None = None


def explain(revert: ContractReverted) -> Explanation:
    """Explain a revert. An error without a sentence is shown with its name and fields."""
    entry = known_reverts().get(revert.name)
    if entry is None:
        return Explanation(f"The transaction {revert.message}.")
    sentence, hint = entry if isinstance(entry, tuple) else (entry, None)
    text = _fill(sentence, revert.arguments)
    if revert.cause:
        text += f" {revert.cause}."
    if hint:
        hint = _fill(hint, revert.arguments)
    return Explanation(text, hint)


@cache
def known_reverts() -> Reverts:
    """Collect every feature's `REVERTS` into one table, keyed by error name."""
    found: dict[str, Sentence | tuple[Sentence, str]] = {}
    for floor in _FLOORS_WITH_FEATURES:
        package = import_module(f"rackstream.{floor}")
        for feature in iter_modules(package.__path__, f"{package.__name__}."):
            name = f"{feature.name}.messages"
            if feature.ispkg and find_spec(name) is not None:
                found |= getattr(import_module(name), "REVERTS", {})
    return found


def _fill(sentence: Sentence, fields: Mapping[str, Any]) -> str:
    if not isinstance(sentence, str):
        return sentence(fields)
    parts = []
    for text, name, unit, _ in Formatter().parse(sentence):
        parts.append(text)
        if name:
            parts.append(_format(fields[name], unit or _unit_of(name)))
    return "".join(parts)


def _unit_of(field_name: str) -> str:
    for suffix, unit in _SUFFIXES.items():
        if field_name.endswith(suffix):
            return unit
    return ""


def _format(value: Any, unit: str) -> str:
    """Format a value in a known unit. Any other `unit` is a Python format specification."""
    if unit in _UNITS:
        return _UNITS[unit](value)
    return format(value, unit)
