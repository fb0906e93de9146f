"""A cluster's ledger without a chain. Its entries pass through the references that go on chain."""

from rackstream.domain.revenue.outside_income import row_id, unpack_booking
from rackstream.own.income.ledger.answers import Answers, Saved
from rackstream.own.income.ledger.bookings import transfers
from rackstream.own.income.ledger.doubts import payer_key
from rackstream.own.income.ledger.entries import Entry, Ledger
from rackstream.own.income.ledger.rules import find_due


class Books:
    def __init__(self, find=find_due):
        self.find = find
        self.entries = []
        self.saved = Saved()
        self.cash_usd6 = 0

    @property
    def booked_usd6(self):
        return sum(entry.usd6 for entry in self.entries)

    def pay_by_hand(self, reference, usd6, days=None, **fields):
        """With days, that is also how releases before 0.16 paid a line."""
        row = row_id(reference)
        self.entries.append(
            Entry(row=row, usd6=usd6, payer="operator", is_trusted=True, days=days, **fields)
        )
        self.cash_usd6 += usd6

    def book(self, lines, summary, *, answer=None, is_separate_income=False):
        """Import lines. `answer` is given to all questions; without it, they stop the import."""
        ledger = Ledger(list(self.entries))
        answers = Answers(self.saved, {}, is_separate_income)
        due = self.find(lines, summary, ledger, answers, {})
        asked = due.questions
        while due.questions and answer is not None:
            self.saved.answers |= {question.key: answer for question in due.questions}
            due = self.find(lines, summary, ledger, answers, {})
        changes = [] if due.questions else due.changes
        for (line, row, _), cash_usd6, word in transfers(
            changes, summary.source_id, ledger.credit_usd6
        ):
            self.cash_usd6 += cash_usd6
            self.saved.payers[payer_key(summary.source_id, row)] = line.payer
            booking = unpack_booking(word)._asdict()
            usd6 = cash_usd6 - booking["credit_usd6"]
            self.entries.append(
                Entry(usd6=usd6, payer="operator", is_trusted=True, days=line.days, **booking)
            )
        due.questions = asked
        return due
