import sqlite3

import pytest

from rackstream.domain.errors import ConfigurationError
from rackstream.domain.signing.codec import to_address
from rackstream.domain.telemetry.samples import SignedBatch, parse_batch
from rackstream.domain.types import ClusterId
from rackstream.oracle.agent.errors import OutboxUnavailable
from rackstream.oracle.agent.outbox import EXPIRED, Outbox, Refusal
from tests.unit.oracle.agent.batches import (
    ORACLE,
    REPORTER_A,
    REPORTER_B,
    REPORTER_C,
    SIGNER,
    batch_factory,
    undelivered,
    undelivered_sequences,
)


def test_append__batches__are_numbered_and_undelivered_to_all(open_outbox):
    outbox = open_outbox()
    stored = [outbox.append(batch_factory(through_ms), stored_ms=0) for through_ms in (10, 20, 30)]

    assert [signed.batch.sequence for signed in stored] == [1, 2, 3]
    assert undelivered_sequences(outbox, REPORTER_A) == [1, 2, 3]
    assert undelivered_sequences(outbox, REPORTER_B) == [1, 2, 3]
    assert outbox.through_ms == 30
    delivery = outbox.next_for(REPORTER_A)
    assert delivery is not None
    assert delivery.body == stored[0].to_json()
    assert parse_batch(delivery.body) == stored[0]


def test_through_ms__nothing_stored__is_none(open_outbox):
    assert open_outbox().through_ms is None


def test_acknowledged__by_one__still_undelivered_to_the_other(open_outbox):
    outbox = open_outbox()
    outbox.append(batch_factory(), stored_ms=0)
    outbox.acknowledged(REPORTER_A, sequence=1)
    assert outbox.undelivered(REPORTER_A) == 0
    assert outbox.undelivered(REPORTER_B) == 1

    outbox.acknowledged(REPORTER_B, sequence=1)
    assert outbox.next_for(REPORTER_B) is None


def test_append__after_everything_was_delivered__never_uses_a_sequence_again(open_outbox):
    outbox = open_outbox(REPORTER_A)
    outbox.append(batch_factory(), stored_ms=0)
    outbox.acknowledged(REPORTER_A, sequence=1)
    assert open_outbox(REPORTER_A).append(batch_factory(), stored_ms=0).batch.sequence == 2


def test_replace_from__some_delivered__keeps_order_reporters_and_age(open_outbox):
    """Batches 2 and 3 are signed again as 4 and 5."""
    outbox = open_outbox()
    for through_ms, stored_ms in ((10, 1), (20, 2), (30, 3)):
        outbox.append(batch_factory(through_ms), stored_ms)
    outbox.acknowledged(REPORTER_B, sequence=2)
    replaced: list[int] = []

    def sign_again(body: bytes, sequence: int) -> SignedBatch:
        replaced.append(parse_batch(body).batch.sequence)
        return batch_factory(through_ms=parse_batch(body).batch.through_ms)(sequence)

    outbox.replace_from(sequence=2, make=sign_again)
    outbox.replace_from(sequence=2, make=sign_again)  # a second reporter refuses it too
    assert replaced == [2, 3]
    assert [batch.through_ms for batch in undelivered(outbox, REPORTER_A)] == [10, 20, 30]
    assert undelivered_sequences(outbox, REPORTER_A) == [1, 4, 5]
    assert undelivered_sequences(outbox, REPORTER_B) == [1, 5]
    assert outbox.append(batch_factory(through_ms=40), stored_ms=4).batch.sequence == 6
    assert outbox.expire(before_ms=3) == 2 + 1  # batches 1 and 4 for A, batch 1 for B
    assert undelivered_sequences(outbox, REPORTER_A) == [5, 6]


def test_replace_from__fails_halfway__replaces_nothing(open_outbox):
    outbox = open_outbox()
    for _ in range(2):
        outbox.append(batch_factory(), stored_ms=0)

    def fail_second(body: bytes, sequence: int) -> SignedBatch:
        if sequence == 4:  # batches 1 and 2 would become 3 and 4
            raise sqlite3.OperationalError("disk is full")
        return batch_factory()(sequence)

    with pytest.raises(OutboxUnavailable, match="disk is full"):
        outbox.replace_from(sequence=1, make=fail_second)
    assert undelivered_sequences(outbox, REPORTER_A) == [1, 2]
    assert undelivered_sequences(outbox, REPORTER_B) == [1, 2]
    assert outbox.append(batch_factory(), stored_ms=0).batch.sequence == 3


def test_outbox__opened_again__has_the_same_bytes(open_outbox):
    outbox = open_outbox()
    outbox.append(batch_factory(through_ms=77), stored_ms=0)
    before = outbox.next_for(REPORTER_B)
    reopened = open_outbox()

    assert reopened.next_for(REPORTER_B) == before
    assert reopened.through_ms == 77


def test_append__signing_fails__stores_nothing(open_outbox):
    outbox = open_outbox()

    def fails(sequence: int) -> SignedBatch:
        raise ValueError(sequence)

    with pytest.raises(ValueError, match="1"):
        outbox.append(fails, stored_ms=0)
    assert outbox.append(batch_factory(), stored_ms=0).batch.sequence == 1


def test_append__disk_full__stores_nothing_and_keeps_the_sequence_number(open_outbox):
    outbox = open_outbox()
    outbox.append(batch_factory(), stored_ms=0)
    pages = outbox._db.execute("pragma page_count").fetchone()[0]
    outbox._db.execute(f"pragma max_page_count = {pages}")
    stored = 1
    with pytest.raises(OutboxUnavailable, match="disk is full"):
        for _ in range(1_000):
            outbox.append(batch_factory(), stored_ms=0)
            stored += 1

    outbox._db.execute("pragma max_page_count = 100000")
    assert undelivered_sequences(outbox, REPORTER_A) == list(range(1, stored + 1))
    assert outbox.append(batch_factory(), stored_ms=0).batch.sequence == stored + 1


def test_refused__by_one__is_recorded_and_not_sent_again(open_outbox):
    outbox = open_outbox()
    outbox.append(batch_factory(), stored_ms=0)
    outbox.refused(
        REPORTER_A, sequence=1, status=409, reason="sequence 1 is already used by batch 0x12"
    )

    assert undelivered_sequences(outbox, REPORTER_A) == []
    assert undelivered_sequences(outbox, REPORTER_B) == [1]
    assert open_outbox().refusals() == [
        Refusal(
            REPORTER_A, sequence=1, status=409, reason="sequence 1 is already used by batch 0x12"
        )
    ]


def test_expire__old_batches__are_dropped_and_recorded(open_outbox):
    """`expire` returns the number of dropped deliveries."""
    outbox = open_outbox()
    for stored_ms in (100, 200, 300):
        outbox.append(batch_factory(), stored_ms)
    outbox.acknowledged(REPORTER_A, sequence=1)

    assert outbox.expire(before_ms=300) == 3
    assert undelivered_sequences(outbox, REPORTER_A) == [3]
    assert undelivered_sequences(outbox, REPORTER_B) == [3]
    assert {
        (refusal.reporter, refusal.sequence, refusal.status) for refusal in outbox.refusals()
    } == {
        (REPORTER_B, 1, EXPIRED),
        (REPORTER_A, 2, EXPIRED),
        (REPORTER_B, 2, EXPIRED),
    }


def test_outbox__new_reporter__gets_the_stored_batches(open_outbox):
    """Batch 1 is deleted once both reporters have it. Batch 2 is still stored for B."""
    outbox = open_outbox(REPORTER_A, REPORTER_B)
    outbox.append(batch_factory(), stored_ms=0)
    outbox.append(batch_factory(), stored_ms=0)
    outbox.acknowledged(REPORTER_A, sequence=1)
    outbox.acknowledged(REPORTER_B, sequence=1)
    outbox.acknowledged(REPORTER_A, sequence=2)
    reopened = open_outbox(REPORTER_A, REPORTER_B, REPORTER_C)

    assert undelivered_sequences(reopened, REPORTER_A) == []
    assert undelivered_sequences(reopened, REPORTER_B) == [2]
    assert undelivered_sequences(reopened, REPORTER_C) == [2]


def test_outbox__reporter_removed__deliveries_dropped(open_outbox):
    outbox = open_outbox(REPORTER_A, REPORTER_B)
    outbox.append(batch_factory(), stored_ms=0)
    outbox.acknowledged(REPORTER_A, sequence=1)
    open_outbox(REPORTER_A)
    assert undelivered_sequences(open_outbox(REPORTER_A, REPORTER_B), REPORTER_B) == []


@pytest.mark.parametrize(
    "change",
    [
        {"agent": to_address(b"\x01" * 20)},
        {"cluster_id": ClusterId(2)},
        {"chain_id": 1},
        {"oracle": to_address(b"\x01" * 20)},
    ],
)
def test_outbox__of_another_owner__is_refused(open_outbox, change):
    open_outbox()
    with pytest.raises(ConfigurationError, match="was created with other settings"):
        open_outbox(**change)


def test_outbox__open_twice__is_refused(open_outbox, tmp_path):
    open_outbox()
    with pytest.raises(ConfigurationError, match="another agent is using"):
        Outbox(
            tmp_path / "deep" / "outbox.sqlite",
            agent=SIGNER.address,
            cluster_id=ClusterId(1),
            chain_id=31337,
            oracle=ORACLE,
            reporters=(REPORTER_A,),
        )


def test_outbox__no_database__is_refused(open_outbox, tmp_path):
    (tmp_path / "deep").mkdir()
    (tmp_path / "deep" / "outbox.sqlite").write_bytes(b"something else" * 100)
    with pytest.raises(ConfigurationError, match="not a database"):
        open_outbox()


def test_outbox__folder_cannot_be_created__is_refused(open_outbox, tmp_path):
    """A file has the name of the outbox's folder."""
    (tmp_path / "deep").touch()
    with pytest.raises(ConfigurationError, match="cannot be created"):
        open_outbox()


def test_outbox__first_sequence__applies_only_to_a_new_outbox(open_outbox):
    in_new = open_outbox(first_sequence=500).append(batch_factory(), stored_ms=0)
    in_reopened = open_outbox(first_sequence=900).append(batch_factory(), stored_ms=0)

    assert in_new.batch.sequence == 500
    assert in_reopened.batch.sequence == 501


def test_outbox__settings_of_the_file__sync_every_commit(open_outbox):
    outbox = open_outbox()
    journal = outbox._db.execute("pragma journal_mode").fetchone()[0]
    synchronous = outbox._db.execute("pragma synchronous").fetchone()[0]

    assert journal == "wal"
    assert synchronous == 2  # FULL
    assert sqlite3.sqlite_version_info >= (3, 37)  # strict tables
