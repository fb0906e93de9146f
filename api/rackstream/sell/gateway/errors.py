"""Errors that only the gateway raises."""

from collections.abc import Sequence
from typing import ClassVar, Final

from rackstream.domain.errors import Conflict, InvalidInput, NotAuthorised, NotFound, short_repr

_MAX_MODELS_SHOWN: Final = 10

OWN_TOOLS: Final = (
    "this gateway runs no tools itself: use a function tool that your own program runs"
)


class Unsupported(InvalidInput):
    """The request needs a feature that the gateway lacks. `advice` says what to do instead."""

    code = "unsupported"

    def __init__(self, field: str, value: object, advice: str) -> None:
        super().__init__(f"{field}: {short_repr(value)} is not supported; {advice}", value=value)
        self.field = field


class UnknownModel(NotFound):
    code = "unknown-model"
    field: ClassVar[str] = "model"

    def __init__(self, model: str, known: Sequence[str] = ()) -> None:
        message = f"no cluster here serves {model!r}"
        if known:
            shown = list(known[:_MAX_MODELS_SHOWN])
            if len(known) > _MAX_MODELS_SHOWN:
                shown.append("…")
            message += f"; available are {', '.join(shown)}"
        super().__init__(message, value=model)


class PayerRefused(NotAuthorised):
    """Not a PaymentRefused, because no other payment would be accepted."""

    code = "payer-refused"
    reason: ClassVar[str] = "payer_refused"

    def __init__(self, payer: str) -> None:
        super().__init__(
            f"this gateway's operator does not serve {payer}. You can still withdraw your balance",
            value=payer,
        )


class RequestKeyReused(Conflict):
    """A client reused an idempotency key for a different request."""

    code = "request-key-reused"

    def __init__(self, key: str) -> None:
        super().__init__(
            "this Idempotency-Key was already used for another request; use a new one for each"
            " request",
            value=key,
        )
