"""Invents a business's books, and writes each month's exports as its services would."""

import csv
import io
from dataclasses import dataclass
from datetime import date, timedelta
from random import Random

INVOICES, STRIPE, BANK, SECOND_BANK = BOOKS = ("invoices", "stripe", "bank", "second bank")
HEADERS = {
    INVOICES: "Invoice,Date,Customer,Amount,Service Start Date,Service End Date,Hall",
    STRIPE: "balance_transaction_id,created,net,currency,reporting_category,charge_id",
    BANK: "Date,Description,Amount",
    SECOND_BANK: "Date,Description,Amount",
}
BANK_TEXTS = (
    "ORIG CO NAME:{name} ORIG ID:18009 DESC DATE:{day:%y%m%d} SEC:CCD TRACE#:{number}",
    "WIRE TYPE:WIRE IN DATE: {day:%y%m%d} TRN:{number} ORIG:{name} ID:77 PMT DET:{day:%B} GPUs",
    "{name} DES:PAYMENT ID:ST-{number} INDN:RACKS CO ID:4400 CCD",
    "Transfer from {name} {day:%b} {number}",
)
NAMES = [start + end for start in ("KEL", "BRU", "SOR", "DAV") for end in ("VAN", "MIR", "TOS")]


@dataclass(frozen=True)
class Item:
    """A row of one book. It does not count if another book has the same money."""

    book: str
    day: date
    cents: int
    cells: tuple
    payer: str = ""
    counts: bool = True


def month_start(first, months):
    years, month = divmod(first.month - 1 + months, 12)
    return date(first.year + years, month + 1, 1)


class Business:
    """Invoices, card payments and wires, with refunds. If it `is_mixed`, its bank also lists the
    invoices' wires and Stripe's payouts. New customers come from the third month on."""

    def __init__(self, seed, first, months, *, has_two_banks=False, is_mixed=False):
        self.rng = rng = Random(seed)
        self.first = first
        self.items = []
        self._is_mixed = is_mixed
        self._number = 10_000
        self._windows = {book: rng.choice([1, 2, 99]) for book in BOOKS}
        names = iter(rng.sample(NAMES, len(NAMES)))
        for start in (0, 0, rng.randrange(2, months + 2)):
            self._invoice_customer(next(names), range(start, months))
        for number, start in enumerate((0, 0, 0, rng.randrange(2, months + 2))):
            book = SECOND_BANK if has_two_banks and number % 2 else BANK
            self._wire_customer(next(names), book, range(start, months))
        for month in range(months):
            self._card_payments(month)

    def _next(self):
        self._number += self.rng.randrange(1, 9)
        return self._number

    def _wire(self, book, name, day, cents, *, counts=True):
        text = BANK_TEXTS[sum(name.encode()) % 4].format(name=name, day=day, number=self._next())
        text = f"REFUND {name} {self._next()}" if cents < 0 else text
        cells = day, text, f"{cents / 100:.2f}"
        self.items.append(Item(book, day, cents, cells, name.lower(), counts))

    def _invoice_customer(self, name, months):
        rng = self.rng
        flat = rng.choice([0, 70_000])
        for month in months:
            start = month_start(self.first, month)
            end = month_start(self.first, month + 1) - timedelta(1)
            number = f"INV-{self._next()}"
            cents = flat or rng.randrange(30_000, 90_000)
            cells = number, end, name, f"{cents / 100:.2f}", start, end, f"Hall {name[0]}"
            self.items.append(Item(INVOICES, end, cents, cells))
            if rng.random() < 0.25:
                day = end + timedelta(rng.randint(1, 50))
                credit = -rng.randrange(1_000, 20_000)
                own = rng.choice([number, f"CN-{self._next()}"])
                cells = own, day, name, f"{credit / 100:.2f}", "", "", f"Hall {name[0]}"
                self.items.append(Item(INVOICES, day, credit, cells))
            if self._is_mixed:
                self._wire(BANK, name, end + timedelta(rng.randint(20, 40)), cents, counts=False)

    def _wire_customer(self, name, book, months):
        """Most pay the same amount, on the same day."""
        rng = self.rng
        flat = rng.choice([50_000, 50_000, 0])
        for month in months:
            day = month_start(self.first, month) + timedelta(rng.choice([2, 2, 3]))
            self._wire(book, name, day, flat or rng.randrange(10_000, 60_000))
            if month > 1 and rng.random() < 0.1:
                self._wire(book, name, day + timedelta(rng.randint(3, 40)), -9_000)

    def _card_payments(self, month):
        """The same plan is sold at the end of each month and at the start of the next."""
        rng = self.rng
        start = month_start(self.first, month)
        charges = [(1, 4_990), (27, 4_990), (rng.randrange(28), rng.randrange(500, 9_000))]
        for offset, cents in charges:
            charge = f"ch_{self._next()}"
            rows = [(start + timedelta(offset), cents, "charge")]
            if rng.random() < 0.15:
                rows.append((start + timedelta(offset + rng.randint(0, 40)), -cents, "refund"))
            for day, net, kind in rows:
                cells = f"txn_{self._next()}", day, f"{net / 100:.2f}", "usd", kind, charge
                self.items.append(Item(STRIPE, day, net, cells))
        if self._is_mixed:
            payout = sum(cents for _, cents in charges)
            self._wire(BANK, "STRIPE", start + timedelta(33), payout, counts=False)

    def export(self, book, month):
        """Return a book's export at the start of a month, or None if it would be empty."""
        since = month_start(self.first, month - self._windows[book])
        until = month_start(self.first, month)
        items = [item for item in self.items if item.book == book and since <= item.day < until]
        text = io.StringIO()
        csv.writer(text).writerows(item.cells for item in sorted(items, key=lambda item: item.day))
        return f"{HEADERS[book]}\n{text.getvalue()}" if items else None

    def earned_cents(self, month):
        until = month_start(self.first, month)
        return sum(item.cents for item in self.items if item.counts and item.day < until)

    def is_counted_elsewhere(self, payer):
        return any(item.payer == payer and not item.counts for item in self.items)
