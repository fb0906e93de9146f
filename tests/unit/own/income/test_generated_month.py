"""However a month of requests is exported, cut and imported, no day is paid more than was sold."""

from collections import Counter
from random import Random

import pytest

from rackstream.domain.errors import TableRefused
from rackstream.own.income.ledger.daily_limit import find_due_sales
from rackstream.own.income.statements.choices import Condition
from rackstream.own.income.statements.sales import read_sales
from tests.support.features.books import Books
from tests.support.features.litellm_month import (
    COMMON_TAG,
    DAY,
    DAYS,
    EXPORTS,
    FOREIGN_MODEL,
    GROUPS,
    LOGS,
    Form,
    month,
    save,
)

OVERLAPS = (
    "an export by tag",
    "may list the same requests",
    "an earlier row has a different spend",
)


class SalesBooks(Books):
    def __init__(self):
        super().__init__(find_due_sales)
        self.paid = Counter()
        self.notes = {}

    def pay(self, paths, where=(), models=()):
        conditions = list(map(Condition.parse, where))
        due = self.book(*read_sales(paths, DAYS.stop, models=models, conditions=conditions))
        for line, row, usd6 in due.changes:
            self.paid[line.days.start] += usd6
            self.notes[row] = line.note
        return due


def sales_by_day(requests):
    days = Counter()
    for request in requests:
        if request.kind == "sale":
            days[request.time // DAY] += request.usd6
    return days


def random_part(random, requests):
    """Cut out at least ten days, at any second, and perhaps only one team's requests."""
    start = random.randrange((DAYS.start - 10) * DAY, (DAYS.stop - 10) * DAY)
    end = max(start, DAYS.start * DAY) + random.randrange(10 * DAY, 30 * DAY)
    teams = random.choice([None, None, ["t0"], ["t1"]])
    return [
        request
        for request in requests
        if start <= request.time < end and teams in (None, request.entities["team"])
    ]


@pytest.mark.parametrize("seed", range(24))
def test_import__any_files_in_any_order__never_overpays_and_explains_the_rest(tmp_path, seed):
    random = Random(seed)
    has_foreign = seed % 2
    requests = month(random, count=240, has_foreign=has_foreign)
    # Only a file with models can tell the cluster's requests from another provider's.
    exports = [form for form in EXPORTS if form.split == "model" or not has_foreign]
    books = SalesBooks()
    for _ in range(8):
        # Save one or two files, in random formats, with random parts of the month.
        first, other = (random.choice(random.choice([LOGS, exports])) for _ in range(2))
        forms = random.choice([[first], [first], [first, first], [first, other]])
        parts = [random_part(random, requests) for _ in forms]
        paths = [save(parts[n], form, tmp_path, n) for n, form in enumerate(forms)]
        listed = {request.id: request for part in parts for request in part}.values()

        # Always filter out the other provider, and sometimes filter by tag or model too.
        where = [f"model!={FOREIGN_MODEL}"] * has_foreign
        models = []
        if set(forms) == {first} and random.random() < 0.5:
            if first.entity == "tag":
                where.append(f"{first.entity_column}={COMMON_TAG}")
            elif first in LOGS or first.split == "model":
                models = random.choice(list(GROUPS.values()))
                listed = [request for request in listed if request.model in models]

        # The import may only refuse files whose rows can overlap.
        try:
            found = books.pay(paths, where, models)
        except TableRefused as error:
            may_overlap = first.entity == "tag" or (len(forms) > 1 and set(forms) - set(LOGS))
            if may_overlap and any(cause in error.message for cause in OVERLAPS):
                continue
            raise

        # Unpaid sales are reported as left out.
        assert not books.paid - sales_by_day(requests), "overpaid"
        unpaid = (
            sales_by_day(listed).total()
            - found.paid_usd6
            - sum(change.usd6 for change in found.changes)
        )
        assert unpaid == found.left_out.total()
        assert found.warnings or not found.left_out.total()
    assert books.paid


def test_import__a_whole_month_in_any_form__pays_what_was_sold(tmp_path):
    requests = month(Random(1), count=60, has_foreign=False)
    for form in (*LOGS, *EXPORTS):
        books = SalesBooks()
        where = [f"{form.entity_column}={COMMON_TAG}"] if form.entity == "tag" else []
        books.pay([save(requests, form, tmp_path)], where)
        assert books.paid == sales_by_day(requests), form


@pytest.mark.parametrize("form", [Form(), Form("team"), Form("team", "model", is_old=True)])
def test_import__each_teams_file_and_then_all_together__pays_what_was_sold(tmp_path, form):
    requests = month(Random(2), count=240, has_foreign=False)
    teams = [
        [request for request in requests if request.entities["team"] == [team]]
        for team in ("t0", "t1")
    ]
    paths = [save(part, form, tmp_path, number) for number, part in enumerate(teams)]
    books = SalesBooks()

    for chosen in (paths[:1], paths[1:], paths, paths * 2):
        books.pay(chosen)

    assert books.paid == sales_by_day(requests)


def test_import__request_log_filtered_by_server__counts_only_that_servers_tokens(tmp_path):
    """The log also has another provider's requests. Its first part is imported, and then all of it.
    Each payment's note publishes its tokens."""
    requests = month(Random(3), count=240, has_foreign=True)
    books = SalesBooks()

    for part in (requests[:100], requests):
        books.pay([save(part, Form(), tmp_path)], ["api_base=http://gpu"])

    assert books.paid == sales_by_day(requests)
    tokens = sum(request.tokens for request in requests if request.kind == "sale")
    assert sum(note.input_tokens for note in books.notes.values()) == tokens
