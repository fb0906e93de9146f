"""Builds the notices about a cluster's loans, without doing any I/O."""

from collections.abc import Iterator

from rackstream.domain.formatting import at_least, dollars, percent, utc
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS
from rackstream.domain.types import BPS, EPOCH_SECONDS
from rackstream.finance.auctions.messages import (
    describe_own_cure,
    describe_waiting,
)
from rackstream.finance.auctions.waiting import Waiting
from rackstream.finance.loans.messages.loans import describe_lateness
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.invest.notices.notice import (
    ALERT,
    INFO,
    WARNING,
    Action,
    Kind,
    Notice,
    see,
)


def _move_action(cluster_id: int, rank: int, waiting: Waiting) -> Action | None:
    if not waiting.can_move:
        return None
    command = f"rackstream auction cure {cluster_id} --loan {rank}"
    path = f"/cluster/{cluster_id}/loans"
    return Action("Distribute the pending funds", path, command, f"cure/{rank}")


def warn_loans(
    reading: LoansReading, waiting: Waiting, *, is_auctioned: bool = False
) -> Iterator[Notice]:
    now = waiting.now
    own_money = describe_waiting(waiting.money)
    cures_usd6 = waiting.cures_usd6(reading.loans)
    cluster_id = reading.cluster_id
    action = see(cluster_id, "See the loans", "/loans", "loan view")
    for rank, loan in enumerate(reading.loans, start=1):
        terms = loan.state.terms
        late_from = now - loan.late_seconds
        since = late_from // EPOCH_SECONDS * EPOCH_SECONDS
        # `since` moves with each payment, so the id uses its period, which changes less often.
        period = (late_from - loan.state.starts_at) // PERIOD_SECONDS
        key = f"{rank}-{period}"
        ends = since + terms.grace_seconds
        move = _move_action(cluster_id, rank, waiting)
        if loan.is_in_default:
            usd6 = cures_usd6[rank - 1]
            sale = "the hardware is being auctioned" if is_auctioned else "lenders can force a sale"
            danger = f"Loan {rank} is in default: {sale}, and holders may get nothing."
            remedy = (
                f"{dollars(usd6)} would end the default for a day. Nobody has to pay this, and"
                " it is not paid back."
            )
            if move:
                remedy = describe_own_cure(usd6)
            text = " ".join(filter(None, [danger, own_money, remedy]))
            yield Notice(Kind.DEFAULT, ALERT, cluster_id, text, move or action, since=ends, key=key)
        elif loan.late_days and reading.awaits_income:
            text = (
                f"Loan {rank} gets {at_least(loan.arrears_usd6)} of the next income, before"
                f" holders. Without income, it is in default from {utc(ends)} on. {own_money}"
            ).rstrip()
            yield Notice(Kind.WAITING_LOAN, INFO, cluster_id, text, move or action, key=rank)
        elif loan.late_days:
            text = (
                f"Loan {rank} is {describe_lateness(loan)}: holders get no new income until it"
                f" catches up, and from {utc(ends)} on it is in default. {own_money}"
            ).rstrip()
            yield Notice(
                Kind.LATE_LOAN,
                WARNING,
                cluster_id,
                text,
                move or action,
                deadline=ends,
                since=since,
                key=key,
            )
        if loan.lendable_usd6:
            text = (
                f"The cluster is borrowing up to {dollars(terms.principal_usd6)} at"
                f" {percent(terms.rate_bps, BPS)} a year (loan {rank}), which is repaid before"
                " holders get income."
            )
            key = f"{rank}-{terms.lend_until}"
            yield Notice(Kind.NEW_LOAN, INFO, cluster_id, text, action, key=key)
