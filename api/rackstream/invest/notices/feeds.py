"""Writes notices as an Atom feed (RFC 4287) and as a calendar (RFC 5545)."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from uuid import UUID, uuid5
from xml.etree.ElementTree import Element, SubElement, tostring

from cachetools import FIFOCache

from rackstream.domain.formatting import LAST_DATE, utc
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.notices.notice import WARNING, Kind, Notice

ALARMS: Final = ("P7D", "P2D", "PT3H")
"""How long before a deadline the calendar reminds its user. The two-day reminder is needed because
holders have only three days to delegate their votes."""

NEWS_ALARMS: Final = (3 * 3_600, DAY_SECONDS + 3 * 3_600, 3 * DAY_SECONDS, 7 * DAY_SECONDS)
"""When the calendar reminds its user of a warning, in seconds after the warning starts. There are
several times because a calendar may fetch the feed only weekly, and skips past reminders."""

_PAST: Final = (
    Kind.SOLD,
    Kind.RETIRED,
    Kind.RESERVE_DRAW,
    Kind.SHORT_DELIVERY,
    Kind.FILLED_OFFER,
    Kind.DRAWN_LOAN,
    Kind.SOLD_COLLATERAL,
)
"""The calendar shows these kinds of notice on their start date. Other notices without a deadline
appear on today's date."""

_served_at: Final[FIFOCache[UUID, int]] = FIFOCache(100_000)
"""When this process first served each feed entry. An entry with no time on chain gets this date."""

_LINE_OCTETS: Final = 75
_ESCAPES: Final = str.maketrans({"\\": "\\\\", ";": "\\;", ",": "\\,", "\n": "\\n"})


@dataclass(frozen=True, slots=True)
class Feed:
    """Renders a wallet's notices as an Atom feed or a calendar. The entries' ids derive from `id`,
    so it must be the same on every server. `origin` + `path` is the URL of the wallet's page."""

    id: UUID
    title: str
    origin: str
    path: str
    now: int
    notices: Sequence[Notice]

    def atom(self) -> bytes:
        feed = Element("feed", xmlns="http://www.w3.org/2005/Atom")
        _add(feed, id=self.id.urn, title=self.title, updated=_time(self.now).isoformat())
        _add(SubElement(feed, "author"), name="Rackstream")
        SubElement(feed, "link", href=self.origin + self.path)
        SubElement(feed, "link", rel="self", href=f"{self.origin}{self.path}/notices.atom")
        for notice in self.notices:
            entry = SubElement(feed, "entry")
            updated = min(notice.since or self._first_served(notice), self.now)
            _add(entry, id=uuid5(self.id, notice.id).urn, title=notice.title)
            _add(entry, updated=_time(updated).isoformat(), content=self._content(notice))
            SubElement(entry, "link", href=self.origin + notice.action.path)
            SubElement(entry, "category", term=notice.severity.name.lower())
        return bytes(tostring(feed, encoding="utf-8", xml_declaration=True))

    def _first_served(self, notice: Notice) -> int:
        key = uuid5(self.id, notice.id + self._content(notice))
        return _served_at.setdefault(key, self.now)

    def calendar(self) -> bytes:
        name = self.title.translate(_ESCAPES)
        lines = [
            *("BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:-//Rackstream//Notices//EN"),
            *(f"NAME:{name}", f"X-WR-CALNAME:{name}"),
            *("REFRESH-INTERVAL;VALUE=DURATION:PT1H", "X-PUBLISHED-TTL:PT1H"),
            # A calendar must have a component, also while there are no notices.
            *("BEGIN:VTIMEZONE", "TZID:UTC", "BEGIN:STANDARD", "DTSTART:19700101T000000"),
            *("TZOFFSETFROM:+0000", "TZOFFSETTO:+0000", "END:STANDARD", "END:VTIMEZONE"),
            *(line for notice in self.notices for line in self._event(notice)),
            "END:VCALENDAR",
        ]
        return b"".join(map(_folded, lines))

    def _event(self, notice: Notice) -> Iterator[str]:
        title = notice.title.translate(_ESCAPES)
        yield from ("BEGIN:VEVENT", f"UID:{uuid5(self.id, notice.id)}")
        yield f"DTSTAMP:{_time(self.now):%Y%m%dT%H%M%SZ}"
        if notice.deadline:
            end = notice.deadline
            yield f"DTSTART:{_time(end):%Y%m%dT%H%M%SZ}"
        else:
            day = (notice.since if notice.kind in _PAST else None) or self.now
            end = day - day % DAY_SECONDS + DAY_SECONDS
            yield f"DTSTART;VALUE=DATE:{_time(day):%Y%m%d}"
        # Calendars move an event only if this number grows. Events only move to later times.
        yield f"SEQUENCE:{min(-(-end // 60), 2**31 - 1)}"
        yield from (f"SUMMARY:{title}", f"DESCRIPTION:{self._content(notice).translate(_ESCAPES)}")
        yield from (f"URL:{self.origin}{notice.action.path}", "TRANSP:TRANSPARENT")
        for trigger in _triggers(notice):
            yield from ("BEGIN:VALARM", "ACTION:DISPLAY", f"DESCRIPTION:{title}")
            yield from (trigger, "END:VALARM")
        yield "END:VEVENT"

    def _content(self, notice: Notice) -> str:
        deadline = f"\nDeadline: {utc(notice.deadline)}" if notice.deadline else ""
        step = notice.action.command if notice.is_duty else self.origin + notice.action.path
        return f"{notice.text}{deadline}\n{notice.action.label}: {step}"


def _triggers(notice: Notice) -> Iterator[str]:
    if notice.deadline:
        yield from (f"TRIGGER:-{before}" for before in ALARMS)
    if notice.since and notice.severity >= WARNING:
        for seconds in NEWS_ALARMS:
            yield f"TRIGGER;VALUE=DATE-TIME:{_time(notice.since + seconds):%Y%m%dT%H%M%SZ}"


def _add(parent: Element, **texts: str) -> None:
    for name, text in texts.items():
        SubElement(parent, name).text = text


def _time(second: int) -> datetime:
    return datetime.fromtimestamp(min(second, LAST_DATE), UTC)


def _folded(line: str) -> bytes:
    """Fold a content line after 75 octets, but never within a character."""
    parts = [b""]
    for octets in map(str.encode, line):
        if len(parts[-1]) + len(octets) > _LINE_OCTETS:
            parts.append(b" ")
        parts[-1] += octets
    return b"\r\n".join([*parts, b""])
