"""Reads the period of a time series from a query, in the forms that people send."""

import re
from datetime import UTC, datetime
from typing import Annotated, Final

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema
from pydantic_core import PydanticCustomError

from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, UINT32_MAX
from rackstream.oracle.server.queries.time_series import MAX_POINTS

DEFAULT_STEP_SECONDS: Final = 300

_EPOCHS: Final = range(400_000, UINT32_MAX // EPOCH_SECONDS)
"""As epochs, these numbers are the years from 2015 on. As seconds, they would be January 1970."""

_NUMBER: Final = re.compile(r"[+-]?[\d_.]+")


def _from_iso(text: object) -> object:
    if not isinstance(text, str) or _NUMBER.fullmatch(text.strip()):
        return text
    try:
        # An unescaped "+02:00" arrives with a space.
        moment = datetime.fromisoformat(text.replace(" ", "+") if "T" in text else text)
    except ValueError:
        expected = (
            "give an ISO time such as 2030-01-31T12:00Z, Unix seconds or milliseconds, or an epoch"
            " (hours since 1970)"
        )
        raise PydanticCustomError("moment", expected) from None
    return int(moment.replace(tzinfo=moment.tzinfo or UTC).timestamp())


def _to_seconds(number: int) -> int:
    if number > UINT32_MAX:
        return number // 1_000
    return number * EPOCH_SECONDS if number in _EPOCHS else number


Moment = Annotated[
    int,
    Field(ge=0, le=UINT32_MAX * 1_000),
    BeforeValidator(_from_iso),
    AfterValidator(_to_seconds),
    WithJsonSchema({"anyOf": [{"type": "string"}, {"type": "integer"}]}),
]
"""A Unix second or millisecond, an epoch or an ISO 8601 time. It is converted to a Unix second."""


def end_of(start: int | None, end: int | None, hours: int | None, *, now: int) -> int:
    if end is not None:
        is_one_epoch = end == start and end % EPOCH_SECONDS == 0
        return end + EPOCH_SECONDS if is_one_epoch else end
    return now if start is None or hours is None else start + hours * EPOCH_SECONDS


def default_start(end: int, first_epoch: int, hours: int | None = None) -> int:
    """Begin on the hour, `hours` or a day before `end`, but not before the first measured hour."""
    seconds = hours * EPOCH_SECONDS if hours else DAY_SECONDS
    start = max(end - seconds, 0) // EPOCH_SECONDS * EPOCH_SECONDS
    first = first_epoch * EPOCH_SECONDS
    return first if start < first < end else start


def default_step(start: int, end: int) -> int:
    """The finest step that fits. One point is kept free, because the period may be widened."""
    min_step = -((start - end) // (MAX_POINTS - 1))
    whole_days = min_step + -min_step % DAY_SECONDS
    steps = (DEFAULT_STEP_SECONDS, EPOCH_SECONDS)
    return next((step for step in steps if min_step <= step), whole_days)
