"""Hourly revenue audit: related parties, sums, included hours."""

import pytest

from rackstream.domain.revenue.revenue_audit import (
    AuditedHour,
    Payment,
    Relation,
    hours_of,
    is_billing_known,
)
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, ClusterId, Epoch

RELATED = Address("0x70997970C51812dc3A010C7d01b50e0d17dc79C8")
OTHER = Address("0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266")
EPOCHS_12_TO_10 = [Epoch(epoch) for epoch in (12, 11, 10)]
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
    relation = Relation(RELATED, first=Epoch(10), last=last)
    assert relation.covers(Payment(Epoch(epoch), payer, amount_usd6=1)) is is_covered


def test_hours_of__payments_of_all_kinds__are_summed_by_hour():
    """`FIGURES` has 700 busy GPU-seconds that are not billable."""
    payments = [
        Payment(Epoch(11), RELATED, amount_usd6=5),
        Payment(Epoch(11), OTHER, amount_usd6=7),
        Payment(Epoch(11), None, amount_usd6=2),
        Payment(Epoch(10), RELATED, amount_usd6=1),
        Payment(Epoch(9), RELATED, amount_usd6=100),
    ]
    # Declared twice over: what is related is so once.
    relations = [
        Relation(RELATED, first=Epoch(11), last=Epoch(11)),
        Relation(RELATED, first=Epoch(11), last=None),
    ]

    found = hours_of(
        EPOCHS_12_TO_10,
        first_epoch=Epoch(10),
        measured={Epoch(11): FIGURES},
        payments=payments,
        relations=relations,
    )

    assert found == [
        AuditedHour(Epoch(12)),
        AuditedHour(
            Epoch(11),
            busy_gpu_seconds=FIGURES.busy_gpu_seconds,
            billable_gpu_seconds=FIGURES.billable_gpu_seconds,
            paid_usd6=5 + 7 + 2,
            related_usd6=5,
            unknown_usd6=2,
        ),
        AuditedHour(Epoch(10), paid_usd6=1),
    ]
    assert [hour.leaked_gpu_seconds for hour in found] == [None, 700, None]


def test_hours_of__many_relations__only_the_payers_own_count(monkeypatch):
    consulted: list[Relation] = []
    covers = Relation.covers

    def counted(relation: Relation, payment: Payment) -> bool:
        consulted.append(relation)
        return covers(relation, payment)

    monkeypatch.setattr(Relation, "covers", counted)
    others = [
        Relation(Address(f"0x{number:040x}"), first=Epoch(0), last=None) for number in range(1, 100)
    ]
    payments = [Payment(Epoch(11), RELATED, amount_usd6=5), Payment(Epoch(11), None, amount_usd6=2)]

    found = hours_of(
        EPOCHS_12_TO_10,
        first_epoch=Epoch(10),
        measured={},
        payments=payments,
        relations=[*others, Relation(RELATED, first=Epoch(11), last=None)],
    )

    assert found[1].related_usd6 == 5
    assert {relation.account for relation in consulted} == {RELATED}


def test_hours_of__before_the_first_epoch__only_hours_with_payments():
    payments = [Payment(Epoch(10), OTHER, amount_usd6=1)]
    found = hours_of(
        EPOCHS_12_TO_10, first_epoch=Epoch(12), measured={}, payments=payments, relations=[]
    )
    assert [hour.epoch for hour in found] == [12, 10]


def test_to_json__an_hour__has_its_bounds_and_amounts_as_strings():
    assert AuditedHour(
        Epoch(2), busy_gpu_seconds=9, billable_gpu_seconds=4, paid_usd6=2**60, related_usd6=1
    ).to_json() == {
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
