"""What a payment is for: its days, and the inference that was sold."""

from dataclasses import dataclass

from rackstream.base.option_names import switch
from rackstream.domain.errors import InvalidInput
from rackstream.domain.revenue.outside_income import MAX_DAY
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.domain.types import DAY_SECONDS
from rackstream.own.income.statements.lines import describe_days


@dataclass(frozen=True, slots=True)
class Purpose:
    """The options of a payment, as the user gave them. The days are Unix times."""

    first_day: int | None = None
    last_day: int | None = None
    model: str | None = None
    input_tokens: int | None = None
    output_tokens: int | None = None
    requests: int | None = None
    one_off: bool = False

    def days(self) -> range | None:
        """Return the days since 1970. One date alone means that day. Raises InvalidInput."""
        times = [time for time in (self.first_day, self.last_day) if time is not None]
        if not times:
            return None
        if self.one_off:
            raise InvalidInput(
                f"a one-off payment cannot have a billing period: leave out the first and last"
                f" day, or leave out {switch('one_off')}"
            )
        days = range(times[0] // DAY_SECONDS, times[-1] // DAY_SECONDS + 1)
        if not days:
            first = describe_days(range(days.start, days.start + 1))
            raise InvalidInput(f"the last day is before the first day, {first}", limit=first)
        if days.start < 0 or days.stop > MAX_DAY:
            period = describe_days(days)
            limit = describe_days(range(MAX_DAY))
            message = f"the period {period} must lie within {limit}"
            raise InvalidInput(message, value=period, limit=limit)
        return days

    def note(self) -> SaleNote | None:
        """Return the payment's note; None without a model. Raises InvalidInput."""
        counts = (self.input_tokens, self.output_tokens, self.requests)
        if self.model is not None:
            return SaleNote(self.model.strip(), *counts)
        if any(count is not None for count in counts):
            raise InvalidInput(
                "a number of tokens or requests was given without a model: name the model too"
            )
        return None
