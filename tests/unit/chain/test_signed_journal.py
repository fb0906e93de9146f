"""The journal of signed transactions. integration/commands/test_pay_once.py has it in use."""

from rackstream.chain.record.journal import KEPT_NONCES, Entry, TransactionJournal
from rackstream.domain.types import Address

ALICE, BOB = (Address("0x" + digit * 40) for digit in "12")


def test_add__many_transactions__keeps_the_newest_of_each_account(tmp_path):
    entries = [Entry(nonce, tx_hash=nonce.to_bytes(32)) for nonce in range(KEPT_NONCES + 2)]
    (tmp_path / f"{ALICE}-notes.txt").touch()  # not an entry
    journal = TransactionJournal(tmp_path, print)

    journal.add(BOB, entries[0])
    for entry in entries:
        journal.add(ALICE, entry)

    reopened = TransactionJournal(tmp_path, print)
    assert reopened.entries(ALICE) == entries[2:]
    assert reopened.entries(BOB) == entries[:1]


def test_add__folder_cannot_be_created__only_warns(tmp_path):
    (tmp_path / "file").touch()
    warnings = []

    TransactionJournal(tmp_path / "file" / "signed", warnings.append).add(
        ALICE, Entry(nonce=0, tx_hash=bytes(32))
    )

    (warning,) = warnings
    assert "a later command cannot look this transaction up" in warning
