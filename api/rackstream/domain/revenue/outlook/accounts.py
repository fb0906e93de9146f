"""A month in the accounts of the company that owns a cluster. Plan and actual have this form."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class MonthAccounts:
    """Amounts are in 10⁻⁶ dollars. Debt and reserve are balances at the month's end.

    Attributes:
        revenue_usd6: The income that arrived, after fees and royalties.
        resale_usd6: The price of the hardware, in the month of its sale.
        running_cost_usd6: The operator's pay, and replacements that the reserve paid for.
        interest_usd6: The interest that accrued, whether or not it was paid.
        depreciation_usd6: The book value that was written off. A sale writes off the rest.
        payouts_usd6: The holders' income and their part of a sale.
    """

    revenue_usd6: int
    resale_usd6: int
    running_cost_usd6: int
    interest_usd6: int
    depreciation_usd6: int
    debt_usd6: int
    reserve_balance_usd6: int
    payouts_usd6: int

    @property
    def profit_usd6(self) -> int:
        expenses = self.running_cost_usd6 + self.interest_usd6 + self.depreciation_usd6
        return self.revenue_usd6 + self.resale_usd6 - expenses
