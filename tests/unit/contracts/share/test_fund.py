"""ClusterShare.fund: the Waterfall's money streams to an end on a grid of four hours."""

from fractions import Fraction

import ape
import pytest
from ape import chain

from tests.support.contracts.holdings import HOLDER_FRACTION
from tests.support.contracts.income import (
    BOUNDARY_SECONDS,
    DAY,
    MIN_SUPPLY,
    SCALE,
    UINT256_MAX,
    deploy_open_share,
    is_close,
    next_boundary,
)
from tests.support.contracts.scenario import USD, travel_to

MAX_FUNDED = 10**18
RATE_FRACTION_BITS = 52


def test_fund__from_the_waterfall__takes_the_money_and_logs_the_total(
    held_share, share, stablecoin
):
    first = held_share.fund(5 * USD)
    [event] = first.decode_logs(share.StreamFunded)
    assert event.funder == held_share.funder.address
    assert event.amountUsd6 == 5 * USD
    assert event.fundedUsd6 == 5 * USD
    # The stream ends at the first boundary that is at least a day away.
    assert event.endsAt % BOUNDARY_SECONDS == 0
    assert DAY <= event.endsAt - first.timestamp < DAY + BOUNDARY_SECONDS

    [event] = held_share.fund(7 * USD).decode_logs(share.StreamFunded)
    assert event.amountUsd6 == 7 * USD
    assert event.fundedUsd6 == (5 + 7) * USD
    assert stablecoin.balanceOf(share) == share.streamState().fundedUsd6 == (5 + 7) * USD


@pytest.mark.parametrize(
    ("seconds_past_boundary", "duration"), [(0, DAY), (1, DAY + BOUNDARY_SECONDS - 1)]
)
def test_fund__at_a_boundary_and_a_second_later__shortest_and_longest_stream(
    held_share, share, seconds_past_boundary, duration
):
    """A stream ends at the first boundary that is at least a day away."""
    start = next_boundary() + seconds_past_boundary
    [event] = held_share.fund(1_000 * USD, at=start).decode_logs(share.StreamFunded)
    assert event.endsAt == start + duration
    ends, rates = share.streamEnds()
    assert list(ends) == [start + duration]
    assert list(rates) == [(1_000 * USD << RATE_FRACTION_BITS) // duration]
    assert share.streamState().ratePerSecond == rates[0]


def test_fund__around_the_end_of_the_stream__streams_until_its_last_second(
    held_share, share, holder
):
    """The stream pays $400 per second for exactly one day."""
    start = next_boundary()
    held_share.fund(DAY * 400 * USD, at=start)
    for elapsed, dollars_left in ((DAY - 1, 400), (DAY, 0), (DAY + 1, 0)):
        travel_to(start + elapsed)
        assert share.streamState().unstreamed == dollars_left * USD * SCALE
        assert is_close(
            held_share.earned(holder), (DAY * 400 - dollars_left) * USD * HOLDER_FRACTION
        )

    assert share.streamState().ratePerSecond == 0
    assert share.streamEnds() == ([], [])


def test_fund__again__earlier_end_and_rate_unchanged(held_share, share):
    start = next_boundary() + 5
    held_share.fund(1_000 * USD, at=start)
    [end], [rate] = share.streamEnds()
    held_share.fund(9 * USD, at=start + BOUNDARY_SECONDS)
    ends, rates = share.streamEnds()

    assert ends[0] == end
    assert rates[0] == rate
    assert ends[1] == end + BOUNDARY_SECONDS
    assert sum(rates) == share.streamState().ratePerSecond


def test_fund__every_four_hours__at_most_seven_streams_run_at_once(
    held_share, share, holder, other_holder
):
    """A stream lasts just over 24 hours, so it overlaps the next six."""
    start = next_boundary() + BOUNDARY_SECONDS - 1
    for n in range(20):
        held_share.fund(100 * USD, at=start + n * BOUNDARY_SECONDS)
        ends, _ = share.streamEnds()
        assert len(ends) == min(n + 1, 7)
    assert held_share.is_conserved(holder, other_holder)


def test_fund__smallest_amount__streams_a_unit(held_share, share, holder, other_holder):
    start = held_share.fund(1).timestamp
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert share.streamState().unstreamed == 0
    assert is_close(held_share.earned(holder) + held_share.earned(other_holder), Fraction(1))
    assert held_share.is_conserved(holder, other_holder)


def test_fund__not_the_waterfall__refused(share, attacker):
    with ape.reverts(share.ClusterShare_NotTheWaterfall, account=attacker.address):
        share.fund(1, 1, sender=attacker)


def test_fund__zero_amount__refused(held_share):
    with ape.reverts(held_share.share.ClusterShare_ZeroFunding):
        held_share.fund(0)


def test_fund__no_shares_issued__refused(scenario, customer):
    cluster_id = scenario.register_cluster()
    share = deploy_open_share(scenario, cluster_id, customer)
    with ape.reverts(share.ClusterShare_SupplyTooSmall, supply=0, minimum=MIN_SUPPLY):
        share.fund(1, 1, sender=customer)


def test_fund__total_above_the_limit__refused(held_share):
    held_share.fund(3)
    with ape.reverts(
        held_share.share.ClusterShare_FundingOverLimit,
        amountUsd6=MAX_FUNDED - 2,
        limit=MAX_FUNDED - 3,
    ):
        held_share.fund(MAX_FUNDED - 2)
    with ape.reverts(held_share.share.ClusterShare_FundingOverLimit, amountUsd6=UINT256_MAX):
        held_share.fund(UINT256_MAX)

    held_share.fund(MAX_FUNDED - 3)  # Reaches the limit exactly.
    with ape.reverts(held_share.share.ClusterShare_FundingOverLimit, amountUsd6=1, limit=0):
        held_share.fund(1)


def test_fund__not_approved__stablecoin_refuses(held_share, share, stablecoin):
    stablecoin.approve(share, 5, sender=held_share.funder)
    with ape.reverts("ERC20: transfer amount exceeds allowance"):
        held_share.fund(6)


def test_fund__stablecoin_paused__refused_and_later_accepted(held_share, stablecoin, deployer):
    stablecoin.pause(sender=deployer)
    with ape.reverts("Pausable: paused"):
        held_share.fund(5)
    assert held_share.share.streamState().fundedUsd6 == 0
    stablecoin.unpause(sender=deployer)
    # Does not revert.
    held_share.fund(5)


def test_fund__plain_transfer_to_the_share__is_not_streamed(held_share, share, stablecoin, holder):
    stablecoin.transfer(share, 50 * USD, sender=held_share.funder)
    chain.mine(deltatime=DAY)
    assert share.streamState().fundedUsd6 == 0
    assert held_share.earned(holder) == 0
