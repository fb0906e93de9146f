"""The amounts held for requests: covered by vouchers and payable, in any order."""

import asyncio
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from rackstream.chain import views
from rackstream.domain.errors import Busy, PaymentRefused
from rackstream.domain.payments.vouchers import MAX_USD6, NO_LIMITS, ClientLimits, Voucher
from rackstream.domain.types import Address, Signature
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.request_payment import (
    LockNeeded,
    OverClientLimit,
    VoucherTooLow,
)
from rackstream.sell.gateway.vouchers.credit_queues import CreditQueues
from rackstream.sell.gateway.vouchers.ledger import (
    EXPIRY_MARGIN_SECONDS,
    LOCK_SECONDS,
    PACE_SECONDS,
    WITHDRAWAL_WINDOW_SECONDS,
    Channel,
    Hold,
    LockState,
    Payer,
)
from tests.support.gateway.simulated_fleet import simulated

PAYER, KEY, OTHER, GATEWAY = (Address("0x" + digit * 40) for digit in "1234")
NOW = 1_000_000
LATER = NOW + 10 * EXPIRY_MARGIN_SECONDS
LOCK_THRESHOLD = 100
USD = 10**6


def channel_of(
    payer: Payer,
    key: Address = KEY,
    *,
    promised: int = 0,
    limit: int = 10**9,
    expires_at: int = LATER,
    collected: int = 0,
    locked: int = 0,
    locked_until: int = 0,
) -> Channel:
    channel = Channel(payer, key, promised_usd6=promised)
    channel.update(views.Channel(limit, expires_at, collected, locked, locked_until))
    channel.spent_usd6 = collected
    payer.channels.append(channel)
    return channel


def on_chain(*, collected: int, locked: int, locked_until: int = LATER) -> views.Channel:
    return views.Channel(10**9, LATER, collected, locked, locked_until)


def voucher(amount: int) -> Voucher:
    return Voucher(PAYER, KEY, GATEWAY, amount, Signature(bytes([amount % 256]) * 65))


def hold(channel: Channel, max_usd6: int) -> Hold:
    return Hold(channel, max_usd6, NOW, needs_voucher=True)


OPEN_COST = Cost(least_usd6=20_000, most_usd6=250_000, offer_usd6=250_000, accepted_usd6=20_000)
"""The cost of a request without `max_tokens`."""


@pytest.mark.parametrize(
    ("balance", "limit", "client_limits", "held"),
    [
        (USD, USD, NO_LIMITS, 250_000),
        (30_000, USD, NO_LIMITS, 30_000),
        (USD, 30_000, NO_LIMITS, 30_000),
        (USD, USD, ClientLimits(total_usd6=30_000), 30_000),
        (USD, USD, ClientLimits(request_usd6=30_000), 30_000),
    ],
)
def test_hold__no_max_tokens__is_lowered_only_by_the_payers_own_money(
    balance, limit, client_limits, held
):
    channel = channel_of(Payer(PAYER, balance), limit=limit)

    assert channel.hold(OPEN_COST, NOW, needs_voucher=False, limits=client_limits).max_usd6 == held


def test_hold__the_voucher_has_a_rest__asks_for_the_whole_answer():
    channel = channel_of(Payer(PAYER, USD), promised=50_000)

    with pytest.raises(VoucherTooLow) as refusal:
        channel.hold(OPEN_COST, NOW, needs_voucher=True)

    assert refusal.value.max_usd6 == refusal.value.cumulative_usd6 == 250_000


@pytest.mark.parametrize(
    ("payer", "limit", "client_limits"),
    [
        ({"balance_usd6": 400_000}, USD, NO_LIMITS),
        ({"balance_usd6": USD, "credit_usd6": 400_000}, USD, NO_LIMITS),
        ({"balance_usd6": USD}, 400_000, NO_LIMITS),
        ({"balance_usd6": USD}, USD, ClientLimits(total_usd6=400_000)),
    ],
)
def test_hold__another_request_holds_the_rest__is_busy_until_that_ends(payer, limit, client_limits):
    channel = channel_of(Payer(PAYER, **payer), promised=USD, limit=limit)
    reserve = partial(channel.hold, OPEN_COST, NOW, needs_voucher=True, limits=client_limits)
    first = reserve()

    with pytest.raises(Busy):
        reserve()
    first.charge(45_000)
    first.release()

    assert reserve().max_usd6 == 250_000


def test_hold__an_earlier_voucher_exceeds_the_clients_limit__keeps_the_limit():
    channel = channel_of(Payer(PAYER, USD), promised=USD)
    channel.spent_usd6 = 15_000

    with pytest.raises(OverClientLimit) as refusal:
        channel.hold(OPEN_COST, NOW, needs_voucher=True, limits=ClientLimits(total_usd6=30_000))

    assert refusal.value.needed_usd6 == 15_000 + 20_000


@simulated
async def test_queue__room_for_one_request__serves_in_turn_until_the_deadline():
    channel = channel_of(Payer(PAYER, 300_000))
    queues = CreditQueues()
    deadline = asyncio.get_running_loop().time() + 25

    async def serve_for_ten_seconds():
        attempt = partial(channel.hold, OPEN_COST, NOW, needs_voucher=False)
        held = await queues.hold(channel, attempt, deadline)
        await asyncio.sleep(10)
        held.release()
        return "served"

    *served, last = await asyncio.gather(
        *(serve_for_ten_seconds() for _ in range(4)), return_exceptions=True
    )

    assert served == ["served"] * 3
    assert isinstance(last, Busy)


def test_hold__above_the_promise__names_the_needed_amount():
    channel = channel_of(Payer(PAYER, balance_usd6=1_000), promised=100)
    hold(channel, max_usd6=60)
    with pytest.raises(VoucherTooLow) as refusal:
        hold(channel, max_usd6=41)
    assert refusal.value.cumulative_usd6 == 60 + 41
    hold(channel, max_usd6=40)  # Just fits, so it does not raise.


def test_hold__several_channels__never_exceed_the_balance():
    payer = Payer(PAYER, balance_usd6=100)
    first = channel_of(payer, promised=1_000)
    second = channel_of(payer, OTHER, promised=1_000)
    hold(first, max_usd6=70)
    with pytest.raises(Busy) as refusal:
        hold(second, max_usd6=31)
    assert refusal.value.limit == 100 - 70
    hold(second, max_usd6=30)  # Just fits, so it does not raise.


def test_hold__withdrawal_announced__reduces_the_balance_until_it_lapses():
    payer = Payer(PAYER, balance_usd6=100, requested_usd6=60, withdrawable_at=NOW)
    channel = channel_of(payer, promised=1_000)
    hold(channel, max_usd6=40).charge(40)
    with pytest.raises(PaymentRefused, match=r"\$0.000060 of the balance is being withdrawn"):
        hold(channel, max_usd6=1)
    payer.withdrawable_at = NOW - WITHDRAWAL_WINDOW_SECONDS
    hold(channel, max_usd6=60)  # Just fits, so it does not raise.


def test_hold__credit_used_up__locked_amount_is_still_available():
    payer = Payer(PAYER, balance_usd6=1_000, credit_usd6=70)
    channel = channel_of(payer, promised=1_000, locked=50, locked_until=LATER)
    hold(channel, max_usd6=70 + 50)
    with pytest.raises(Busy):
        hold(channel, max_usd6=1)


def test_hold__api_key_and_vouchers_on_one_channel__both_are_covered():
    channel = channel_of(Payer(PAYER, balance_usd6=1_000), promised=100)
    by_voucher = hold(channel, max_usd6=80)
    by_key = Hold(channel, max_usd6=50, now=NOW, needs_voucher=False)
    assert channel.held_by_vouchers_usd6 == 80

    by_key.charge(50)
    by_voucher.charge(60)
    by_voucher.release()
    assert channel.held_by_vouchers_usd6 == 0
    assert channel.spent_usd6 == 50 + 60


@pytest.mark.parametrize(("until", "room"), [(NOW + EXPIRY_MARGIN_SECONDS, 100), (LATER, 150)])
def test_hold__lock__counts_until_it_expires(until, room):
    """A lock adds to the credit of 100, unless it is about to expire."""
    payer = Payer(PAYER, balance_usd6=100, credit_usd6=100)
    channel = channel_of(payer, promised=1_000, locked=50, locked_until=until)
    assert channel.room_usd6(NOW) == room
    hold(channel, room)
    assert channel.room_usd6(NOW) == 0


def test_hold__key_limit__is_never_exceeded():
    channel = channel_of(Payer(PAYER, balance_usd6=10**6), promised=10**6, limit=500, collected=400)
    with pytest.raises(PaymentRefused):
        hold(channel, max_usd6=101)
    hold(channel, max_usd6=100)  # Just fits, so it does not raise.


@pytest.mark.parametrize(
    ("limit", "expires_at", "reason"),
    [
        (0, LATER, "no_session"),
        (1, 0, "no_session"),
        (1, NOW + EXPIRY_MARGIN_SECONDS, "session_expired"),
    ],
)
def test_hold__no_session_or_expiring__is_rejected(limit, expires_at, reason):
    channel = channel_of(
        Payer(PAYER, balance_usd6=100), promised=100, limit=limit, expires_at=expires_at
    )
    with pytest.raises(PaymentRefused) as refusal:
        hold(channel, max_usd6=1)
    assert refusal.value.reason == reason


@pytest.mark.parametrize(
    ("payer", "limit", "held", "cause"),
    [
        pytest.param(
            Payer(PAYER, balance_usd6=1_000),
            99,
            0,
            r"has \$0.000099 left of its limit of \$0.000099: raise",
            id="key's limit",
        ),
        pytest.param(
            Payer(PAYER, balance_usd6=1_000, credit_usd6=99),
            1_000,
            0,
            r"lets a payer owe at most \$0.000099",
            id="credit",
        ),
    ],
)
def test_hold__balance_is_enough_but_another_limit_is_not__names_that_limit(
    payer, limit, held, cause
):
    channel = channel_of(payer, promised=1_000, limit=limit)
    hold(channel, held)
    with pytest.raises(PaymentRefused, match=cause) as refusal:
        hold(channel, max_usd6=100)

    assert "add money" not in refusal.value.message


def test_hold__revoked_with_a_lock__does_not_spend_the_lock():
    """A revocation lowers the key's limit to the collected plus the locked amount."""
    terms = {"collected": 40, "locked": 60, "locked_until": LATER, "expires_at": LATER}
    valid = channel_of(Payer(PAYER, balance_usd6=0), promised=100, limit=40 + 60 + 1, **terms)
    revoked = channel_of(Payer(PAYER, balance_usd6=0), promised=100, limit=40 + 60, **terms)

    hold(valid, max_usd6=1)
    with pytest.raises(PaymentRefused, match="was revoked: use another one"):
        hold(revoked, max_usd6=1)


def test_hold__payers_own_key__has_neither_limit_nor_expiry():
    channel = channel_of(
        Payer(PAYER, balance_usd6=100), key=PAYER, promised=100, limit=0, expires_at=0
    )
    assert channel.limit_usd6 == MAX_USD6
    hold(channel, max_usd6=100)  # Just fits, so it does not raise.


def test_charge__above_the_hold__is_capped():
    """`charge` takes the request's total so far, and returns the change."""
    channel = channel_of(Payer(PAYER, balance_usd6=100), promised=100)
    held = hold(channel, max_usd6=50)
    assert held.charge(30) == 30
    assert held.charge(20) == 20 - 30
    assert held.charge(80) == 50 - 20
    assert channel.spent_usd6 == 50
    assert channel.held_usd6 == 0


def test_release__twice_after_a_capped_charge__changes_nothing():
    channel = channel_of(Payer(PAYER, balance_usd6=100), promised=100)
    held = hold(channel, max_usd6=50)
    held.charge(80)

    held.release()
    held.release()
    assert channel.spent_usd6 == 50
    assert channel.held_usd6 == 0


def test_use_voucher__same_amount_again__is_rejected_even_after_many_others():
    channel = channel_of(Payer(PAYER, balance_usd6=10**6))
    for amount in range(1, 6_000):
        channel.use_voucher(voucher(amount), max_usd6=1)
    for amount in (1, 3_000, 5_999):
        with pytest.raises(VoucherTooLow) as refusal:
            channel.use_voucher(voucher(amount), max_usd6=1)
        assert refusal.value.cumulative_usd6 == 6_000

    assert len(channel.used) <= 4_096


def test_use_voucher__out_of_order__each_counts_once_and_the_highest_is_the_promise():
    channel = channel_of(Payer(PAYER, balance_usd6=10**6))
    channel.use_voucher(voucher(20), max_usd6=1)
    channel.use_voucher(voucher(10), max_usd6=1)

    assert channel.promised_usd6 == 20
    assert channel.signature == voucher(20).signature


def test_use_voucher__used_amounts_forgotten__must_exceed_the_promise():
    channel = channel_of(Payer(PAYER, balance_usd6=10**6))
    channel.use_voucher(voucher(20), max_usd6=1)

    channel.forget_used()

    with pytest.raises(VoucherTooLow):
        channel.use_voucher(voucher(15), max_usd6=1)
    channel.use_voucher(voucher(21), max_usd6=1)  # A higher amount is still accepted.


@pytest.mark.property
@settings(max_examples=200)
@given(
    st.integers(0, 500),
    st.lists(
        st.tuples(st.integers(0, 1), st.integers(0, 200), st.integers(0, 200), st.booleans()),
        max_size=30,
    ),
)
def test_hold__random_requests_of_two_keys__never_exceed_the_balance(balance, requests):
    payer = Payer(PAYER, balance)
    channels = [channel_of(payer, key, promised=10**6) for key in (KEY, OTHER)]
    spent = [0, 0]
    open_ = [0, 0]
    for which, max_usd6, used, is_over in requests:
        room = balance - sum(spent) - sum(open_)
        if max_usd6 > room:
            with pytest.raises(Busy if max_usd6 <= balance - sum(spent) else PaymentRefused):
                hold(channels[which], max_usd6)
            continue
        held = hold(channels[which], max_usd6)
        charged = min(max_usd6, used)
        assert held.charge(used) == charged
        spent[which] += charged
        if is_over:
            held.release()
        else:
            open_[which] += max_usd6 - charged
        assert [channel.spent_usd6 for channel in channels] == spent
        assert [channel.held_usd6 for channel in channels] == open_
        assert payer.free_usd6(NOW) == balance - sum(spent) - sum(open_) >= 0


def payer_with_lock_threshold(balance: int, *, above: int = LOCK_THRESHOLD) -> Payer:
    return Payer(PAYER, balance, credit_usd6=10**9, lock_above_usd6=above)


@pytest.mark.parametrize(("promised", "cover"), [(150, 10 + 70 + 31 + LOCK_THRESHOLD), (900, 900)])
def test_hold__above_credit_without_lock__names_the_needed_lock(promised, cover):
    """A lock covers all spent and held amounts, and the threshold again, or else the promise."""
    channel = channel_of(payer_with_lock_threshold(balance=1_000), promised=promised, collected=10)
    hold(channel, max_usd6=70)
    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=31)
    needed = refusal.value
    assert needed.min_usd6 == 10 + 70 + 31
    assert needed.cover_usd6 == cover
    assert needed.cumulative_usd6 == promised + 1, "just above the promise"
    assert NOW + EXPIRY_MARGIN_SECONDS < needed.until <= NOW + LOCK_SECONDS
    hold(channel, max_usd6=30)  # Just fits, so it does not raise.


def test_hold__lock_needed_with_low_balance__covers_at_most_the_balance():
    channel = channel_of(payer_with_lock_threshold(balance=120), promised=1_000)
    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=110)
    assert refusal.value.cover_usd6 == 120
    with pytest.raises(PaymentRefused, match=r"balance is \$0.000120: add money"):
        hold(channel, max_usd6=121)


def test_hold__more_waiting_than_the_credit__one_lock_covers_them_but_not_other_keys_debts():
    payer = Payer(PAYER, 5_000, credit_usd6=1_000, lock_above_usd6=LOCK_THRESHOLD)
    channel_of(payer, OTHER).spent_usd6 = 70
    channel = channel_of(payer, promised=200)
    channel.waiting_usd6 = 9_000

    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=200)

    assert refusal.value.cover_usd6 == 5_000 - 70


def busy_channel(*, balance: int, locked: int) -> Channel:
    """A channel that has spent 500 in the last seconds."""
    channel = channel_of(payer_with_lock_threshold(balance), locked=locked, locked_until=LATER)
    channel.spent_usd6 = 500
    for usd6, at in ((100, NOW - 1), (150, NOW), (250, NOW)):
        channel.note_charge(usd6, at)
    return channel


def test_lock_ahead__less_is_left_than_a_minute_took__covers_two_more_minutes():
    channel = busy_channel(balance=10_000, locked=899)

    assert channel.lock_ahead(NOW).cover_usd6 == 500 + 2 * 500
    assert channel.lock_ahead(NOW + PACE_SECONDS) is None


@pytest.mark.parametrize(
    ("balance", "locked"),
    [(10_000, 500 + 500 - LOCK_THRESHOLD), (LOCK_THRESHOLD - 1, 500)],
    ids=["enough is left", "it would add too little"],
)
def test_lock_ahead__not_worth_a_transaction__is_none(balance, locked):
    assert busy_channel(balance=balance, locked=locked).lock_ahead(NOW) is None


def test_hold__session_expires_first__limits_the_lock():
    channel = channel_of(
        payer_with_lock_threshold(balance=1_000), promised=1_000, expires_at=NOW + 1_000
    )
    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=LOCK_THRESHOLD + 1)
    assert refusal.value.until == NOW + 1_000 - 1


def test_hold__lock_ends_with_the_key__next_lock_does_not_look_like_a_revocation():
    """A key looks revoked if its whole limit is locked until it expires."""
    terms = {"promised": 1_000, "limit": 200, "locked_until": LATER, "expires_at": LATER}
    channel = channel_of(payer_with_lock_threshold(balance=1_000), locked=10, **terms)

    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=150)

    lock = refusal.value
    assert lock.until == LATER
    relocked = channel_of(payer_with_lock_threshold(balance=1_000), locked=lock.cover_usd6, **terms)
    hold(relocked, max_usd6=150)  # Would raise for a revoked key.


def test_hold__key_expires_with_its_lock__is_not_called_revoked():
    terms = {"locked": 10, "locked_until": NOW + 1, "expires_at": NOW + 1}
    with pytest.raises(PaymentRefused, match="the key is valid only until"):
        hold(
            channel_of(payer_with_lock_threshold(balance=1_000), promised=1_000, **terms),
            max_usd6=1,
        )


def test_hold__after_a_lock__can_hold_the_lock_plus_the_credit():
    payer = payer_with_lock_threshold(balance=1_000 - 211)
    channel = channel_of(payer, promised=1_000, locked=211, locked_until=LATER)
    hold(channel, max_usd6=211 + LOCK_THRESHOLD)
    with pytest.raises(LockNeeded) as refusal:
        hold(channel, max_usd6=1)

    assert refusal.value.until == LATER


def test_update__lock_unconfirmed__counts_as_balance_but_as_a_lock_only_once_confirmed():
    payer = payer_with_lock_threshold(balance=1_000 - 500)
    channel = channel_of(payer, promised=1_000)
    latest = on_chain(collected=0, locked=500)
    channel.update(latest, confirmed=on_chain(collected=0, locked=0, locked_until=0))
    assert channel.room_usd6(NOW) == 1_000
    with pytest.raises(LockNeeded):
        hold(channel, max_usd6=LOCK_THRESHOLD + 1)
    assert channel.is_locked(cover_usd6=500, until=LATER)
    assert not channel.is_lock_confirmed(cover_usd6=500, until=LATER)

    channel.update(latest)
    assert channel.is_lock_confirmed(cover_usd6=500, until=LATER)
    hold(channel, max_usd6=500 + LOCK_THRESHOLD)  # Just fits, so it does not raise.


def test_update__collected_since_confirmation__reduces_the_lock():
    channel = channel_of(payer_with_lock_threshold(balance=0), promised=1_000)
    channel.update(
        on_chain(collected=200, locked=300), confirmed=on_chain(collected=50, locked=450)
    )
    assert channel.confirmed_usd6 == 450 - (200 - 50)

    channel.update(
        on_chain(collected=200, locked=300), confirmed=on_chain(collected=50, locked=250)
    )
    assert channel.confirmed_usd6 == 250 - (200 - 50)


def test_locked_by_state__all_states__add_up_to_the_lock():
    """Of 700 locked units, 500 are confirmed. The lock expires at LATER."""
    channel = channel_of(Payer(PAYER, balance_usd6=1_000), promised=1_000)
    confirmed = on_chain(collected=100, locked=500)
    channel.update(on_chain(collected=100, locked=700), confirmed)
    channel.spent_usd6 = 100
    assert channel.locked_by_state(NOW) == {"owed": 0, "held": 0, "unused": 500, "uncounted": 200}

    hold(channel, max_usd6=300).charge(80)
    states = channel.locked_by_state(NOW)
    assert states[LockState.OWED] == 80
    assert states[LockState.HELD] == 300 - 80
    assert states[LockState.UNUSED] == 500 - 300

    # Held amounts above the lock are not part of it.
    hold(channel, max_usd6=600)
    assert channel.locked_by_state(NOW) == {"owed": 80, "held": 420, "unused": 0, "uncounted": 200}
    assert channel.locked_by_state(LATER) == {"owed": 0, "held": 0, "unused": 0, "uncounted": 700}


def test_room__lock_expires_soon__counts_as_balance():
    payer = payer_with_lock_threshold(balance=400, above=10**9)
    channel = channel_of(payer, promised=1_000, locked=600, locked_until=NOW + 60)
    assert channel.room_usd6(NOW) == 1_000
    hold(channel, max_usd6=1_000)


@pytest.mark.parametrize(
    ("expires_in", "locked_for", "requested", "due_in", "expected"),
    [
        pytest.param(EXPIRY_MARGIN_SECONDS + 1, 0, 0, 0, False, id="key expires later"),
        pytest.param(EXPIRY_MARGIN_SECONDS, 0, 0, 0, True, id="key expires soon"),
        pytest.param(0, 0, 0, 0, False, id="key has expired"),
        pytest.param(LATER - NOW, EXPIRY_MARGIN_SECONDS, 0, 0, True, id="lock expires soon"),
        pytest.param(LATER - NOW, 0, 60, EXPIRY_MARGIN_SECONDS, False, id="withdrawal leaves 40"),
        pytest.param(LATER - NOW, 0, 61, EXPIRY_MARGIN_SECONDS, True, id="withdrawal leaves 39"),
        pytest.param(LATER - NOW, 0, 61, EXPIRY_MARGIN_SECONDS + 1, False, id="due later"),
        pytest.param(LATER - NOW, 0, 61, 1 - WITHDRAWAL_WINDOW_SECONDS, True, id="about to lapse"),
        pytest.param(LATER - NOW, 0, 61, -WITHDRAWAL_WINDOW_SECONDS, False, id="lapsed"),
    ],
)
def test_is_at_risk__charge_of_40__is_true_if_an_expiry_or_withdrawal_is_near(
    expires_in, locked_for, requested, due_in, expected
):
    payer = Payer(PAYER, balance_usd6=100, requested_usd6=requested, withdrawable_at=NOW + due_in)
    channel = channel_of(
        payer,
        expires_at=NOW + expires_in,
        locked=40 * bool(locked_for),
        locked_until=NOW + locked_for,
    )
    assert not channel.is_at_risk(NOW)
    channel.spent_usd6 = 40
    assert channel.is_at_risk(NOW) is expected


def test_hold__credit_used_by_uncollected_charges__raises_busy():
    channel = channel_of(
        Payer(PAYER, balance_usd6=1_000, credit_usd6=100), promised=2_000, limit=2_000
    )
    channel.spent_usd6 = 95

    with pytest.raises(Busy, match="gateway has not collected"):
        hold(channel, max_usd6=10)


def test_hold__credit_used_by_running_requests__is_busy_until_they_end():
    payer = Payer(PAYER, balance_usd6=1_000, credit_usd6=100)
    running = hold(channel_of(payer, OTHER, promised=2_000), max_usd6=95)
    channel = channel_of(payer, promised=2_000)

    with pytest.raises(Busy, match="your running requests"):
        hold(channel, max_usd6=10)
    with pytest.raises(PaymentRefused, match="lets a payer owe at most"):
        hold(channel, max_usd6=101)
    running.release()
    assert hold(channel, max_usd6=100).max_usd6 == 100


def test_hold__charges_would_exceed_the_balance__asks_the_payer_to_add_money():
    channel = channel_of(
        Payer(PAYER, balance_usd6=100, credit_usd6=100), promised=2_000, limit=2_000
    )
    channel.spent_usd6 = 95

    with pytest.raises(PaymentRefused, match="add money"):
        hold(channel, max_usd6=10)
