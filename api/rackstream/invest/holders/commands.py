"""Defines `rackstream share transfer`, `share holders` and `income pay-holders`."""

from contextlib import suppress
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from rackstream.domain.formatting import cents_down, counted, price, share_count
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.portfolios.claim_command import income
from rackstream.kit.cli.options import (
    SHARES,
    InputFile,
    SixDecimals,
    UtcTime,
    Wallet,
    cluster_argument,
)
from rackstream.own.shares.commands import share

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.invest.holders.reader import Due, RegisterReader
    from rackstream.kit.cli.run import Run

__all__ = ["income", "list_holders", "pay_holders", "record_time", "share", "transfer"]


def record_time(typed: object, second: int) -> int:
    """Move a parsed time to the end of its day, if the user gave only a date."""
    with suppress(ValueError):
        date.fromisoformat(str(typed))
        return second + DAY_SECONDS - 1
    return second


class _RecordDate(UtcTime):
    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> int:
        second = super().convert(value, param, ctx)
        return record_time(value, second) if isinstance(value, str) else second


@share.spends("transfer", signer="the holder")
@cluster_argument
@click.option("--to", type=Wallet(), required=True, help="The receiving wallet.")
@click.option("--shares", "amount", type=SHARES, required=True, help="Number of shares.")
async def transfer(run: Run, cluster_id: int, to: Address, amount: int, again: bool) -> None:
    """Give shares to an admitted wallet. Income that has not streamed yet goes with them."""
    from rackstream.invest.holders.transfers import plan_transfer

    plan = await plan_transfer(
        run.platform, run.address, cluster_id=cluster_id, to=to, units=amount
    )
    await run.send(plan, again=again)
    run.say(
        f"{share_count(amount)} of cluster {cluster_id} went to {to}. You keep the income that"
        " has streamed until now.",
        units=str(amount),
        to=to,
    )


@share.reads("holders")
@cluster_argument
@click.option("--at", type=_RecordDate(), help="A past time in UTC. A date means its end.")
@click.option("--csv", "path", type=InputFile(), help="Write all rows to this file: CSV, or .xlsx.")
async def list_holders(run: Run, cluster_id: int, at: int | None, path: Path | None) -> None:
    """List a cluster's holders, now or at a record date.

    Today's register also has each holder's admission and unclaimed money, and includes former
    holders who are still owed money. The table shows the 50 largest; --csv and --json have all.
    """
    from rackstream.base.files.atomic import write_atomically
    from rackstream.invest.holders import tables
    from rackstream.invest.holders.schemas import ListedHolder

    reader = await _reader(run, cluster_id)
    register = await (reader.today() if at is None else reader.at(at))
    document = {
        "clusterId": cluster_id,
        "at": register.at,
        "totalUnits": str(register.supply),
        "holders": [ListedHolder.of(holder, register.supply) for holder in register.holders],
    }
    summary = tables.describe_register(register)
    if path is None:
        run.show(
            document, tables.register_table(cluster_id, register, is_today=at is None), summary
        )
        return
    try:
        write_atomically(path, tables.register_file(register, path.suffix, is_today=at is None))
    except OSError as error:
        raise click.FileError(str(path), error.strerror) from error
    run.show(document, summary, f"Written to {path}.")


@income.idempotent("pay-holders", signer="anybody; it pays only the gas")
@cluster_argument
@click.option(
    "--min-dollars",
    "min_usd6",
    type=SixDecimals(),
    default="1",
    show_default=True,
    help="Leave smaller amounts for a later payout.",
)
async def pay_holders(run: Run, cluster_id: int, min_usd6: int) -> None:
    """Send all holders their unclaimed income and sale proceeds.

    It skips and lists wallets that are frozen, reported lost or not admitted, and contracts that
    may not pass money on. Their money stays claimable. You can safely interrupt or repeat it.
    """
    from rackstream.invest.holders import plans
    from rackstream.kit import multicall
    from rackstream.kit.local_node import align_clock, has_shortcuts

    if has_shortcuts(run.platform):
        await align_clock(run.platform, run.warn, is_reading=True)
    reader = await _reader(run, cluster_id)
    payout = await plans.plan_payout(reader, run.address, min_usd6)
    for due, reason in payout.skipped.items():
        whose = "" if reason.startswith(due.creditor) else f" for {due.creditor}"
        run.say(f"Skipped {cents_down(due.usd6)} of {due.kind}{whose}: {reason}.")
    if skipped_usd6 := sum(due.usd6 for due in payout.skipped):
        run.say(f"Skipped for safety: {cents_down(skipped_usd6)} in total. It stays claimable.")
    small_usd6 = sum(due.usd6 for due in payout.below_minimum)
    if small_usd6:
        amounts = counted(len(payout.below_minimum), "amount")
        run.say(f"Skipped {amounts} below {price(min_usd6)}, {cents_down(small_usd6)} in total.")
    skipped = [_listed(due) | {"reason": reason} for due, reason in payout.skipped.items()]
    run.report(skipped=skipped, skippedUsd6=skipped_usd6, belowMinimumUsd6=small_usd6)

    sent = await multicall.send_all(run, payout.plan)
    paid = plans.payments_in(reader, payout, sent)
    paid_usd6 = sum(payment.usd6 for payment in paid.values())
    holders = counted(len({due.creditor for due in paid}), "holder")
    run.say(
        f"Paid {cents_down(paid_usd6)} to {holders}." if paid else "Nothing was paid.",
        paidUsd6=paid_usd6,
        payments=list(map(_listed, paid.values())),
        gasUsed=sum(receipt.gas_used for _, receipt in sent.mined),
    )
    missing = [call for due, call in payout.calls.items() if due not in paid]
    await multicall.require_done(run, missing, sent)


async def _reader(run: Run, cluster_id: int) -> RegisterReader:
    from rackstream.invest.holders.reader import RegisterReader

    token = await run.platform.share(cluster_id)
    block = await run.platform.client.scanned_head()
    return RegisterReader(run.platform, cluster_id, share=token, block=block, progress=run.progress)


def _listed(due: Due) -> dict[str, object]:
    return {"owner": due.owner, "kind": due.kind, "payee": due.recipient, "amountUsd6": due.usd6}
