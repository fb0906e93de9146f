"""InflowPausable, as the Waterfall has it: seven days at most, and never claims."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.chain import built
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to

SEVEN_DAYS = 7 * 86_400


@pytest.fixture(scope="module")
def cluster_id(
    scenario: Scenario, holder: AccountAPI, customer: AccountAPI, waterfall: ContractInstance
) -> int:
    """A Live cluster, with income of ten dollars and a customer who has approved a thousand."""
    cluster_id, _ = scenario.live_cluster([holder], [100 * SHARE])
    stablecoin = scenario.system.stablecoin
    scenario.give_usd(customer, 1_000 * USD)
    stablecoin.approve(waterfall, 1_000 * USD, sender=customer)
    waterfall.receiveIncome(cluster_id, 10 * USD, 0, b"\0" * 32, sender=customer)
    return cluster_id


def pay(waterfall: ContractInstance, cluster_id: int, customer: AccountAPI) -> None:
    waterfall.receiveIncome(cluster_id, USD, 0, b"\0" * 32, sender=customer)


@pytest.mark.parametrize("duration", [1_000, SEVEN_DAYS])
def test_pause_inflow__in_range__blocks_income_until_the_pause_expires(
    waterfall, guardian, customer, cluster_id, duration
):
    receipt = waterfall.pauseInflow(duration, sender=guardian)

    until = receipt.timestamp + duration
    assert waterfall.inflowPausedUntil() == until
    [event] = receipt.decode_logs(waterfall.InflowPaused)
    assert event.guardian == guardian.address
    assert event.untilAt == until
    chain.pending_timestamp = until - 1
    with ape.reverts(waterfall.InflowPausable_Paused, untilAt=until):
        pay(waterfall, cluster_id, customer)
    travel_to(until)
    pay(waterfall, cluster_id, customer)  # does not revert


def test_pause_inflow__while_paused__distribution_and_claims_go_on(
    waterfall, registry, stablecoin, guardian, keeper, holder, cluster_id
):
    share = built.ClusterShare.at(registry.cluster(cluster_id).share)
    waterfall.pauseInflow(SEVEN_DAYS, sender=guardian)
    waterfall.distribute(cluster_id, sender=keeper)
    chain.mine(deltatime=3_600)
    before = stablecoin.balanceOf(holder)
    share.claim(sender=holder)

    assert stablecoin.balanceOf(holder) > before


@pytest.mark.parametrize("duration", [0, SEVEN_DAYS + 1, 2**256 - 1])
def test_pause_inflow__out_of_range__refused(waterfall, guardian, duration):
    with ape.reverts(
        waterfall.InflowPausable_PauseOutOfRange, secondsAsked=duration, limit=SEVEN_DAYS
    ):
        waterfall.pauseInflow(duration, sender=guardian)


def test_pause_inflow__again__refused_until_seven_days_after_the_last_pause_ended(
    waterfall, guardian
):
    ended = waterfall.pauseInflow(1_000, sender=guardian).timestamp + 1_000
    with ape.reverts(waterfall.InflowPausable_TooSoon, notBefore=ended + SEVEN_DAYS):
        waterfall.pauseInflow(1_000, sender=guardian)
    chain.pending_timestamp = ended + SEVEN_DAYS - 1
    with ape.reverts(waterfall.InflowPausable_TooSoon, notBefore=ended + SEVEN_DAYS):
        waterfall.pauseInflow(1_000, sender=guardian)

    travel_to(ended + SEVEN_DAYS)
    waterfall.pauseInflow(1_000, sender=guardian)
    assert waterfall.inflowPausedUntil() > ended + SEVEN_DAYS


def test_pause_inflow__resumed_early__refused_until_seven_days_after_resuming(waterfall, guardian):
    waterfall.pauseInflow(1_000, sender=guardian)
    allowed_at = waterfall.resumeInflow(sender=guardian).timestamp + SEVEN_DAYS
    chain.pending_timestamp = allowed_at - 1
    with ape.reverts(waterfall.InflowPausable_TooSoon, notBefore=allowed_at):
        waterfall.pauseInflow(1_000, sender=guardian)

    travel_to(allowed_at)
    waterfall.pauseInflow(1_000, sender=guardian)
    assert waterfall.inflowPausedUntil() > allowed_at


def test_resume_inflow__paused__income_flows_at_once(waterfall, guardian, customer, cluster_id):
    waterfall.pauseInflow(SEVEN_DAYS, sender=guardian)
    receipt = waterfall.resumeInflow(sender=guardian)
    [event] = receipt.decode_logs(waterfall.InflowResumed)

    assert event.guardian == guardian.address
    assert waterfall.inflowPausedUntil() == receipt.timestamp
    pay(waterfall, cluster_id, customer)  # does not revert


def test_resume_inflow__not_paused__nothing_changes(waterfall, guardian):
    """If resuming moved the end of an expired pause, it would delay the next allowed pause."""
    until = waterfall.pauseInflow(1_000, sender=guardian).timestamp + 1_000
    travel_to(until + 10)
    waterfall.resumeInflow(sender=guardian)
    assert waterfall.inflowPausedUntil() == until
