"""Finds earlier payments by their reference, so that `pay` and `prepay` never repeat one."""

from __future__ import annotations

from collections import Counter

from rackstream.chain.contracts import totals
from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import payment_id
from rackstream.types import Address


async def paid_with(platform: Platform, cluster_id: int, reference: bytes) -> Counter[Address]:
    """Sum what each account has paid, imported or prepaid under a reference, for whichever days.
    Raises MissingEvents."""
    key = payment_id(reference)
    paid = Counter[Address]()
    for event in await totals.income(platform, cluster_id).events():
        if payment_id(event.fields["ref"]) == key:
            paid[event.fields["payer"]] += event.fields["amountUsd6"]
    for prepayment in (await read_prepaid(platform, cluster_id)).prepayments:
        if payment_id(prepayment.ref) == key:
            paid[prepayment.payer] += prepayment.amount_usd6
    return paid
