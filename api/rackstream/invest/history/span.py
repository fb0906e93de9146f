"""The time spans that charts can cover, and their labels."""

from collections.abc import Sequence
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.web import filters

YOUNG_SECONDS: Final = 90 * DAY_SECONDS
"""Charts of anything younger show days instead of months."""


class Span(StrEnum):
    """The time that a chart covers. Its value is the query parameter `span`. Only a cluster's
    record has hours: those of today and yesterday."""

    HOURS = "2d"
    DAYS = "30d"
    YEAR = "1y"
    ALL = "all"

    @classmethod
    def chosen(cls, text: str, age_seconds: int) -> Span:
        """Parse a visitor's choice. The default is all time, once there are months to show."""
        default = cls.DAYS if age_seconds < YOUNG_SECONDS else cls.ALL
        return next((span for span in default.choices if span == text), default)

    @property
    def choices(self) -> dict[Span, str]:
        return {Span.DAYS: "30 days", Span.YEAR: "1 year", Span.ALL: "All time"}

    @property
    def unit(self) -> str:
        return {Span.HOURS: "hour", Span.DAYS: "day"}.get(self, "month")

    def select[Entry](self, days: Sequence[Entry], months: Sequence[Entry]) -> Sequence[Entry]:
        """A year is twelve whole months and the present one."""
        return {Span.DAYS: days, Span.YEAR: months[-13:], Span.ALL: months}[self]

    def label(self, start: int) -> str:
        time = datetime.fromtimestamp(start, UTC)
        if self is Span.HOURS:
            return f"{time.day} {time:%b, %H:%M}"
        return filters.day(start) if self is Span.DAYS else f"{time:%b %Y}"
