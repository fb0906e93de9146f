"""Refuses a payment for the future that would be paid out at once, and says how to prepay it."""

import shlex
from collections.abc import Iterable
from typing import Final, NamedTuple

from rackstream.base.option_names import uses_keywords
from rackstream.chain.deployments import ADD_PREPAYMENTS, PREPAYMENTS
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import abridged, price
from rackstream.domain.revenue.prepayments import MIN_USD6
from rackstream.domain.types import DAY_SECONDS
from rackstream.own.income.statements.lines import describe_days

_MAX_DAYS_AHEAD: Final = 31
"""A month's rent in advance is usual, and a loan's grace period of 60 days or more covers it."""

_MAX_SHOWN: Final = 20


class Payment(NamedTuple):
    """An amount for `days` since 1970. `reference` is spelled as for `--ref`."""

    usd6: int
    days: range
    reference: str


async def require_no_advance(
    platform: Platform, cluster_id: int, payments: Iterable[Payment]
) -> None:
    """Raise Conflict if a payment is for days that are far ahead."""
    last_day = await platform.now() // DAY_SECONDS + _MAX_DAYS_AHEAD
    ahead = [each for each in payments if each.usd6 >= MIN_USD6 and each.days[-1] > last_day]
    if not ahead:
        return
    ahead.sort(key=lambda payment: -payment.usd6)
    usd6 = sum(payment.usd6 for payment in ahead)
    calls = abridged([f"`{_prepay_call(cluster_id, payment)}`" for payment in ahead], _MAX_SHOWN)
    if platform.deployment.find(PREPAYMENTS) is None:
        calls = [f"`{ADD_PREPAYMENTS}`", *calls]
    last = describe_days(max((payment.days[-1:] for payment in ahead), key=min))
    raise Conflict(
        f"{price(usd6)} is an advance for days until {last}. If it were paid out now, nothing of it"
        " would be left for later running costs and loan payments. To release it evenly, run"
        + "".join(f"\n  {call}" for call in calls),
        value=usd6,
    )


def _prepay_call(cluster_id: int, payment: Payment) -> str:
    usd6, days, reference = payment
    amount = price(usd6).removeprefix("$").replace(",", "")
    start = describe_days(days[:1])
    if uses_keywords():
        call = f"prepay({cluster_id}, {amount!r}, days={len(days)}, start={start!r}"
        return call + (f", ref={reference!r})" if reference else ")")
    call = f"rackstream income prepay {cluster_id} --dollars {amount} --days {len(days)}"
    return f"{call} --start {start}" + (f" --ref {shlex.quote(reference)}" if reference else "")
