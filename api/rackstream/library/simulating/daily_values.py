"""Turns the arguments of `simulate` into checked values for each day."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from functools import partial
from typing import Final, NamedTuple, TypedDict, TypeGuard

from rackstream.base.option_names import option, uses_keywords
from rackstream.chain.views import ClusterSpec
from rackstream.domain.errors import Incoherent, InvalidInput, Malformed
from rackstream.domain.formatting import counted, price
from rackstream.domain.revenue.outlook.assumptions import MAX_RENT_USD6
from rackstream.domain.types import DAY_SECONDS
from rackstream.library import values
from rackstream.library.shortcuts.business_days import Inference, PlannedDay
from rackstream.library.shortcuts.commands import MAX_DAYS
from rackstream.library.shortcuts.hours import GpuHour
from rackstream.library.values import Amount
from rackstream.own.clusters.token_terms import TOKEN_KEYS, read_token_sales

Daily = Amount | Collection[Amount] | Mapping[str, Amount | Collection[Amount]]
"""One value, or a list with a value for each day. A dictionary has either for each cluster.
A list of uptime, utilisation or watts can also have a value for each hour."""

_METRICS: Final = ("uptime", "utilisation", "watts")

DEFAULT_DAYS: Final = 30
DEFAULT_MODEL: Final = "simulated-model"


class _Sales(NamedTuple):
    """One day's rent, revenue and token prices, by keyword."""

    prices: Mapping[str, object]
    model: str | None


class DailyKeywords(TypedDict, total=False):
    """The keywords of `simulate`."""

    uptime: Daily
    utilisation: Daily
    watts: Daily | None
    rent: Daily | None
    revenue: Daily | None
    input_price: Daily | None
    input_throughput: Daily | None
    output_price: Daily | None
    output_throughput: Daily | None
    cached_price: Daily | None
    cached_throughput: Daily | None
    model: Daily | None


@dataclass(frozen=True)
class DailyValues:
    """One cluster's arguments, as the user gave them."""

    given: Mapping[str, object]

    def lengths(self) -> list[int]:
        return [len(given) for given in self.given.values() if is_list(given)]

    def plan(self, days: int, spec: ClusterSpec) -> list[PlannedDay]:
        """Check all values. Raises InvalidInput."""
        planned: list[PlannedDay] = []
        for hours, sold in zip(self._hours(days, spec), self._sales(days), strict=True):
            try:
                day = _day(hours, sold, spec.gpu_count)
            except InvalidInput as error:
                if self.lengths():
                    error.reword(f"on day {len(planned) + 1:,}, {error.message}")
                raise
            if day.inference:
                # The note checks the model's name and the number of tokens.
                day.inference.note_down(spec.gpu_count * DAY_SECONDS)
            planned.append(day)
        return planned

    def _hours(self, days: int, spec: ClusterSpec) -> list[list[GpuHour]]:
        """Return each day's metrics: for each hour if any list is hourly, and otherwise once."""
        per_day = 24 if 24 * days in map(self._length, _METRICS) else 1

        def column[Value](convert: Callable[[str, object], Value], name: str) -> list[Value]:
            converted = _each_day(convert, name, self.given[name], days)
            return [value for value in converted for _ in range(per_day * days // len(converted))]

        uptimes = column(values.share_of_time, "uptime")
        busy = column(values.share_of_time, "utilisation")
        powers = column(_watts, "watts")
        hours: list[list[GpuHour]] = [[] for _ in range(days)]
        for index, (uptime, utilisation, watts) in enumerate(
            zip(uptimes, busy, powers, strict=True)
        ):
            if self._follows_uptime("utilisation"):
                utilisation = min(utilisation, uptime)
            if self._follows_uptime("watts") and not uptime:
                watts = Fraction()
            day, hour = divmod(index, per_day)
            try:
                hours[day].append(
                    GpuHour.of(spec, uptime=uptime, utilisation=utilisation, watts=watts)
                )
            except InvalidInput as error:
                if self.lengths():
                    when = f"in hour {hour + 1} of" if per_day > 1 else "on"
                    error.reword(f"{when} day {day + 1:,}, {error.message}")
                raise
        return hours

    def _follows_uptime(self, name: str) -> bool:
        """Whether a value adapts to outages: a single one, or a daily one beside hourly uptime."""
        return self._length(name) < max(self._length("uptime"), 1)

    def _length(self, name: str) -> int:
        given = self.given[name]
        return len(given) if is_list(given) else 0

    def _sales(self, days: int) -> list[_Sales]:
        read = partial(values.optional, values.number)
        columns = {
            key: _each_day(read, key, self.given[key], days)
            for key in ("rent", "revenue", *TOKEN_KEYS)
        }
        models = _each_day(
            partial(values.optional, values.text), "model", self.given["model"], days
        )
        return [
            _Sales({key: column[day] for key, column in columns.items()}, models[day])
            for day in range(days)
        ]


def count_days(days: object, clusters: Collection[DailyValues]) -> int:
    """Check `days`. By default it is the length of the lists."""
    if days is None:
        days = max(
            (length for given in clusters for length in given.lengths()), default=DEFAULT_DAYS
        )
    return values.count("days", days, (1, MAX_DAYS))


def is_list(value: object) -> TypeGuard[Collection[object]]:
    """Whether a value is a list, a tuple, a numpy array or a pandas Series."""
    return isinstance(value, Collection) and not isinstance(value, str | Mapping)


def is_by_cluster(value: object) -> TypeGuard[Mapping[str, object]]:
    """Whether a value is a dictionary, or a pandas Series whose labels are names and not dates."""
    if isinstance(value, Mapping):
        return True
    return hasattr(value, "keys") and all(str(label)[:1].isalpha() for label in value.keys())  # noqa: SIM118


def needs_one_column(name: str) -> InvalidInput:
    return InvalidInput(
        f"{name} is a whole table: pass one column, such as frame['{name}'], or name the columns"
        " after the clusters"
    )


def _each_day[Value](
    convert: Callable[[str, object], Value], name: str, given: object, days: int
) -> list[Value]:
    """Convert one value for each day. An hourly list of a metric keeps its 24 values per day."""
    if callable(given):
        example = f"[f(day) for day in range({days})]"
        raise InvalidInput(f"{name} is a function: give one value per day, such as {example}")
    if hasattr(given, "columns"):
        raise needs_one_column(name)
    if not is_list(given):
        return [convert(name, given)] * days
    is_hourly = name in _METRICS and len(given) == 24 * days
    if len(given) != days and not is_hourly:
        message = (
            f"{name} has {counted(len(given), 'value')} for {counted(days, 'day')}: give a single"
            " number, or one for each day"
        )
        if name in _METRICS:
            message += f", or one for each of the {24 * days:,} hours"
        raise Incoherent(message, value=len(given), limit=days)
    return [convert(f"{name}[{index}]", value) for index, value in enumerate(given)]


def _watts(name: str, value: object) -> Fraction | None:
    return values.optional(values.quantity, name, value)


def _day(hours: Sequence[GpuHour], sales: _Sales, gpus: int) -> PlannedDay:
    prices, model = sales
    inference = Inference(model) if model else None
    if prices["revenue"] is not None:
        if others := [key for key in ("rent", *TOKEN_KEYS) if prices[key] is not None]:
            raise InvalidInput(f"give either {option('revenue')} or {option(others[0])}")
        usd6 = _dollars("revenue", prices["revenue"], 24 * gpus * MAX_RENT_USD6, "one day")
        return PlannedDay(hours, 0, inference, revenue_usd6=usd6)
    if tokens := read_token_sales(prices):
        inputs = tokens.input.per_second + tokens.cached.per_second
        inference = Inference(model or DEFAULT_MODEL, inputs, tokens.output.per_second)
        return PlannedDay(hours, tokens.rent_down_usd6, inference)
    if prices["rent"] is None:
        example = "rent=2.10" if uses_keywords() else "--rent 2.10"
        raise InvalidInput(
            f"rent is missing: give dollars per busy GPU-hour, such as {example}, or dollars per"
            f" day as {option('revenue')}"
        )
    return PlannedDay(
        hours, _dollars("rent", prices["rent"], MAX_RENT_USD6, "one GPU-hour"), inference
    )


def _dollars(name: str, value: object, max_usd6: int, unit: str) -> int:
    usd6 = values.dollars(name, value)
    if usd6 > max_usd6:
        raise Malformed(name, value, f"at most {price(max_usd6)} for {unit}")
    return usd6
