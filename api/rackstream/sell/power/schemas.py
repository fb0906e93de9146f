"""Defines the JSON output of `rackstream power`. Amounts are strings, in 10⁻⁶ dollars."""

from collections.abc import Sequence
from typing import TypedDict

from rackstream.sell.leases.reader.curtailments import Curtailment
from rackstream.sell.power.reader import Payment, PowerBill


class CurtailmentJson(TypedDict):
    fromEpoch: int
    untilEpoch: int
    gpus: int
    gridPaidUsd6: str


def curtailments_json(
    announced: Sequence[Curtailment], payments: Sequence[Payment]
) -> list[CurtailmentJson]:
    """List the curtailments, earliest first. One that is known only from its payment has 0 GPUs.
    A payment counts for the first curtailment that it shares an hour with."""
    paid_usd6 = dict.fromkeys(announced, 0)
    for payment in payments:
        covered = (found for found in announced if found.overlaps(payment.epochs))
        event = next(covered, Curtailment(payment.epochs, gpus=0))
        paid_usd6[event] = paid_usd6.get(event, 0) + payment.usd6
    return [
        CurtailmentJson(
            fromEpoch=event.epochs.start,
            untilEpoch=event.epochs.stop,
            gpus=event.gpus,
            gridPaidUsd6=str(paid_usd6[event]),
        )
        for event in sorted(paid_usd6, key=lambda event: event.epochs.start)
    ]


def bill_json(bill: PowerBill, payments: Sequence[Payment]) -> dict[str, object]:
    return {
        **_totals(bill),
        "hours": [_totals(PowerBill((hour,))) for hour in bill.hours],
        "payments": [
            {"fromEpoch": paid.epochs.start, "untilEpoch": paid.epochs.stop, "usd6": str(paid.usd6)}
            for paid in payments
        ],
    }


def _totals(bill: PowerBill) -> dict[str, object]:
    return {
        "fromEpoch": bill.epochs.start,
        "untilEpoch": bill.epochs.stop,
        "energyWh": int(bill.kwh * 1_000),
        "supplierUsd6": str(bill.cost_down_usd6),
        "tariffUsd6": str(bill.charged_up_usd6),
        "owedBackUsd6": str(bill.rebate_usd6),
    }
