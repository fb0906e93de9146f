"""Recomputes a loan's debt from its payouts and repayments."""

from dataclasses import dataclass

from rackstream.domain.revenue.debt_service import INTEREST_SCALE


@dataclass(slots=True)
class DebtReplay:
    """Replays one debt, in 10⁻⁶ dollars. Call `advance` before each change."""

    rate_bps: int = 0
    principal: int = 0
    _now: int = 0
    _scaled_interest: int = 0
    _repaid_interest: int = 0

    @property
    def interest_up(self) -> int:
        """The total interest accrued so far, whether paid or not, rounded up."""
        return -(-self._scaled_interest // INTEREST_SCALE)

    @property
    def owed_up(self) -> int:
        """The outstanding principal plus the unpaid interest, rounded up."""
        return self.principal + self.interest_up - self._repaid_interest

    def advance(self, to: int) -> None:
        """Accrue interest up to the Unix time `to`."""
        self._scaled_interest += self.principal * self.rate_bps * (to - self._now)
        self._now = to

    def repay(self, amount: int) -> int:
        """Repay interest first, then principal. Returns the interest paid."""
        interest = min(amount, self.interest_up - self._repaid_interest)
        self._repaid_interest += interest
        self.principal -= amount - interest
        return interest
