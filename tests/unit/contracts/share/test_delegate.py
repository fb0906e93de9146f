"""ClusterShare.delegate and votes: as OpenZeppelin's, by Unix second."""

import ape
from ape import chain
from eth_account.messages import encode_typed_data

from tests.support.chain.signing import signed
from tests.support.contracts.holdings import HOLDER_FRACTION, HOLDER_SHARES, OTHER_SHARES
from tests.support.contracts.income import DAY, delegate, is_close, now, past
from tests.support.contracts.scenario import SHARE, USD, travel_to

ZERO_ADDRESS = "0x" + "00" * 20


def test_delegate__to_oneself_then_to_another__moves_the_votes(
    share, holder, other_holder, delegatee
):
    assert share.getVotes(holder) == 0

    delegate(share, holder, sender=holder)
    assert share.getVotes(holder) == HOLDER_SHARES

    receipt = delegate(share, delegatee, sender=holder)
    [event] = receipt.decode_logs(share.DelegateChanged)
    assert event.delegator == holder.address
    assert event.fromDelegate == holder.address
    assert event.toDelegate == delegatee.address

    delegate(share, delegatee, sender=other_holder)
    assert share.getVotes(holder) == 0
    assert share.getVotes(delegatee) == HOLDER_SHARES + OTHER_SHARES
    assert share.delegates(holder) == share.delegates(other_holder) == delegatee.address


def test_delegate__to_the_zero_address__removes_the_votes(share, holder, other_holder, delegatee):
    delegate(share, delegatee, sender=holder)
    delegate(share, ZERO_ADDRESS, sender=holder)
    assert share.getVotes(delegatee) == 0
    share.transfer(other_holder, SHARE, sender=holder)
    assert share.getVotes(delegatee) == 0


def test_delegate__sender_or_receiver_has_delegated__transfers_move_votes(
    share, holder, other_holder, delegatee
):
    delegate(share, holder, sender=holder)
    share.transfer(other_holder, 5, sender=holder)
    assert share.getVotes(holder) == HOLDER_SHARES - 5

    delegate(share, delegatee, sender=other_holder)
    assert share.getVotes(delegatee) == OTHER_SHARES + 5

    share.transfer(other_holder, 7, sender=holder)
    assert share.getVotes(holder) == HOLDER_SHARES - 5 - 7
    assert share.getVotes(delegatee) == OTHER_SHARES + 5 + 7

    delegate(share, ZERO_ADDRESS, sender=holder)
    share.transfer(other_holder, 1, sender=holder)
    assert share.getVotes(holder) == 0
    assert share.getVotes(delegatee) == OTHER_SHARES + 5 + 7 + 1


def test_delegate__before_holding_anything__votes_come_with_the_shares(
    share, scenario, holder, delegatee
):
    delegate(share, delegatee, sender=delegatee)
    scenario.attest(delegatee)
    share.transfer(delegatee, 9, sender=holder)
    assert share.getVotes(delegatee) == 9


def test_get_past_votes__around_a_delegation_and_a_transfer__is_exact_to_the_second(
    share, holder, other_holder
):
    delegated_at = past(delegate(share, holder, sender=holder))
    moved_at = past(share.transfer(other_holder, SHARE, sender=holder))
    travel_to(moved_at + 100)

    assert share.getPastVotes(holder, delegated_at - 1) == 0
    assert share.getPastVotes(holder, delegated_at) == HOLDER_SHARES
    assert share.getPastVotes(holder, moved_at - 1) == HOLDER_SHARES
    assert share.getPastVotes(holder, moved_at) == HOLDER_SHARES - SHARE
    assert share.getPastVotes(holder, moved_at + 99) == HOLDER_SHARES - SHARE
    assert share.getPastTotalSupply(moved_at + 99) == share.totalSupply()


def test_get_past_votes__current_second__refused(share, holder):
    with ape.reverts(share.ERC5805FutureLookup, timepoint=now(), clock=now()):
        share.getPastVotes(holder, now())


def test_delegate__in_mid_stream__moves_no_income(held_share, share, holder, other_holder):
    start = held_share.fund(4_000 * USD).timestamp
    for step, delegatee in enumerate([other_holder, holder, other_holder, holder], start=1):
        chain.pending_timestamp = start + step * DAY // 5
        delegate(share, delegatee, sender=holder)
    travel_to(start + 2 * DAY)  # The stream has ended.
    assert is_close(held_share.earned(holder), 4_000 * USD * HOLDER_FRACTION)
    assert held_share.is_conserved(holder, other_holder)


def test_delegate_by_sig__signed_by_the_holder__delegates_once(share, holder, delegatee, relayer):
    nonce = 0
    expiry = now() + 600
    message = encode_typed_data(
        domain_data={
            "name": share.name(),
            "version": "1",
            "chainId": chain.chain_id,
            "verifyingContract": share.address,
        },
        message_types={
            "Delegation": [
                {"name": "delegatee", "type": "address"},
                {"name": "nonce", "type": "uint256"},
                {"name": "expiry", "type": "uint256"},
            ]
        },
        message_data={"delegatee": delegatee.address, "nonce": nonce, "expiry": expiry},
    )
    arguments = (delegatee, nonce, expiry, *signed(holder, message))
    share.delegateBySig(*arguments, sender=relayer)

    assert share.getVotes(delegatee) == HOLDER_SHARES

    # The votes survive a transfer to oneself, and the signature cannot be replayed.
    share.transfer(holder, 1, sender=holder)
    assert share.getVotes(delegatee) == HOLDER_SHARES
    with ape.reverts(share.InvalidAccountNonce):
        share.delegateBySig(*arguments, sender=relayer)


def test_clock__always__unix_seconds(share):
    assert share.clock() == now()
    assert share.CLOCK_MODE() == "mode=timestamp"
