"""Defines the command `rackstream payment`, which manages balances and payments for inference."""

from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.domain.formatting import price, utc
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    CLUSTER_ID,
    InputFile,
    SixDecimals,
    UtcTime,
    Wallet,
    option_group,
)

if TYPE_CHECKING:
    from rackstream.chain.sending.plans import Sent
    from rackstream.domain.revenue.payment_trace import PaymentTrace
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run
    from rackstream.sell.payments.reader import Sweep

_NOTHING_STUCK: Final = "there are no stuck payments"

payment = Noun("payment", "Keep a balance for inference; trace and forward payments.")

payer_option = click.option("--for", "payer", type=Wallet(), help="The customer. Default: you.")
_dollars_argument = click.argument("usd6", metavar="DOLLARS", type=SixDecimals())
_key_argument = click.argument("key", type=Wallet())
_gateway_option = click.option(
    "--gateway", type=Wallet(), required=True, help="The account of the key's gateway."
)


@payment.reads("balance", has_account=True)
@payer_option
async def balance(run: Run, payer: Address | None) -> None:
    """Show a prepaid balance for inference, its session keys, and any money locked by gateways."""
    from rackstream.sell.payments import messages, reader

    found = await reader.read_balance(run.platform, payer or run.address)
    run.show(found, *messages.describe_balance(found))


@payment.spends("deposit", signer="the account that pays")
@_dollars_argument
@payer_option
async def deposit(run: Run, usd6: int, payer: Address | None, again: bool) -> None:
    """Add dollars to a balance for inference.

    To deposit the same amount again within five days, pass --again.
    """
    from rackstream.sell.payments import plans

    sent = await run.send(await plans.deposit(run.platform, run.address, usd6, payer), again=again)
    arrived = total(run, sent, "Deposited")
    run.say(f"{price(arrived)} deposited", amountUsd6=arrived)


@payment.idempotent("request-withdrawal", signer="the customer")
@_dollars_argument
async def request_withdrawal(run: Run, usd6: int) -> None:
    """Ask to withdraw money. You can withdraw one to two days later. To cancel, ask for 0."""
    from rackstream.sell.payments import plans

    sent = await run.send(await plans.request_withdrawal(run.platform, run.address, usd6))
    events = sent.events(run.platform.contract("InferencePayments"), "WithdrawalRequested")
    due_at = next((event.fields["withdrawableAt"] for event in events), 0)
    text = f"withdrawal requested; possible from {utc(due_at)}" if due_at else "no request is open"
    run.say(text, requestedUsd6=usd6, withdrawableAt=due_at)
    if due_at:
        run.warn("Then run `rackstream payment withdraw` with this account, within a day.")


@payment.idempotent("withdraw", signer="the customer")
async def withdraw(run: Run) -> None:
    """Complete a withdrawal that you requested between one and two days ago."""
    from rackstream.sell.payments import plans

    paid = total(run, await run.send(await plans.withdraw(run.platform, run.address)), "Withdrawn")
    run.say(f"{price(paid)} withdrawn", amountUsd6=paid)


@payment.idempotent("release-lock", signer="anybody")
@payer_option
async def release_lock(run: Run, payer: Address | None) -> None:
    """Unlock money that a gateway locked but did not collect in time. It returns to the balance."""
    from rackstream.sell.payments import plans

    if sent := await run.send(await plans.release_locks(run.platform, run.address, payer)):
        released = total(run, sent, "Released")
        run.say(f"{price(released)} returned to the balance", amountUsd6=released)


@payment.idempotent("session", signer="the customer")
@_key_argument
@_gateway_option
@click.option("--limit", type=SixDecimals(), required=True, help="Dollars it can spend in total.")
@click.option("--until", type=UtcTime(), required=True, help="Its expiry, in UTC.")
async def session(run: Run, key: Address, gateway: Address, limit: int, until: int) -> None:
    """Let a session key spend your balance at one gateway. KEY is the key's address."""
    from rackstream.sell.payments import plans

    await run.send(await plans.authorise(run.platform, run.address, key, gateway, limit, until))
    run.say(f"session key {key} authorised", key=key, limitUsd6=limit, expiresAt=until)


@payment.idempotent("revoke-key", signer="the customer")
@_key_argument
@_gateway_option
async def revoke_key(run: Run, key: Address, gateway: Address) -> None:
    """Revoke a session key at once. KEY is its address."""
    from rackstream.sell.payments import plans

    await run.send(await plans.revoke(run.platform, run.address, key, gateway))
    run.say(f"session key {key} revoked", key=key)


def total(run: Run, sent: Sent, event_name: str) -> int:
    """Sum the amounts of the InferencePayments events named `event_name`."""
    events = sent.events(run.platform.contract("InferencePayments"), event_name)
    return sum(event.fields["amountUsd6"] for event in events)


receipt_options = option_group(
    click.option(
        "--gateway", "url", metavar="URL", help="The gateway. Default: that of the local system."
    ),
    click.option(
        "--file", "path", type=InputFile(), help="Instead: a saved answer of GET /v1/receipts/ID."
    ),
)


@payment.reads("trace")
@click.argument("receipt_id", metavar="[RECEIPT]", required=False)
@receipt_options
async def trace(run: Run, /, **source: Any) -> None:
    """Show where the dollars of one paid request are now.

    RECEIPT is the value of the response header Receipt-Id. You need not trust the gateway: the
    command checks its signature and Merkle proof, and reads everything else from the chain.
    """
    from rackstream.sell.payments.tables import trace_tables

    found = await traced(run, **source)
    run.show(found.to_json(), *trace_tables(found))


async def traced(
    run: Run, receipt_id: str | None, url: str | None, path: Path | None
) -> PaymentTrace:
    from rackstream.kit.local_node import local_system
    from rackstream.sell.payments import reader, receipts

    if url is None and path is None and (local := local_system(run.platform)):
        url = local.gateway
    if path is not None and receipt_id is None and url is None:
        proven = receipts.read_receipt(path)
    elif path is None and receipt_id is not None and url is not None:
        proven = receipts.fetch_receipt(url, receipt_id)
    else:
        raise click.UsageError("give either a receipt's id and --gateway, or --file")
    return await reader.trace_payment(run.platform, proven)


_optional_cluster = click.argument(
    "cluster_id", metavar="[CLUSTER]", type=CLUSTER_ID, required=False
)


stuck_options = option_group(
    click.option(
        "--gateway",
        "gateways",
        type=Wallet(),
        multiple=True,
        help="Also search the cluster's address at this gateway. Repeatable. Gateways that"
        " have settled or collected for the cluster are always searched.",
    ),
    click.option("--least", "min_usd6", type=SixDecimals(), help="Skip smaller amounts."),
    click.option("--treasury", is_flag=True, help="Include the fees owed to the treasury."),
)


@payment.reads("stuck")
@_optional_cluster
@stuck_options
async def list_stuck(run: Run, /, **search: Any) -> None:
    """List the payments that have not reached a cluster.

    \b
    These payments can get stuck:
    - x402 payments at the cluster's address that its gateway did not settle
    - x402 payments whose gateway has not reported the usage for a day
    - income that the cluster's waterfall refused
    """
    from rackstream.sell.payments.messages import describe_stuck

    found = await _find_stuck(run, **search)
    listed = [
        {
            "amountUsd6": stuck.payment.amount_usd6,
            "place": stuck.payment.place,
            "obstacle": stuck.obstacle,
        }
        for stuck in found
    ]
    run.show({"payments": listed}, *(map(describe_stuck, found) if found else [_NOTHING_STUCK]))


@payment.idempotent("sweep", signer="anybody")
@_optional_cluster
@stuck_options
async def sweep(run: Run, /, **search: Any) -> None:
    """Forward stuck payments to their cluster. With --treasury, pay out the platform's fees."""
    from rackstream.chain.sending.plans import StepsFailed
    from rackstream.sell.payments import messages, plans

    platform = run.platform
    found = await _find_stuck(run, **search)
    if not found:
        run.say(_NOTHING_STUCK)
    for stuck in found:
        if stuck.obstacle is not None:
            run.say(messages.describe_stuck(stuck))

    def report(sent: Sent) -> None:
        by_step = {plans.forwarding(platform, stuck.payment): stuck for stuck in found}
        for step, receipt in sent.mined:
            recipients = "; ".join(messages.describe_recipients(platform, receipt.logs))
            run.say(f"{messages.describe_stuck(by_step[step])}: {recipients}")

    try:
        report(await run.send(plans.sweep(platform, found)))
    except StepsFailed as failure:
        report(failure.sent)
        raise


async def _find_stuck(
    run: Run,
    cluster_id: int | None,
    gateways: Sequence[Address],
    min_usd6: int | None,
    treasury: bool,
) -> list[Sweep]:
    from rackstream.sell.payments import reader

    found = []
    if cluster_id is not None:
        found = await reader.find_stuck(run.platform, cluster_id, gateways, min_usd6 or 1)
    elif not treasury:
        raise click.UsageError("give a cluster's id, or --treasury for the platform's fees")
    elif gateways or min_usd6 is not None:
        raise click.UsageError("--gateway and --least need a cluster: give the cluster's id")
    return found + (await reader.find_fees(run.platform) if treasury else [])
