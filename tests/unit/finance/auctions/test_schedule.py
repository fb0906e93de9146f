"""The dates of a running auction. Times are in days, and bidding ends on day 30."""

import pytest

from rackstream.domain.types import DAY_SECONDS as DAY
from rackstream.finance.auctions.schedule import Schedule


@pytest.mark.parametrize(
    ("call_ends", "now", "needs_call", "start", "until"),
    [
        pytest.param(None, 31, False, 30, 44, id="sale by consent"),
        pytest.param(0, 10, True, 29, 44, id="no call yet"),
        pytest.param(30, 29, False, 30, 33, id="called on time"),
        pytest.param(30, 33, True, 33, 44, id="call lapsed"),
        pytest.param(44, 43, False, 44, 47, id="called late"),
        pytest.param(27, 29, True, 30, 44, id="bids outlast the call"),
    ],
)
def test_next_step__each_state_of_the_call__has_its_window(
    call_ends, now, needs_call, start, until
):
    schedule = Schedule(30 * DAY, call_ends and call_ends * DAY)

    assert schedule.needs_call(now * DAY) == needs_call
    assert schedule.next_step_from(now * DAY) == start * DAY
    assert schedule.next_step_until(now * DAY) == until * DAY


def test_lapses_at__late_call__leaves_its_time_for_closing():
    assert Schedule(30 * DAY, 30 * DAY).lapses_at == 44 * DAY
    assert Schedule(30 * DAY, 44 * DAY).lapses_at == 47 * DAY
