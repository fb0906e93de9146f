"""Applies a customer's price limit: OpenRouter's request field `provider.max_price`."""

from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal
from typing import Any, Final

from rackstream.domain.errors import Malformed, NotFound, UpstreamUnavailable
from rackstream.domain.formatting import price
from rackstream.domain.payments.prices import MILLION, Price
from rackstream.domain.types import UINT64_MAX
from rackstream.sell.gateway.inference.fleet import Choice, ServedModel
from rackstream.sell.gateway.inference.request_fields import unread

_FIELD: Final = "provider.max_price"


def take_max_price(fields: dict[str, Any]) -> tuple[Price | None, list[str]]:
    """Remove the limit from a request's fields. Returns it, and the names of the fields around it
    that have no effect. Raises Malformed."""
    provider = fields.get("provider")
    if not isinstance(provider, dict) or (given := provider.get("max_price")) is None:
        return None, []
    if not isinstance(given, dict):
        raise Malformed(_FIELD, given, 'an object such as {"prompt": 1, "completion": 2}')
    del fields["provider"]
    ignored = unread(provider, (), {"max_price": ("prompt", "completion")})
    limit = Price(_limit_down_usd6(given, "prompt"), _limit_down_usd6(given, "completion"))
    return limit, [f"provider.{name}" for name in ignored]


def _limit_down_usd6(given: dict[str, Any], name: str) -> int:
    value = given.get(name)
    if value is None:
        return UINT64_MAX
    # OpenRouter's manual sends numbers, and its SDKs send strings.
    with suppress(ArithmeticError):
        if (dollars := Decimal(str(value))) >= 0:
            return int(min(dollars * MILLION, Decimal(UINT64_MAX)))
    raise Malformed(f"{_FIELD}.{name}", value, "dollars per million tokens, such as 0.5")


def within(limit: Price, choices: list[Choice], quoted: Sequence[ServedModel]) -> list[Choice]:
    """Select the choices whose price is within the limit. If there is none, raises NotFound,
    or UpstreamUnavailable if one of the `quoted` models can become available at such a price."""

    def fits(asked: Price) -> bool:
        return asked.input <= limit.input and asked.output <= limit.output

    if found := [choice for choice in choices if fits(choice.price)]:
        return found
    best = min(choices, key=lambda choice: choice.cost_usd6)
    text = (
        f"no server for {best.served.quote.model!r} is within {_FIELD}: the cheapest now charges"
        f" {price(best.price.input)} per million prompt tokens, and {price(best.price.output)} per"
        " million completion tokens"
    )
    if any(fits(served.quote.floor) for served in quoted):
        raise UpstreamUnavailable(f"{text}; try again later")
    raise NotFound(
        text, value=[best.price.input, best.price.output], limit=[limit.input, limit.output]
    )
