"""A statement of the running year, after rent was paid in advance."""

from datetime import UTC, datetime, timedelta
from functools import partial

import pytest
from ape import chain

from rackstream.library.verbs import statements
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, deployment, financed_cluster  # noqa: F401


@pytest.mark.usefixtures("financed_cluster")
def test_read__rent_is_paid_for_days_to_come__counts_only_the_days_that_have_passed(
    terminal, record, holder, customer
):
    today = datetime.fromtimestamp(chain.blocks.head.timestamp, UTC).date()
    first = today.replace(year=today.year + 1, month=1, day=10)
    days_later((first - today).days - 1)
    terminal.ok(f"dev mint --to {customer} --dollars 3000")
    days = f"--first-day {first} --last-day {first + timedelta(days=29)}"
    terminal.ok(f"income pay 1 --dollars 3000 {days}", customer)
    days_later(6)

    read = partial(statements.read, owner=holder.address, year=first.year, zone="UTC")
    (cluster,) = record.read(read).clusters

    assert 500 * USD <= cluster.total.revenue_earned_usd6 <= 601 * USD
