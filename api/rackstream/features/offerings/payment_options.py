"""The options `--amount` and `--total`, for payments that have no reference on chain.

Without a reference, a retry with `--amount` cannot be told from a second payment. `--total` is what
the account should have paid in all. Only the missing part is sent, so a retry is safe.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.options import Function, SixDecimals
from rackstream.option_names import option

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.kit.cli.run import Run


def payment_options(verb: str) -> Callable[[Function], Function]:
    """Return a decorator that adds `--amount` and `--total`, with `verb` in their help."""
    amount = click.option("--amount", type=SixDecimals(), help=f"Dollars to {verb} now.")
    total = click.option(
        "--total",
        type=SixDecimals(),
        help=f"Instead: dollars to {verb} in all, with this account's earlier payments. Only the"
        " rest is sent, so the command is safe to repeat.",
    )
    return lambda function: amount(total(function))


@dataclass(frozen=True)
class WantedPayment:
    """The payment that the user asked for: exactly one of `--amount` and `--total`."""

    amount_usd6: int | None
    total_usd6: int | None

    def __post_init__(self) -> None:
        if (self.amount_usd6 is None) == (self.total_usd6 is None):
            amount = option("dollars", flag="--amount")
            raise click.UsageError(f"give either {amount} or {option('total')}")
        if not (self.amount_usd6 or self.total_usd6):
            raise click.UsageError("the amount is 0, but must be at least 0.000001")

    def rest(self, run: Run, paid_usd6: int, done: str) -> int:
        """Print what the account has paid before, and return the amount to send now.

        `done` is the wording for the earlier payments, such as "lent {} to this loan".
        """
        from rackstream.formatting import price

        if paid_usd6:
            run.say(f"{run.address} has already {done.format(price(paid_usd6))}")
        if self.total_usd6 is None:
            if run.had_pending:
                raise click.ClickException(
                    f"an earlier transaction from {run.address} has just been mined, and may"
                    " already have made this payment. Nothing was sent: run this again to pay"
                    f" anyway, or use {option('total')} to pay only what is missing"
                )
            return self.amount_usd6 or 0
        if paid_usd6 >= self.total_usd6:
            run.say(f"nothing sent: the total of {price(self.total_usd6)} is reached")
        return max(self.total_usd6 - paid_usd6, 0)

    def guard(self, plan: Plan, usd6: int, read_paid: Callable[[], Awaitable[int]]) -> Plan:
        """Stop a plan that pays `usd6` from exceeding the total, if the account pays meanwhile."""
        from rackstream.chain.plan import OutOfDate

        async def recheck() -> None:
            if self.total_usd6 is not None and await read_paid() + usd6 > self.total_usd6:
                raise OutOfDate(
                    "your account has made another payment, so this one would exceed the total"
                    " that you set"
                )

        return replace(plan, recheck=recheck)
