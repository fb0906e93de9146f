"""Prepares a cluster's sales for its pages."""

from functools import cached_property
from typing import Final

from rackstream.domain.formatting import counted, rounding_down
from rackstream.domain.revenue.sales import Sale, SaleSource
from rackstream.domain.types import DAY_SECONDS
from rackstream.kit.web import filters
from rackstream.sell.sales import messages
from rackstream.sell.sales.reader import SalesReading

MODELS_SHOWN: Final = 20


class SalesSection:
    """The values of the macros in `sales_macros.html`."""

    caveat = messages.CAVEAT

    def __init__(self, found: SalesReading) -> None:
        self.sales = found.invoiced or found.sales
        self.last_day = "today"
        if found.invoiced:
            self.last_day = filters.day(found.invoiced.days[-1] * DAY_SECONDS)
        self.warnings = found.warnings
        self.reconciliation = messages.reconciliation(self.sales)
        self.per_million_tokens = messages.per_million_tokens(found)

    @cached_property
    def _by_model(self) -> list[Sale]:
        return self.sales.by_model

    @property
    def period(self) -> str:
        """The days since the first sale, which are fewer than 30 in a young cluster."""
        count = self.sales.days.stop - self.sales.rows[0].day
        if self.last_day == "today":
            return f"in {count} days" if count > 1 else "today"
        return f"in {counted(count, 'day')} to {self.last_day}"

    @property
    def listed(self) -> list[Sale]:
        return self._by_model[:MODELS_SHOWN]

    @property
    def rounding_usd6(self) -> int:
        """The cents that the table's rows lack of their total."""
        rest_usd6 = sum(row.income_usd6 for row in self.unlisted)
        return rounding_down([*(row.income_usd6 for row in self.listed), rest_usd6])

    @property
    def unlisted(self) -> list[Sale]:
        return self._by_model[MODELS_SHOWN:]

    @property
    def models(self) -> list[str]:
        """The models' names, best-selling first."""
        return list(dict.fromkeys(row.model for row in self._by_model if row.model))

    @cached_property
    def sources(self) -> dict[SaleSource, str]:
        """The labels of the sources that occur."""
        present = {row.source for row in self._by_model}
        return {source: label for source, label in messages.SOURCES.items() if source in present}


def sales_section(found: SalesReading | None) -> SalesSection | None:
    """Return None unless the cluster is known to have sold inference."""
    if found and any(
        row.source is not SaleSource.OUTSIDE for row in (found.invoiced or found.sales).rows
    ):
        return SalesSection(found)
    return None
