"""Known ledgers, written as exports with random columns and invented words."""

import csv
import random
from itertools import accumulate

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import CENT, price
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Choices, Condition
from tests.support.features.books import Books
from tests.support.search import seeds

TODAY = 20_830
KNOWN_COLUMNS = [
    {},
    {"Status": "Sent", "Source Account": "Checking", "Bank Description": "WIRE IN"},
    {"Num": None, "Transaction Type": "Sales Receipt"},
]


class RandomExport:
    """A ledger in which some rows are no income, or a cut is not deducted. Only the column
    `deciding` shows that, unless the amounts do. `options` make the sum right. A clean
    ledger has only customers' payments and expenses, and needs only its `layout`."""

    def __init__(self, rng, is_clean=False):
        self.rng = rng
        self.count = rng.randint(4, 25)
        self.cents = rng.sample(range(1_000, 900_000), self.count)
        self.is_income = [True, False, *rng.choices([True, False], [3, 1], k=self.count - 2)]
        rng.shuffle(self.is_income)
        self.separator = rng.choice(",;\t")
        self.deciding = None
        self.options = {}
        self.settings = []
        self.columns = {"Date": [f"2026-11-{day + 1:02}" for day in range(self.count)]}
        references = [f"R-{number}" for number in range(self.count)]
        if rng.random() < 0.7:
            self.columns["Reference"] = references
        for name, text in rng.choice(KNOWN_COLUMNS).items():
            self.columns[name] = [text] * self.count if text else references
        ways = [self._by_sign, self._by_word, self._by_word, self._with_cut]
        if is_clean:
            ways = [self._by_sign]
            self._describe()
        self.signed = self._either(self.cents, [-cents for cents in self.cents])
        rng.choice(ways + [self._in_two_columns] * ("Num" not in self.columns))()
        self.usd6 = CENT * sum(cents for cents in self.signed if cents > 0)
        for _ in range(rng.randrange(4)):
            values = [self._word() for _ in range(rng.choice([1, 3, 30]))]
            name = self._word()
            self.columns[name] = rng.choices(values, k=self.count)
            self.settings.append(f"ignore={name}")
        if rng.random() < 0.4:
            balances = list(accumulate(self.signed, initial=rng.randrange(10**6)))[1:]
            self.columns[rng.choice(["Balance", self._word()])] = self._money(balances)

    def _word(self):
        pick = self.rng.choice
        return "".join(pick("bgklmqvxz") + pick("aeiou") for _ in range(4)).title()

    def _money(self, cents):
        mark = "," if self.separator == ";" else "."
        return [f"{value / 100:.2f}".replace(".", mark) for value in cents]

    def _either(self, income, others):
        return [income[n] if self.is_income[n] else others[n] for n in range(self.count)]

    def _describe(self):
        rng = self.rng
        customers = [f"{text} {self._word()}" for text in ("ACH CREDIT", "Wire transfer from", "")]
        expenses = ["CREDIT CARD PAYMENT", "Service charge", "Interest payment", self._word()]
        self.columns[rng.choice(["Description", "Memo", "Payee", "From"])] = self._either(
            rng.choices(customers, k=self.count), rng.choices(expenses, k=self.count)
        )
        measures = {
            "GPU hours": self._money([cents * 2 // 3 for cents in self.cents]),
            "Rate": self._money([150] * self.count),
            "Total Tokens": [cents * 1_000 for cents in self.cents],
            "Failed Requests": rng.choices(range(3), k=self.count),
        }
        self.columns |= rng.sample(list(measures.items()), rng.randrange(5))

    def _by_sign(self):
        self.columns["Amount"] = self._money(self.signed)

    def _in_two_columns(self):
        empty = self.rng.choice([[""], self._money([0])]) * self.count
        self.columns["Credit"] = self._either(self._money(self.cents), empty)
        self.columns["Debit"] = self._either(empty, self._money(self.cents))

    def _by_word(self):
        pairs = [(self._word(), self._word()), ("", self._word()), ("1", "0"), ("2026-12-01", "")]
        good, bad = self.rng.choice(pairs)
        self.deciding = self._word()
        self.columns["Amount"] = self._money(self.cents)
        self.columns[self.deciding] = self._either([good] * self.count, [bad] * self.count)
        self.options["choices"] = Choices(conditions=[Condition.parse(f"{self.deciding}={good}")])

    def _with_cut(self):
        self.signed = [cents * 4 // 5 for cents in self.cents]
        self.deciding = self._word()
        self.columns["Amount"] = self._money(self.cents)
        self.columns[self.deciding] = self._money(self.signed)
        self.settings.append(f"amount={self.deciding}")

    @property
    def layout(self):
        return Layout.parse(",".join(self.settings))

    def write(self, path):
        names = self.rng.sample(list(self.columns), len(self.columns))
        rows = list(zip(*(self.columns[name] for name in names), strict=True))
        with path.open("w", newline="") as file:
            writer = csv.writer(file, delimiter=self.separator)
            writer.writerows([names, *rows[:: self.rng.choice([1, -1])]])


def sum_of(path, layout, **options):
    """Read an export whose outgoing rows are all expenses, and say so if that is asked."""
    books = Books()
    books.book(*read_statement(path, TODAY, layout, **options), answer=False)
    return books.cash_usd6


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=50))
def test_read_statement__any_export__has_the_right_sum_or_names_the_deciding_column(tmp_path, seed):
    """In some exports, only one column tells which amounts are income. Without options, the refusal
    or the summary must name that column. With options, the sum must be right."""
    rng = random.Random(seed)
    path = tmp_path / "export.csv"
    for _ in range(40):
        export = RandomExport(rng)
        export.write(path)
        if export.deciding:
            try:
                _, summary = read_statement(path, TODAY)
                report = "\n".join(summary).splitlines()
                messages = [text for text in report if price(export.usd6) in text]
            except InvalidInput as refusal:
                messages = [refusal.message]
            assert export.deciding in " ".join(messages), path.read_text()
        assert sum_of(path, layout=export.layout, **export.options) == export.usd6, path.read_text()


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=50))
def test_read_statement__a_clean_ledger__draws_no_warning(tmp_path, seed):
    rng = random.Random(seed)
    path = tmp_path / "export.csv"
    for _ in range(30):
        export = RandomExport(rng, is_clean=True)
        export.write(path)
        lines, summary = read_statement(path, TODAY, export.layout)
        assert summary.warnings == summary.doubts == [], path.read_text()
        assert sum(line.usd6 for line in lines) == export.usd6


class GrowingLedger:
    """Rows without references, on two days. Their amounts are small, so they often coincide."""

    def __init__(self, rng, path):
        self.rng = rng
        self.path = path
        self.fee_percent = rng.choice([0, 0, 3])
        self.rows = []
        self.books = Books()

    def grow(self):
        rng = self.rng
        self.rows = [(day, usd + rng.choice([0, 0, 1, 2])) for day, usd in self.rows]
        for _ in range(rng.randint(not self.rows, 2)):
            self.rows.append((rng.randint(1, 2), rng.randint(1, 4)))
        rng.shuffle(self.rows)

    def pay(self):
        """A row that has vanished has grown, so its change is confirmed."""
        rows = [f"2026-11-0{day},{usd},{usd * self.fee_percent / 100}" for day, usd in self.rows]
        self.path.write_text("\n".join(["Date,Amount,Fee", *rows]))
        return self.books.book(*read_statement(self.path, TODAY), answer=True)

    @property
    def unpaid_usd6(self):
        held = sum(usd for _, usd in self.rows) * (100 - self.fee_percent) * CENT
        return held - self.books.cash_usd6


@pytest.mark.property
@pytest.mark.parametrize("seed", seeds(1, deep=50))
def test_find_due__exports_of_a_growing_ledger__never_pay_more_than_it_holds(tmp_path, seed):
    rng = random.Random(seed)
    for _ in range(8):
        ledger = GrowingLedger(rng, tmp_path / "export.csv")
        for _ in range(6):
            ledger.grow()
            ledger.pay()
            assert ledger.unpaid_usd6 == 0
        again = ledger.pay()
        assert again.changes == again.questions == again.warnings == []
