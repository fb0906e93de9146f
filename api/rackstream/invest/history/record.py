"""Prepares a cluster's record: its GPU time, tokens, income and payouts on one time axis."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import groupby, pairwise, starmap
from typing import Final, NamedTuple

from rackstream.domain.formatting import cents_down, yearly
from rackstream.domain.revenue.ledger.work import GpuTime, overlap
from rackstream.domain.revenue.sales import Sales
from rackstream.domain.types import BPS, DAY_SECONDS
from rackstream.invest.history import messages
from rackstream.invest.history.division import Division, recipients_usd6
from rackstream.invest.history.origins import Origin
from rackstream.invest.history.reader import History, Period
from rackstream.invest.history.span import YOUNG_SECONDS, Span
from rackstream.kit.web import charts, filters
from rackstream.kit.web.charts import Bar, Incident
from rackstream.sell.sales.messages import rough_count

_STAKE_DOLLARS: Final = 1_000


def spans_of(history: History) -> dict[Span, str]:
    """Label the spans to choose from. A span that reaches no further back is left out."""
    spans = {Span.HOURS: "Hours"}
    if history.life.start < history.hours[0].start:
        spans[Span.DAYS] = "Days"
    if history.life.start < history.days[0].start:
        spans[Span.YEAR] = "Months"
    if history.life.start < Span.YEAR.select((), history.months)[0].start:
        spans[Span.ALL] = "All"
    return spans


def choose_span(history: History, text: str) -> Span:
    """Parse a visitor's choice. The default follows the cluster's age."""
    if text in list(Span):
        return Span(text)
    if len(history.life) >= YOUNG_SECONDS:
        return Span.YEAR
    return Span.DAYS if Span.DAYS in spans_of(history) else Span.HOURS


class Tokens(NamedTuple):
    """The tokens of `slots` periods from the Unix time `start`. `served` is None if unknown."""

    start: int
    slots: int
    served: int | None


@dataclass(frozen=True)
class Record:
    """The values of `history_macros.html`. The part of $1,000 is that of shares which cost
    `price_usd6` each. `paid_usd6` has streamed to the holders by now; `history` can be older."""

    history: History
    span: Span
    price_usd6: int
    paid_usd6: int
    sales: Sales | None = None

    @property
    def spans(self) -> dict[Span, str]:
        return spans_of(self.history)

    @cached_property
    def periods(self) -> Sequence[Period]:
        """The span's periods, from the one in which the cluster began."""
        history = self.history
        periods = history.hours
        if self.span is not Span.HOURS:
            periods = self.span.select(history.days, history.months)
        before_life = sum(period.start <= history.life.start for period in periods[1:])
        return periods[before_life:]

    @cached_property
    def _times(self) -> list[range]:
        """Each period's Unix times, as far as the cluster ran."""
        life = self.history.life
        starts = (max(period.start, life.start) for period in self.periods)
        return list(starmap(range, pairwise([*starts, life.stop])))

    @cached_property
    def labels(self) -> list[str]:
        return [self.span.label(period.start) for period in self.periods]

    @property
    def title(self) -> str:
        start = self._times[0].start
        now = self.history.block.time
        if now not in self.history.life:
            return f"{filters.day(start)} to {filters.day(self.history.life[-1])}"
        if self.span is not Span.HOURS:
            return f"Since {filters.day(start)}"
        day = "today" if start // DAY_SECONDS == now // DAY_SECONDS else "yesterday"
        return f"Since {filters.clock(start)} {day}"

    @property
    def since(self) -> str:
        """The cluster's start in few words, for a list."""
        start = self.history.life.start
        if start // DAY_SECONDS == self.history.block.time // DAY_SECONDS:
            return filters.clock(start)
        return Span.YEAR.label(start) if self.span.unit == "month" else filters.short_day(start)

    @property
    def measured_since(self) -> str:
        """The day on which `gpu_time` begins, for a list. Empty if it covers the cluster's life."""
        start = self.periods[0].start
        return filters.day(start) if start > self.history.life.start else ""

    @cached_property
    def gpu_time(self) -> GpuTime:
        return GpuTime(*map(sum, zip(*(period.gpu_time for period in self.periods), strict=True)))

    @property
    def was_ever_measured(self) -> bool:
        return any(month.gpu_time.contracted_gpu_seconds for month in self.history.months)

    @cached_property
    def tokens(self) -> list[Tokens]:
        """Tokens are known only by the day, so the hours of a day share one entry. The list is
        empty if no tokens were reported."""
        if self.sales is None:
            return []
        found = []
        for days, group in groupby(self._times, _days_of):
            times = list(group)
            served = sum(row.tokens for row in self.sales.rows if row.day in days)
            is_known = days.start >= self.sales.days.start
            found.append(Tokens(times[0].start, len(times), served if is_known else None))
        return found if any(entry.served for entry in found) else []

    @cached_property
    def origins_usd6(self) -> dict[Origin, int]:
        """The income of each origin that has any."""
        return {
            origin: usd6
            for origin in Origin
            if (usd6 := sum(period.origins_usd6[origin] for period in self.periods))
        }

    @cached_property
    def division(self) -> Division | None:
        """None if no money arrived or was distributed."""
        has_moved = self.origins_usd6 or any(recipients_usd6(self.periods).values())
        return Division.of(self.periods, self.history.months) if has_moved else None

    @property
    def per_thousand_down_usd6(self) -> int:
        """The income of $1,000 of shares since the cluster's start, whatever the span. One-off
        payments and those of related parties are left out."""
        return self._per_thousand_down(self.history.payouts.per_share_down_usd12(self.paid_usd6))

    @property
    def to_stream_per_thousand_usd6(self) -> int:
        distributed_usd6 = self._per_thousand_down(self.history.payouts.per_share_usd12[-1])
        return distributed_usd6 - self.per_thousand_down_usd6

    @property
    def paid_to_lenders_usd6(self) -> int:
        return sum(month.lenders_usd6 for month in self.history.months)

    @property
    def has_excluded_income(self) -> bool:
        return any(month.origins_usd6[Origin.EXCLUDED] for month in self.history.months)

    @property
    def columns(self) -> dict[str, list[str]]:
        columns = messages.columns_of(self.periods)
        if len(self.tokens) == len(self.periods):
            columns["Tokens"] = [_count(entry.served) for entry in self.tokens]
        return columns

    @property
    def timing(self) -> str:
        return messages.describe_timing(self.history)

    @property
    def outages(self) -> list[str]:
        return messages.describe_outages(self.history.disruptions, self.history.curtailments)

    @property
    def defaults(self) -> list[str]:
        now = self.history.block.time
        return [messages.describe_default(times, now) for times in self.history.defaults]

    def gpu_chart(self) -> str:
        bars = map(
            _gpu_bar,
            self.labels,
            (period.gpu_time for period in self.periods),
            self._incidents,
            strict=False,
        )
        return charts.row(list(bars), self._text("Busy, idle and lost GPU time"), self._incidents)

    def token_chart(self) -> str:
        span = Span.DAYS if self.span is Span.HOURS else self.span
        bars = []
        for start, slots, served in self.tokens:
            has_room = slots > 1 and 5 * slots >= 2 * len(self.periods)
            caption = _count(served) if has_room else ""
            tip = [span.label(start), _count(served)]
            bars.append(Bar({"tokens reported": served or 0}, tip, slots, caption))
        return charts.row(bars, f"Tokens served by {span.unit}")

    def income_chart(self) -> str:
        bars = []
        for label, period in zip(self.labels, self.periods, strict=True):
            amounts = {origin: period.origins_usd6[origin] for origin in self.origins_usd6}
            parts = {self.style(origin): usd6 for origin, usd6 in reversed(amounts.items())}
            lines = (f"{origin}: {cents_down(usd6)}" for origin, usd6 in amounts.items())
            bars.append(Bar(parts, [label, *lines]))
        return charts.row(bars, self._text("Dollars received"))

    def payout_chart(self, party: str) -> str:
        """Draw one party's income. Periods in which an outage left it nothing form one gap."""
        amounts_usd6 = [
            period.lenders_usd6 if party == "lenders" else period.holders_usd6
            for period in self.periods
        ]
        periods = zip(self.labels, amounts_usd6, self._incidents, strict=True)
        bars = []
        for is_gap, group in groupby(periods, lambda row: not row[1] and Incident.OUTAGE in row[2]):
            run = list(group)
            if is_gap:
                tip = [f"From {run[0][0]}", Incident.OUTAGE]
                bars.append(Bar({"down": max(amounts_usd6) or 1}, tip, len(run)))
            else:
                bars += [Bar({party: usd6}, [label, cents_down(usd6)]) for label, usd6, _ in run]
        return charts.row(bars, self._text(f"Dollars to {party}"))

    def recipient_chart(self) -> str:
        paid = [part for part, usd6 in recipients_usd6(self.periods).items() if usd6]
        bars = []
        for label, period in zip(self.labels, self.periods, strict=True):
            amounts = recipients_usd6([period])
            lines = (f"{part}: {cents_down(amounts[part])}" for part in paid)
            bars.append(Bar({part.style: amounts[part] for part in paid}, [label, *lines]))
        return charts.row(bars, self._text("Dollars to each recipient"))

    def rent_chart(self) -> str:
        rents = (period.rent_usd6 for period in self.periods)
        columns = [{} if usd6 is None else {"busy3": usd6} for usd6 in rents]
        forecast = self.history.forecast
        mark = (forecast.forecast_rent_usd6, "Forecast") if forecast else None
        return charts.bars(columns, self.labels, self._text("Rent"), height=110, mark=mark)

    @staticmethod
    def style(origin: Origin) -> str:
        """Return the CSS classes of an origin's bars and of its swatch."""
        return f"from-{origin.name.lower()}{' reported' if origin.is_self_reported else ''}"

    @cached_property
    def _incidents(self) -> list[list[Incident]]:
        history = self.history
        times = {
            Incident.OUTAGE: [range(outage.start, outage.end) for outage in history.disruptions],
            Incident.DEFAULT: history.defaults,
        }
        return [
            [kind for kind, spans in times.items() if any(overlap(period, span) for span in spans)]
            for period in self._times
        ]

    def _per_thousand_down(self, per_share_usd12: int) -> int:
        return per_share_usd12 * _STAKE_DOLLARS // self.price_usd6

    def _text(self, name: str) -> str:
        return f"{name} by {self.span.unit}"


def _days_of(times: range) -> range:
    return range(times.start // DAY_SECONDS, times[-1] // DAY_SECONDS + 1)


def _count(tokens: int | None) -> str:
    return "Unknown" if tokens is None else rough_count(tokens)


def _gpu_bar(label: str, time: GpuTime, incidents: Sequence[Incident]) -> Bar:
    """Lost time is a gap, which is outlined if there was an outage."""
    up_bps = time.availability_bps
    busy_bps = time.utilisation_bps
    if up_bps is None or busy_bps is None:
        return Bar({"unmeasured": BPS}, [label, "No final report"])
    lost = "down" if Incident.OUTAGE in incidents else "gap"
    parts = {lost: BPS - up_bps, "busy0": up_bps - busy_bps, "busy3": busy_bps}
    return Bar(parts, [label, f"Up: {yearly(up_bps)}", f"Busy: {yearly(busy_bps)}"])
