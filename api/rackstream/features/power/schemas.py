"""Defines the JSON output of `rackstream power`. Amounts are strings, in 10⁻⁶ dollars."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict

from rackstream.features.power.reader import Payment, PowerBill


class CurtailmentJson(TypedDict):
    fromEpoch: int
    untilEpoch: int
    gpus: int
    gridPaidUsd6: str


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
