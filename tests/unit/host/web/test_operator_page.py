"""What the operator's page asks for, from a cluster's state."""

from dataclasses import replace

import pytest

from rackstream.chain.views import (
    Cluster,
    ClusterSpec,
    ClusterStatus,
    MeterReading,
    TrancheState,
    WaterfallState,
)
from rackstream.domain.types import EPOCH_SECONDS, Address, ClusterId
from rackstream.host.web.operator_page import DueCalls, operator_tasks
from rackstream.own.clusters.reader.blocks import ClusterReading, ReportsReading
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.clusters.reader.operator_pay import OperatorAccount, OperatorPay

CURRENT_HOUR = 500_000
NOW = CURRENT_HOUR * EPOCH_SECONDS + 1_900
"""Half an hour and a little more after the end of the hour before CURRENT_HOUR."""

NOTHING_DUE = DueCalls(final_epochs=0, for_holders=0, is_spec_due=False)
SPEC = ClusterSpec("H100", "eu", b"", b"", *[0] * 10)
REPORTS = ReportsReading(MeterReading(CURRENT_HOUR - 5, 0, 0, 0, 0), CURRENT_HOUR, False, False)
INCOME = WaterfallState(*[0] * 13)


def account_with(usd6: int, kept_until: int = 0) -> OperatorAccount:
    return OperatorAccount(
        operator=Address("0x" + "22" * 20),
        cost_usd6=usd6,
        due_usd6=usd6,
        assigned_usd6=usd6,
        paid_usd6=0,
        kept_until=kept_until,
    )


NO_PAY = OperatorPay(sitting=account_with(0))


def task_titles(
    *,
    due: DueCalls = NOTHING_DUE,
    owed_to_lenders: int = 0,
    pay: OperatorPay = NO_PAY,
    next_epoch: int = CURRENT_HOUR,
    is_disputed: bool = False,
    **income: int,
) -> list[str]:
    reading = ClusterReading(
        ClusterId(1),
        Cluster(ClusterStatus.LIVE, CURRENT_HOUR - 50, 0, 0, None),
        SPEC,
        replace(REPORTS, next_epoch=next_epoch, is_disputed=is_disputed),
        replace(INCOME, **income),
        None,
    )
    tranche = TrancheState(Address("0x" + "11" * 20), owed_to_lenders, 0)
    return [task.title for task in operator_tasks(ClusterPage(reading, NOW), due, [tranche], pay)]


def test_operator_tasks__everything_in_time__are_none():
    assert task_titles() == []


@pytest.mark.parametrize(
    ("next_epoch", "titles"),
    [
        (CURRENT_HOUR - 1, ["Report 1 missing hour"]),
        (CURRENT_HOUR - 30, ["Report 30 missing hours"]),
        (0, []),
    ],
)
def test_operator_tasks__reports_missing__are_counted(next_epoch, titles):
    assert task_titles(next_epoch=next_epoch) == titles


def test_operator_tasks__money_waits__say_how_much():
    assert task_titles(
        received=90_000_000,
        undistributed=12_500_000,
        pay=OperatorPay(sitting=account_with(3_000_000)),
        owed_to_lenders=2_000_000,
        due=DueCalls(final_epochs=2, for_holders=11_000_000, is_spec_due=True),
    ) == [
        "Withdraw $3.00",
        "Finalise 2 hours",
        "Distribute $12.50",
        "Pay lenders $2.00",
        "Apply the new specification",
    ]


def test_operator_tasks__former_operators_pay__is_the_successors_only_once_it_is_left():
    left = account_with(1_000_000, kept_until=NOW)
    kept = account_with(5_000_000, kept_until=NOW + 1)
    pay = OperatorPay(sitting=account_with(3_000_000), former=[left, kept])

    assert task_titles(pay=pay) == ["Withdraw $4.00", "Withdraw $5.00"]


def test_operator_tasks__distribution_fails__is_a_problem():
    due = replace(NOTHING_DUE, for_holders=None)

    assert task_titles(undistributed=1, due=due) == ["Find out why income cannot be distributed"]


def test_operator_tasks__disputed__waits_for_the_arbiter():
    assert task_titles(is_disputed=True) == ["Decide the dispute"]
