"""HoldingRules.scheduleLimits: limits act at once where they harm nobody, else with notice.

caller is the issuer of the share's cluster (of no share: of cluster 0, which nobody is)
minimum above a maximum → LimitsCross
├─ nothing issued → at once, whatever it says
└─ issued
   ├─ a lock-up put on or made longer → LockExtended
   ├─ every limit equal or looser → at once
   └─ any limit tighter → after the notice; replaces what was scheduled
"""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI, ReceiptAPI

from rackstream.chain import roles
from tests.support.contracts.compliance import (
    NOTICE_SECONDS,
    LimitedShare,
    Limits,
    as_limits,
    limits,
    wallet_number,
)
from tests.support.contracts.scenario import Scenario, travel_to

BASE_LIMITS = limits(
    minHolding=10,
    maxHolding=1_000,
    maxHolders=50,
    lockedUntilDay=[30_000, 30_001, 30_002],
    excludesCountries=True,
)
LARGEST = limits(
    minHolding=2**64 - 1,
    maxHolding=2**64 - 1,
    maxHolders=2**32 - 1,
    lockedUntilDay=[2**16 - 1] * 3,
    excludesCountries=True,
)


@pytest.fixture
def issued_share(
    scenario: Scenario, limited_share: LimitedShare, holder: AccountAPI
) -> LimitedShare:
    """`BASE_LIMITS` in force, and one holder."""
    scenario.attest(holder)
    limited_share.set_limits(**BASE_LIMITS)
    limited_share.issue(holder, 500)
    return limited_share


def schedule(share: LimitedShare, wanted: Limits) -> ReceiptAPI:
    receipt: ReceiptAPI = share.rules.scheduleLimits(share.token, wanted, sender=share.issuer)
    return receipt


def burn_all(share: LimitedShare, holder: AccountAPI) -> None:
    share.move(holder, ape.utils.ZERO_ADDRESS, share.token.balanceOf(holder), forced=True)


def in_force(share: LimitedShare) -> Limits:
    return as_limits(share.rules.limitsOf(share.token))


def scheduled(share: LimitedShare) -> tuple[Limits, int]:
    answer = share.rules.scheduledLimits(share.token)
    return as_limits(answer.limits), int(answer.fromAt)


NOTHING_SCHEDULED = (limits(), 0)


@pytest.mark.parametrize(
    "wanted", [BASE_LIMITS, LARGEST, limits()], ids=["some", "largest", "none"]
)
def test_schedule_limits__nothing_issued__applies_at_once(limited_share, wanted):
    limited_share.set_limits(maxHolders=7)
    receipt = schedule(limited_share, wanted)

    assert in_force(limited_share) == wanted
    assert scheduled(limited_share) == NOTHING_SCHEDULED
    assert limited_share.holders() == 0
    [event] = receipt.decode_logs(limited_share.rules.LimitsScheduled)
    assert event.share == limited_share.token.address
    assert event.issuer == limited_share.issuer.address
    assert as_limits(event.limits) == wanted
    assert event.fromAt == receipt.timestamp
    [changed] = receipt.decode_logs(limited_share.rules.LimitsChanged)
    assert changed.share == limited_share.token.address
    assert as_limits(changed.previous) == limits(maxHolders=7)
    assert as_limits(changed.limits) == wanted


@pytest.mark.parametrize(
    "change",
    [
        {},
        {"minHolding": 9},
        {"minHolding": 0},
        {"maxHolding": 1_001},
        {"maxHolding": 0},
        {"maxHolders": 51},
        {"maxHolders": 0},
        {"lockedUntilDay": [29_999, 30_001, 30_002]},
        {"lockedUntilDay": [0, 0, 0]},
        {"excludesCountries": False},
    ],
    ids=str,
)
def test_schedule_limits__no_limit_is_tighter__apply_at_once(issued_share, change):
    """In force: minHolding 10, maxHolding 1,000 and maxHolders 50. Zero means no limit."""
    schedule(issued_share, BASE_LIMITS | change)
    assert in_force(issued_share) == BASE_LIMITS | change
    assert scheduled(issued_share) == NOTHING_SCHEDULED
    assert issued_share.holders() == 1


@pytest.mark.parametrize(
    "change",
    [
        {"minHolding": 11},
        {"maxHolding": 999},
        {"maxHolders": 49},
        {"maxHolders": 49, "minHolding": 0, "maxHolding": 0, "lockedUntilDay": [0, 0, 0]},
    ],
    ids=str,
)
def test_schedule_limits__a_limit_is_tighter__apply_after_the_notice(issued_share, change):
    """The limits in force are minHolding 10, maxHolding 1,000 and maxHolders 50."""
    receipt = schedule(issued_share, BASE_LIMITS | change)
    from_at = receipt.timestamp + NOTICE_SECONDS
    assert in_force(issued_share) == BASE_LIMITS
    assert scheduled(issued_share) == (BASE_LIMITS | change, from_at)
    assert receipt.decode_logs(issued_share.rules.LimitsChanged) == []

    [event] = receipt.decode_logs(issued_share.rules.LimitsScheduled)
    assert as_limits(event.limits) == BASE_LIMITS | change
    assert event.fromAt == from_at


@pytest.mark.parametrize(
    "change",
    [
        {"minHolding": 1},
        {"maxHolding": 2**64 - 1},
        {"maxHolders": 2**32 - 1},
        {"excludesCountries": True},
    ],
    ids=str,
)
def test_schedule_limits__first_limit_on_issued_shares__applies_after_the_notice(
    scenario, limited_share, holder, change
):
    scenario.attest(holder)
    limited_share.issue(holder, 500)
    schedule(limited_share, limits(**change))
    assert in_force(limited_share) == limits()
    scheduled_limits, _ = scheduled(limited_share)
    assert scheduled_limits == limits(**change)


def test_schedule_limits__timestamp_above_32_bits__is_not_truncated(issued_share):
    """Unix time exceeds 32 bits in the year 2106."""
    travel_to(2**32 + 100)
    wanted = BASE_LIMITS | {"minHolding": 20}
    receipt = schedule(issued_share, wanted)

    assert scheduled(issued_share) == (wanted, receipt.timestamp + NOTICE_SECONDS)
    assert in_force(issued_share) == BASE_LIMITS


def test_schedule_limits__again_within_the_notice__replaces_and_restarts_the_notice(issued_share):
    schedule(issued_share, BASE_LIMITS | {"minHolding": 20})
    chain.mine(deltatime=NOTICE_SECONDS - 10)
    receipt = schedule(issued_share, BASE_LIMITS | {"minHolding": 30})
    assert scheduled(issued_share) == (
        BASE_LIMITS | {"minHolding": 30},
        receipt.timestamp + NOTICE_SECONDS,
    )


def test_schedule_limits__looser_within_the_notice__drops_what_was_scheduled(issued_share):
    schedule(issued_share, BASE_LIMITS | {"minHolding": 20})
    schedule(issued_share, BASE_LIMITS)
    assert scheduled(issued_share) == NOTHING_SCHEDULED


@pytest.mark.parametrize("investor_class", [1, 2, 3])
def test_schedule_limits__lock_up_extended__refused_while_shares_exist(
    issued_share, holder, investor_class
):
    days = list(BASE_LIMITS["lockedUntilDay"])
    limit = days[investor_class - 1]
    days[investor_class - 1] += 1
    wanted = BASE_LIMITS | {"lockedUntilDay": days}
    with ape.reverts(
        issued_share.rules.HoldingRules_LockExtended,
        investorClass=investor_class,
        day=limit + 1,
        limit=limit,
    ):
        schedule(issued_share, wanted)

    burn_all(issued_share, holder)
    schedule(issued_share, wanted)
    assert in_force(issued_share) == wanted


def test_schedule_limits__all_burnt_meanwhile__applies_at_once_and_drops_what_was_scheduled(
    issued_share, holder
):
    schedule(issued_share, BASE_LIMITS | {"minHolding": 20})
    burn_all(issued_share, holder)
    schedule(issued_share, BASE_LIMITS | {"minHolding": 30})
    assert in_force(issued_share)["minHolding"] == 30
    assert scheduled(issued_share) == NOTHING_SCHEDULED


@pytest.mark.parametrize(("minimum", "maximum"), [(11, 10), (2**64 - 1, 1)])
def test_schedule_limits__minimum_above_the_maximum__refused(limited_share, minimum, maximum):
    with ape.reverts(
        limited_share.rules.HoldingRules_LimitsCross, minimum=minimum, maximum=maximum
    ):
        limited_share.set_limits(minHolding=minimum, maxHolding=maximum)


@pytest.mark.parametrize(("minimum", "maximum"), [(10, 10), (10, 0)])
def test_schedule_limits__maximum_equals_the_minimum_or_is_unset__accepted(
    limited_share, minimum, maximum
):
    limited_share.set_limits(minHolding=minimum, maxHolding=maximum)
    assert in_force(limited_share) == limits(minHolding=minimum, maxHolding=maximum)


def test_schedule_limits__issuer_of_another_cluster__refused(scenario, limited_share, other_issuer):
    scenario.register_cluster(other_issuer)
    with ape.reverts(
        limited_share.rules.Authorised_MissingPower,
        account=other_issuer.address,
        power=roles.ISSUER,
        clusterId=limited_share.cluster_id,
    ):
        limited_share.rules.scheduleLimits(limited_share.token, BASE_LIMITS, sender=other_issuer)


def test_schedule_limits__address_is_not_a_share__refused(identity, stablecoin, limited_share):
    """An account without code, and a contract without a cluster."""
    for no_share in (wallet_number(0xE0A), stablecoin.address):
        with ape.reverts(
            identity.Authorised_MissingPower,
            account=limited_share.issuer.address,
            power=roles.ISSUER,
            clusterId=0,
        ):
            identity.scheduleLimits(no_share, BASE_LIMITS, sender=limited_share.issuer)
