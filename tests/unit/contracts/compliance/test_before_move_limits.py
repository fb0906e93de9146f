"""HoldingRules.beforeMove and refusalOf: how much an investor may hold, and how many may.

    sender's investor, over all wallets (unforced): left with less than the minimum, not nothing
    receiver's investor, over all wallets: below the minimum, above the maximum
    holders: enters × leaves; one more than the limit → TooManyHolders

Every refusal is looked at both ways: foretold by `refusalOf` and met in `beforeMove`.
"""

import pytest
from ape import chain
from ape.utils import ZERO_ADDRESS

from tests.support.chain import built
from tests.support.contracts.compliance import (
    NEWCOMER,
    OTHER_SECOND_WALLET,
    SECOND_WALLET,
    THIRD_PARTY,
    USA,
    LimitedShare,
    Refusal,
)
from tests.support.contracts.scenario import investor_id

pytestmark = pytest.mark.usefixtures("two_investors")
INITIAL_HOLDING = 100
"""The units that `two_investors` gives to each investor."""


# ---------------------------------------------------------------------------- minimum


@pytest.mark.parametrize(("amount", "left"), [(50, 50), (100, 0)])
def test_before_move__sender_left_with_the_minimum_or_nothing__moves(
    limited_share, holder, other_holder, amount, left
):
    """The holder starts with 100 units."""
    limited_share.set_limits(minHolding=50)
    limited_share.move(holder, other_holder, amount)
    assert limited_share.token.balanceOf(holder) == left


@pytest.mark.parametrize(("amount", "left"), [(51, 49), (99, 1)])
def test_before_move__sender_left_below_the_minimum__refused(
    limited_share, holder, other_holder, amount, left
):
    """The holder starts with 100 units."""
    limited_share.set_limits(minHolding=50)
    error = limited_share.rules.HoldingRules_BelowMinimum
    for to in (other_holder, ZERO_ADDRESS):
        limited_share.assert_refused(
            holder,
            to,
            amount=amount,
            predicted=(Refusal.SENDER_BELOW_MINIMUM, 50),
            error=error,
            account=holder.address,
            holding=left,
            minimum=50,
        )


def test_before_move__forced_and_sender_left_below_the_minimum__moves(
    limited_share, holder, other_holder
):
    limited_share.set_limits(minHolding=50)
    limited_share.move(holder, other_holder, INITIAL_HOLDING - 1, forced=True)
    assert limited_share.holders() == 2
    assert limited_share.token.balanceOf(holder) == 1


def test_before_move__sender_holds_the_rest_in_another_wallet__moves(
    limited_share, holder, other_holder
):
    """`SECOND_WALLET` belongs to the same investor, and alone holds the minimum."""
    limited_share.move(holder, SECOND_WALLET, 50)
    limited_share.set_limits(minHolding=50)
    limited_share.move(holder, other_holder, 50)
    limited_share.issue(holder, 10)
    limited_share.move(holder, other_holder, 5)

    assert limited_share.token.balanceOf(holder) == INITIAL_HOLDING - 50 - 50 + 10 - 5


def test_before_move__sender_empties_a_wallet_and_the_other_is_below_the_minimum__refused(
    limited_share, holder, other_holder
):
    """`holder` starts with 100 units. `SECOND_WALLET` belongs to the same investor."""
    limited_share.move(holder, SECOND_WALLET, 30)
    limited_share.set_limits(minHolding=50)
    limited_share.assert_refused(
        holder,
        other_holder,
        amount=INITIAL_HOLDING - 30,
        predicted=(Refusal.SENDER_BELOW_MINIMUM, 50),
        error=limited_share.rules.HoldingRules_BelowMinimum,
        account=holder.address,
        holding=30,
        minimum=50,
    )


@pytest.mark.parametrize("forced", [False, True])
def test_before_move__receiver_with_less_than_the_minimum__refused(limited_share, holder, forced):
    limited_share.set_limits(minHolding=50)
    for sender in (holder, ZERO_ADDRESS):
        assert limited_share.refusal(sender, NEWCOMER, amount=49) == (
            Refusal.RECEIVER_BELOW_MINIMUM,
            50,
        )
        limited_share.assert_reverts(
            sender,
            NEWCOMER,
            amount=49,
            error=limited_share.rules.HoldingRules_BelowMinimum,
            forced=forced,
            account=NEWCOMER,
            holding=49,
            minimum=50,
        )
    # Exactly the minimum is accepted.
    limited_share.move(holder, NEWCOMER, 50)


def test_before_move__receiver_reaches_the_minimum_with_another_wallet__moves(
    limited_share, holder, other_holder
):
    """The investor of `OTHER_SECOND_WALLET` has `INITIAL_HOLDING` in its first wallet."""
    limited_share.set_limits(minHolding=INITIAL_HOLDING + 1)
    limited_share.issue(OTHER_SECOND_WALLET, 1)
    assert limited_share.token.balanceOf(OTHER_SECOND_WALLET) == 1

    # A newcomer has no other wallet to make up the minimum.
    limited_share.issue(holder, 200)
    assert limited_share.refusal(holder, NEWCOMER, INITIAL_HOLDING) == (
        Refusal.RECEIVER_BELOW_MINIMUM,
        INITIAL_HOLDING + 1,
    )


# ---------------------------------------------------------------------------- maximum


@pytest.mark.parametrize("forced", [False, True])
def test_before_move__receiver_above_the_maximum__refused(
    limited_share, holder, other_holder, forced
):
    maximum = INITIAL_HOLDING + 20
    limited_share.set_limits(maxHolding=maximum)
    assert limited_share.refusal(holder, other_holder, amount=21) == (
        Refusal.RECEIVER_ABOVE_MAXIMUM,
        maximum,
    )
    limited_share.assert_reverts(
        holder,
        other_holder,
        amount=21,
        error=limited_share.rules.HoldingRules_AboveMaximum,
        forced=forced,
        account=other_holder.address,
        holding=INITIAL_HOLDING + 21,
        maximum=maximum,
    )
    # Exactly the maximum is accepted.
    limited_share.move(holder, other_holder, 20)


def test_before_move__receiver_above_the_maximum_with_another_wallet__refused(
    limited_share, holder
):
    maximum = INITIAL_HOLDING + 20
    limited_share.set_limits(maxHolding=maximum)
    limited_share.assert_refused(
        holder,
        OTHER_SECOND_WALLET,
        amount=21,
        predicted=(Refusal.RECEIVER_ABOVE_MAXIMUM, maximum),
        error=limited_share.rules.HoldingRules_AboveMaximum,
        account=OTHER_SECOND_WALLET,
        holding=INITIAL_HOLDING + 21,
        maximum=maximum,
    )
    # Exactly the maximum is accepted.
    limited_share.move(holder, OTHER_SECOND_WALLET, 20)


def test_before_move__sender_above_the_maximum__moves(limited_share, holder):
    """An investor who held more before the limit was set may keep or sell the shares."""
    limited_share.set_limits(maxHolding=10)
    limited_share.move(holder, NEWCOMER, 10)

    assert limited_share.token.balanceOf(holder) == INITIAL_HOLDING - 10


def test_refusal_of__maximum_uint256__does_not_overflow(limited_share, holder, other_holder):
    everything = 2**256 - 1
    assert limited_share.refusal(holder, other_holder, everything) == (Refusal.NONE, 0)
    limited_share.set_limits(maxHolding=10)
    assert limited_share.refusal(holder, other_holder, everything) == (
        Refusal.RECEIVER_ABOVE_MAXIMUM,
        10,
    )


# ---------------------------------------------------------------------------- holders


def test_before_move__third_investor_gets_shares__holder_count_rises_once(limited_share):
    receipt = limited_share.issue(NEWCOMER, 1)
    assert limited_share.logged_holder_counts(receipt) == [3]
    receipt = limited_share.issue(NEWCOMER, 1)
    assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.holders() == 3


def test_before_move__investor_gives_up_its_last_share__holder_count_falls(
    limited_share, holder, other_holder
):
    """These two investors are the only holders."""
    receipt = limited_share.move(holder, other_holder, INITIAL_HOLDING - 1)
    assert limited_share.logged_holder_counts(receipt) == []

    receipt = limited_share.move(holder, other_holder, 1)
    assert limited_share.logged_holder_counts(receipt) == [1]

    receipt = limited_share.burn(other_holder, 2 * INITIAL_HOLDING)
    assert limited_share.logged_holder_counts(receipt) == [0]


def test_before_move__investor_with_two_wallets__stops_counting_only_when_both_are_empty(
    limited_share, holder, other_holder
):
    """Two investors hold shares at the start."""
    limited_share.move(holder, SECOND_WALLET, 1)
    receipt = limited_share.move(holder, other_holder, INITIAL_HOLDING - 1)
    assert limited_share.logged_holder_counts(receipt) == []

    receipt = limited_share.move(SECOND_WALLET, other_holder, 1)
    assert limited_share.logged_holder_counts(receipt) == [1]


def test_before_move__to_a_holders_second_wallet__holder_count_is_unchanged(limited_share, holder):
    """Two investors hold shares at the start."""
    receipt = limited_share.move(holder, OTHER_SECOND_WALLET, 1)
    assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.holders() == 2


def test_before_move__all_to_a_newcomer__holder_count_is_unchanged(limited_share, holder):
    """Two investors hold shares at the start."""
    receipt = limited_share.move(holder, NEWCOMER, INITIAL_HOLDING)
    assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.holders() == 2


@pytest.mark.parametrize("forced", [False, True])
def test_before_move__one_holder_more_than_the_limit__refused(limited_share, holder, forced):
    """Two investors hold shares at the start."""
    limited_share.set_limits(maxHolders=2)
    for sender in (holder, ZERO_ADDRESS):
        assert limited_share.refusal(sender, NEWCOMER, amount=1) == (Refusal.TOO_MANY_HOLDERS, 2)
        limited_share.assert_reverts(
            sender,
            NEWCOMER,
            amount=1,
            error=limited_share.rules.HoldingRules_TooManyHolders,
            forced=forced,
            holders=3,
            limit=2,
        )


def test_before_move__as_many_holders_as_the_limit__moves(limited_share, holder):
    """Two investors already hold shares, so the newcomer is the third."""
    limited_share.set_limits(maxHolders=3)
    limited_share.move(holder, NEWCOMER, 1)
    assert limited_share.holders() == 3


def test_before_move__at_the_holder_limit_and_one_is_replaced__moves(limited_share, holder):
    """Two investors hold shares. One sends its whole holding to a newcomer."""
    limited_share.set_limits(maxHolders=2)
    limited_share.move(holder, NEWCOMER, INITIAL_HOLDING)

    assert limited_share.holders() == 2


def test_before_move__at_the_holder_limit_and_sender_keeps_another_wallet__refused(
    limited_share, holder
):
    """Two investors hold shares at the start."""
    limited_share.move(holder, SECOND_WALLET, 1)
    limited_share.set_limits(maxHolders=2)
    limited_share.assert_refused(
        holder,
        NEWCOMER,
        amount=INITIAL_HOLDING - 1,
        predicted=(Refusal.TOO_MANY_HOLDERS, 2),
        error=limited_share.rules.HoldingRules_TooManyHolders,
        holders=3,
        limit=2,
    )


def test_before_move__limit_lowered_below_the_holder_count__only_new_holders_are_refused(
    limited_share, holder, other_holder
):
    limited_share.issue(NEWCOMER, 10)
    limited_share.set_limits(maxHolders=1)

    # The three holders can still trade, but one who sells out cannot return.
    limited_share.move(holder, other_holder, 50)
    limited_share.move(other_holder, SECOND_WALLET, 5)
    limited_share.move(NEWCOMER, holder, 10)
    assert limited_share.refusal(holder, NEWCOMER, amount=1) == (Refusal.TOO_MANY_HOLDERS, 1)

    # Burning works too. The holder empties both its wallets, which leaves `other_holder`.
    limited_share.burn(holder, INITIAL_HOLDING - 50 + 10)
    limited_share.burn(SECOND_WALLET, 5)
    assert limited_share.holders() == 1


def test_before_move__two_shares__holders_are_counted_separately(
    limited_share, scenario, issuer, holder
):
    """`limited_share` has two holders and no limit."""
    cluster_id = scenario.register_cluster()
    token = scenario.deployer.deploy(built.TestLimitedShare, limited_share.rules, cluster_id)
    other = LimitedShare(token, limited_share.rules, cluster_id, issuer)
    other.set_limits(maxHolders=1)
    other.issue(holder, 1)
    assert other.refusal(ZERO_ADDRESS, NEWCOMER, amount=1) == (Refusal.TOO_MANY_HOLDERS, 1)
    assert other.holders() == 1
    assert limited_share.holders() == 2

    limited_share.issue(NEWCOMER, 1)
    assert limited_share.holders() == 3


# ---------------------------------------------------------------------------- cost


def opcodes(limited_share: LimitedShare, sender: str, to: str, amount: int) -> list[str]:
    """What the rules execute for a move of the share."""
    held = [limited_share.token.balanceOf(wallet) for wallet in (sender, to)]
    calldata = limited_share.rules.beforeMove.encode_input(sender, to, amount, *held, False)
    call = {
        "from": limited_share.token.address,
        "to": limited_share.rules.address,
        "data": calldata.to_0x_hex(),
    }
    trace = chain.provider.make_request("debug_traceCall", [call, "latest", {}])
    return [step["op"] for step in trace["structLogs"]]


def test_before_move__no_limits__reads_only_two_storage_slots(limited_share, holder, other_holder):
    """Both investors have several wallets, but without limits their balances are not needed."""
    executed = opcodes(limited_share, holder.address, other_holder.address, 1)
    assert executed.count("SLOAD") == 2
    assert executed.count("SSTORE") == 0
    assert executed.count("STATICCALL") == 0


def test_before_move__every_limit_and_one_wallet_each__reads_only_four_storage_slots(
    limited_share, scenario
):
    """An investor with a single wallet needs no look-up of other balances."""
    scenario.attest(THIRD_PARTY, investorId=investor_id(4))
    limited_share.issue(NEWCOMER, 20)
    limited_share.issue(THIRD_PARTY, 20)
    limited_share.exclude(USA)
    limited_share.set_limits(minHolding=15, maxHolding=1_000, maxHolders=4, excludesCountries=True)
    executed = opcodes(limited_share, THIRD_PARTY, NEWCOMER, 1)
    assert executed.count("SLOAD") == 4
    assert executed.count("SSTORE") == 0
    assert executed.count("STATICCALL") == 0
