"""Hourly revenue audit: related parties, sums, included hours."""

from __future__ import annotations

import pytest

from rackstream.domain.revenue.revenue_audit import (
    AuditedHour,
    Payment,
    Relation,
    hours_of,
    is_billing_known,
)
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.types import Address, ClusterId, Epoch

RELATED = Address("0x70997970C51812dc3A010C7d01b50e0d17dc79C8")
OTHER = Address("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266")
EPOCHS = [Epoch(epoch) for epoch in (12, 11, 10)]
FIGURES = ClusterFigures(ClusterId(1), 400, 3_600, 3_000, 2_500, 1_800)


@pytest.mark.parametrize(
    ("payer", "epoch", "last", "is_covered"),
    [
        (RELATED, 9, 11, False),
        (RELATED, 10, 11, True),
        (RELATED, 11, 11, True),
        (RELATED, 12, 11, False),
        (RELATED, 10**6, None, True),
        (OTHER, 10, None, False),
        (None, 10, None, False),
    ],
)
def test_covers__first_and_last_epoch__are_included(payer, epoch, last, is_covered):
    relation = Relation(RELATED, Epoch(10), None if last is None else Epoch(last))
    assert relation.covers(Payment(Epoch(epoch), payer, 1)) is is_covered


def test_hours_of__payments_of_all_kinds__are_summed_by_hour():
    """An hour has (epoch, busy, billable, paid, paid by related parties, paid by unknown
    payers)."""
    payments = [
        Payment(Epoch(11), RELATED, 5),
        Payment(Epoch(11), OTHER, 7),
        Payment(Epoch(11), None, 2),
        Payment(Epoch(10), RELATED, 1),
        Payment(Epoch(9), RELATED, 100),
    ]
    # Declared twice over: what is related is so once.
    relations = [Relation(RELATED, Epoch(11), Epoch(11)), Relation(RELATED, Epoch(11), None)]

    found = hours_of(EPOCHS, Epoch(10), {Epoch(11): FIGURES}, payments, relations)

    assert found == [
        AuditedHour(Epoch(12)),
        AuditedHour(Epoch(11), 2_500, 1_800, 14, 5, 2),
        AuditedHour(Epoch(10), None, None, 1, 0, 0),
    ]
    assert [hour.leaked_gpu_seconds for hour in found] == [None, 700, None]


def test_hours_of__many_relations__only_the_payers_own_count(monkeypatch):
    held: list[Relation] = []
    covers = Relation.covers

    def counted(relation: Relation, payment: Payment) -> bool:
        held.append(relation)
        return covers(relation, payment)

    monkeypatch.setattr(Relation, "covers", counted)
    others = [Relation(Address(f"0x{number:040x}"), Epoch(0), None) for number in range(1, 100)]
    payments = [Payment(Epoch(11), RELATED, 5), Payment(Epoch(11), None, 2)]

    found = hours_of(EPOCHS, Epoch(10), {}, payments, [*others, Relation(RELATED, Epoch(11), None)])

    assert found[1].related_usd6 == 5
    assert {relation.account for relation in held} == {RELATED}


def test_hours_of__before_the_first_epoch__only_hours_with_payments():
    payments = [Payment(Epoch(10), OTHER, 1)]
    found = hours_of(EPOCHS, Epoch(12), {}, payments, [])
    assert [hour.epoch for hour in found] == [12, 10]


def test_to_json__an_hour__has_its_bounds_and_amounts_as_strings():
    assert AuditedHour(Epoch(2), 9, 4, 2**60, 1).to_json() == {
        "epoch": 2,
        "from": 7_200,
        "to": 10_800,
        "busyGpuSeconds": 9,
        "billableGpuSeconds": 4,
        "leakedGpuSeconds": 5,
        "paidUsd6": str(2**60),
        "relatedUsd6": "1",
        "unknownUsd6": "0",
    }


@pytest.mark.parametrize(
    ("gpu_seconds", "billable", "paid", "is_known"),
    [
        (3_600, 0, 5, False),
        (3_600, 1, 5, True),
        # Nobody paid, or nothing was measured yet.
        (3_600, 0, 0, True),
        (0, 0, 5, True),
    ],
)
def test_is_billing_known__payments_without_billable_time__are_unknown(
    gpu_seconds, billable, paid, is_known
):
    assert is_billing_known(gpu_seconds, billable, paid) is is_known
