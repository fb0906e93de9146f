"""HoldingRules.beforeMove and refusalOf: may these shares leave here and come there, and why not.

    sender (not of an issue; nothing is asked of one by order)
    └─ class locked until a later second → Locked
    receiver (not of a burn)
    ├─ attested: never, expired, revoked → ERC7943CannotReceive
    └─ of an excluded country: rule on, another investor → CountryExcluded
    amount 0, or both wallets of one investor → no more is asked, nothing is counted

Every refusal is looked at both ways: foretold by `refusalOf` and met in `beforeMove`.
"""

import pytest
from ape import chain
from ape.utils import ZERO_ADDRESS

from tests.support.contracts.compliance import (
    DAY_SECONDS,
    NETHERLANDS,
    NEWCOMER,
    NO_ONE,
    OTHER_SECOND_WALLET,
    SECOND_WALLET,
    THIRD_PARTY,
    USA,
    Refusal,
    today,
)
from tests.support.contracts.scenario import investor_id, travel_to

pytestmark = pytest.mark.usefixtures("two_investors")
LAST_DAY = 65_535
NO_LIMIT = 0
"""The limit in a refusal that is not about a number."""
INITIAL_HOLDING = 100
"""The units that `two_investors` gives to each investor."""


# ---------------------------------------------------------------------------- sender


@pytest.mark.parametrize("investor_class", [1, 2, 3])
def test_before_move__class_locked__refused_until_the_day_begins(
    limited_share, scenario, holder, other_holder, investor_class
):
    # A lock-up can be set only while no shares exist.
    for wallet in (holder, other_holder):
        limited_share.burn(wallet, INITIAL_HOLDING)
    chain.mine(deltatime=10)  # An attestation must be newer than the one it replaces.
    scenario.attest(holder, investorId=investor_id(1), investorClass=investor_class)
    day = today() + 3
    unlock_at = day * DAY_SECONDS
    unlock_day_by_class = {1: 0, 2: 0, 3: 0} | {investor_class: day}
    limited_share.set_limits(lockedUntilDay=list(unlock_day_by_class.values()))
    limited_share.issue(holder, INITIAL_HOLDING)

    travel_to(unlock_at - 2)
    for to, amount in ((other_holder, 1), (other_holder, 0), (SECOND_WALLET, 1), (ZERO_ADDRESS, 1)):
        assert limited_share.refusal(holder, to, amount) == (Refusal.SENDER_LOCKED, unlock_at)

    chain.pending_timestamp = unlock_at - 1
    limited_share.assert_reverts(
        holder,
        other_holder,
        amount=1,
        error=limited_share.rules.HoldingRules_Locked,
        forced=False,
        account=holder.address,
        investorClass=investor_class,
        untilAt=unlock_at,
    )
    travel_to(unlock_at)
    limited_share.move(holder, other_holder, 1)  # No longer reverts.


def test_before_move__another_class_locked__moves(limited_share, holder, other_holder):
    """`lockedUntilDay` lists classes 1 to 3. Both investors are in class 2."""
    # A lock-up can be set only while no shares exist.
    for wallet in (holder, other_holder):
        limited_share.burn(wallet, INITIAL_HOLDING)
    limited_share.set_limits(lockedUntilDay=[LAST_DAY, 0, LAST_DAY])
    limited_share.issue(holder, INITIAL_HOLDING)
    limited_share.move(holder, other_holder, 1)

    assert limited_share.token.balanceOf(other_holder) == 1


def test_before_move__class_locked_and_forced__moves(limited_share, holder, other_holder):
    # A lock-up can be set only while no shares exist.
    for wallet in (holder, other_holder):
        limited_share.burn(wallet, INITIAL_HOLDING)
    limited_share.set_limits(lockedUntilDay=[LAST_DAY, LAST_DAY, LAST_DAY])
    limited_share.issue(holder, INITIAL_HOLDING)
    limited_share.move(holder, other_holder, 1, forced=True)

    assert limited_share.token.balanceOf(other_holder) == 1


def test_before_move__sender_revoked__moves(
    limited_share, scenario, holder, other_holder, compliance
):
    """Expiry and revocation stop receiving only."""
    limited_share.rules.revokeInvestor(investor_id(1), sender=compliance)
    limited_share.move(holder, other_holder, INITIAL_HOLDING)

    assert limited_share.token.balanceOf(holder) == 0


def test_before_move__sender_never_attested__counts_as_a_separate_holder(
    identity, scenario, attacker
):
    """`attacker` acts as a share, and reports the balances before each move. Two issues raise the
    count to 2. Each time the unattested sender empties its balance, one holder is deducted."""
    unattested = NO_ONE
    scenario.attest(THIRD_PARTY, investorId=investor_id(4))

    def holders_after(
        sender: str, to: str, amount: int, sender_balance: int, receiver_balance: int
    ) -> int:
        identity.beforeMove(
            sender, to, amount, sender_balance, receiver_balance, False, sender=attacker
        )
        return int(identity.holdersOf(attacker))

    assert (
        holders_after(ZERO_ADDRESS, NEWCOMER, amount=5, sender_balance=0, receiver_balance=0) == 1
    )
    assert (
        holders_after(ZERO_ADDRESS, THIRD_PARTY, amount=5, sender_balance=0, receiver_balance=0)
        == 2
    )

    # The count falls only when the sender transfers or burns its whole balance.
    assert holders_after(unattested, NEWCOMER, amount=4, sender_balance=5, receiver_balance=5) == 2
    assert holders_after(unattested, NEWCOMER, amount=1, sender_balance=1, receiver_balance=9) == 1
    assert (
        holders_after(unattested, ZERO_ADDRESS, amount=1, sender_balance=1, receiver_balance=0) == 0
    )


# ---------------------------------------------------------------------------- receiver


def test_before_move__receiver_never_attested__refused(limited_share, holder):
    error = limited_share.rules.ERC7943CannotReceive
    predicted = (Refusal.RECEIVER_NOT_ATTESTED, NO_LIMIT)
    for amount in (0, 1):
        limited_share.assert_refused(holder, NO_ONE, amount, predicted, error, account=NO_ONE)
    limited_share.assert_refused(ZERO_ADDRESS, NO_ONE, 1, predicted, error, account=NO_ONE)
    limited_share.assert_reverts(holder, NO_ONE, amount=1, error=error, forced=True, account=NO_ONE)


def test_before_move__receiver_expired__refused_from_that_second(limited_share, scenario, holder):
    expires_at = int(chain.pending_timestamp) + 1_000
    chain.mine(deltatime=10)  # An attestation must be newer than the one it replaces.
    scenario.attest(NEWCOMER, investorId=investor_id(3), expiresAt=expires_at)
    travel_to(expires_at - 1)
    assert limited_share.refusal(holder, NEWCOMER, amount=1) == (Refusal.NONE, NO_LIMIT)

    travel_to(expires_at)
    limited_share.assert_refused(
        holder,
        NEWCOMER,
        amount=1,
        predicted=(Refusal.RECEIVER_NOT_ATTESTED, NO_LIMIT),
        error=limited_share.rules.ERC7943CannotReceive,
        account=NEWCOMER,
    )


def test_before_move__senders_own_second_wallet_revoked__refused(limited_share, holder, compliance):
    limited_share.rules.revokeWallet(SECOND_WALLET, sender=compliance)
    limited_share.assert_refused(
        holder,
        SECOND_WALLET,
        amount=1,
        predicted=(Refusal.RECEIVER_NOT_ATTESTED, NO_LIMIT),
        error=limited_share.rules.ERC7943CannotReceive,
        account=SECOND_WALLET,
    )


def test_before_move__country_excluded__refused(limited_share, scenario, holder):
    chain.mine(deltatime=10)  # An attestation must be newer than the one it replaces.
    scenario.attest(NEWCOMER, investorId=investor_id(3), country=USA)
    limited_share.exclude(USA)
    limited_share.set_limits(excludesCountries=True)
    error = limited_share.rules.HoldingRules_CountryExcluded
    predicted = (Refusal.COUNTRY_EXCLUDED, USA)
    for amount in (0, 1):
        limited_share.assert_refused(
            holder, NEWCOMER, amount, predicted, error, account=NEWCOMER, country=USA
        )
    limited_share.assert_refused(
        ZERO_ADDRESS, NEWCOMER, 1, predicted, error, account=NEWCOMER, country=USA
    )
    limited_share.assert_reverts(
        holder, NEWCOMER, amount=1, error=error, forced=True, account=NEWCOMER, country=USA
    )


def test_before_move__country_listed_but_exclusion_is_off__moves(limited_share, holder):
    """The newcomer lives in the Netherlands."""
    limited_share.exclude(NETHERLANDS)
    limited_share.move(holder, NEWCOMER, 1)

    assert limited_share.token.balanceOf(NEWCOMER) == 1


def test_before_move__another_country_excluded__moves(limited_share, holder):
    """The newcomer lives in the Netherlands."""
    limited_share.exclude(USA, NETHERLANDS - 1, NETHERLANDS + 1)
    limited_share.set_limits(excludesCountries=True)
    limited_share.move(holder, NEWCOMER, 1)

    assert limited_share.token.balanceOf(NEWCOMER) == 1


def test_before_move__own_wallet_in_an_excluded_country__moves(limited_share, holder, other_holder):
    """All wallets are Dutch. Of the two receivers, only `SECOND_WALLET` is the holder's."""
    limited_share.exclude(NETHERLANDS)
    limited_share.set_limits(excludesCountries=True)
    limited_share.move(holder, SECOND_WALLET, 30)
    limited_share.move(holder, SECOND_WALLET, 30, forced=True)

    refusal, _ = limited_share.refusal(holder, OTHER_SECOND_WALLET, amount=1)
    assert refusal == Refusal.COUNTRY_EXCLUDED


# ---------------------------------------------------------------------------- what is skipped


def test_before_move__zero_amount__ignores_limits_and_keeps_the_holder_count(limited_share, holder):
    holders_before = limited_share.holders()
    limited_share.set_limits(minHolding=1_000, maxHolding=1_000, maxHolders=1)
    for sender, to in ((holder, NEWCOMER), (ZERO_ADDRESS, NEWCOMER), (holder, ZERO_ADDRESS)):
        receipt = limited_share.move(sender, to, 0)
        assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.holders() == holders_before == 2


@pytest.mark.parametrize("forced", [False, True])
@pytest.mark.parametrize("amount", [1, 100])
def test_before_move__between_wallets_of_one_investor__ignores_limits_and_keeps_the_count(
    limited_share, holder, amount, forced
):
    limited_share.set_limits(minHolding=1_000, maxHolding=1_000, maxHolders=1)
    receipt = limited_share.move(holder, SECOND_WALLET, amount, forced)
    assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.token.balanceOf(SECOND_WALLET) == amount
    assert limited_share.rules.investorHolding(limited_share.token, holder) == INITIAL_HOLDING


def test_before_move__to_oneself__ignores_limits_and_keeps_the_holder_count(limited_share, holder):
    holders_before = limited_share.holders()
    limited_share.set_limits(minHolding=1_000, maxHolding=1_000, maxHolders=1)
    receipt = limited_share.move(holder, holder, INITIAL_HOLDING)
    assert limited_share.logged_holder_counts(receipt) == []
    assert limited_share.holders() == holders_before == 2
