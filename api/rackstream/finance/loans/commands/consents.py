"""Defines the command `rackstream consent`, which requests, approves and executes changes."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import click

from rackstream.domain.errors import ContractReverted
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    DOCUMENT_HELP,
    ID,
    Reference,
    SixDecimals,
    UtcTime,
    Wallet,
    cluster_argument,
)

if TYPE_CHECKING:
    from rackstream.domain.types import Address
    from rackstream.finance.loans.plans.calls import VehicleCall
    from rackstream.kit.cli.run import Run

OFFICE: Final = "the sponsor, the trustee or the lenders' lead agent"

_KINDS: Final = ("sale", "insurance", "other")
"""The kinds of proceeds, in the order of `ICapitalProceeds.ProceedsKind`."""

consent = Noun("consent", "Agree to changes that need a cluster's sponsor, trustee and lenders.")

_call_argument = click.argument("call_id", metavar="CALL")


async def send_consent(
    run: Run, cluster_id: int, call: VehicleCall, *, agrees: bool = True
) -> None:
    """Agree or object to a Vehicle's call. Then print its id, and whose consent is missing."""
    from rackstream.finance.loans.messages.calls import describe_state, short_id
    from rackstream.finance.loans.plans import consents
    from rackstream.finance.loans.plans.calls import loan_blocks
    from rackstream.finance.loans.reader.vehicles import pending_calls
    from rackstream.finance.offerings.contract import Office
    from rackstream.finance.offerings.reader.vehicles import vehicle_of

    platform = run.platform
    vehicle = await vehicle_of(platform, cluster_id)
    if agrees:
        blocks = await loan_blocks(platform, vehicle, call)
        plan = await consents.agree(platform, run.address, cluster_id, call)
    else:
        blocks = []
        plan = await consents.object_to(platform, run.address, cluster_id, call)
    sent = await run.send(plan)
    answered = {event.fields["callId"] for event in sent.events(vehicle, "ConsentChanged")}
    pending = {known.id: known for known in await pending_calls(platform, vehicle)}
    now = await platform.now()
    for call_id in (each.id for each in (*blocks, call)):
        # Anybody can execute a call in the block after its last consent.
        known = pending.get(call_id)
        state = "is no longer pending"
        ready_at = None
        if known:
            state = describe_state(known, cluster_id, now)
            ready_at = known.ready_at
        repeated = "" if call_id in answered else "nothing sent, agreed before; "
        run.say(
            f"call {short_id(call_id)}: {repeated}{state}",
            callId=f"0x{call_id.hex()}",
            readyAt=ready_at,
            blockCallIds=[f"0x{block.id.hex()}" for block in blocks],
        )
        if known and Office.HOLDERS in known.waits_for:
            command = f"rackstream vote propose {cluster_id} --agree {short_id(call_id)}"
            run.warn(f"To ask the holders, run `{command}`.")


@consent.reads("list")
@cluster_argument
async def list_calls(run: Run, cluster_id: int) -> None:
    """List a cluster's pending calls, with the id of each call and what it is waiting for."""
    from rackstream.finance.loans import schemas
    from rackstream.finance.loans.messages.calls import describe_answers, describe_state, short_id
    from rackstream.finance.loans.plans.calls import VehicleCall, describe
    from rackstream.finance.loans.reader.vehicles import debts_of, pending_calls
    from rackstream.finance.offerings.reader.vehicles import vehicle_of

    platform = run.platform
    lines = []
    vehicle = await vehicle_of(platform, cluster_id)
    calls = await pending_calls(platform, vehicle)
    now = await platform.now()
    for call in calls:
        title, *terms = await describe(platform, vehicle, VehicleCall(call.target, call.data))
        progress = [*describe_answers(call), describe_state(call, cluster_id, now)]
        if call.is_proposed_sale:
            command = f"rackstream vote propose {cluster_id} --object {short_id(call.id)}"
            progress.append(f"holders can stop it only by a vote to object: `{command}`")
        lines += [f"{short_id(call.id)}: {title}", *terms, *(f"  {line}" for line in progress)]
    debts = await debts_of(vehicle)
    run.show(
        {"waitingCalls": [schemas.waiting_call(call, debts) for call in calls]},
        *(lines or [f"cluster {cluster_id}: nothing waits for a consent"]),
    )


def request_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add a click option for each kind of change that a party can request."""
    changes: tuple[tuple[str, click.ParamType, str], ...] = (
        ("--sponsor", Wallet(), "Name another sponsor."),
        ("--payee", Wallet(), "Pay somebody else for the hardware."),
        ("--deliver-by", UtcTime(), "Let the cluster start later."),
        ("--operator", Wallet(), "Appoint one more operator."),
        ("--transfer-agent", Wallet(), "Appoint one more transfer agent."),
        ("--replace-transfer-agent", Wallet(), "Replace the transfer agent by this one."),
        ("--cancel-transfers", ID, "Cancel the open forced transfers up to this order."),
        ("--dismiss-operator", Wallet(), "Dismiss an operator."),
        ("--dismiss-transfer-agent", Wallet(), "Dismiss a transfer agent."),
        ("--related-party", Wallet(), "Declare this wallet related, which takes away its vote."),
        ("--unblock-loan", click.IntRange(1, 4), "Lift the block on the loan of this rank."),
    )
    for flag, kind, text in reversed(changes):
        function = click.option(flag, type=kind, help=text)(function)
    return function


async def requested_call(run: Run, cluster_id: int, changes: Mapping[str, Any]) -> VehicleCall:
    """Build the call for the single change option that the user gave."""
    given = [name for name, value in changes.items() if value is not None]
    if len(given) != 1:
        flags = ", ".join(f"--{name.replace('_', '-')}" for name in given or changes)
        raise click.UsageError(f"give exactly one of {flags}")
    return (await requested_calls(run, cluster_id, changes))[0]


async def requested_calls(
    run: Run, cluster_id: int, changes: Mapping[str, Any]
) -> list[VehicleCall]:
    """Build a call for each change option that the user gave."""
    from rackstream.chain.roles import OPERATOR, TRANSFER_AGENT
    from rackstream.finance.loans.plans import calls
    from rackstream.own.shares.lost_payees import require_reachable

    await require_reachable(run.platform, run.address, changes.get("payee"))
    builders: Mapping[str, Any] = {
        "sponsor": calls.new_sponsor,
        "payee": calls.new_payee,
        "deliver_by": calls.later_delivery,
        "operator": partial(calls.appointment, power=OPERATOR),
        "transfer_agent": partial(calls.appointment, power=TRANSFER_AGENT),
        "replace_transfer_agent": calls.new_transfer_agent,
        "cancel_transfers": calls.transfer_cancellation,
        "dismiss_operator": partial(calls.dismissal, power=OPERATOR),
        "dismiss_transfer_agent": partial(calls.dismissal, power=TRANSFER_AGENT),
        "related_party": calls.relation,
        "unblock_loan": calls.loan_unblock,
    }
    return [
        await build(run.platform, cluster_id, changes[name])
        for name, build in builders.items()
        if changes.get(name) is not None
    ]


async def listed_call(run: Run, cluster_id: int, call_id: str) -> VehicleCall:
    """Find the pending call whose id begins with `call_id`."""
    from rackstream.finance.loans.plans.calls import VehicleCall
    from rackstream.finance.loans.reader.vehicles import find_call

    found = await find_call(run.platform, cluster_id, call_id)
    return VehicleCall(found.target, found.data)


@consent.idempotent("request", signer=OFFICE)
@cluster_argument
@request_options
async def request(run: Run, /, cluster_id: int, **changes: Any) -> None:
    """Request one change to an offered cluster. Your request counts as your consent.

    Before contract release 0.4.0, a change of payee does not affect open loans: they keep paying
    the old payee. By agreeing to a new payee, you also agree to block deposits to those loans.
    """
    await send_consent(run, cluster_id, await requested_call(run, cluster_id, changes))


@consent.idempotent("approve", signer=OFFICE)
@cluster_argument
@_call_argument
async def approve(run: Run, cluster_id: int, call_id: str) -> None:
    """Agree to a pending call. CALL is its id, as `consent list` shows it."""
    await send_consent(run, cluster_id, await listed_call(run, cluster_id, call_id))


@consent.idempotent("object", signer=OFFICE)
@cluster_argument
@_call_argument
async def object_to(run: Run, cluster_id: int, call_id: str) -> None:
    """Object to a pending call, or withdraw your consent to it."""
    await send_consent(run, cluster_id, await listed_call(run, cluster_id, call_id), agrees=False)


@consent.idempotent("wind-up", signer=OFFICE)
@cluster_argument
@click.option("--price", type=SixDecimals(), required=True, help="Dollars that the payer pays.")
@click.option("--payer", type=Wallet(), required=True, help="The buyer, or the insurer.")
@click.option(
    "--kind",
    type=click.Choice(_KINDS),
    default="sale",
    show_default=True,
    help="Where the money comes from.",
)
@click.option("--document", type=Reference(), required=True, help=DOCUMENT_HELP)
async def wind_up(
    run: Run, cluster_id: int, price: int, payer: Address, kind: str, document: bytes
) -> None:
    """Propose to sell a cluster and retire it permanently. This counts as your consent.

    Once the parties and the holders have agreed, the payer runs `consent execute`. That opens an
    auction, in which the payer's price is the first bid. The proceeds repay lenders first. Before
    contract release 0.4.0, a notice period of 14 days replaces the vote and the auction.
    """
    from rackstream.finance.loans.plans.borrowing import winding_up

    call = await winding_up(run.platform, cluster_id, payer, price, _KINDS.index(kind), document)
    await send_consent(run, cluster_id, call)


@consent.idempotent("draw-reserve", signer=OFFICE)
@cluster_argument
@click.option("--dollars", "amount", type=SixDecimals(), required=True, help="The amount.")
@click.option("--payee", type=Wallet(), required=True, help="The payee, such as a GPU's seller.")
@click.option("--document", type=Reference(), required=True, help=DOCUMENT_HELP)
async def draw_reserve(
    run: Run, cluster_id: int, amount: int, payee: Address, document: bytes
) -> None:
    """Propose a payment from the reserve beyond the trustee's yearly limit, and consent to it."""
    from rackstream.finance.loans.plans.calls import reserve_draw
    from rackstream.own.shares.lost_payees import require_reachable

    await require_reachable(run.platform, run.address, payee)
    call = reserve_draw(run.platform, cluster_id, amount, payee, document)
    await send_consent(run, cluster_id, call)


@consent.idempotent("execute", signer="anybody; in a sale the buyer, who pays the price")
@cluster_argument
@_call_argument
async def execute(run: Run, cluster_id: int, call_id: str) -> None:
    """Execute a pending call, once everybody who must agree has agreed."""
    from rackstream.finance.loans.plans import consents

    plan = await consents.execute(run.platform, run.address, cluster_id, call_id)
    try:
        await run.send(plan)
    except ContractReverted:
        # Some nodes cannot simulate the sale before the stablecoin approval is mined. If the sale
        # then fails, revoke that approval.
        if plan.steps[0].is_approval and not (run.mode.dry_run or run.mode.sender):
            await run.send(await consents.withdraw_price(run.platform, run.address, cluster_id))
        raise
    run.say("done")
