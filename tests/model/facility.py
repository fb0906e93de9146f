"""A loan in exact rational numbers, as the terms of a loan agreement say it.

Amounts are in 10⁻⁶ dollars, times in seconds. Whole units appear only where money moves.
"""

from dataclasses import dataclass, field
from fractions import Fraction
from math import ceil, floor

YEAR_SECONDS = 365 * 86_400
PERIOD_SECONDS = 30 * 86_400
BPS = 10_000
LEAST_REST = 10**6
"""Once less is left to lend, lending ends. The first deposit is never smaller."""


@dataclass(frozen=True)
class Terms:
    """What lenders and borrower agreed."""

    principal: int
    rate_bps: int
    lend_until: int
    grace: int
    table: tuple[int, ...]
    """Principal after each period, in 1/10,000 of what was lent."""

    def outstanding(self, seconds: int) -> Fraction:
        """The part of the principal that may be outstanding, so long after the table's start."""
        points = (BPS, *self.table)
        period, into = divmod(max(seconds, 0), PERIOD_SECONDS)
        if period >= len(self.table):
            return Fraction(0)
        fall = points[period] - points[period + 1]
        return (points[period] - Fraction(fall * into, PERIOD_SECONDS)) / BPS


@dataclass
class FacilityModel:
    """One loan, its lenders and its place in the Waterfall."""

    terms: Terms
    now: int
    lent: int = 0
    principal: int = 0
    """What bears interest."""
    interest: Fraction = Fraction(0)
    """All of it, paid or not."""
    interest_paid: int = 0
    prepaid: int = 0
    assigned: int = 0
    """By the Waterfall."""
    booked: int = 0
    full_since: int | None = None
    swept: bool = False
    retired: bool = False
    vault_shares: dict[str, int] = field(default_factory=dict)
    earned: dict[str, Fraction] = field(default_factory=dict)
    """By each lender, paid out or not."""

    def wait(self, until: int) -> None:
        self.interest = self.interest_at(until)
        self.now = until

    def interest_at(self, second: int) -> Fraction:
        years = Fraction(max(second - self.now, 0), YEAR_SECONDS)
        return self.interest + self.principal * Fraction(self.terms.rate_bps, BPS) * years

    @property
    def starts_at(self) -> int:
        return self.terms.lend_until if self.full_since is None else self.full_since

    @property
    def is_lending(self) -> bool:
        return self.now < self.starts_at

    @property
    def owed(self) -> int:
        """Interest and principal, with what the Waterfall has assigned and nobody has booked."""
        return self.principal + ceil(self.interest) - self.interest_paid

    @property
    def debt(self) -> int:
        return self.owed - (self.assigned - self.booked)

    def scheduled(self, second: int) -> int:
        return floor(self.lent * self.terms.outstanding(second - self.starts_at))

    def due(self, second: int) -> int:
        """What the Waterfall should have assigned by then."""
        swept = self.swept and second >= self.starts_at
        allowed = 0 if swept or self.retired else self.scheduled(second)
        return max(0, ceil(self.interest_at(second)) + self.lent - allowed - self.prepaid)

    @property
    def in_default(self) -> bool:
        """Whether the debt is more than it was allowed to be `grace` ago, and interest since."""
        allowed = self.scheduled(self.now - self.terms.grace)
        rate = Fraction(self.terms.rate_bps, BPS)
        return self.debt > allowed + ceil(allowed * rate * Fraction(self.terms.grace, YEAR_SECONDS))

    @property
    def least(self) -> int:
        """Vault shares that a deposit must bring. The first one is a tenth of the principal."""
        return 1 if self.lent else max(LEAST_REST, self.terms.principal // 10)

    def quote(self, amount: int) -> int:
        """The vault shares for an amount: they cost their part of the debt."""
        supply = sum(self.vault_shares.values())
        return floor(Fraction(amount * supply, self.owed)) if supply else amount

    def lend(self, lender: str, amount: int) -> None:
        self.vault_shares[lender] = self.vault_shares.get(lender, 0) + self.quote(amount)
        self.lent += amount
        self.principal += amount
        if self.terms.principal - self.lent < LEAST_REST:
            self.full_since = self.now

    def move(self, sender: str, receiver: str, amount: int) -> None:
        self.vault_shares[sender] -= amount
        self.vault_shares[receiver] = self.vault_shares.get(receiver, 0) + amount

    def assign(self, income: int) -> int:
        """What the Waterfall leaves to those who rank below."""
        taken = min(income, max(self.due(self.now) - self.assigned, 0))
        self.assigned += taken
        return income - taken

    def book(self) -> int:
        amount = self.assigned - self.booked
        self.booked = self.assigned
        self._pay(amount)
        return amount

    def repay(self, amount: int) -> int:
        self.book()
        unpaid_interest = ceil(self.interest) - self.interest_paid
        may_end = self.retired or not self.is_lending
        taken = min(amount, self.owed if may_end else unpaid_interest)
        self.prepaid += taken
        self._pay(taken)
        return taken

    def _pay(self, amount: int) -> None:
        """Interest first, then principal; every vault share gets the same."""
        of_interest = min(amount, ceil(self.interest) - self.interest_paid)
        self.interest_paid += of_interest
        self.principal -= amount - of_interest
        supply = sum(self.vault_shares.values())
        for lender, held in self.vault_shares.items():
            part = Fraction(amount * held, supply)
            self.earned[lender] = self.earned.get(lender, Fraction(0)) + part


def level_payments(rate_bps: int, periods: int) -> tuple[int, ...]:
    """The table of a loan that is repaid in equal instalments."""
    interest = Fraction(rate_bps * PERIOD_SECONDS, BPS * YEAR_SECONDS)
    if not interest:
        return tuple(BPS * (periods - period) // periods for period in range(1, periods + 1))
    growth = [(1 + interest) ** period for period in range(periods + 1)]
    return tuple(
        round(BPS * (growth[-1] - growth[period]) / (growth[-1] - 1))
        for period in range(1, periods + 1)
    )
