"""Replays a share token's events to compute how much of its income each holder has earned.

Each payment (a `Funding`) is paid out evenly over time. Each second's income is divided among that
second's holders, in proportion to their shares. If a holder has assigned the income of some shares,
the payee earns that income. The stream pauses while no shares exist. This module uses exact
fractions, whereas the contract rounds by less than one unit.
"""

from dataclasses import dataclass, field
from fractions import Fraction
from typing import NamedTuple

from rackstream.domain.types import Address

NOTHING = Fraction(0)
NOBODY = Address("0x0000000000000000000000000000000000000000")
"""The sender of issued shares, and the receiver of burnt ones."""


class Earner(NamedTuple):
    """An account that earns income: a holder, or a payee to whom `owner` has assigned income.

    One address can be two earners: replacing a lost wallet can make an owner its own payee.
    """

    owner: Address
    payee: Address | None = None


@dataclass(frozen=True, slots=True)
class Funding:
    """A payment in 10⁻⁶ dollars that is paid out from `at` to `ends_at`. Both times are measured by
    `StreamAttribution.clock`."""

    at: int
    amount: Fraction
    ends_at: int

    def streamed(self, start: int, end: int) -> Fraction:
        seconds = max(0, min(end, self.ends_at) - max(start, self.at))
        return self.amount * Fraction(seconds, self.ends_at - self.at)


@dataclass(slots=True)
class _Account:
    units: int = 0
    income: Fraction = NOTHING
    settled_at: Fraction = NOTHING


@dataclass(slots=True)
class StreamAttribution:
    """Computes which holders earned one payment (the traced payment), by replaying share events.

    Before applying an event, call `advance` with the event's Unix time. You may skip that call
    while none of the traced payment is streaming. But never skip it for an event that changes the
    supply to or from 0.
    """

    supply: int = 0
    _now: int = 0
    _waited: int = 0
    _newest_end: int = 0
    _per_unit: Fraction = NOTHING
    _fundings: list[Funding] = field(default_factory=list)
    _accounts: dict[Earner, _Account] = field(default_factory=dict)
    _assigned: dict[tuple[Address, Address], tuple[Address, int]] = field(default_factory=dict)

    @property
    def clock(self) -> int:
        """The Unix time, minus the seconds that the stream was paused for lack of shares."""
        return self._now - self._waited

    @property
    def is_streaming(self) -> bool:
        return bool(self._fundings)

    def advance(self, to: int) -> None:
        """Stream income up to the Unix time `to`. While no shares exist, pause the stream."""
        start = self.clock
        if self.supply == 0:
            if start < self._newest_end:
                self._waited += to - self._now
            self._now = to
            return
        self._now = to
        streamed = sum((funding.streamed(start, self.clock) for funding in self._fundings), NOTHING)
        self._per_unit += Fraction(streamed, self.supply)
        self._fundings = [funding for funding in self._fundings if funding.ends_at > self.clock]

    def fund(self, ends_at: int, traced: Fraction) -> None:
        """Add a payment that streams until `clock` reaches `ends_at`. `traced` is the part of it
        that comes from the traced payment."""
        self._newest_end = max(self._newest_end, ends_at)
        if traced:
            self._fundings.append(Funding(self.clock, traced, ends_at))

    def move(self, sender: Address, receiver: Address, units: int) -> None:
        """Transfer shares. To issue shares, send from NOBODY. To burn them, send to NOBODY."""
        if sender == NOBODY:
            self.supply += units
        else:
            self._settled(Earner(sender)).units -= units
        if receiver == NOBODY:
            self.supply -= units
        else:
            self._settled(Earner(receiver)).units += units

    def assign(self, owner: Address, taker: Address, payee: Address, units: int) -> None:
        """Assign to `payee` the income of `units` shares that `owner` pledged to `taker`."""
        _, before = self._assigned.pop((owner, taker), (payee, 0))
        if units:
            self._assigned[owner, taker] = payee, units
        self._settled(Earner(owner, payee)).units += units - before
        self._settled(Earner(owner)).units -= units - before

    def recover(self, lost: Address, replacement: Address) -> None:
        """Move the income that the wallet `lost` has earned to `replacement`, including income that
        it assigned to payees. Earlier events have already moved its shares and assignments."""
        for (owner, taker), (payee, _) in list(self._assigned.items()):
            if owner == lost:
                self._move_income(Earner(lost, payee), Earner(replacement, payee))
                self.assign(lost, taker, payee, units=0)
        self._move_income(Earner(lost), Earner(replacement))

    def _move_income(self, before: Earner, after: Earner) -> None:
        lost = self._settled(before)
        replacement = self._settled(after)
        replacement.income += lost.income
        lost.income = NOTHING

    def _settled(self, earner: Earner) -> _Account:
        """Return an account, after adding the income that it has earned since its last use."""
        account = self._accounts.setdefault(earner, _Account(settled_at=self._per_unit))
        if account.settled_at != self._per_unit:
            account.income += account.units * (self._per_unit - account.settled_at)
            account.settled_at = self._per_unit
        return account

    def income(self) -> dict[Earner, Fraction]:
        """The traced income that each account has earned so far."""
        earned = {earner: self._settled(earner).income for earner in self._accounts}
        return {earner: income for earner, income in earned.items() if income}

    def unstreamed(self) -> list[Funding]:
        """The traced money that the stream has not paid out yet."""
        clock = self.clock
        return [
            Funding(clock, fund.streamed(clock, fund.ends_at), fund.ends_at)
            for fund in self._fundings
        ]
