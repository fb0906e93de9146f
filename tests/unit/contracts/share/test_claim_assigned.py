"""ClusterShare.claimAssigned: anyone may push assigned income to its payee."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from tests.support.contracts.enforcement import ALL, is_conserved
from tests.support.contracts.holdings import HOLDER_SHARES, equals_or_one_less
from tests.support.contracts.income import DAY, SCALE, OpenShare, is_rounded_down, streamed
from tests.support.contracts.scenario import USD, travel_to

FUNDING = 10_000 * USD


@pytest.fixture
def lender(customer: AccountAPI) -> AccountAPI:
    return customer


@pytest.fixture
def assigned_stream_start(
    held_share: OpenShare,
    share: ContractInstance,
    holder: AccountAPI,
    taker: AccountAPI,
    lender: AccountAPI,
) -> int:
    """The second at which $10,000 began to stream, a quarter of them to the lender."""
    share.encumber(taker, HOLDER_SHARES, sender=holder)
    share.assignIncome(taker, HOLDER_SHARES // 3, lender, sender=holder)
    return int(held_share.fund(FUNDING).timestamp)


def test_claim_assigned__by_anyone__pays_the_payee_and_keeps_the_fraction(
    share, stablecoin, holder, other_holder, lender, attacker, assigned_stream_start
):
    """The holder has assigned a quarter of the streaming `FUNDING` to the lender."""
    balance_before = stablecoin.balanceOf(lender)
    chain.pending_timestamp = assigned_stream_start + DAY // 7

    receipt = share.claimAssigned(holder, lender, sender=attacker)
    exact = streamed(FUNDING, assigned_stream_start, assigned_stream_start + DAY // 7) / 4
    paid = receipt.return_value
    assert is_rounded_down(paid, exact)
    assert stablecoin.balanceOf(lender) == balance_before + paid

    [event] = receipt.decode_logs(share.AssignedIncomeClaimed)
    assert event.owner == holder.address
    assert event.payee == lender.address
    assert event.amountUsd6 == paid
    assert event.claimedUsd6 == paid
    state = share.interestState(holder, lender)
    assert state.claimed == paid
    assert 0 < state.earned < SCALE
    assert share.claimedUsd6(holder) == 0
    assert is_conserved(share, owners=(holder, other_holder), interests=[(holder, lender)])


def test_claim_assigned__second_claim__logs_the_total_of_both(
    share, holder, lender, attacker, assigned_stream_start
):
    """The holder has assigned a quarter of the streaming `FUNDING` to the lender."""
    chain.pending_timestamp = assigned_stream_start + DAY // 7
    paid = share.claimAssigned(holder, lender, sender=attacker).return_value

    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.
    receipt = share.claimAssigned(holder, lender, sender=attacker)
    [event] = receipt.decode_logs(share.AssignedIncomeClaimed)
    assert event.claimedUsd6 == paid + event.amountUsd6
    assert equals_or_one_less(event.claimedUsd6, FUNDING // 4)


@pytest.mark.usefixtures("assigned_stream_start")
def test_claim_assigned__less_than_a_unit__refused(held_share, share, holder, lender, attacker):
    """`holder` has assigned a quarter of every funding to `lender`."""
    # The first claim takes all whole units that the lender has earned so far.
    funded_at = held_share.fund(1).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    share.claimAssigned(holder, lender, sender=attacker)

    # One more unit of income earns the lender only a quarter of a unit.
    funded_at = held_share.fund(1).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.

    assert 0 < share.interestState(holder, lender).earned < SCALE
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=lender.address):
        share.claimAssigned(holder, lender, sender=lender)


def test_claim_assigned__no_assignment__refused(
    share, holder, other_holder, lender, attacker, assigned_stream_start
):
    """Only `holder` has assigned income, and only to `lender`."""
    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.

    with ape.reverts(share.ClusterShare_NothingToClaim, owner=attacker.address):
        share.claimAssigned(holder, attacker, sender=attacker)
    with ape.reverts(share.ClusterShare_NothingToClaim, owner=lender.address):
        share.claimAssigned(other_holder, lender, sender=lender)


def test_claim_assigned__owner_frozen__refused_only_under_a_full_freeze(
    share, holder, lender, enforcement, assigned_stream_start
):
    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.
    share.setFrozenTokens(holder, ALL, sender=enforcement)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=holder.address):
        share.claimAssigned(holder, lender, sender=lender)
    share.setFrozenTokens(holder, ALL - 1, sender=enforcement)
    assert share.claimAssigned(holder, lender, sender=lender).return_value > 0


def test_claim_assigned__payee_frozen__refused_only_under_a_full_freeze(
    share, holder, lender, enforcement, assigned_stream_start
):
    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.
    share.setFrozenTokens(lender, ALL, sender=enforcement)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=lender.address):
        share.claimAssigned(holder, lender, sender=lender)
    assert share.claim(sender=holder).return_value > 0
    share.setFrozenTokens(lender, 1, sender=enforcement)
    assert share.claimAssigned(holder, lender, sender=lender).return_value > 0


def test_claim_assigned__payee_recovered__its_successor_is_paid(
    share, stablecoin, scenario, holder, lender, newcomer, enforcement, assigned_stream_start
):
    """A recovery leaves the successor frozen, so it is paid only after the freeze is lifted."""
    successor = newcomer
    scenario.attest(successor)
    balance_before = stablecoin.balanceOf(lender)
    travel_to(assigned_stream_start + DAY // 2)
    share.setFrozenTokens(lender, ALL, sender=enforcement)
    share.recover(lender, successor, sender=enforcement)
    with ape.reverts(share.ClusterShare_IncomeFrozen, owner=successor.address):
        share.claimAssigned(holder, lender, sender=lender)

    share.setFrozenTokens(successor, 0, sender=enforcement)
    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.
    receipt = share.claimAssigned(holder, lender, sender=lender)
    [event] = receipt.decode_logs(share.AssignedIncomeClaimed)
    assert event.payee == lender.address
    assert stablecoin.balanceOf(successor) == receipt.return_value > 0
    assert stablecoin.balanceOf(lender) == balance_before


@pytest.mark.usefixtures("assigned_stream_start")
def test_claim_assigned__owner_has_set_a_payee__that_payee_gets_only_the_owners_income(
    held_share, share, stablecoin, holder, lender, payee
):
    share.setPayee(payee, sender=holder)
    funded_at = held_share.fund(8 * USD).timestamp
    travel_to(funded_at + 2 * DAY)  # The stream has ended.
    share.claimAssigned(holder, lender, sender=holder)
    assert stablecoin.balanceOf(payee) == 0
    share.claim(sender=holder)
    assert stablecoin.balanceOf(payee) == share.claimedUsd6(holder) > 0


def test_claim_assigned__payee_blacklisted_by_the_stablecoin__blocks_only_that_payees_claim(
    share, stablecoin, deployer, holder, lender, assigned_stream_start
):
    travel_to(assigned_stream_start + 2 * DAY)  # The stream has ended.
    stablecoin.blacklist(lender, sender=deployer)
    with ape.reverts("Blacklistable: account is blacklisted"):
        share.claimAssigned(holder, lender, sender=lender)
    assert share.claim(sender=holder).return_value > 0
    stablecoin.unBlacklist(lender, sender=deployer)
    assert share.claimAssigned(holder, lender, sender=lender).return_value > 0
