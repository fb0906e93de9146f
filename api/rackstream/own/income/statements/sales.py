"""Adds up LiteLLM's files to one line for each finished day and model. Days are in UTC."""

from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from decimal import Decimal
from itertools import pairwise
from pathlib import Path
from typing import Final

from rackstream.base.tables.header import shown
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.domain.errors import InvalidInput, Malformed, TableRefused
from rackstream.domain.formatting import abridged, price, utc
from rackstream.domain.revenue.outside_income import SALES, sales_row_id
from rackstream.domain.revenue.sale_note import SaleNote
from rackstream.own.income.statements.choices import Condition
from rackstream.own.income.statements.lines import Line, Summary, dated
from rackstream.own.income.statements.litellm import Spend, SpendFile, require_at_most
from rackstream.own.income.statements.overlaps import Overlaps

MAX_LINES: Final = 20_000

_ALL_MODELS: Final = "various models"
"""Stands for the model in a file that has none. It identifies paid lines, so it must not change."""

_DAY_MINUTES: Final = 24 * 60
_USUAL_PAUSE_MINUTES: Final = 15
_SHOWN_NAMES: Final = 10


@dataclass(slots=True)
class _Usage:
    """One model's sales on one day.

    Attributes:
        filtered_dollars: The sales that the user's filters leave out.
        counts: The requests and tokens, as far as the files state them.
    """

    model: str
    dollars: Decimal = Decimal(0)
    filtered_dollars: Decimal = Decimal(0)
    counts: Counter[str] = field(default_factory=Counter)


def read_sales(
    paths: Sequence[Path],
    today: int,
    layout: Layout = NO_LAYOUT,
    *,
    models: Collection[str] = (),
    conditions: Sequence[Condition] = (),
) -> tuple[list[Line], Summary]:
    """Read the sales before `today`. If `models` are given, others are left out. A file without
    models is taken to be of the one model that is given. Raises InvalidInput."""
    sales = _Sales(today, models)
    for path in paths:
        try:
            sales.add(SpendFile(path, layout, conditions))
        except InvalidInput as error:
            if len(paths) == 1:
                raise
            message = f"{path}: {error.message}"
            raise TableRefused(message, value=error.value, limit=error.limit) from None
    return sales.lines(), sales.summary()


class _Sales:
    """The sums of the files that were added so far."""

    def __init__(self, today: int, models: Collection[str]) -> None:
        self._today = today
        self._models = {model.strip().casefold(): model.strip() for model in models}
        self._files: list[SpendFile] = []
        self._overlaps = Overlaps()
        self._usage: dict[tuple[int, str], _Usage] = {}
        self._left_out: dict[str, Decimal] = defaultdict(Decimal)
        self._by_server: dict[str, Decimal] = defaultdict(Decimal)
        self._providers: set[str] = set()
        self._names: set[str] = set()
        self._logged_minutes: set[int] = set()

    def add(self, file: SpendFile) -> None:
        if len(self._models) > 1 and not file.has_models:
            raise TableRefused(
                "the file does not say which model each row is for: use LiteLLM's request log, or"
                " give only one --model"
            )
        self._files.append(file)
        for spend in file:
            if spend.day < 0:
                message = f"the date {shown(spend.cells.time)} is before 1970"
                raise TableRefused(message, row=spend.row)
            if file.is_log:
                self._logged_minutes.add(spend.time // 60)
            if reason := self._why_no_sale(file, spend):
                self._left_out[reason] += spend.dollars
            elif reason := self._why_filtered(file, spend):
                self._left_out[reason] += spend.dollars
                self._usage_of(spend).filtered_dollars += spend.dollars
            elif spend.day >= self._today:
                self._left_out["the day is not over"] += spend.dollars
            else:
                self._add_sale(file, spend)

    def lines(self) -> list[Line]:
        return [
            Line(dated(usage.model, day), range(day, day + 1), usd6, note=self._note(usage))
            for (day, _), usage in sorted(self._usage.items())
            if (usd6 := _usd6_down(usage.dollars))
        ]

    def summary(self) -> Summary:
        summary = Summary(" and ".join(dict.fromkeys(file.format for file in self._files)), SALES)
        for file in self._files:
            summary.columns |= file.columns
            summary.notes += file.notes()
            if findings := file.guard.findings():
                raise findings[0]
            for warning in file.guard.warnings():
                summary.findings.warn(warning, warning)
        for reason, dollars in self._left_out.items():
            summary.left_out[reason] = _usd6_down(dollars)
        summary.total_usd6 = summary.left_out.total()
        for (day, model), usage in self._usage.items():
            summary.total_usd6 += _usd6_down(usage.dollars)
            key = sales_row_id(dated(model, day))
            summary.unfiltered_sales[key] = _usd6_down(usage.dollars + usage.filtered_dollars)
        self._describe_models(summary)
        self._describe_servers(summary)
        self._warn_of_missing_prices(summary)
        self._warn_of_partial_days(summary)
        return summary

    def _why_no_sale(self, file: SpendFile, spend: Spend) -> str | None:
        if spend.cells.status.casefold() == "failure":
            return "failed requests"
        if spend.is_health_check:
            return "LiteLLM's health checks"
        return "repeated rows" if self._overlaps.is_repeat(file, spend) else None

    def _why_filtered(self, file: SpendFile, spend: Spend) -> str | None:
        is_other_model = False
        if self._models and file.has_models:
            names = {_model_of(spend).casefold(), spend.cells.model.casefold()}
            self._names |= names
            is_other_model = names.isdisjoint(self._models)
        if not spend.is_chosen:
            return "by --where"
        return "other models" if is_other_model else None

    def _usage_of(self, spend: Spend) -> _Usage:
        model = _model_of(spend)
        key = (spend.day, model.casefold())
        if key not in self._usage:
            self._usage[key] = _Usage(model)
            require_at_most(len(self._usage), MAX_LINES, "pairs of day and model")
        return self._usage[key]

    def _add_sale(self, file: SpendFile, spend: Spend) -> None:
        usage = self._usage_of(spend)
        for key, count in file.counts(spend).items():
            usage.counts[key] += count
        if not spend.dollars:
            return
        if not usage.dollars:
            _require_publishable(usage.model, spend.row)
        self._overlaps.require_distinct(file, spend)
        usage.dollars += spend.dollars
        self._by_server[spend.cells.server] += spend.dollars
        self._providers.add(spend.cells.provider)

    def _note(self, usage: _Usage) -> SaleNote:
        model = usage.model
        if model == _ALL_MODELS and len(self._models) == 1:
            (model,) = self._models.values()
        return SaleNote(
            model,
            input_tokens=usage.counts.get("input"),
            output_tokens=usage.counts.get("output"),
            requests=usage.counts.get("requests"),
        )

    def _describe_models(self, summary: Summary) -> None:
        if not all(file.has_models for file in self._files):
            summary.notes.append("The file names no models, so all its spend counts.")
            return
        if not self._models:
            summary.notes.append(
                "All models count. If some run elsewhere, name yours with --model."
            )
        known = ", ".join(map(shown, sorted(filter(None, self._names))[:_SHOWN_NAMES]))
        for key, model in self._models.items():
            if known and key not in self._names:
                text = f"No row has the model {shown(model)}, only {known}."
                summary.findings.warn("model", text, model)

    def _describe_servers(self, summary: Summary) -> None:
        if len(self._by_server) > 1:
            sums = sorted(self._by_server.items(), key=lambda pair: -pair[1])
            table = [f"{price(_usd6_down(dollars)):>14}  {shown(url)}" for url, dollars in sums]
            title = "Sales by server (--where 'api_base!=URL' leaves one out):"
            summary.notes.append("\n  ".join([title, *abridged(table, _SHOWN_NAMES)]))
        providers = [shown(name) for name in sorted(self._providers) if name]
        if len(providers) > 1:
            summary.findings.doubt(
                "providers",
                f"Several providers served these requests: {', '.join(abridged(providers))}. Keep"
                " only this cluster's, with --where api_base=URL or --where"
                " custom_llm_provider=NAME.",
            )

    def _warn_of_missing_prices(self, summary: Summary) -> None:
        unpriced = {
            usage.model
            for usage in self._usage.values()
            if not usage.dollars and (usage.counts["input"] or usage.counts["output"])
        }
        for model in map(shown, sorted(unpriced)):
            summary.findings.warn(
                "price",
                f"{model} has days with tokens, but no spend. LiteLLM logs $0 for a model without a"
                " price: set its input_cost_per_token and output_cost_per_token. Pay past days"
                " with `rackstream income pay`.",
                model,
            )

    def _warn_of_partial_days(self, summary: Summary) -> None:
        """Warn if a log's first or last request is further from midnight than any pause in it."""
        minutes = sorted(self._logged_minutes)
        if not minutes:
            return
        pause = max([_USUAL_PAUSE_MINUTES, *(end - start for start, end in pairwise(minutes))])
        ends = (
            ("begins", minutes[0], minutes[0] % _DAY_MINUTES),
            ("ends", minutes[-1], _DAY_MINUTES - minutes[-1] % _DAY_MINUTES),
        )
        cuts = [
            f"{verb} at {utc(minute * 60)}"
            for verb, minute, gap in ends
            if gap > pause and minute // _DAY_MINUTES < self._today
        ]
        if cuts:
            summary.findings.warn(
                "partial day",
                f"The log {' and '.join(cuts)}, but days run from midnight to midnight UTC. If"
                " another log has the rest of a day, name both files in one import.",
            )


def _model_of(spend: Spend) -> str:
    """Return a row's model. Its group comes first, because customers use that name."""
    return spend.cells.group or spend.cells.model or _ALL_MODELS


def _require_publishable(model: str, row: int) -> None:
    try:
        SaleNote(model)
    except Malformed as error:
        raise TableRefused(error.message, row=row, value=model) from None


def _usd6_down(dollars: Decimal) -> int:
    """Round down, but first drop the noise of floats, as in 0.29999999999999993."""
    return round(dollars * 10**9) // 1_000
