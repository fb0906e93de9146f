"""Errors for invalid values."""

from typing import ClassVar

from rackstream.domain.errors.base import RackstreamError, short_repr, with_advice
from rackstream.domain.formatting import utc


class InvalidInput(RackstreamError):
    """A value is invalid. The same request will fail again."""

    code = "invalid-input"


class Malformed(InvalidInput):
    code = "malformed"

    def __init__(self, field: str, value: object, expected: str) -> None:
        shown = "not set" if value is None else short_repr(value)
        super().__init__(f"{field} is {shown}, expected {expected}", value=value, limit=expected)
        self.field = field


class MistypedAddress(Malformed):
    """The checksum of an address is wrong.

    Messages must not show the address with a corrected checksum. The typing error would still be in
    it, and a user who copied it would pay the wrong account.
    """

    ADVICE: ClassVar[str] = "Copy it again from its source"

    def __init__(self, field: str, value: str) -> None:
        message = f"{field} is {short_repr(value)}, which has a typing error. {self.ADVICE}"
        InvalidInput.__init__(self, message, value=value, limit="an address without typing errors")
        self.field = field


class OutOfRange(InvalidInput):
    code = "out-of-range"

    def __init__(
        self, field: str, value: int, minimum: int, maximum: int, *, advice: str | None = None
    ) -> None:
        message = f"{field} is {value}, but must be between {minimum} and {maximum}"
        super().__init__(with_advice(message, advice), value=value, limit=[minimum, maximum])
        self.field = field


class Oversized(InvalidInput):
    code = "oversized"

    def __init__(self, what: str, size: int, limit: int, *, advice: str | None = None) -> None:
        message = f"too many {what}: {size:,}, but the limit is {limit:,}"
        super().__init__(with_advice(message, advice), value=size, limit=limit)


class Duplicated(InvalidInput):
    code = "duplicated"

    def __init__(self, what: str, value: object, remedy: str = "") -> None:
        super().__init__(f"{what} {value} occurs twice{remedy and f': {remedy}'}", value=value)


class Incoherent(InvalidInput):
    """Values contradict each other."""

    code = "incoherent"


class InTheFuture(InvalidInput):
    code = "in-the-future"

    def __init__(self, field: str, at_ms: int, latest_ms: int) -> None:
        super().__init__(
            f"{field} is in the future: {utc(at_ms // 1000)}, which is"
            f" {(at_ms - latest_ms) / 1000:,} seconds later than allowed. Check your clock",
            value=at_ms,
            limit=latest_ms,
        )


class NotMeasuredYet(InvalidInput):
    code = "not-measured-yet"

    def __init__(self, field: str, at_ms: int, first_ms: int) -> None:
        super().__init__(
            f"{field} is {utc(at_ms // 1000)}, but reporters measure this cluster only from"
            f" {utc(first_ms // 1000)}",
            value=at_ms,
            limit=first_ms,
        )


class TableRefused(InvalidInput):
    """A table file is invalid. `row` is the number of the bad line, if known. The header is 1.
    `missing_key` is the key of a required column that the header has under no usual name."""

    code = "trace-refused"  # as in 0.1.0, which read only traces

    def __init__(
        self,
        rule: str,
        *,
        row: int | None = None,
        value: object = None,
        limit: object = None,
        missing_key: str | None = None,
    ) -> None:
        where = "" if row is None else f"row {row}: "
        super().__init__(f"{where}{rule}", value=value, limit=limit)
        self.row = row
        self.rule = rule
        self.missing_key = missing_key
