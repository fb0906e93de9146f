"""Parses the time zones that price files name: `UTC+01:00`, `CET`, `EPT`, `Europe/Oslo`."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from typing import Final
from zoneinfo import ZoneInfo

from rackstream.base.tables.zones import find_zone

_MARKETS: Final = (
    "Europe/London",
    "Europe/Brussels",
    "Europe/Helsinki",
    "America/New_York",
    "America/Chicago",
    "America/Denver",
    "America/Los_Angeles",
    "Australia/Sydney",
    "Pacific/Auckland",
    "Asia/Tokyo",
)
"""The zones whose abbreviations are known without `--zone`."""

_SYNONYMS: Final = {
    "ET": "EST EDT",
    "EPT": "EST EDT",
    "CPT": "CST CDT",
    "MPT": "MST MDT",
    "PPT": "PST PDT",
    "MEZ": "CET",
    "MESZ": "CEST",
}
_ALL_YEAR: Final = frozenset({"CET", "EET"})
"""Time zone abbreviations that also stand for the zone's summer time, as in Nord Pool's files.
Every other abbreviation means a fixed offset from UTC."""

_PLACE: Final = re.compile(r"[A-Z]\w+(?:/[A-Z][\w+-]+)+")
_SPELLED: Final = re.compile(r"(?<!Australian )([ECMP])[a-z]+ ([SDPE])[a-z]+ Time")
_WORD: Final = re.compile(r"[A-Z]+(?![a-z])")
_OFFSET: Final = re.compile(
    r"(?:^|UTC|GMT|, )\s*([+−-])\s*([01]?\d)(?::?([0-5]\d))?(?![\d.])", re.I
)


def zone_in(text: str, given: tzinfo | None) -> tzinfo | None:
    """Return the time zone that a text names, or None if that is unclear. If an abbreviation could
    mean several zones, the zone `given` is preferred."""
    places = _PLACE.findall(text)
    if len(places) == 1 and (named := find_zone(places[0])):
        return named
    words = _words_in(text)
    zones = {zone: _abbreviations(zone) for zone in (given, *map(ZoneInfo, _MARKETS)) if zone}
    for zone, names in zones.items():
        if len(names.keys() & words) > 1:
            return zone
    if offsets := _OFFSET.findall(text):
        (sign, hours, minutes), *others = offsets
        offset = timedelta(hours=int(hours), minutes=int(minutes or 0))
        if others:
            return None
        if sign != "+":
            offset = -offset
        return timezone(offset)
    return _only_zone(text, zones, given)


def _only_zone(
    text: str, zones: Mapping[tzinfo, Mapping[str | None, timedelta]], given: tzinfo | None
) -> tzinfo | None:
    """Return the zone on which all abbreviations in `text` agree, if there is one."""
    words = _words_in(text)
    found: dict[str | None, tzinfo] = {}
    if re.search("(?i)utc|gmt", text):
        found["GMT"] = UTC
    if not given:
        # CST is also China's time.
        words.discard("CST")
    for zone, names in zones.items():
        for name in names.keys() & words:
            if name not in _ALL_YEAR:
                found.setdefault(name, timezone(names[name]))
            elif given and min(zones[given].values()) == names[name]:
                found.setdefault(name, given)
            else:
                found.setdefault(name, zone)
    if len(set(found.values())) != 1:
        return None
    return next(iter(found.values()))


def _words_in(text: str) -> set[str]:
    """Return the words that may name a time zone, with spelled-out names abbreviated."""
    if text.islower():
        text = text.upper()
    abbreviated = _SPELLED.sub(r"\1\2T", text)
    words: set[str] = set()
    for word in _WORD.findall(abbreviated):
        words.update(_SYNONYMS.get(word, word).split())
    return words


def _abbreviations(zone: tzinfo) -> dict[str | None, timedelta]:
    """Map a zone's winter and summer abbreviations to their UTC offsets."""
    moments = (datetime(2026, month, 1, tzinfo=zone) for month in (1, 7))
    return {moment.tzname(): moment.utcoffset() or timedelta() for moment in moments}
