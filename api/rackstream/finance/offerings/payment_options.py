"""The options `--amount` and `--total`, for payments that have no reference on chain.

Without a reference, a retry with `--amount` looks like a second payment, so a recent amount needs
`--again`. `--total` is what the account should have paid in all. Only the missing part is sent.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

import click

from rackstream.base.option_names import option
from rackstream.domain.formatting import price
from rackstream.kit.cli.options import SixDecimals

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.chain.sending.plans import Sent
    from rackstream.chain.sending.repeats import PastOrder
    from rackstream.kit.cli.run import Run


def payment_options[Function: Callable[..., Any]](verb: str) -> Callable[[Function], Function]:
    """Return a decorator that adds `--amount` and `--total`. `verb` is for the help."""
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
    again: bool

    def __post_init__(self) -> None:
        if (self.amount_usd6 is None) == (self.total_usd6 is None):
            amount = option("dollars", flag="--amount")
            raise click.UsageError(f"give either {amount} or {option('total')}")
        if not (self.amount_usd6 or self.total_usd6):
            raise click.UsageError("the amount is 0, but must be at least 0.000001")

    async def send(
        self,
        run: Run,
        *,
        read_paid: Callable[[], Awaitable[Sequence[PastOrder]]],
        plan_for: Callable[[int], Awaitable[Plan]],
        done: str,
    ) -> Sent:
        """Print what the account has paid before, and pay the amount or the rest of the total.

        `done` is the wording for the earlier payments, such as "lent {} to this loan".
        """
        from rackstream.chain.plan import OutOfDate, Plan
        from rackstream.chain.sending.repeats import among, once, total_of

        paid_usd6 = total_of(await read_paid())
        if paid_usd6:
            run.say(f"{run.address} has already {done.format(price(paid_usd6))}")
        if self.total_usd6 is None:
            usd6 = self.amount_usd6 or 0
            history = among(run.platform, read_paid, usd6, done.format(price(usd6)))
            plan = await once(run.platform, plan_for(usd6), history)
            return await run.send(plan, again=self.again)
        if self.total_usd6 <= paid_usd6:
            note = f"nothing sent: the total of {price(self.total_usd6)} is reached"
            return await run.send(Plan(note=note))

        async def require_within_total() -> None:
            if total_of(await read_paid()) > paid_usd6:
                raise OutOfDate(
                    "your account has made another payment, so this one would exceed the total"
                    " that you set"
                )

        plan = await plan_for(self.total_usd6 - paid_usd6)
        return await run.send(replace(plan, recheck=require_within_total))
