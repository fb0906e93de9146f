"""Known ledgers, written as exports with random columns and invented words."""

import csv
import random
from itertools import accumulate

import pytest

from rackstream.errors import InvalidInput
from rackstream.features.income.statement_file import read_statement
from rackstream.features.income.statements.choices import Choices, Condition
from rackstream.formatting import CENT, price
from rackstream.tables.layout import Layout
from tests.support.search import seeds

TODAY = 20_830
KNOWN_COLUMNS = [
    {},
    {"Status": "Sent", "Source Account": "Checking", "Bank Description": "WIRE IN"},
    {"Num": None, "Transaction Type": "Sales Receipt"},
]


class Export:
    """A ledger in which some rows are no income, or a cut is not deducted. Only the column
    `deciding` shows that, unless the amounts do. `options` make the sum right."""

    def __init__(self, draw):
        self.draw = draw
        self.count = draw.randint(4, 25)
        self.cents = draw.sample(range(1_000, 900_000), self.count)
        self.is_income = [True, False, *draw.choices([True, False], [3, 1], k=self.count - 2)]
        draw.shuffle(self.is_income)
        self.separator = draw.choice(",;\t")
        self.deciding = None
        self.options = {}
        self.columns = {"Date": [f"2026-11-{day + 1:02}" for day in range(self.count)]}
        references = [f"R-{number}" for number in range(self.count)]
        if draw.random() < 0.7:
            self.columns["Reference"] = references
        for name, text in draw.choice(KNOWN_COLUMNS).items():
            self.columns[name] = [text] * self.count if text else references
        ways = [self._by_sign, self._by_word, self._by_word, self._with_cut]
        self.signed = self._either(self.cents, [-cents for cents in self.cents])
        draw.choice(ways + [self._in_two_columns] * ("Num" not in self.columns))()
        self.usd6 = CENT * sum(cents for cents in self.signed if cents > 0)
        for _ in range(draw.randrange(4)):
            values = [self._word() for _ in range(draw.choice([1, 3, 30]))]
            self.columns[self._word()] = draw.choices(values, k=self.count)
        if draw.random() < 0.4:
            balances = list(accumulate(self.signed, initial=draw.randrange(10**6)))[1:]
            self.columns[draw.choice(["Balance", self._word()])] = self._money(balances)

    def _word(self):
        pick = self.draw.choice
        return "".join(pick("bgklmqvxz") + pick("aeiou") for _ in range(4)).title()

    def _money(self, cents):
        mark = "," if self.separator == ";" else "."
        return [f"{value / 100:.2f}".replace(".", mark) for value in cents]

    def _either(self, income, others):
        return [income[n] if self.is_income[n] else others[n] for n in range(self.count)]

    def _by_sign(self):
        self.columns["Amount"] = self._money(self.signed)

    def _in_two_columns(self):
        empty = self.draw.choice([[""], self._money([0])]) * self.count
        self.columns["Credit"] = self._either(self._money(self.cents), empty)
        self.columns["Debit"] = self._either(empty, self._money(self.cents))

    def _by_word(self):
        pairs = [(self._word(), self._word()), ("", self._word()), ("1", "0"), ("2026-12-01", "")]
        good, bad = self.draw.choice(pairs)
        self.deciding = self._word()
        self.columns["Amount"] = self._money(self.cents)
        self.columns[self.deciding] = self._either([good] * self.count, [bad] * self.count)
        self.options["choices"] = Choices(conditions=[Condition.parse(f"{self.deciding}!={bad}")])

    def _with_cut(self):
        self.signed = [cents * 4 // 5 for cents in self.cents]
        self.deciding = self._word()
        self.columns["Amount"] = self._money(self.cents)
        self.columns[self.deciding] = self._money(self.signed)
        self.options["layout"] = Layout.parse(f"amount={self.deciding}")

    def write(self, path):
        names = self.draw.sample(list(self.columns), len(self.columns))
        rows = list(zip(*(self.columns[name] for name in names), strict=True))
        with path.open("w", newline="") as file:
            writer = csv.writer(file, delimiter=self.separator)
            writer.writerows([names, *rows[:: self.draw.choice([1, -1])]])


def sum_of(path, **options):
    return sum(line.usd6 for line in read_statement(path, TODAY, **options)[0])


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=50))
def test_read_statement__any_export__has_the_right_sum_or_names_the_deciding_column(tmp_path, seed):
    draw = random.Random(seed)
    path = tmp_path / "export.csv"
    for _ in range(40):
        export = Export(draw)
        export.write(path)
        if export.deciding:
            try:
                warnings = "\n".join(read_statement(path, TODAY)[1].warnings).splitlines()
                said = [text for text in warnings if price(export.usd6) in text]
            except InvalidInput as refusal:
                said = [refusal.message]
            assert export.deciding in " ".join(said), path.read_text()
        assert sum_of(path, **export.options) == export.usd6, path.read_text()
