"""Computes how much each payer can still spend at this gateway.

In 10⁻⁶ dollars, for a channel (one session key of a payer at this gateway):

    room = min(promised, limit) − spent − held
    uncovered = max(0, spent + held − collected − locked)
    a payer's room = min(balance − requested, credit) − Σ uncovered over its channels

`promised` is the highest voucher's amount, `spent` was charged here, and `held` is the maximum cost
of the requests in progress. `credit` caps the payer's unsecured debt. The other values are on
chain: `limit` is the session key's spending limit, and `requested` is a pending withdrawal.

A request is served if its maximum cost fits both the channel's room and the payer's room. If only
other requests or uncollected charges take that room, it waits: they never shorten its answer.

A *lock* reserves part of the payer's balance on chain for one channel, and only that channel can
spend it. A request needs a lock if it would raise `uncovered` above `lock_above`. Confirming one
takes about half a minute, so a busy channel's lock is raised before that happens.

A lock counts only while it has enough confirmations and does not expire soon. Otherwise its amount
is treated as ordinary balance, because expiry or a reorganisation would return it to the balance.
"""

from collections import deque
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from typing import Final

from rackstream.chain import views
from rackstream.domain.errors import BadApiKey, Busy, PaymentRefused
from rackstream.domain.formatting import exact_dollars, utc
from rackstream.domain.payments.vouchers import (
    MAX_USD6,
    NO_LIMITS,
    SPARE_USD6,
    ClientLimits,
    Voucher,
)
from rackstream.domain.types import DAY_SECONDS, Address, Signature
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.request_payment import (
    LOCK_STEP_SECONDS,
    LockNeeded,
    OverClientLimit,
    VoucherTooLow,
)

EXPIRY_MARGIN_SECONDS: Final = 900
"""A session key must stay valid this long after a request, so that the charge can be collected. A
lock that expires within this time is ignored."""

LOCK_SECONDS: Final = 6 * 3_600
"""A lock lasts this long, because each renewal costs a transaction. The contract allows a day."""

PACE_SECONDS: Final = 60
"""A channel's spending in this time predicts its spending in the next. It is about twice the time
that a lock needs to be confirmed."""

WITHDRAWAL_WINDOW_SECONDS: Final = DAY_SECONDS
"""A withdrawal request lapses this long after it is due, as in InferencePayments."""


_MAX_USED: Final = 4_096


class LockState(StrEnum):
    """The state of a portion of a payer's locked funds.

    OWED funds are charged, but not collected yet. HELD funds are reserved by requests in progress.
    UNUSED funds are free for more requests. UNCOUNTED funds secure nothing, because their lock has
    too few confirmations, expires soon, or has expired.
    """

    OWED = "owed"
    HELD = "held"
    UNUSED = "unused"
    UNCOUNTED = "uncounted"


@dataclass(slots=True)
class Payer:
    """A payer's on-chain balance and its channels at this gateway.

    `credit_usd6` caps the payer's debt that no lock secures. Such debt is a risk, because another
    gateway could empty the balance first. One channel may owe `lock_above_usd6` without a lock.
    """

    address: Address
    balance_usd6: int = 0
    requested_usd6: int = 0
    withdrawable_at: int = 0
    credit_usd6: int = MAX_USD6
    lock_above_usd6: int = MAX_USD6
    channels: list[Channel] = field(default_factory=list)
    # The time of its last request, on the monotonic clock.
    used_at: float = 0.0
    # This gateway's account, for error messages.
    gateway: Address | None = None

    @property
    def is_settled(self) -> bool:
        """Whether nothing is owed, held or locked."""
        return not any(
            channel.spent_usd6 > channel.collected_usd6 or channel.held_usd6 or channel.locked_usd6
            for channel in self.channels
        )

    def free_usd6(self, now: int) -> int:
        """Return the part of the payer's balance that is neither spent nor reserved."""
        balance = self.balance_usd6 + sum(channel.uncounted_usd6(now) for channel in self.channels)
        return min(balance - self.leaving_usd6(now), self.credit_usd6) - self.uncovered_usd6(now)

    def leaving_usd6(self, now: int) -> int:
        """The amount that the payer has asked to withdraw; 0 after the request has lapsed."""
        if now >= self.withdrawable_at + WITHDRAWAL_WINDOW_SECONDS:
            return 0
        return self.requested_usd6

    def unspent_usd6(self) -> int:
        """The payer's balance plus its funds locked for this gateway, less uncollected charges."""
        return self.balance_usd6 + sum(
            channel.locked_usd6 - max(0, channel.spent_usd6 - channel.collected_usd6)
            for channel in self.channels
        )

    def uncovered_usd6(self, now: int) -> int:
        """Return the total spent or held that is neither collected nor covered by a lock."""
        return sum(channel.uncovered_usd6(now) for channel in self.channels)

    def update(self, account: views.PayerAccount) -> None:
        self.balance_usd6 = account.balance_usd6
        self.requested_usd6 = account.requested_usd6
        self.withdrawable_at = account.withdrawable_at


@dataclass(slots=True)
class Channel:
    """The spending state of one session key. `signature` is that of the key's highest voucher."""

    payer: Payer
    key: Address
    promised_usd6: int = 0
    signature: Signature | None = field(default=None, repr=False)
    spent_usd6: int = 0
    held_usd6: int = 0
    held_by_vouchers_usd6: int = 0
    # Maximum cost of the requests that wait for a lock.
    waiting_usd6: int = 0
    limit_usd6: int = 0
    expires_at: int = 0
    collected_usd6: int = 0
    locked_usd6: int = 0
    locked_until: int = 0
    # The part of the lock that has enough confirmations, and its expiry.
    confirmed_usd6: int = 0
    confirmed_until: int = 0
    # Amounts of the vouchers that were used, remembered only above `used_above_usd6`.
    used: set[int] = field(default_factory=set, repr=False)
    used_above_usd6: int = 0
    # The time and amount of its charges in the last PACE_SECONDS, one entry for each second.
    _charges: deque[tuple[int, int]] = field(default_factory=deque, repr=False)
    _recent_usd6: int = 0

    @property
    def is_account(self) -> bool:
        """Whether this is the payer's own key, which has neither a limit nor an expiry."""
        return self.key == self.payer.address

    @property
    def is_invalid(self) -> bool:
        """Whether the session key was never authorised, or was revoked. Revoking a key lowers its
        limit to the amount collected plus the amount locked, and sets its expiry to the lock's end
        (or 0)."""
        if self.is_account:
            return False
        if not self.limit_usd6 or not self.expires_at:
            return True
        ends_with_lock = self.expires_at == self.locked_until
        return ends_with_lock and self.limit_usd6 == self.collected_usd6 + self.locked_usd6

    def update(self, state: views.Channel, confirmed: views.Channel | None = None) -> None:
        """Store the current on-chain state. `confirmed` is the state at the newest block with
        enough confirmations; None if that is the same.
        """
        confirmed = confirmed or state
        self.limit_usd6 = MAX_USD6 if self.is_account else state.limit_usd6
        self.expires_at = state.expires_at
        self.collected_usd6 = state.collected_usd6
        self.locked_usd6 = state.locked_usd6
        self.locked_until = state.locked_until
        self.confirmed_until = min(state.locked_until, confirmed.locked_until)
        # Collections since the confirmed block were paid out of the lock.
        covered = confirmed.collected_usd6 + confirmed.locked_usd6 - state.collected_usd6
        self.confirmed_usd6 = min(state.locked_usd6, max(0, covered))

    def use_voucher(self, voucher: Voucher, max_usd6: int) -> None:
        """Accept a verified voucher for a request that costs at most `max_usd6`.

        Raises VoucherTooLow if the amount was used before. This check is needed because a collected
        voucher is public on chain. A stranger could resend it, and spend its uncharged part.
        """
        amount = voucher.cumulative_usd6
        if amount <= self.used_above_usd6 or amount in self.used:
            raise VoucherTooLow("voucher_used", amount, self.needed_usd6(max_usd6), max_usd6)
        self.add_voucher(voucher)

    def add_voucher(self, voucher: Voucher) -> None:
        """Mark a voucher as used, and store it if it is the highest. A stored voucher may become
        public, so it must never pay for another request."""
        amount = voucher.cumulative_usd6
        self.used.add(amount)
        if len(self.used) > _MAX_USED:
            # Replace the lowest quarter by a threshold, up to which all amounts count as used.
            amounts = sorted(self.used)
            self.used_above_usd6 = amounts[_MAX_USED // 4]
            self.used = set(amounts[_MAX_USED // 4 + 1 :])
        if amount > self.promised_usd6:
            self.promised_usd6 = amount
            self.signature = voucher.signature

    def forget_used(self) -> None:
        """Treat all vouchers up to the highest amount so far as used, since they may be public."""
        self.used.clear()
        self.used_above_usd6 = self.promised_usd6

    def needed_usd6(self, max_usd6: int) -> int:
        """Return the total that the next voucher must state so that it covers `max_usd6` more."""
        return max(self.spent_usd6 + self.held_usd6 + max_usd6, self.promised_usd6 + 1)

    def uncovered_usd6(self, now: int) -> int:
        """Return the amount spent or held that is neither collected nor covered by a lock."""
        return max(
            0, self.spent_usd6 + self.held_usd6 - self.collected_usd6 - self._counted_lock_usd6(now)
        )

    def owed_usd6(self, now: int) -> int:
        """Return the amount that was spent and is neither collected nor locked."""
        return max(0, self.spent_usd6 - self.collected_usd6 - self._counted_lock_usd6(now))

    def stranded_usd6(self, now: int) -> int:
        """Return the debt that cannot be collected, because the key is revoked or expired."""
        has_ended = self.is_invalid or (not self.is_account and self.expires_at <= now)
        return self.owed_usd6(now) if has_ended else 0

    def is_at_risk(self, now: int) -> bool:
        """Whether the channel's charges may become uncollectable within EXPIRY_MARGIN_SECONDS. That
        happens if its key or lock expires, or if a withdrawal leaves too small a balance."""
        if self.spent_usd6 <= self.collected_usd6:
            return False
        soon = now + EXPIRY_MARGIN_SECONDS
        payer = self.payer
        if not self.is_account and now < self.expires_at <= soon:
            return True
        if self.locked_usd6 and now < self.locked_until <= soon:
            return True
        is_due = (
            payer.withdrawable_at <= soon
            and now < payer.withdrawable_at + WITHDRAWAL_WINDOW_SECONDS
        )
        left = payer.balance_usd6 - payer.requested_usd6
        return payer.requested_usd6 > 0 and is_due and left < payer.uncovered_usd6(now)

    def room_usd6(self, now: int) -> int:
        """Return how much this channel can still spend, given a high enough voucher."""
        return min(self._key_room_usd6(), self._funds_usd6(now))

    def _key_room_usd6(self) -> int:
        return self.limit_usd6 - self.spent_usd6 - self.held_usd6

    def _funds_usd6(self, now: int) -> int:
        """Return the unused part of this channel's lock, plus the payer's room."""
        outstanding = self.spent_usd6 + self.held_usd6 - self.collected_usd6
        locked_room = max(0, self._counted_lock_usd6(now) - outstanding)
        return locked_room + self.payer.free_usd6(now)

    def spendable_usd6(self, now: int) -> int:
        """Return the room that will be free by itself, if the payer's running requests cost nothing
        and the gateway collects what it can."""
        payer = self.payer
        others = (channel for channel in payer.channels if channel is not self)
        balance = payer.balance_usd6 + sum(
            channel.uncounted_usd6(now) for channel in payer.channels
        )
        balance -= payer.leaving_usd6(now) + sum(channel.owed_usd6(now) for channel in others)
        locked = self._counted_lock_usd6(now) + self.collected_usd6 - self.spent_usd6
        stranded = sum(channel.stranded_usd6(now) for channel in payer.channels)
        credit = payer.credit_usd6 - stranded + max(locked, 0)
        return min(self.limit_usd6 - self.spent_usd6, balance + locked, credit)

    def hold(
        self, cost: Cost, now: int, *, needs_voucher: bool, limits: ClientLimits = NO_LIMITS
    ) -> Hold:
        """Reserve a request's highest cost, or else the last of the payer's money, but at least its
        lowest cost. Raises OverClientLimit, and the errors of `Hold`."""
        allowed_usd6 = limits.total_usd6 - self.spent_usd6
        if cost.least_usd6 > allowed_usd6:
            raise OverClientLimit(self.spent_usd6 + cost.least_usd6, limits.total_usd6)
        max_usd6 = cost.least_usd6
        if cost.most_usd6 > max_usd6:
            spare_usd6 = SPARE_USD6 if needs_voucher else 0
            left_usd6 = min(self.spendable_usd6(now), allowed_usd6) - spare_usd6
            max_usd6 = max(max_usd6, min(cost.most_usd6, left_usd6, limits.request_usd6))
        if needs_voucher and self.held_usd6:
            # A voucher for the whole limit would be the client's last one.
            ceiling_usd6 = min(limits.total_usd6, self.limit_usd6) - SPARE_USD6
            fits_later = max_usd6 <= self.spendable_usd6(now)
            if fits_later and self.spent_usd6 + self.held_usd6 + max_usd6 > ceiling_usd6:
                raise _busy(max_usd6, ceiling_usd6 - self.spent_usd6 - self.held_usd6)
        return Hold(self, max_usd6, now, needs_voucher=needs_voucher)

    def note_charge(self, usd6: int, now: int) -> None:
        """Add a charge to the channel's pace."""
        self._recent_usd6 = self.recent_usd6(now) + usd6
        if self._charges and self._charges[-1][0] == now:
            usd6 += self._charges.pop()[1]
        self._charges.append((now, usd6))

    def recent_usd6(self, now: int) -> int:
        """Return the amount charged in the last PACE_SECONDS."""
        while self._charges and self._charges[0][0] <= now - PACE_SECONDS:
            self._recent_usd6 -= self._charges.popleft()[1]
        return self._recent_usd6

    def require_covered(self, max_usd6: int, now: int) -> None:
        """Raise LockNeeded if spending `max_usd6` more would exceed the debt allowed without a
        lock."""
        if max_usd6 > self._before_lock_usd6(now):
            raise self._next_lock(max_usd6, now)

    def lock_ahead(self, now: int) -> LockNeeded | None:
        """Return the lock that the channel will need within PACE_SECONDS, if any. A lock that would
        add less than the debt allowed without one is not worth a transaction yet."""
        if self.recent_usd6(now) <= self._before_lock_usd6(now):
            return None
        lock = self._next_lock(0, now)
        added_usd6 = lock.cover_usd6 - self.collected_usd6 - self.locked_usd6
        return lock if added_usd6 >= self.payer.lock_above_usd6 else None

    def _before_lock_usd6(self, now: int) -> int:
        """Return how much more the channel can hold until it needs a higher lock."""
        secured = self.collected_usd6 + self._counted_lock_usd6(now)
        return secured + self.payer.lock_above_usd6 - self.spent_usd6 - self.held_usd6

    def _next_lock(self, max_usd6: int, now: int) -> LockNeeded:
        """Size a lock for a request that costs up to `max_usd6`, and for those that will follow."""
        total = self.spent_usd6 + self.held_usd6 + max_usd6
        # Each lock costs a transaction and a wait, so it also covers the waiting requests and the
        # next ones. Those that were sent back have raised the promise.
        next_usd6 = max(self.payer.lock_above_usd6, 2 * self.recent_usd6(now))
        coming_usd6 = max(self.waiting_usd6 + next_usd6, self.promised_usd6 - total)
        # Locked money is no debt, so the credit does not limit it.
        lockable_usd6 = self._unlocked_balance_usd6(now) + self._counted_lock_usd6(now)
        lockable_usd6 += self.collected_usd6
        cover_usd6 = min(total + coming_usd6, self.limit_usd6, lockable_usd6)
        cover_usd6 = max(cover_usd6, total, self.collected_usd6 + self.locked_usd6)
        # Rounded, so that concurrent requests name the same time.
        until = (now + LOCK_SECONDS) // LOCK_STEP_SECONDS * LOCK_STEP_SECONDS
        if not self.is_account:
            # The lock ends at least a second before the key, so that the key never looks revoked.
            until = min(until, self.expires_at - 1)
        until = max(until, self.locked_until)
        if until == self.expires_at:
            # The lock already expires with the key. Keep the cover below the key's limit, so that
            # the key does not look revoked.
            cover_usd6 = max(total, min(cover_usd6, self.limit_usd6 - 1))
        return LockNeeded(
            max_usd6=max_usd6,
            min_usd6=total,
            cover_usd6=cover_usd6,
            until=until,
            cumulative_usd6=self.needed_usd6(max_usd6),
        )

    def _unlocked_balance_usd6(self, now: int) -> int:
        """Return the balance that a lock for this channel can take. An uncounted lock of its own is
        reused, and the other channels' debts and requests come first."""
        payer = self.payer
        others_usd6 = payer.uncovered_usd6(now) - self.uncovered_usd6(now)
        return payer.balance_usd6 + self.uncounted_usd6(now) - payer.leaving_usd6(now) - others_usd6

    def is_locked(self, cover_usd6: int, until: int) -> bool:
        """Whether collected plus locked funds reach `cover_usd6`, and the lock lasts to `until`."""
        return self.collected_usd6 + self.locked_usd6 >= cover_usd6 and self.locked_until >= until

    def is_lock_confirmed(self, cover_usd6: int, until: int) -> bool:
        """Like `is_locked`, but counts only a lock with enough confirmations."""
        return (
            self.collected_usd6 + self.confirmed_usd6 >= cover_usd6
            and self.confirmed_until >= until
        )

    def locked_by_state(self, now: int) -> Mapping[LockState, int]:
        """Split the locked amount into owed, held, unused and uncounted parts."""
        lock = self._counted_lock_usd6(now)
        owed = min(lock, max(0, self.spent_usd6 - self.collected_usd6))
        held = min(lock - owed, self.held_usd6)
        return {
            LockState.OWED: owed,
            LockState.HELD: held,
            LockState.UNUSED: lock - owed - held,
            LockState.UNCOUNTED: self.uncounted_usd6(now),
        }

    def uncounted_usd6(self, now: int) -> int:
        """Return the locked amount that is unconfirmed or about to expire, and so secures
        nothing."""
        return self.locked_usd6 - self._counted_lock_usd6(now)

    def _counted_lock_usd6(self, now: int) -> int:
        return self.confirmed_usd6 if self.confirmed_until > now + EXPIRY_MARGIN_SECONDS else 0

    def require_api_key(self) -> None:
        """Raise BadApiKey if the session key was never authorised, or was revoked."""
        if self.is_invalid:
            raise BadApiKey(self._invalidity())

    def require_active(self, now: int) -> None:
        """Raise PaymentRefused if the session key is invalid, or expires before its charges can be
        collected.
        """
        if self.is_account:
            return
        if self.is_invalid:
            raise PaymentRefused("no_session", self._invalidity(), value=self.key)
        earliest = now + EXPIRY_MARGIN_SECONDS
        if self.expires_at <= earliest:
            raise PaymentRefused(
                "session_expired",
                f"the key is valid only until {utc(self.expires_at)}, and the gateway stops"
                f" accepting it {EXPIRY_MARGIN_SECONDS // 60} minutes before that: authorise it"
                f" for longer, or use another one",
                value=self.expires_at,
                limit=earliest,
            )

    def _invalidity(self) -> str:
        if self.limit_usd6 or self.spent_usd6:
            return f"the key {self.key} was revoked: use another one"
        return (
            f"{self.key} is not a session key of {self.payer.address} for this gateway, or was"
            " revoked: authorise it on chain, or use another one"
        )

    def shortage(self, max_usd6: int, now: int) -> str:
        """Explain why a request that costs up to `max_usd6` cannot be paid, and what to do."""
        payer = self.payer
        left = max(0, self.limit_usd6 - self.spent_usd6)
        unspent = max(0, payer.unspent_usd6())
        leaving = payer.leaving_usd6(now)
        if max_usd6 > left:
            return (
                f"the key has {exact_dollars(left)} left of its limit of"
                f" {exact_dollars(self.limit_usd6)}: raise the limit or use another key"
            )
        if max_usd6 > unspent:
            return f"the payer's balance is {exact_dollars(unspent)}: add money"
        if max_usd6 > unspent - leaving:
            return (
                f"{exact_dollars(leaving)} of the balance is being withdrawn: cancel the withdrawal"
            )
        if max_usd6 > payer.credit_usd6:
            return (
                f"the gateway lets a payer owe at most {exact_dollars(payer.credit_usd6)}:"
                " ask its operator to raise that limit"
            )
        stranded_usd6 = sum(channel.stranded_usd6(now) for channel in payer.channels)
        if stranded_usd6 and max_usd6 > payer.credit_usd6 - stranded_usd6:
            return _describe_stranded(payer, stranded_usd6, now)
        return (
            f"only {exact_dollars(max(self.room_usd6(now), 0))} is left after the payer's other"
            " requests, locks and uncollected charges: try again later"
        )


def _busy(max_usd6: int, room_usd6: int) -> Busy:
    return Busy(
        "your running requests, and charges that the gateway has not collected yet, have reserved"
        " all that your key, your balance or the gateway's credit allow: try again later, or set a"
        " lower max_tokens",
        value=max_usd6,
        limit=max(room_usd6, 0),
    )


def _describe_stranded(payer: Payer, total_usd6: int, now: int) -> str:
    """Name the debt of revoked and expired keys, and say how to pay its largest part. A limit equal
    to a key's spending lets the gateway collect, and leaves a thief nothing to spend."""
    largest = max(payer.channels, key=lambda channel: channel.stranded_usd6(now))
    limit = exact_dollars(largest.spent_usd6).removeprefix("$").replace(",", "")
    until = datetime.fromtimestamp(now + 2 * DAY_SECONDS, UTC).date()
    return (
        f"the payer's revoked or expired keys still owe {exact_dollars(total_usd6)}, which counts"
        f" against its credit limit of {exact_dollars(payer.credit_usd6)}. To pay"
        f" {exact_dollars(largest.stranded_usd6(now))} of that, authorise its key for exactly"
        f" what it has spent: `rackstream payment session {largest.key} --gateway"
        f" {payer.gateway or 'ADDRESS'} --limit {limit} --until {until}`. The key can then buy"
        f" nothing more. Try again five minutes later"
    )


class Hold:
    """Reserves a request's maximum cost in a channel, until it is charged or released.

    Raises:
        VoucherTooLow: The voucher does not cover the request.
        LockNeeded: The request needs a higher lock.
        PaymentRefused: The session key is invalid, or the payer cannot pay.
        Busy: The payer can pay, but only after its running requests or a collection.
    """

    __slots__ = ("_channel", "_needs_voucher", "charged_usd6", "max_usd6")

    def __init__(self, channel: Channel, max_usd6: int, now: int, *, needs_voucher: bool) -> None:
        channel.require_active(now)
        room = channel.room_usd6(now)
        if room < max_usd6 <= channel.spendable_usd6(now):
            raise _busy(max_usd6, room)
        total_usd6 = channel.spent_usd6 + channel.held_usd6 + max_usd6
        if needs_voucher and total_usd6 > channel.promised_usd6:
            raise VoucherTooLow(
                "voucher_too_low", channel.promised_usd6, channel.needed_usd6(max_usd6), max_usd6
            )
        if max_usd6 > room:
            raise PaymentRefused(
                "insufficient_funds",
                f"the request can cost up to {exact_dollars(max_usd6)}, but"
                f" {channel.shortage(max_usd6, now)}, or set a lower max_tokens",
                value=max_usd6,
                limit=max(room, 0),
            )
        channel.require_covered(max_usd6, now)
        self._channel = channel
        self.max_usd6 = max_usd6
        self.charged_usd6 = 0
        self._needs_voucher = needs_voucher
        self._set_aside(max_usd6)

    def _set_aside(self, more_usd6: int) -> None:
        self._channel.held_usd6 += more_usd6
        if self._needs_voucher:
            self._channel.held_by_vouchers_usd6 += more_usd6

    def charge(self, total_usd6: int) -> int:
        """Charge the request's total cost so far, at most the amount held. Returns the change since
        the last call.

        The change can be negative: the final usage of a stream may be lower than the estimate.
        """
        total = min(total_usd6, self.max_usd6)
        added = total - self.charged_usd6
        self._set_aside(-added)
        self._channel.spent_usd6 += added
        self.charged_usd6 = total
        return added

    def release(self) -> None:
        self._set_aside(self.charged_usd6 - self.max_usd6)
        self.max_usd6 = self.charged_usd6
