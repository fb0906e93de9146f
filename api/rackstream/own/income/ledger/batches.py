"""Keeps an import from being planned while an earlier one waits in a Safe. The chain does not show
that one, so both would pay the same rows, or deduct the same credit."""

from collections.abc import Sequence
from typing import Final

from rackstream.domain.formatting import price
from rackstream.own.income.ledger.answers import Answers, Batch, Question, Saved, Topic
from rackstream.own.income.ledger.bookings import Transfer
from rackstream.own.income.ledger.entries import Ledger

_KEY: Final = "batch"


def note_batch(saved: Saved, payments: Sequence[Transfer], ledger: Ledger) -> None:
    line, row, _ = payments[-1].change
    usd6 = sum(payment.cash_usd6 for payment in payments)
    description = f"{price(usd6)}, ending with {line.label}"
    saved.batch = Batch(row=row.hex(), entries=len(ledger.of_rows([row])), description=description)
    saved.answers.pop(_KEY, None)


def find_open_batch(answers: Answers, ledger: Ledger) -> list[Question]:
    """Return the question about a batch that is neither executed nor known to be discarded."""
    batch = answers.saved.batch
    if batch is None or len(ledger.of_rows([bytes.fromhex(batch.row)])) > batch.entries:
        return []
    question = Question(
        Topic.ACCOUNT,
        _KEY,
        "batch discarded",
        f"An earlier import of {batch.description}, was written for a Safe, and is not on chain. If"
        " both ran, rows could be paid twice. Is that batch discarded?",
        refusal="execute it first",
    )
    return [] if answers.to(question) else [question]
