"""Enforcement.executeOrder: what two signatures and time do to frozen shares."""

import ape
import pytest
from ape import chain
from ape.api import AccountAPI

from tests.support.contracts.enforcement import (
    ALL,
    DAY,
    FREEZE_COOLDOWN,
    FREEZE_SECONDS,
    EnforcedCluster,
    FreezeState,
    OrderStatus,
    attest_replacement,
    close_books,
    open_registered_share,
    reverts_in_inner_call,
)
from tests.support.contracts.holdings import (
    HOLDER_FRACTION,
    HOLDER_SHARES,
    OTHER_SHARES,
    equals_or_one_less,
)
from tests.support.contracts.income import is_close, streamed
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to


@pytest.fixture
def replacement(scenario: Scenario, holder: AccountAPI, keeper: AccountAPI) -> AccountAPI:
    """Another wallet of the holder's investor."""
    attest_replacement(scenario, holder, keeper)
    return keeper


def execute(enforced_cluster: EnforcedCluster, order_id: int, by: AccountAPI) -> int:
    """Execute: the second of it."""
    return int(enforced_cluster.enforcement.executeOrder(order_id, sender=by).timestamp)


# ---------------------------------------------------------------------- when


def test_execute_order__confirmed_and_due__anyone_can_execute_it_once(
    enforced_cluster, holder, other_holder, attacker
):
    enforced_cluster.freeze(holder, 5 * SHARE)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, 2 * SHARE)
    enforced_cluster.confirm_and_wait(order_id)

    receipt = enforced_cluster.enforcement.executeOrder(order_id, sender=attacker)
    [event] = receipt.decode_logs(enforced_cluster.enforcement.OrderExecuted)
    assert event.orderId == order_id
    assert event.actor == attacker.address
    assert enforced_cluster.share.balanceOf(other_holder) == OTHER_SHARES + 2 * SHARE
    assert OrderStatus(enforced_cluster.enforcement.order(order_id).status) is OrderStatus.EXECUTED
    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_OrderClosed,
        orderId=order_id,
        status=OrderStatus.EXECUTED,
    ):
        execute(enforced_cluster, order_id, by=attacker)


def test_execute_order__unconfirmed__refused_however_late(enforced_cluster, holder, other_holder):
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    chain.pending_timestamp = enforced_cluster.enforcement.order(order_id).executableAt + DAY
    with ape.reverts(enforced_cluster.enforcement.Enforcement_NotConfirmed, orderId=order_id):
        execute(enforced_cluster, order_id, by=enforced_cluster.agent)


def test_execute_order__before_its_delay_or_at_its_expiry__refused(
    enforced_cluster, holder, other_holder
):
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_freeze(holder)
    first = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    second = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    for order_id in (first, second):
        enforced_cluster.confirm(order_id)
    executable_at = enforced_cluster.enforcement.order(first).executableAt
    chain.pending_timestamp = executable_at - 1

    with ape.reverts(enforced_cluster.enforcement.Enforcement_TooEarly, executableAt=executable_at):
        execute(enforced_cluster, first, by=holder)

    chain.pending_timestamp = enforced_cluster.enforcement.order(first).expiresAt - 1
    execute(enforced_cluster, first, by=holder)  # Accepted in its last second.

    expires_at = enforced_cluster.enforcement.order(second).expiresAt
    chain.pending_timestamp = expires_at
    with ape.reverts(enforced_cluster.enforcement.Enforcement_TooLate, expiresAt=expires_at):
        execute(enforced_cluster, second, by=holder)


def test_execute_order__refused_by_the_holding_rules__can_be_tried_again(
    enforced_cluster, scenario, holder, newcomer
):
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_transfer(holder, newcomer, SHARE)
    enforced_cluster.confirm_and_wait(order_id)
    with reverts_in_inner_call(
        enforced_cluster.share.ERC7943CannotReceive, account=newcomer.address
    ):
        execute(enforced_cluster, order_id, by=holder)

    scenario.attest(newcomer)
    execute(enforced_cluster, order_id, by=holder)
    assert enforced_cluster.share.balanceOf(newcomer) == SHARE


# ---------------------------------------------------------------------- forced transfers


def test_execute_order__transfer_of_more_than_is_frozen_by_then__refused(
    enforced_cluster, holder, other_holder
):
    enforced_cluster.freeze(holder, 50)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, 50)
    enforced_cluster.unfreeze(holder, down_to=49, by=enforced_cluster.agent)
    enforced_cluster.confirm_and_wait(order_id)

    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_NotFrozen,
        account=holder.address,
        amount=50,
        frozen=49,
    ):
        execute(enforced_cluster, order_id, by=enforced_cluster.agent)


def test_execute_order__transfer_above_the_balance__refused(enforced_cluster, holder, other_holder):
    order_id = enforced_cluster.propose_transfer(holder, other_holder, HOLDER_SHARES)
    enforced_cluster.share.transfer(other_holder, 1, sender=holder)
    enforced_cluster.freeze(holder, ALL)
    enforced_cluster.confirm_and_wait(order_id)

    with reverts_in_inner_call(
        enforced_cluster.share.ERC20InsufficientBalance,
        sender=holder.address,
        balance=HOLDER_SHARES - 1,
        needed=HOLDER_SHARES,
    ):
        execute(enforced_cluster, order_id, by=enforced_cluster.agent)


@pytest.mark.parametrize("amount", [1, 29])
def test_execute_order__partly_confirmed_freeze__takes_unconfirmed_shares_first(
    enforced_cluster, holder, other_holder, amount
):
    expires_at = enforced_cluster.freeze(holder, 50).timestamp + FREEZE_SECONDS
    enforced_cluster.confirm_freeze(holder, 20)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, amount)
    enforced_cluster.confirm_and_wait(order_id)

    execute(enforced_cluster, order_id, by=other_holder)

    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=50 - amount, confirmed=20, expires_at=expires_at
    )


@pytest.mark.parametrize("amount", [30, 31, 49, 50])
def test_execute_order__takes_all_30_unconfirmed_shares_or_more__starts_the_cooldown(
    enforced_cluster, holder, other_holder, amount
):
    enforced_cluster.freeze(holder, 50)
    enforced_cluster.confirm_freeze(holder, 20)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, amount)
    enforced_cluster.confirm_and_wait(order_id)

    executed_at = execute(enforced_cluster, order_id, by=other_holder)

    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=50 - amount, confirmed=50 - amount, cooldown_until=executed_at + FREEZE_COOLDOWN
    )


def test_execute_order__transfer_from_a_fully_frozen_holder__freeze_is_unchanged(
    enforced_cluster, holder, other_holder
):
    expires_at = enforced_cluster.freeze(holder, ALL).timestamp + FREEZE_SECONDS
    enforced_cluster.confirm_freeze(holder, HOLDER_SHARES)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, HOLDER_SHARES)
    enforced_cluster.confirm_and_wait(order_id)
    execute(enforced_cluster, order_id, by=other_holder)

    assert enforced_cluster.freeze_state(holder) == FreezeState(
        frozen=ALL, confirmed=HOLDER_SHARES, expires_at=expires_at
    )
    assert enforced_cluster.share.balanceOf(holder) == 0


def test_execute_order__transfer_while_books_are_closed__moves(
    enforced_cluster, holder, other_holder
):
    close_books(enforced_cluster.held_share)
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    enforced_cluster.confirm_and_wait(order_id)
    execute(enforced_cluster, order_id, by=other_holder)
    assert enforced_cluster.share.balanceOf(other_holder) == OTHER_SHARES + SHARE


# ---------------------------------------------------------------------- recoveries


def test_execute_order__recovery__moves_shares_income_and_freeze(
    enforced_cluster, holder, other_holder, replacement
):
    holders_income = 4_000 * USD * HOLDER_FRACTION
    start = enforced_cluster.held_share.fund(4_000 * USD).timestamp
    expires_at = enforced_cluster.freeze(holder, ALL).timestamp + FREEZE_SECONDS
    order_id = enforced_cluster.propose_recovery(holder, replacement)
    enforced_cluster.confirm_and_wait(order_id)
    receipt = enforced_cluster.enforcement.executeOrder(order_id, sender=replacement)

    # Shares, income and the freeze move to the replacement.
    assert enforced_cluster.share.balanceOf(replacement) == HOLDER_SHARES
    assert enforced_cluster.share.successorOf(holder) == replacement.address
    assert is_close(enforced_cluster.held_share.earned(replacement), holders_income)
    assert enforced_cluster.held_share.is_conserved(holder, replacement, other_holder)
    assert enforced_cluster.freeze_state(replacement) == FreezeState(
        frozen=ALL, expires_at=expires_at
    )
    assert enforced_cluster.freeze_state(holder) == FreezeState(frozen=0)

    [event] = receipt.decode_logs(enforced_cluster.enforcement.FreezeMoved)
    assert event.lost == holder.address
    assert event.replacement == replacement.address
    assert event.confirmedAmount == 0
    assert event.expiresAt == expires_at

    # The replacement can claim the income once its inherited freeze is lifted.
    travel_to(start + 15 * DAY)  # A day after the recovery's delay.
    with ape.reverts(enforced_cluster.share.ClusterShare_IncomeFrozen, owner=replacement.address):
        enforced_cluster.share.claim(sender=replacement)
    enforced_cluster.unfreeze(replacement, down_to=0, by=enforced_cluster.agent)
    paid = enforced_cluster.share.claim(sender=replacement).return_value
    assert equals_or_one_less(paid, holders_income)


def test_execute_order__recovery__blocks_the_lost_wallet_in_this_share_only(
    enforced_cluster, scenario, holder, other_holder, replacement
):
    identity = scenario.system.identity
    _, other_share = scenario.live_cluster([holder, replacement], [SHARE, SHARE])
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_recovery(holder, replacement)
    enforced_cluster.confirm_and_wait(order_id)

    enforced_cluster.enforcement.executeOrder(order_id, sender=replacement)

    # The lost wallet is blocked in this share, but can still send `other_share`.
    assert identity.canReceive(holder)
    assert not enforced_cluster.share.canSend(holder)
    with ape.reverts(enforced_cluster.share.ERC7943CannotReceive, account=holder.address):
        enforced_cluster.share.transfer(holder, 1, sender=other_holder)
    other_share.transfer(replacement, 1, sender=holder)


def test_execute_order__recovery__inherited_freeze_lapses_at_its_original_expiry(
    enforced_cluster, holder, other_holder, replacement
):
    expires_at = enforced_cluster.freeze(holder, ALL).timestamp + FREEZE_SECONDS
    enforced_cluster.recover(holder, replacement)
    chain.pending_timestamp = expires_at
    enforced_cluster.lapse(replacement, by=replacement)
    # Does not revert: nothing is frozen any more.
    enforced_cluster.share.transfer(other_holder, HOLDER_SHARES, sender=replacement)


@pytest.mark.parametrize("frozen", [0, 1, HOLDER_SHARES])
def test_execute_order__recovery_of_a_wallet_that_is_not_fully_frozen__refused(
    enforced_cluster, holder, replacement, frozen
):
    order_id = enforced_cluster.propose_recovery(holder, replacement)
    if frozen:
        enforced_cluster.freeze(holder, frozen)
    enforced_cluster.confirm_and_wait(order_id)

    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_NotFrozen,
        account=holder.address,
        amount=ALL,
        frozen=frozen,
    ):
        execute(enforced_cluster, order_id, by=replacement)


def test_execute_order__recovery_to_a_wallet_that_may_not_receive_any_more__refused(
    enforced_cluster, scenario, compliance, holder, replacement
):
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_recovery(holder, replacement)
    scenario.system.identity.revokeWallet(replacement, sender=compliance)
    enforced_cluster.confirm_and_wait(order_id)

    with reverts_in_inner_call(
        enforced_cluster.share.ERC7943CannotReceive, account=replacement.address
    ):
        execute(enforced_cluster, order_id, by=replacement)
    assert enforced_cluster.share.canSend(holder)


def test_execute_order__recovery_of_income_without_balance__moves_it(
    enforced_cluster, holder, other_holder, replacement
):
    start = enforced_cluster.held_share.fund(4_000 * USD).timestamp
    chain.pending_timestamp = start + DAY // 2
    enforced_cluster.share.transfer(other_holder, HOLDER_SHARES, sender=holder)
    enforced_cluster.recover(holder, replacement)
    expected = streamed(4_000 * USD, start, start + DAY // 2) * HOLDER_FRACTION
    assert is_close(enforced_cluster.held_share.earned(replacement), expected)
    assert enforced_cluster.held_share.earned(holder) == 0


@pytest.mark.parametrize("confirmed", [0, 7], ids=["unconfirmed", "partly confirmed"])
def test_execute_order__recovery_to_an_unfrozen_wallet__carries_over_a_freeze_that_can_be_lowered(
    enforced_cluster, holder, replacement, confirmed
):
    frozen_at = _freeze_and_confirm(enforced_cluster, holder, frozen=ALL, confirmed=confirmed)

    enforced_cluster.recover(holder, replacement)

    assert enforced_cluster.freeze_state(replacement) == FreezeState(
        frozen=ALL, confirmed=confirmed, expires_at=frozen_at + FREEZE_SECONDS
    )
    # The trustee can lower the freeze without a revert.
    enforced_cluster.unfreeze(replacement, max(confirmed - 1, 0), by=enforced_cluster.trustee)


@pytest.mark.parametrize(
    ("lost_confirmed", "own_confirmed", "confirmed", "expires"),
    [
        pytest.param(7, 5, 7 + 5, "as lost wallet", id="own freeze is confirmed"),
        pytest.param(7, 3, 7 + 3, "as replacement", id="own freeze is partly confirmed"),
        pytest.param(0, 5, 0 + 5, "as lost wallet", id="only own freeze is confirmed"),
        pytest.param(ALL, 5, ALL, "never", id="lost wallet is fully confirmed"),
    ],
)
def test_execute_order__recovery_to_a_frozen_wallet__merges_both_freezes(
    enforced_cluster, holder, replacement, lost_confirmed, own_confirmed, confirmed, expires
):
    """`own` is the replacement's freeze of 5. The confirmed amounts add up. Only an unconfirmed
    part expires; if both wallets have one, the later expiry applies."""
    lost_at = _freeze_and_confirm(enforced_cluster, holder, frozen=ALL, confirmed=lost_confirmed)
    chain.pending_timestamp = lost_at + DAY
    own_at = _freeze_and_confirm(enforced_cluster, replacement, frozen=5, confirmed=own_confirmed)
    expiries = {
        "as lost wallet": lost_at + FREEZE_SECONDS,
        "as replacement": own_at + FREEZE_SECONDS,
        "never": 0,
    }

    enforced_cluster.recover(holder, replacement)

    assert enforced_cluster.freeze_state(replacement) == FreezeState(
        frozen=ALL, confirmed=confirmed, expires_at=expiries[expires]
    )
    # The trustee can lower the merged freeze without a revert.
    enforced_cluster.unfreeze(replacement, confirmed - 1, by=enforced_cluster.trustee)


def _freeze_and_confirm(cluster, wallet, *, frozen, confirmed):
    """Return the time of the freeze."""
    frozen_at = cluster.freeze(wallet, frozen).timestamp
    if confirmed:
        cluster.confirm_freeze(wallet, confirmed)
    return frozen_at


def test_execute_order__recovery_to_a_wallet_in_cooldown__keeps_the_cooldown(
    enforced_cluster, holder, replacement
):
    enforced_cluster.freeze(replacement, 5)
    lifted_at = enforced_cluster.unfreeze(
        replacement, down_to=0, by=enforced_cluster.agent
    ).timestamp
    enforced_cluster.recover(holder, replacement)
    assert enforced_cluster.freeze_state(replacement).cooldown_until == lifted_at + FREEZE_COOLDOWN


def test_execute_order__second_recovery_of_one_wallet__refused(
    enforced_cluster, scenario, holder, replacement
):
    """A recovery needs a fully frozen wallet, but the first one has moved the freeze away."""
    enforced_cluster.freeze(holder, ALL)
    orders = [enforced_cluster.propose_recovery(holder, replacement) for _ in range(2)]
    for order_id in orders:
        enforced_cluster.confirm_and_wait(order_id)
    execute(enforced_cluster, orders[0], by=replacement)

    with ape.reverts(
        enforced_cluster.enforcement.Enforcement_NotFrozen,
        account=holder.address,
        amount=ALL,
        frozen=0,
    ):
        execute(enforced_cluster, orders[1], by=replacement)


def test_execute_order__recovery_on_closed_books__moves(enforced_cluster, holder, replacement):
    close_books(enforced_cluster.held_share)
    enforced_cluster.recover(holder, replacement)
    assert enforced_cluster.share.balanceOf(replacement) == HOLDER_SHARES


def test_execute_order__of_one_cluster__touches_no_other(
    enforced_cluster, scenario, customer, holder, other_holder, attacker
):
    other = open_registered_share(scenario, customer, enforced_cluster.enforcement)
    scenario.issue(other.share, [holder], [SHARE])
    enforced_cluster.freeze(holder, ALL)
    order_id = enforced_cluster.propose_transfer(holder, other_holder, SHARE)
    enforced_cluster.confirm_and_wait(order_id)
    execute(enforced_cluster, order_id, by=attacker)

    assert other.share.balanceOf(holder) == SHARE
    assert other.share.getFrozenTokens(holder) == 0
