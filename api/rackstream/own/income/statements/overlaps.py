"""Keeps one import of sales from counting a request twice, within a file or across files."""

from collections.abc import Hashable

from rackstream.base.tables.header import shown
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statements.choices import Condition
from rackstream.own.income.statements.lines import describe_day
from rackstream.own.income.statements.litellm import Spend, SpendFile


class Overlaps:
    """Remembers the rows that an import has read so far."""

    def __init__(self) -> None:
        self._requests: set[Hashable] = set()
        self._totals: dict[Hashable, Spend] = {}
        self._first_of_day: dict[int, tuple[SpendFile, Spend]] = {}
        self._shared_days: set[int] = set()
        self._days_without_ids: set[int] = set()

    def is_repeat(self, file: SpendFile, spend: Spend) -> bool:
        """Whether an earlier row lists the same requests. Raises TableRefused if they disagree."""
        if spend.identity is None:
            return False
        if file.is_log:
            is_known = spend.identity in self._requests
            self._requests.add(spend.identity)
            return is_known
        first = self._totals.setdefault(spend.identity, spend)
        if (first.dollars, first.cells.requests) != (spend.dollars, spend.cells.requests):
            raise TableRefused(
                f"an earlier row has a different spend or request count for"
                f" {shown(spend.cells.entity)} on {describe_day(spend.day)}: import only the"
                f" newest export. For several LiteLLM proxies, use their request logs",
                row=spend.row,
            )
        return first is not spend

    def require_distinct(self, file: SpendFile, spend: Spend) -> None:
        """Raise TableRefused if a row to pay may share requests with another row of its day."""
        first_file, first = self._first_of_day.setdefault(spend.day, (file, spend))
        self._require_comparable(file, first_file, spend)
        _require_one_breakdown(file, first, spend)

    def _require_comparable(self, file: SpendFile, first_file: SpendFile, spend: Spend) -> None:
        """Files can share a day only if `is_repeat` would find every row that both list."""
        is_alike = file.breakdown is not None and file.breakdown == first_file.breakdown
        if file is not first_file and not is_alike:
            raise TableRefused(
                f"the file {shown(first_file.name)} also covers {describe_day(spend.day)}, and may"
                " list the same requests, which would count twice. Import only one file for that"
                " day, or use request logs with a request_id column",
                row=spend.row,
            )
        if file is not first_file:
            self._shared_days.add(spend.day)
        if spend.identity is None:
            self._days_without_ids.add(spend.day)
        if spend.day in self._shared_days and spend.day in self._days_without_ids:
            raise TableRefused(
                f"the file {shown(first_file.name)} also covers {describe_day(spend.day)}, and"
                " duplicates cannot be detected, because a row of that day has no request_id."
                " Export the day as one file",
                row=spend.row,
            )


def _require_one_breakdown(file: SpendFile, first: Spend, spend: Spend) -> None:
    """Refuse two rows of a day that count the same requests under different tags or splits."""
    if file.entity == "tag" and spend.cells.entity != first.cells.entity:
        one_tag = Condition(file.columns["entity"], first.cells.entity, keeps=True)
        raise TableRefused(
            "an export by tag counts a request twice if it has two tags, such as"
            f" {shown(first.cells.entity)} and {shown(spend.cells.entity)}: choose one tag with"
            f" {one_tag}, or use the request log or the export by team",
            row=spend.row,
        )
    if file.columns.get("entity") == "entity_id" and _split_of(spend) != _split_of(first):
        raise TableRefused(
            f"row {first.row} is from another type of export for the same day, so both count"
            " the same requests: import only one export",
            row=spend.row,
        )


def _split_of(spend: Spend) -> tuple[bool, bool]:
    """Whether a row is for one model, and whether it is for one key."""
    return bool(spend.cells.model), bool(spend.cells.key)
