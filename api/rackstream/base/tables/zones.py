"""Finds a time zone by the name that a user gave."""

from functools import cache
from zoneinfo import ZoneInfo, available_timezones


def find_zone(name: str) -> ZoneInfo | None:
    """Find a zone such as `Europe/Berlin`, in any letter case. Returns None if there is none."""
    key = _keys().get(name.strip().casefold())
    return ZoneInfo(key) if key else None


@cache
def _keys() -> dict[str, str]:
    return {key.casefold(): key for key in available_timezones()}
