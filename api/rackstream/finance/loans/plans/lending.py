"""Plans deposits to a loan, repayments with a payer's own money, and lenders' claims."""

from functools import partial
from typing import Final

from rackstream.base.option_names import option
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.plan import NEXT_BLOCK, Plan, Summary
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import among, once
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import UNIT, at_least, dollars, mid_sentence, price, utc
from rackstream.domain.terms import standing
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import MIN_DEFAULT_USD6, Facility, LendingLimit
from rackstream.finance.loans.messages.calls import BLOCKING_MAX_HOLDING
from rackstream.finance.loans.messages.loans import (
    LIMITS,
    describe_change,
    describe_terms,
    junior_risks,
    loan_warnings,
)
from rackstream.finance.loans.messages.returns import lending_facts
from rackstream.finance.loans.reader.loans import read_lent, read_loans
from rackstream.finance.loans.reader.vehicles import (
    facilities_of,
    facility_of,
    lent_by,
    offered_vehicle_of,
)
from rackstream.finance.offerings.messages import holding_rule
from rackstream.kit.review import Proceeds
from rackstream.own.clusters.governance import governance_of, keeps_promises
from rackstream.own.clusters.reader.assurance import assurance_term
from rackstream.own.shares.contract import HoldingRefusal
from rackstream.own.shares.lost_payees import names_of, require_safe_payee

LENT: Final = "lent {} to this loan"

_ALL: Final = 2**256 - 1
"""As a deposit's amount, this means: as much as the loan accepts when the deposit is mined."""

_CAPS: Final = {
    LendingLimit.PRINCIPAL: "the rest of the loan is already funded",
    LendingLimit.LOAN_TO_VALUE: "all debt may be at most 65 % of the value of the accepted GPUs",
    LendingLimit.REFINANCED_DEBT: "no more is needed to repay the old loan",
    LendingLimit.HARDWARE_PRICE: (
        "loans cover only the part of the accepted GPUs' price that the share sale did not"
    ),
}


class LendingRefused(Conflict):
    """The facility or the holding rules refuse a deposit."""

    code = "lending-refused"


async def fund(
    platform: Platform,
    lender: Address,
    cluster_id: int,
    rank: int | None,
    usd6: int,
    *,
    despite_change: bool = False,
    part_refinancing: bool = False,
) -> Plan:
    """Plan a deposit to a cluster's loan. Raises LendingRefused or InsufficientFunds."""
    vehicle = await offered_vehicle_of(platform, cluster_id)
    facility = await facility_of(vehicle, rank)
    text = f"Lend {price(usd6)} to cluster {cluster_id}."
    debt, limit = await facility.lendable(block=NEXT_BLOCK)
    is_all = limit is LendingLimit.REFINANCED_DEBT and usd6 > debt and await keeps_promises(vehicle)
    lent_usd6 = usd6
    deposit_argument = usd6
    if is_all:
        lent_usd6 = debt
        deposit_argument = _ALL
        text = f"Repay the old loan of cluster {cluster_id} in full, with at most {price(usd6)}."
    await _require_lendable(platform, cluster_id, facility, lender, lent_usd6)
    block = await platform.client.scanned_head()
    reading = await read_loans(platform, cluster_id, block)
    assert reading is not None
    rank = rank or 1
    if reading.old_risks and (change := reading.old_risks.change) and not despite_change:
        raise LendingRefused(
            "a scheduled change goes beyond the offering's limits, and may leave less income for"
            f" lenders: {describe_change(change)}. Wait until it is in force or withdrawn, or take"
            " this risk with `rackstream loan fund --despite-change`",
            value=change.from_epoch,
        )
    payee = reading.loans[rank - 1].state.terms.payee
    if payee in reading.debts_usd6 and not part_refinancing:
        await _require_whole_refinancing(Facility(platform.client, payee), usd6)
    facts = lending_facts(reading.loans[rank - 1], lent_usd6)
    if is_all:
        facts.insert(0, ("Of that, you lend", f"the old debt, now {at_least(debt)}"))
    return Plan.of(
        await platform.approval(lender, facility, usd6),
        facility.step("deposit", deposit_argument, lender, text=text),
        terms=[
            *map(standing, describe_terms(rank, reading.loans[rank - 1], block.time)),
            await assurance_term(platform, cluster_id),
            "A deposit cannot be withdrawn.",
            *(promise.order_term for promise in reading.promises),
            *(() if is_all else loan_warnings(reading, rank)),
            *junior_risks(reading, rank),
        ],
        invests_in=[cluster_id],
        party="lenders",
        summary=Summary("Lend", "to", usd6, facts, cluster_id),
    )


async def fund_once(
    platform: Platform, lender: Address, cluster_id: int, rank: int | None, usd6: int
) -> Plan:
    """Like `fund`, and the plan says if the lender has just lent the same amount."""
    facility = await facility_of(await offered_vehicle_of(platform, cluster_id), rank)
    read_paid = partial(lent_by, platform, facility, lender)
    history = among(platform, read_paid, usd6, LENT.format(price(usd6)))
    return await once(platform, fund(platform, lender, cluster_id, rank, usd6), history)


async def _require_whole_refinancing(old: Facility, usd6: int) -> None:
    debt = await old.debt_usd6(block=NEXT_BLOCK)
    if debt - usd6 >= MIN_DEFAULT_USD6 and await old.is_in_default(block=NEXT_BLOCK):
        raise LendingRefused(
            f"{price(usd6)} repays only part of the {price(debt)} owed on the defaulted loan. Its"
            " lenders would get your money, and could still force a sale and buy the cluster for"
            " $0. Lend the whole debt, or take this risk with `rackstream loan fund"
            " --part-refinancing`",
            value=usd6,
            limit=debt,
        )


async def repay_remainder(
    platform: Platform, lender: Address, cluster_id: int, facility: Facility
) -> Plan:
    """Plan to repay the last cents of the old loan that `facility` refinanced. Repaying them ends
    the old lenders' rights. The plan is empty if the remaining debt is $1 or more, or if `lender`
    cannot pay it."""
    if await governance_of(await offered_vehicle_of(platform, cluster_id)) is None:
        return Plan()
    old = Facility(platform.client, await facility.read("refinances"))
    if old.address == ZERO_ADDRESS or not 0 < await old.debt_usd6(block=NEXT_BLOCK) < UNIT:
        return Plan()
    # Interest grows until the block, and the loan takes no more than is owed.
    usd6 = await old.debt_usd6(block=NEXT_BLOCK) + UNIT // 100
    if await platform.stablecoin.balance_of(lender) < usd6:
        return Plan()
    return Plan.of(
        await platform.approval(lender, old, usd6),
        old.step("repay", usd6, text=f"Repay the rest of the old loan, at most {price(usd6)}."),
        terms=["You do not get these cents back. They end the old lenders’ rights in the cluster."],
    )


async def _require_lendable(
    platform: Platform, cluster_id: int, facility: Facility, lender: Address, usd6: int
) -> None:
    identity = platform.identity
    if (await identity.read("limitsOf", facility.address)).maxHolding == BLOCKING_MAX_HOLDING:
        raise LendingRefused("nobody can lend now: the parties have blocked deposits to this loan")
    max_usd6, limit = await facility.lendable(block=NEXT_BLOCK)
    if usd6 > max_usd6:
        if limit in _CAPS:
            text = f"{price(usd6)} is more than can be lent now, {price(max_usd6)}: {_CAPS[limit]}"
        else:
            reason = await _why_closed(platform, cluster_id, facility, limit)
            text = f"nobody can lend now: {reason}"
            for rank, other in enumerate(await _facilities(platform, cluster_id), start=1):
                if (await other.lendable(block=NEXT_BLOCK))[0]:
                    text += f". Loan {rank} is open: select it with {option('loan')}"
        raise LendingRefused(text, value=usd6, limit=max_usd6)
    shares = await facility.read("previewDeposit", usd6, block=NEXT_BLOCK)
    if shares < (min_shares := await facility.min_mint(block=NEXT_BLOCK)):
        old = Facility(platform.client, await facility.read("refinances"))
        if old.address != ZERO_ADDRESS:
            debt = await old.debt_usd6(block=NEXT_BLOCK)
            min_usd6 = await facility.read("previewMint", min_shares, block=NEXT_BLOCK)
            if 0 < debt - min_usd6 < UNIT:
                raise LendingRefused(
                    f"a loan is refinanced in full or not at all. The old loan's debt is"
                    f" {price(debt)}: offer a little more to cover accruing interest. You pay"
                    f" only the exact debt",
                    value=usd6,
                    limit=debt,
                )
        if min_shares > 1:
            text = (
                f"{price(usd6)} is too little: the first lender must lend at least"
                f" {price(min_shares)}, a tenth of the principal for the GPUs accepted so far"
            )
        else:
            text = f"{price(usd6)} is too little to buy any part of this loan: lend more"
        raise LendingRefused(text, value=shares, limit=min_shares)
    held = await facility.balance_of(lender)
    refusal, value = await identity.read_all(
        "refusalOf", facility.address, ZERO_ADDRESS, lender, shares, 0, held, block=NEXT_BLOCK
    )
    if refusal != HoldingRefusal.NONE:
        rule = holding_rule(HoldingRefusal(refusal), value, lender, (held + shares) // UNIT)
        raise LendingRefused(rule, value=lender)


async def _why_closed(
    platform: Platform, cluster_id: int, facility: Facility, limit: LendingLimit
) -> str:
    match limit:
        case LendingLimit.INFLOW_PAUSED:
            until = utc(await platform.waterfall.read("inflowPausedUntil"))
            return f"the platform's guardian has paused payments to clusters until {until}"
        case LendingLimit.CLUSTER_NOT_LIVE:
            return f"cluster {cluster_id} is not live"
        case LendingLimit.VEHICLE_REPLACED:
            return "the registrar has replaced the cluster's issuing contract (Vehicle)"
        case LendingLimit.ORACLE_STALE:
            age = await platform.oracle.age_seconds(cluster_id, block=NEXT_BLOCK) // 60
            max_age = await platform.oracle.read("STALE_SECONDS")
            if not await platform.has_old_core():
                # Since release 0.4.0, the oracle adds the dispute window.
                max_age += await platform.oracle.dispute_window_seconds()
            return (
                f"the cluster's metrics are disputed or too old (their age is {age} minutes, and"
                f" the limit is {max_age // 60})"
            )
        case LendingLimit.TEST_TOO_OLD:
            days = await facility.read("TEST_VALID_SECONDS") // DAY_SECONDS
            return f"the GPUs have not passed an acceptance test in the last {days} days"
    if limit >= LendingLimit.SPEC_SCHEDULED:
        return mid_sentence(LIMITS[limit]).removesuffix(".")
    loan = await facility.loan()
    if not loan.terms.lend_until:
        return "the loan is not open: sponsor and trustee have not agreed to its terms"
    return f"lending ended on {utc(min(loan.starts_at, await platform.now()))}"


async def repay(
    platform: Platform, payer: Address, cluster_id: int, rank: int | None, max_usd6: int
) -> Plan:
    """Plan to repay up to `max_usd6` of a loan with the payer's own money, and to revoke any unused
    stablecoin approval. Raises InsufficientFunds."""
    facility = await facility_of(await offered_vehicle_of(platform, cluster_id), rank)
    repayable = debt = await facility.debt_usd6(block=NEXT_BLOCK)
    loan = await facility.loan(block=NEXT_BLOCK)
    owed = f"the lenders are owed {price(debt)}"
    is_retired = (await platform.cluster(cluster_id)).status is ClusterStatus.RETIRED
    if debt and not is_retired and await platform.now() < loan.starts_at:
        repayable = max(debt - loan.principal_usd6, 0)
        owed += (
            f". While lending is open, until {utc(loan.starts_at)}, only the interest can be"
            f" repaid: {price(repayable)}"
        )
    if not debt:
        for number, other in enumerate(await _facilities(platform, cluster_id), start=1):
            if usd6 := await other.debt_usd6(block=NEXT_BLOCK):
                owed += f". Loan {number} is owed {dollars(usd6)}: select it with {option('loan')}"
    if not repayable:
        return Plan(note=f"nothing sent: {owed}")
    revocation = platform.stablecoin.step(
        "approve", facility.address, 0, text="Withdraw the allowance for the rest."
    )
    return Plan.of(
        await platform.approval(payer, facility, max_usd6),
        facility.step("repay", max_usd6, text=f"Repay up to {price(max_usd6)}."),
        revocation if max_usd6 > repayable else None,
        terms=[f"Now {owed}.", "The cluster does not pay this back to you."],
    )


async def claim(platform: Platform, sender: Address, cluster_id: int, lender: Address) -> Plan:
    """Plan to pay `lender` its part of the repayments, from all loans of a cluster. A recovery
    leaves earlier repayments in the lost wallet's name, so this claims them too."""
    wallets = await names_of(platform, cluster_id, lender)
    steps = []
    usd6 = 0
    for rank, facility in enumerate(await _facilities(platform, cluster_id), start=1):
        parts = [
            await read_lent(platform, ClusterId(cluster_id), facility.address, wallet, NEXT_BLOCK)
            for wallet in wallets
        ]
        if unbooked_usd6 := parts[0].unbooked_usd6:
            text = f"Divide {price(unbooked_usd6)} among the lenders of loan {rank}."
            steps.append(facility.step("book", text=text, skip_on="Facility_NothingToBook"))
        for lent in (lent for lent in parts if lent.claimable_usd6):
            text = f"Pay out {price(lent.claimable_usd6)} of loan {rank} for {lender}."
            step = facility.step("claim", lent.lender, text=text, skip_on="Facility_NothingToClaim")
            steps.append(step)
            usd6 += lent.claimable_usd6
    summary = Proceeds("Claim", "loan payments of", usd6, [("For", lender)], cluster_id)
    if usd6:
        await require_safe_payee(platform, sender, cluster_id, lender)
    return Plan.of(*steps, summary=summary if usd6 else None)


async def _facilities(platform: Platform, cluster_id: int) -> list[Facility]:
    return await facilities_of(await offered_vehicle_of(platform, cluster_id))
