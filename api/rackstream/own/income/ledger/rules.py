"""Decides what a statement adds to the ledger. docs/income.md states these rules for operators.

1. A file belongs to a source.
2. A row counts once (`rows.py`).
3. Growth is paid, and credits carry forward (`bookings.py`). Any other change of a paid row asks.
4. With a second source, each new payer asks. Only a bank's file has several payers.
5. A row asks if it may have been paid under another name (`doubts.py`).
6. Answers are saved (`answers.py`).
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from datetime import timedelta

from rackstream.base.option_names import option
from rackstream.domain.formatting import counted, price, signed_price
from rackstream.domain.revenue.outside_income import row_ids
from rackstream.own.income.ledger.answers import Answers, Question, Topic
from rackstream.own.income.ledger.bookings import Change, Due
from rackstream.own.income.ledger.doubts import Doubts, payer_key
from rackstream.own.income.ledger.entries import Ledger
from rackstream.own.income.ledger.rows import Row, find_rows, net_of_credits
from rackstream.own.income.statements.lines import (
    EPOCH,
    Certainty,
    Line,
    Summary,
    describe_day,
    stand_in,
)
from rackstream.own.income.statements.payers import is_same_payer, names_of


def find_due(
    lines: Sequence[Line],
    summary: Summary,
    ledger: Ledger,
    answers: Answers,
    elsewhere: Mapping[int, Ledger],
) -> Due:
    """`elsewhere` has the ledgers of the importer's other clusters."""
    answers.open.clear()
    return _Rules(lines, summary, ledger, answers, elsewhere).apply()


def source_question(source: bytes) -> Question:
    return Question(
        Topic.SOURCE,
        f"source {source.hex()}",
        "this source",
        "This file is a new source for a cluster that was paid from another. An invoice, its wire"
        " and its payout are one payment. Is this file other money?",
        refusal="import each dollar from one export only",
    )


class _Rules:
    def __init__(
        self,
        lines: Sequence[Line],
        summary: Summary,
        ledger: Ledger,
        answers: Answers,
        elsewhere: Mapping[int, Ledger],
    ) -> None:
        self._summary = summary
        self._source = source = summary.source_id
        self._ledger = ledger
        self._answers = answers
        self._due = Due()
        self._rows = find_rows([*lines, *summary.other_rows, *summary.declined], source, ledger)
        listed = {entry for row in self._rows for entry in row.past}
        self._unlisted = dict.fromkeys(entry for entry in ledger.entries if entry not in listed)
        self._doubts = Doubts(
            self._rows,
            source,
            ledger,
            unlisted=self._unlisted,
            saved=answers.saved,
            elsewhere=elsewhere,
        )
        self._own = [entry for entry in ledger.entries if entry.source == source]
        others = {
            entry for entry in self._unlisted if entry.is_trusted and entry.source != self._source
        }
        self._has_other_payments = bool(others)
        payers = answers.saved.payers.items()
        self._other_payers = {
            name for key, name in payers if name and not key.startswith(source.hex())
        }
        has_other_files = any(entry.source for entry in others) or others.intersection(ledger.old)
        self._is_second_source = bool(has_other_files) and not self._own

    def apply(self) -> Due:
        due = self._due
        self._require_same_account()
        settled = net_of_credits(self._rows, self._doubts.last_old_day)
        declined = set(self._summary.declined)
        for row in self._rows:
            line = row.line
            if line in declined:
                self._save_no(row)
            elif line in settled or (line.whole and self._ledger.of_rows(row_ids(line.whole))):
                due.paid += 1
                due.paid_usd6 += max(line.usd6, 0)
            elif row.past:
                self._update(row)
            elif line.usd6 and self._counts(row):
                due.changes.append(Change(line, row.id, line.usd6))
            elif line.usd6 > 0:
                due.left_out["by your answers"] += line.usd6
        if due.changes or self._answers.open:
            for row in self._vanished():
                self._update(row)
            due.warnings += self._gaps()
        self._limit_credits()
        due.questions = list(self._answers.open.values())
        return due

    def _key(self, *parts: object) -> str:
        return " ".join(map(str, (self._source.hex(), *parts)))

    # -- paid rows --------------------------------------------------------------------------------

    def _require_same_account(self) -> None:
        """Two accounts at one bank have the same columns, and can have the same rows."""
        payers = self._answers.saved.payers
        strangers = {}
        for line, row_id, past, _ in () if self._summary.source_name else self._rows:
            key = payer_key(self._source, row_id)
            is_own = not line.has_reference and any(entry.source for entry in past)
            if is_own and line.payer and not is_same_payer(payers.get(key, ""), line.payer):
                strangers[key] = line
        if not strangers:
            return
        first = next(iter(strangers.values()))
        question = Question(
            Topic.ACCOUNT,
            self._key("account", first.reference, first.payer, len(strangers)),
            "same account",
            f"{counted(len(strangers), 'row')}, such as {first.label}, match the day and amount of"
            " paid rows, whose payer is another or unknown. Is this file from the same account?",
            refusal=f"name this account with {option('source')} NAME, now and in future",
        )
        if self._answers.to(question):
            payers.update({key: line.payer for key, line in strangers.items()})

    def _update(self, row: Row) -> None:
        due = self._due
        line = row.line
        rest_usd6 = line.usd6 - row.booked_usd6
        due.paid_usd6 += max(min(row.booked_usd6, line.usd6), 0)
        if not rest_usd6:
            due.paid += 1
            return
        text = (
            f"{line.label} was booked with {signed_price(row.booked_usd6)}, and the file has"
            f" {signed_price(line.usd6) if line.usd6 else 'nothing for it'}."
        )
        due.changed.append(text)
        if self._is_expected(row, rest_usd6) or self._answers.to(self._change(row, text)):
            due.changes.append(Change(line, row.id, rest_usd6))
        elif rest_usd6 > 0 and line.usd6 > 0:
            due.left_out["by your answers"] += min(rest_usd6, line.usd6)

    def _is_expected(self, row: Row, rest_usd6: int) -> bool:
        """An older file cannot show growth, or a further refund, unless the row has gone back."""
        is_own = all(entry.source == self._source for entry in row.past)
        has_turned = any(entry.usd6 * rest_usd6 < 0 for entry in row.past[1:])
        has_grown = rest_usd6 * row.booked_usd6 > 0
        is_refunded = 0 < -rest_usd6 <= row.line.refunded_usd6
        return is_own and not has_turned and (has_grown or is_refunded)

    def _change(self, row: Row, text: str) -> Question:
        line = row.line
        rest_usd6 = line.usd6 - row.booked_usd6
        if rest_usd6 > 0:
            advice = "The file may be older, or the payment net of a refund."
            action = f"Pay the {price(rest_usd6)}?"
        else:
            advice = "The file may be older."
            action = f"Deduct {price(-rest_usd6)} from later income?"
        if not (line.has_reference or self._summary.source_name):
            advice += f" If it is from another account, stop, and add {option('source')} NAME."
        key = self._key("change", row.id.hex(), line.usd6, len(row.past))
        return Question(Topic.CHANGE, key, line.reference, f"{text} {advice} {action}")

    def _vanished(self) -> Iterator[Row]:
        """A row without a reference must still be in each file that spans its day."""
        days = [row.line.days[-1] for row in self._rows]
        span = range(min(days), max(days) + 1)
        ids = dict.fromkeys(
            entry.row
            for entry in self._own
            if entry.days and entry.days[-1] in span and not entry.has_reference
            if entry in self._unlisted and entry not in self._doubts.twins
        )
        for row_id in ids:
            past = [paid for paid in self._ledger.of_rows([row_id]) if paid.source == self._source]
            period = past[0].days or span
            name = f"missing {stand_in(period[-1], abs(past[0].usd6), 1)}"
            row = Row(Line(name, period, 0, has_reference=False), row_id, past)
            if row.booked_usd6 and row.booked_usd6 not in self._summary.filtered_amounts:
                yield row

    # -- new rows ---------------------------------------------------------------------------------

    def _counts(self, row: Row) -> bool:
        """Ask all of a row's questions at once, so that a script stops only once."""
        checks: list[Callable[[Row], bool | None]] = [
            self._is_credit if row.line.origins or row.line.usd6 < 0 else self._is_other_money,
            self._is_unpaid,
        ]
        answers = []
        for check in checks:
            answers.append(check(row))
            if answers[-1] is False:
                return False
        return all(answers)

    def _save_no(self, row: Row) -> None:
        """Leaving a row out is an answer if the row would ask, and otherwise only a filter."""
        if not row.past:
            self._is_unpaid(row)

    def _is_other_money(self, row: Row) -> bool | None:
        line = row.line
        if not self._summary.is_bank:
            return not self._is_second_source or self._answers.to(source_question(self._source))
        subject = self._known_name(line.payer or "no name")
        key = self._key("payer", subject)
        known = self._answers.known(key, subject)
        if known is None and not self._has_other_payments:
            return True
        text = f"{subject!r} pays {price(line.usd6)} in {line.label}."
        is_listed = any(is_same_payer(line.payer, other) for other in self._other_payers)
        if is_listed and known:
            # An earlier yes no longer holds once the payer gets invoices.
            key += " listed"
            text += " Another source lists this payer too."
        text += " Are its payments other money than the invoices and charges that you import?"
        return self._answers.to(Question(Topic.PAYER, key, subject, text))

    def _known_name(self, payer: str) -> str:
        """An answer also holds for longer names that begin with its name."""
        for name in names_of(payer):
            is_saved = self._key("payer", name) in self._answers.saved.answers
            if name in self._answers.verdicts or is_saved:
                return name
        return payer

    def _is_credit(self, row: Row) -> bool | None:
        line = row.line
        names_paid_row = any(self._ledger.of_rows(row_ids(text)) for text in line.origins)
        if line.certainty is Certainty.UNLIKELY and not names_paid_row:
            return False
        if line.certainty is Certainty.SURE:
            return not self._is_second_source or self._summary.is_bank or self._is_other_money(row)
        if line.certainty is Certainty.UNCLEAR and line.payer and line.usd6 < 0:
            subject = f"refunds to {line.payer}"
            text = (
                f"{price(-line.usd6)} goes out in {line.label}. Deduct this payee's rows as"
                " refunds? Say no if they are expenses, or if you import their credit notes."
            )
            return self._answers.to(Question(Topic.ROW, self._key(subject), subject, text))
        text = (
            f"{line.label} ({signed_price(line.usd6)}) may be a refund or its reversal. Does it"
            " change this cluster's income, beyond what its invoice or charge shows?"
        )
        key = self._key("credit", row.id.hex())
        return self._answers.to(Question(Topic.ROW, key, line.reference, text))

    def _is_unpaid(self, row: Row) -> bool | None:
        line = row.line
        saved = self._answers.saved.answers
        key = self._key("row", row.id.hex())
        doubts = [
            (reason, cited)
            for reason, cited in self._doubts.about(row)
            if cited is None or not saved.get(self._key("cites", cited))
        ]
        if not doubts:
            return self._answers.known(key, line.reference) is not False
        reasons = "; ".join(dict.fromkeys(reason for reason, _ in doubts))
        text = f"{line.label} ({signed_price(line.usd6)}) may count twice: {reasons}. Is it new?"
        answer = self._answers.to(Question(Topic.ROW, key, line.reference, text))
        if answer:
            saved.update({self._key("cites", cited): True for _, cited in doubts if cited})
        return answer

    # -- the whole file ---------------------------------------------------------------------------

    def _limit_credits(self) -> None:
        """A credit cannot return more than its source has brought."""
        changes = self._due.changes
        paid = (entry for entry in self._ledger.entries if entry.source in (self._source, None))
        room_usd6 = sum(entry.usd6 for entry in paid) + sum(max(c.usd6, 0) for c in changes)
        kept = []
        for change in changes:
            if change.usd6 < 0:
                is_covered = -change.usd6 <= room_usd6
                if not (is_covered or self._answers.to(self._large(change, room_usd6))):
                    continue
                room_usd6 += change.usd6
            kept.append(change)
        self._due.changes = kept

    def _large(self, change: Change, room_usd6: int) -> Question:
        text = (
            f"{change.line.label} takes back {price(-change.usd6)}, but its source has paid only"
            f" {price(max(room_usd6, 0))}. Deduct it from the cluster's later income?"
        )
        key = self._key("large", change.row.hex(), change.usd6)
        return Question(Topic.LARGE_CREDIT, key, change.line.reference, text)

    def _gaps(self) -> Iterator[str]:
        """Name the days between two files if they include a whole calendar month."""
        first = min(row.line.days.start for row in self._rows)
        earlier = (paid.days.stop for paid in self._own if paid.days and paid.days.start <= first)
        start = max(earlier, default=first)
        last_month_end = (EPOCH + timedelta(days=first)).replace(day=1) - timedelta(days=1)
        if EPOCH + timedelta(days=start) <= last_month_end.replace(day=1):
            yield (
                f"This source has nothing from {describe_day(start)} to {describe_day(first - 1)}."
                " If a file is missing, import it too."
            )
