"""Defines the errors that only the agent raises."""

from rackstream.domain.errors import ConfigurationError, RackstreamError, Unavailable


class ClockSetBack(Unavailable):
    code = "clock-set-back"

    def __init__(self, behind_ms: int, limit_ms: int) -> None:
        super().__init__(
            f"this machine's clock went back, and is {behind_ms} ms behind the last sample (the"
            f" limit is {limit_ms} ms). Sampling resumes when the clock has caught up; check that"
            f" it is right",
            value=behind_ms,
            limit=limit_ms,
        )


class DriverReplaced(RackstreamError):
    """NVIDIA's driver was upgraded. Only a new process can load the library that matches it."""

    code = "driver-replaced"


class OutboxUnavailable(Unavailable):
    """A batch cannot be written to disk."""

    code = "outbox-unavailable"


class OutboxDamaged(ConfigurationError):
    """The outbox is not a whole SQLite database."""
