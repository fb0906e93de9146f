"""Attributes a share's income stream to its holders, in exact fractions, from the share's events.

Each payment (a `Funding`) streams evenly from its arrival to its end. Each second's income is
divided among that second's holders, in proportion to their shares. The income of assigned shares
goes to their payee. The stream's clock stands still while there are no shares. Nothing is rounded
here; the contract's own rounding is below one unit.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from fractions import Fraction
from typing import NamedTuple

from rackstream.types import Address

NOTHING = Fraction(0)
NOBODY = Address("0x0000000000000000000000000000000000000000")
"""The sender of issued shares, and the receiver of burnt ones."""


class Earner(NamedTuple):
    """An account that earns income: a holder, or a payee to whom `owner` has assigned income.

    After a lost wallet is replaced, an owner can be its own payee, and so count as two earners.
    """

    owner: Address
    payee: Address | None = None


@dataclass(frozen=True, slots=True)
class Funding:
    """An amount in 10⁻⁶ dollars that streams from `at` to `ends_at`, in stream time."""

    at: int
    amount: Fraction
    ends_at: int

    def streamed(self, start: int, end: int) -> Fraction:
        """The part that streams in [start, end)."""
        seconds = max(0, min(end, self.ends_at) - max(start, self.at))
        return self.amount * Fraction(seconds, self.ends_at - self.at)


@dataclass(slots=True)
class _Account:
    units: int = 0
    income: Fraction = NOTHING
    settled_at: Fraction = NOTHING


@dataclass(slots=True)
class StreamAttribution:
    """Computes which holders earned a traced payment, by replaying a share token's events.

    Before applying an event, call `advance` with its Unix time. While no traced money is streaming,
    only events that change the supply to or from zero need this call.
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
        """Stream time: Unix time minus the seconds without shares."""
        return self._now - self._waited

    @property
    def is_streaming(self) -> bool:
        return bool(self._fundings)

    def advance(self, to: int) -> None:
        """Advance to Unix time `to`."""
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
        """Add money that streams until `ends_at` (stream time). `traced` is the traced part."""
        self._newest_end = max(self._newest_end, ends_at)
        if traced:
            self._fundings.append(Funding(self.clock, traced, ends_at))

    def move(self, sender: Address, receiver: Address, units: int) -> None:
        """Transfer shares. An issue comes from NOBODY, a burn goes to NOBODY."""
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
        """Move all earned income, including that of assignments, from `lost` to `replacement`.
        Earlier events have already moved the shares and assignments."""
        for (owner, taker), (payee, _) in list(self._assigned.items()):
            if owner == lost:
                self._hand_on(Earner(lost, payee), Earner(replacement, payee))
                self.assign(lost, taker, payee, 0)
        self._hand_on(Earner(lost), Earner(replacement))

    def _hand_on(self, before: Earner, after: Earner) -> None:
        lost, replacement = self._settled(before), self._settled(after)
        replacement.income += lost.income
        lost.income = NOTHING

    def _settled(self, earner: Earner) -> _Account:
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
        """The traced money that has not streamed yet."""
        clock = self.clock
        return [
            Funding(clock, fund.streamed(clock, fund.ends_at), fund.ends_at)
            for fund in self._fundings
        ]
