"""An operator imports an invented business's exports each month, from cron. It adds an option only
to answer a question, truthfully. `make verify KIND=money` runs two years."""

import re
import shlex
import shutil
from collections import defaultdict
from datetime import UTC, datetime
from random import Random

import pytest
from ape import chain
from platformdirs import user_data_path

from rackstream.domain.formatting import CENT
from tests.support.contracts.scenario import USD, travel_to
from tests.support.features.business import BOOKS, Business, month_start
from tests.support.search import DEEP

MONTHS = 24 if DEEP else 3
KINDS = {"one bank": {}, "two banks and wires": {"has_two_banks": True, "is_mixed": True}}


class Operator:
    def __init__(self, business, run, path):
        self.business = business
        self.run = run
        self.path = path
        self.stops = []
        self.questions = []
        self.named_books = set()
        self.imported = defaultdict(str)

    def send(self, book, text, month):
        self.path.write_text(text)
        answers = []
        for _ in range(5):
            source = [f"--source '{book}'"] * (book in self.named_books)
            result = self.run(" ".join([f"income import 1 {self.path} --yes", *source, *answers]))
            if not result.exit_code:
                self.imported[book] += text
                return
            self.stops.append(month)
            error = " ".join(result.stderr.partition("Error")[2].split())
            if "--source NAME" in error and book != "bank":
                self.named_books.add(book)
            else:
                answers += self.answers(error, book)
        raise AssertionError(result.stderr)

    def answers(self, error, book):
        yield from re.findall(r"If all these rows count, add (--layout \S+.*)", error)
        if "add --separate-income" in error:
            yield "--separate-income"
        for option, quoted in re.findall(r"If so, add (--income|--new) (.+?)\. If not", error):
            (subject,) = shlex.split(quoted)
            assert (book, subject) not in self.questions, error
            self.questions.append((book, subject))
            is_known = self.business.is_counted_elsewhere(subject) or self.had_row(subject, book)
            yield f"{'--not-income' if is_known else option} {quoted}"

    def had_row(self, subject, book):
        """Whether an earlier file of this bank had the row that is named "DAY/AMOUNT/COUNT"."""
        found = re.search(r"([\d-]{10})/([\d.]+)/\d", subject)
        return found and re.search(rf"{found[1]},.*,-?{found[2]}", self.imported[book])


@pytest.mark.property
@pytest.mark.parametrize("kind", KINDS)
def test_import__a_business_month_by_month__books_each_dollar_once(
    terminal, income_cluster, operator, tmp_path, kind
):
    first = month_start(datetime.fromtimestamp(chain.pending_timestamp, UTC).date(), 1)
    business = Business(kind, first, MONTHS, **KINDS[kind])
    importer = Operator(business, lambda line: terminal.run(line, operator), tmp_path / "file.csv")
    income_cluster.scenario.give_usd(operator, 10**6 * USD)
    accidents = Random(kind)
    previous = {}

    for month in range(1, MONTHS + 1):
        today = month_start(first, month)
        travel_to(int(datetime(today.year, today.month, 1, 12, tzinfo=UTC).timestamp()))
        if month == MONTHS // 2 + 2:
            shutil.rmtree(user_data_path("rackstream") / "answers")
            importer.questions.clear()
        for book in BOOKS:
            if text := business.export(book, month):
                importer.send(book, text, month)
                if book in previous and accidents.random() < 0.2:
                    importer.send(book, previous[book], month)
                previous[book] = text

    credit_usd6 = int(terminal.json("cluster history 1")["openCreditUsd6"])
    assert income_cluster.state.received - credit_usd6 == business.earned_cents(MONTHS) * CENT
    assert kind != "one bank" or 2 not in importer.stops
    print(f"{kind}: {len(importer.stops)} stops in {MONTHS} months: {importer.stops}")
