"""HoldingRules.applyRules and withdrawRules: what was scheduled comes into force, or does not.

nothing scheduled → NothingScheduled
applied by anyone
├─ no notice over → TooEarly, with the second of the first
└─ limits, countries, or both are over → those come into force, the others stay scheduled
withdrawn by the issuer of the share's cluster: all of it
"""

from typing import NamedTuple

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.chain import roles
from tests.support.contracts.compliance import NOTICE_SECONDS, LimitedShare, as_limits, limits
from tests.support.contracts.scenario import Scenario, travel_to

SCHEDULED_LIMITS = limits(minHolding=7)


class InForce(NamedTuple):
    limits: bool
    countries: bool


class Schedule(NamedTuple):
    """When each change can be applied; 0 if none is scheduled."""

    limits_at: int
    countries_at: int


@pytest.fixture
def issued_share(
    scenario: Scenario, limited_share: LimitedShare, holder: AccountAPI
) -> LimitedShare:
    scenario.attest(holder)
    limited_share.issue(holder, 500)
    return limited_share


def schedule_limits(share: LimitedShare) -> int:
    """Returns when the notice ends."""
    receipt = share.rules.scheduleLimits(share.token, SCHEDULED_LIMITS, sender=share.issuer)
    return int(receipt.timestamp) + NOTICE_SECONDS


def schedule_countries(share: LimitedShare) -> int:
    """528 and 840 excluded: the second from which they may be."""
    receipt = share.rules.scheduleCountries(share.token, [528, 840], True, sender=share.issuer)
    return int(receipt.timestamp) + NOTICE_SECONDS


def in_force(share: LimitedShare) -> InForce:
    """Whether the limits and the countries scheduled above are in force."""
    return InForce(
        as_limits(share.rules.limitsOf(share.token)) == SCHEDULED_LIMITS,
        bool(share.rules.isCountryExcluded(share.token, 528)),
    )


def scheduled(share: LimitedShare) -> Schedule:
    """The seconds of what is scheduled."""
    return Schedule(
        int(share.rules.scheduledLimits(share.token).fromAt),
        int(share.rules.scheduledCountries(share.token).fromAt),
    )


def test_apply_rules__limits_at_the_end_of_the_notice__anyone_can_apply_them(
    issued_share, attacker
):
    notice_end = schedule_limits(issued_share)
    chain.pending_timestamp = notice_end
    receipt = issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert receipt.timestamp == notice_end
    assert in_force(issued_share) == InForce(limits=True, countries=False)
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=0)
    assert issued_share.holders() == 1

    [changed] = receipt.decode_logs(issued_share.rules.LimitsChanged)
    assert as_limits(changed.previous) == limits()
    assert as_limits(changed.limits) == SCHEDULED_LIMITS


def test_apply_rules__second_holder_joined_during_the_notice__still_counts_both(
    issued_share, scenario, other_holder, attacker
):
    notice_end = schedule_limits(issued_share)
    scenario.attest(other_holder)
    issued_share.issue(other_holder, 10)
    travel_to(notice_end)
    issued_share.rules.applyRules(issued_share.token, sender=attacker)

    assert issued_share.holders() == 2


def test_apply_rules__countries_alone__in_force(issued_share, attacker):
    """`schedule_countries` excludes countries 528 and 840, and returns when the notice ends."""
    travel_to(schedule_countries(issued_share))
    receipt = issued_share.rules.applyRules(issued_share.token, sender=attacker)

    assert in_force(issued_share) == InForce(limits=False, countries=True)
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=0)
    events = receipt.decode_logs(issued_share.rules.CountryExclusionChanged)
    assert [(event.country, event.excluded) for event in events] == [(528, True), (840, True)]


def test_apply_rules__limits_due_but_countries_not__countries_stay_scheduled(
    issued_share, attacker
):
    limits_at = schedule_limits(issued_share)
    chain.mine(deltatime=1_000)
    countries_at = schedule_countries(issued_share)
    travel_to(limits_at)
    issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert in_force(issued_share) == InForce(limits=True, countries=False)
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=countries_at)

    travel_to(countries_at)
    issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert in_force(issued_share) == InForce(limits=True, countries=True)


def test_apply_rules__countries_due_but_limits_not__limits_stay_scheduled(issued_share, attacker):
    countries_at = schedule_countries(issued_share)
    chain.mine(deltatime=1_000)
    limits_at = schedule_limits(issued_share)
    travel_to(countries_at)
    issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert in_force(issued_share) == InForce(limits=False, countries=True)
    assert scheduled(issued_share) == Schedule(limits_at=limits_at, countries_at=0)

    travel_to(limits_at)
    issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert in_force(issued_share) == InForce(limits=True, countries=True)


def test_apply_rules__both_notices_have_ended__both_in_force(issued_share, attacker):
    schedule_limits(issued_share)
    travel_to(schedule_countries(issued_share))
    issued_share.rules.applyRules(issued_share.token, sender=attacker)
    assert in_force(issued_share) == InForce(limits=True, countries=True)
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=0)


@pytest.mark.parametrize(
    "schedules",
    [
        pytest.param([schedule_limits], id="limits"),
        pytest.param([schedule_countries], id="countries"),
        pytest.param([schedule_limits, schedule_countries], id="limits first"),
        pytest.param([schedule_countries, schedule_limits], id="countries first"),
    ],
)
def test_apply_rules__a_second_before_the_first_notice_ends__refused(
    issued_share, attacker, schedules
):
    notice_ends = []
    for schedule in schedules:
        notice_ends.append(schedule(issued_share))
        chain.mine(deltatime=1_000)
    chain.pending_timestamp = notice_ends[0] - 1

    with ape.reverts(issued_share.rules.HoldingRules_TooEarly, fromAt=notice_ends[0]):
        issued_share.rules.applyRules(issued_share.token, sender=attacker)

    assert in_force(issued_share) == InForce(limits=False, countries=False)


def test_apply_rules__nothing_scheduled__refused(limited_share, attacker):
    # The second round follows limits that applied at once.
    for _ in range(2):
        with ape.reverts(
            limited_share.rules.HoldingRules_NothingScheduled, share=limited_share.token.address
        ):
            limited_share.rules.applyRules(limited_share.token, sender=attacker)
        limited_share.set_limits(minHolding=1)


def test_withdraw_rules__limits_and_countries__nothing_stays_scheduled(issued_share, attacker):
    notice_end = schedule_limits(issued_share)
    schedule_countries(issued_share)
    receipt = issued_share.rules.withdrawRules(issued_share.token, sender=issued_share.issuer)
    [event] = receipt.decode_logs(issued_share.rules.RulesWithdrawn)
    assert event.share == issued_share.token.address
    assert event.issuer == issued_share.issuer.address
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=0)
    assert list(issued_share.rules.scheduledCountries(issued_share.token).countries) == []
    assert as_limits(issued_share.rules.scheduledLimits(issued_share.token).limits) == limits()

    travel_to(notice_end + NOTICE_SECONDS)
    with ape.reverts(
        issued_share.rules.HoldingRules_NothingScheduled, share=issued_share.token.address
    ):
        issued_share.rules.applyRules(issued_share.token, sender=attacker)


@pytest.mark.parametrize("schedule", [schedule_limits, schedule_countries])
def test_withdraw_rules__only_limits_or_only_countries__withdrawn(issued_share, schedule):
    schedule(issued_share)
    issued_share.rules.withdrawRules(issued_share.token, sender=issued_share.issuer)
    assert scheduled(issued_share) == Schedule(limits_at=0, countries_at=0)


def test_withdraw_rules__nothing_scheduled__refused(limited_share):
    with ape.reverts(
        limited_share.rules.HoldingRules_NothingScheduled, share=limited_share.token.address
    ):
        limited_share.rules.withdrawRules(limited_share.token, sender=limited_share.issuer)


def test_withdraw_rules__issuer_of_another_cluster__refused(scenario, issued_share, other_issuer):
    scenario.register_cluster(other_issuer)
    schedule_limits(issued_share)
    with ape.reverts(
        issued_share.rules.Authorised_MissingPower,
        account=other_issuer.address,
        power=roles.ISSUER,
        clusterId=issued_share.cluster_id,
    ):
        issued_share.rules.withdrawRules(issued_share.token, sender=other_issuer)
