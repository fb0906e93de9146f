"""Models a customer's spending, as a gateway reports it."""

from dataclasses import dataclass
from typing import Any, Final

from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address

MAX_DAYS: Final = 366
DEFAULT_DAYS: Final = 30
MONTH_PATTERN: Final = "^2[0-9]{3}-(0[1-9]|1[0-2])$"


@dataclass(frozen=True, slots=True)
class Spending:
    """One key's total spending on one model in one day.

    `day` is a UTC date such as `2030-01-31`. x402 payments have the zero address as their key.
    """

    day: str
    model: str
    key: Address
    requests: int
    input_tokens: int
    output_tokens: int
    charge_usd6: int

    def to_json(self) -> dict[str, Any]:
        return {
            "day": self.day,
            "model": self.model,
            "key": self.key,
            "requests": self.requests,
            "inputTokens": self.input_tokens,
            "outputTokens": self.output_tokens,
            "chargeUsd6": str(self.charge_usd6),
        }

    @classmethod
    def from_json(cls, data: Any) -> Spending:
        """Parse the JSON form. Raises Malformed, KeyError, TypeError or ValueError."""
        numbers = (
            int(data[name]) for name in ("requests", "inputTokens", "outputTokens", "chargeUsd6")
        )
        key = parse_address(data["key"], "key")
        return cls(str(data["day"]), str(data["model"]), key, *numbers)
