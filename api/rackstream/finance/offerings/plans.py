"""Plans an offering's payments: into the escrow, to the supplier, and back to investors."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from rackstream.chain.batches import in_batches, read_each
from rackstream.chain.contracts import At
from rackstream.chain.contracts.totals import supplier_funds
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, Summary, rechecked, unrepeated
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import PastOrder
from rackstream.domain.errors import Conflict, ContractReverted, TransactionRefused, UnknownCluster
from rackstream.domain.formatting import UNIT, counted, price, utc
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.terms import grave_risk, restatement
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.offerings.contract import Offering, OfferingState, Vehicle
from rackstream.finance.offerings.lost_wallets import (
    freeze_step,
    freeze_steps,
    refunds_lost_wallets,
)
from rackstream.finance.offerings.messages import describe_state, holding_rule
from rackstream.finance.offerings.reader.offerings import OfferingReader
from rackstream.finance.offerings.reader.pending_calls import PendingCallReader, pending_payee
from rackstream.finance.offerings.reader.terms import read_offering
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.finance.offerings.terms import FOR_THE_OWNER, WITHDRAWAL_NOTICE_SECONDS
from rackstream.kit.multicall import bundled
from rackstream.own.shares.contract import HoldingRefusal
from rackstream.own.shares.contract_holders import risky_contracts
from rackstream.own.shares.lost_payees import (
    find_lost_payees,
    names_of,
    require_not_lost,
    require_reachable,
    require_safe_payee,
)

MAX_ALLOTMENTS: Final = 100
"""The maximum number of investors in one allotment."""

ALLOTMENT_GAS: Final = 75_000
"""The gas for each investor in an allotment."""

_ALLOTMENT_FIXED_GAS: Final = 130_000
_REFUND_GAS: Final = 130_000


def offering_of(platform: Platform, cluster_id: int) -> Offering:
    """Return the platform's Offering contract. Raises UnknownCluster if there is none."""
    offering = platform.find(Offering)
    if offering is None:
        raise UnknownCluster(cluster_id)
    return offering


@rechecked
@unrepeated
async def subscribe(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    shares: int,
    investor: Address | None = None,
    *,
    in_all: bool = False,
) -> Plan:
    """Plan to subscribe to whole shares for `investor`, by default the sender.

    If `in_all` is true, `shares` is the wanted total, including earlier subscriptions. A broken
    holding rule is reported before a lack of money.
    """
    offering = await _known(platform, cluster_id)
    investor = investor or sender
    before = (await offering.subscription_of(cluster_id, investor, block=NEXT_BLOCK)).shares
    subject = "You have" if investor == sender else f"{investor} has"
    already = f"{subject} already subscribed to {counted(before, 'share')}."
    if in_all:
        if shares <= before:
            return Plan(note=f"nothing sent: {already}")
        shares -= before
    cost = shares * (await offering.terms_of(cluster_id)).price_usd6
    text = f"Subscribe to {counted(shares, 'share')} of cluster {cluster_id} for {price(cost)}"
    text += f", {before + shares:,} in all." if before else "."
    step = offering.step("subscribe", cluster_id, investor, shares, text=text)
    try:
        await platform.client.call(offering.address, step.data, sender=sender, block=NEXT_BLOCK)
    except ContractReverted as revert:
        if revert.name == "Offering_SharesOutOfRange":
            left = int(str(revert.arguments["limit"]))
            await _require_within_holding(platform, cluster_id, investor, before + shares, left)
        # Ignore the stablecoin's refusal: the approval has not been sent yet.
        if revert.name.startswith("Offering_"):
            raise
    await require_reachable(platform, sender, investor)
    if (held := await platform.stablecoin.balance_of(sender)) < cost:
        raise TransactionRefused(
            f"{counted(shares, 'share')} would cost {price(cost)}, but this address has only"
            f" {price(held)}.",
            value=cost,
            limit=held,
            lacks_dollars=True,
        )
    found = await read_offering(platform, cluster_id)
    sheet = await OfferingReader(platform).term_sheet(found, await platform.client.scanned_head())
    attestation = await platform.identity.attestation_of(investor)
    approval = await platform.approval(sender, offering, cost)
    terms = [str(term) for term in sheet.terms() if term.name in ("Outlook", "Lock-up")]
    until = found.terms.closes_at - WITHDRAWAL_NOTICE_SECONDS
    facts = [
        ("You get", f"{counted(shares, 'share')} at {price(found.terms.price_usd6)}"),
        ("Issuer’s annual forecast", sheet.outlook.return_summary),
        ("Withdraw until", utc(until))
        if sheet.now < until
        else ("Withdrawal", "no longer possible"),
    ]
    if attestation:
        lock_up = sheet.own_lock_up(attestation)
        terms.append(restatement(lock_up))
        facts.append(("Lock-up", lock_up))
    terms += (promise.order_term for promise in found.promises.holders)
    if investor != sender:
        terms.append(
            grave_risk(
                f"The shares, and any refund, go to {investor}, not to the account that pays."
            )
        )
    if found.is_token_issue and investor != found.terms.payee:
        terms.append(grave_risk(f"{FOR_THE_OWNER} If you subscribe, expect it to be cancelled."))
    done_before = already if before and not in_all else None
    return Plan.of(
        approval,
        step,
        terms=terms,
        done_before=done_before,
        invests_in=[cluster_id],
        party="holders",
        summary=Summary("Subscribe", "to", cost, facts, cluster_id),
    )


async def _require_within_holding(
    platform: Platform, cluster_id: int, investor: Address, shares: int, left: int
) -> None:
    """Raise TransactionRefused if the holding limit is below the number of unsold shares (`left`).
    An order that is too large then gets an error that names the lower of these two limits."""
    limits = await platform.identity.read("limitsOf", (await platform.share(cluster_id)).address)
    if 0 < limits.maxHolding < left * UNIT:
        rule = holding_rule(
            HoldingRefusal.RECEIVER_ABOVE_MAXIMUM, limits.maxHolding, investor, shares
        )
        raise TransactionRefused(rule, value=shares, limit=limits.maxHolding // UNIT)


async def unsubscribe(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    offering = await _known(platform, cluster_id)
    shares = (await offering.subscription_of(cluster_id, sender)).shares
    paid = shares * (await offering.terms_of(cluster_id)).price_usd6
    text = f"Cancel your subscription of {counted(shares, 'share')} and get back {price(paid)}."
    title = f"Withdraw your subscription of {price(paid)}"
    return Plan.of(offering.step("withdraw", cluster_id, text=text), title=title)


async def refund(
    platform: Platform, sender: Address, cluster_id: int, investor: Address | None = None
) -> Plan:
    """Plan the refunds that are due to `investor`, by default the sender, also in the name of a
    wallet that it has replaced. Raises Conflict if the money would go to a lost wallet."""
    offering = await _known(platform, cluster_id)
    investor = investor or sender
    names = await names_of(platform, cluster_id, investor)
    found = await read_each(offering, "refundableUsd6", cluster_id, of=names, block=NEXT_BLOCK)
    steps = [_refund_step(offering, cluster_id, name, usd6) for name, usd6 in found.items() if usd6]
    if not steps:
        # The contract says why nothing is due.
        return Plan.of(_refund_step(offering, cluster_id, investor, 0))
    await require_safe_payee(platform, sender, cluster_id, investor)
    if refunds_lost_wallets(platform) and await freeze_step(platform, cluster_id, investor):
        require_not_lost(sender, [investor])
    return Plan.of(*steps)


async def refund_all(
    platform: Platform, sender: Address, cluster_id: int
) -> tuple[Plan, dict[Address, Step]]:
    """Plan all due refunds, and return each investor's call too. If one fails, as for a frozen
    investor, the others still go ahead. Lost wallets are left out. Older contracts also freeze
    them."""
    offering = await _known(platform, cluster_id)
    investors = await _subscribers(platform, cluster_id)
    found = await read_each(offering, "refundableUsd6", cluster_id, of=investors, block=NEXT_BLOCK)
    owed = [investor for investor in investors if found[investor]]
    freezes = {}
    if refunds_lost_wallets(platform):
        freezes = await freeze_steps(platform, cluster_id, owed)
    lost = await find_lost_payees(platform, cluster_id, owed)
    refunds = {
        investor: _refund_step(offering, cluster_id, investor, found[investor])
        for investor in owed
        if investor not in freezes and investor not in lost
    }
    total_usd6 = sum(found[investor] for investor in refunds)
    warnings = [
        grave_risk(
            f"{wallet} is a contract that may not pass its {price(found[wallet])} on. To leave"
            " it out, refund the others one by one with --investor."
        )
        for wallet in await risky_contracts(platform.client, refunds)
    ]
    left_out = [
        f"{price(found[investor])} is not refunded: {payee} was reported lost."
        for investor, payee in lost.items()
    ]
    plan = Plan(
        [*freezes.values(), *await bundled(platform, list(refunds.values()), "refund")],
        [
            f"This refunds {price(total_usd6)} to {counted(len(refunds), 'investor')}.",
            *left_out,
            *warnings,
        ],
        is_independent=True,
        note=f"nothing sent: {' '.join(left_out) or 'nobody is owed money now'}",
    )
    return plan, freezes | refunds


async def cancel(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to cancel an offering. The sender must be its sponsor or trustee."""
    found = await read_offering(platform, cluster_id)
    name = await (await platform.share(cluster_id)).name()
    terms = [
        f"The offering of {name} (cluster {cluster_id}) is {describe_state(found)}.",
        f"Subscribed: {counted(found.totals.subscribed_shares, 'share')}. Held for the investors:"
        f" {price(found.totals.escrow_usd6)}.",
    ]
    step = platform.get(Offering).step("cancel", cluster_id, text="Cancel it permanently.")
    return Plan.of(step, terms=terms)


async def allot(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to issue the paid shares. The contract skips investors whom a holding rule refuses."""
    offering = await _known(platform, cluster_id)
    state = await offering.state_of(cluster_id, block=NEXT_BLOCK)
    waiting = await without_shares(offering, cluster_id, await _subscribers(platform, cluster_id))
    batches = in_batches(list(waiting), MAX_ALLOTMENTS)
    steps = [allotment_step(offering, cluster_id, batch) for batch in batches]
    if state is OfferingState.ALLOTTING:
        # The last allotment ends this state.
        steps = [replace(step, skip_on="Offering_WrongState") for step in steps]
    return Plan(steps, note="nothing sent: nobody is waiting for shares")


async def without_shares(
    offering: Offering, cluster_id: int, investors: Sequence[Address], block: At = "latest"
) -> dict[Address, int]:
    """Find the investors who have paid and still wait, with their numbers of whole shares."""
    found = await read_each(offering, "subscriptionOf", cluster_id, of=investors, block=block)
    return {
        investor: subscription.shares
        for investor, subscription in found.items()
        if subscription.shares and not subscription.isAllotted
    }


def allotment_step(offering: Offering, cluster_id: int, investors: Sequence[Address]) -> Step:
    text = f"Issue the shares of cluster {cluster_id} to {counted(len(investors), 'investor')}."
    step = offering.step("allot", cluster_id, investors, text=text)
    return replace(step, gas=_ALLOTMENT_FIXED_GAS + ALLOTMENT_GAS * len(investors))


async def evaluate_test(
    platform: Platform, sender: Address, cluster_id: int, *, pay_old_payee: bool = False
) -> Plan:
    """Plan to record the result of the acceptance test. The plan is empty until the test is due.

    Recording a failure restarts the test. So the plan waits a day before it records a failure, and
    the GPUs can still pass during that day. If a test has already passed, the plan only records the
    delivery. Raises Conflict while the supplier is being replaced.
    """
    vehicle = await _paying_vehicle(platform, cluster_id, pay_old_payee)
    with suppress(ContractReverted):
        await vehicle.read_all("recordDelivery", block=NEXT_BLOCK)
        text = "Record the delivery of the hardware."
        step = vehicle.step("recordDelivery", text=text, skip_on="Vehicle_NothingToRecord")
        return Plan.of(step, later=["Pay the supplier for the GPUs that have passed."])
    last = Epoch(await vehicle.test_ends_with())
    if not last or (await platform.oracle.reading(cluster_id)).epoch < last:
        return Plan()
    fails_at = epoch_end(last) + DAY_SECONDS
    if await vehicle.read("accept", block=NEXT_BLOCK) or await platform.now() >= fails_at:
        text = "Evaluate the acceptance test of the hardware."
        step = vehicle.step("accept", text=text, skip_on="Vehicle_TestRunning")
        return Plan.of(step, later=["Pay the supplier for the GPUs that have passed."])
    return Plan(
        note="acceptance test: would fail now, so it goes on. Run this command again later; from"
        f" {utc(fails_at)} on, a failed test ends and the next one begins"
    )


async def pay_supplier(
    platform: Platform,
    sender: Address,
    cluster_id: int,
    *,
    pay_old_payee: bool = False,
    was_due: bool = False,
) -> Plan:
    """Plan to pay the supplier from the escrow. Raises Conflict if the supplier is changing.

    If a payment `was_due`, the plan also succeeds when another transaction makes it first.
    """
    await _paying_vehicle(platform, cluster_id, pay_old_payee)
    found = await read_offering(platform, cluster_id)
    # List the amount in the terms, so that the signer confirms it after the acceptance test.
    due = f"{price(found.releasable_usd6)} are due to {found.terms.payee}."
    text = "Pay that from the escrow."
    skip_on = "Offering_NothingToRelease" if was_due else None
    step = platform.get(Offering).step("release", cluster_id, text=text, skip_on=skip_on)
    return Plan.of(step, terms=[due])


async def return_funds(platform: Platform, sender: Address, cluster_id: int, usd6: int) -> Plan:
    """Plan to return money to the escrow, at most the amount that the supplier has received."""
    totals = (await read_offering(platform, cluster_id)).totals
    if usd6 > (kept := totals.released_usd6 - totals.returned_usd6):
        raise ContractReverted("Offering_ReturnOutOfRange", {"amountUsd6": usd6, "limit": kept})
    offering = platform.get(Offering)
    text = f"Give {price(usd6)} back to the investors of cluster {cluster_id}."
    step = offering.step("giveBack", cluster_id, usd6, text=text)
    return Plan.of(await platform.approval(sender, offering, usd6), step)


async def returned_by(platform: Platform, cluster_id: int, payer: Address) -> list[PastOrder]:
    """List what an account has given back to an offering, in 10⁻⁶ dollars."""
    await _known(platform, cluster_id)
    events = await supplier_funds(platform, cluster_id).events()
    return [
        PastOrder(event.fields["amountUsd6"], event.log)
        for event in events
        if event.name == "MoneyReturned" and event.fields["payer"] == payer
    ]


async def _known(platform: Platform, cluster_id: int) -> Offering:
    await platform.cluster(cluster_id)
    return offering_of(platform, cluster_id)


async def _subscribers(platform: Platform, cluster_id: int) -> list[Address]:
    reader = OfferingReader(platform)
    return await reader.subscribers(
        ClusterId(cluster_id), (await platform.client.scanned_head()).number
    )


def _refund_step(offering: Offering, cluster_id: int, investor: Address, usd6: int) -> Step:
    text = f"Refund {price(usd6)} to the investor {investor}."
    skip_on = "Offering_NothingToRefund" if usd6 else None
    step = offering.step("refund", cluster_id, investor, text=text, skip_on=skip_on)
    return replace(step, gas=_REFUND_GAS)


async def _paying_vehicle(platform: Platform, cluster_id: int, pay_old_payee: bool) -> Vehicle:
    vehicle = await vehicle_of(platform, cluster_id)
    if pay_old_payee:
        return vehicle
    block = await platform.client.scanned_head()
    if payee := pending_payee(await PendingCallReader(platform).read(vehicle, block.number)):
        raise Conflict(
            f"the payee (the hardware supplier) is being replaced by {payee}, and this would pay"
            f" the old one. Wait until the change is made, or pay the old payee with"
            f" --pay-old-payee",
            value=payee,
        )
    return vehicle
