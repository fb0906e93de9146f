"""Builds the calls that open or refinance a loan or sell a cluster, and plans cash sweeps."""

from dataclasses import dataclass, replace
from typing import Any, Final

from rackstream.base.option_names import option, switch
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.plan import NEXT_BLOCK, Plan
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import Conflict, Incoherent
from rackstream.domain.formatting import UNIT, at_least, dollars, percent, price
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS, DebtService, interest_up
from rackstream.domain.revenue.repayment_tables import REPAYMENTS, max_payment_bps
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import BPS, DAY_SECONDS, Address, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.plans.calls import VehicleCall
from rackstream.finance.loans.reader.loans import LoanReader
from rackstream.finance.loans.reader.vehicles import (
    divide_price,
    facilities_of,
    facility_of,
    offered_vehicle_of,
    spare_of,
)
from rackstream.finance.offerings.contract import Vehicle
from rackstream.finance.offerings.creation import first_period_usd6
from rackstream.finance.offerings.reader.offerings import OfferingReader, payment_limit_bps
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.own.clusters.governance import governance_of, keeps_promises

_PRINCIPAL_STEP_USD6: Final = 1_000 * UNIT
"""If no principal is given, it is computed from the debt and rounded up to a multiple of this. So a
repeated command builds the same call, although the debt has grown in the meantime."""

_ARREARS_GRACE_DAYS: Final = 120
"""A month's invoice that is payable in 30 days arrives after more than 60."""

_NEW_CLUSTER_PERIODS: Final = 36
"""A new cluster may take a loan of at least this many periods even if its income does not yet cover
the payments."""


@dataclass(frozen=True)
class WantedLoan:
    """The proposed terms of a new loan. `repayment` is a key of REPAYMENTS."""

    principal_usd6: int
    rate_bps: int
    periods: int
    repayment: str
    lend_until: int
    grace_days: int
    payee: Address
    agent: Address | None = None

    def service(self, starts_at: int) -> DebtService:
        """The repayment schedule, if the whole principal is lent."""
        table = tuple(REPAYMENTS[self.repayment](self.rate_bps, self.periods))
        return DebtService(self.principal_usd6, self.rate_bps, starts_at, table)


async def opening(
    platform: Platform,
    cluster_id: int,
    rank: int | None,
    loan: WantedLoan,
    *,
    before_acceptance: bool = False,
    without_refinancing: bool = False,
    beyond_income: bool = False,
    outside_agent: bool = False,
) -> VehicleCall:
    """Build the call that opens a loan with these terms.

    Raises:
        Incoherent: The terms exceed what the buyers of the shares were promised.
        ContractReverted: The facility would refuse them.
        Conflict: The loan has a risk, and the flag that accepts this risk is not set.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    facility = await facility_of(vehicle, rank)
    call = await _open(platform, vehicle, facility, loan, without_refinancing, outside_agent)
    if await governance_of(vehicle) is None:
        if not before_acceptance:
            await _require_accepted(vehicle)
        return replace(call, notes=_grace_notes(loan))
    notes = await _compare_with_income(platform, ClusterId(cluster_id), loan, beyond_income)
    return replace(call, notes=[*_grace_notes(loan), *notes])


def _grace_notes(loan: WantedLoan) -> list[str]:
    first_usd6 = loan.service(starts_at=0).instalments()[0].amount_usd6
    notes = [
        f"A first invoice that is paid after day {loan.grace_days} needs cash in advance, or this"
        f" loan defaults: about {dollars(first_usd6)} for each further 30 days. The sponsor can"
        " repay that early, or a customer can prepay."
    ]
    if loan.grace_days < _ARREARS_GRACE_DAYS:
        notes.append(
            f"If customers pay monthly invoices in arrears, set {option('grace_days')} to"
            f" {_ARREARS_GRACE_DAYS}."
        )
    return notes


async def _require_lending_agent(platform: Platform, agent: Address, payee: Address) -> None:
    if agent == payee or not await platform.identity.can_receive(agent):
        raise Conflict(
            f"the lenders' agent {agent} cannot lend: it is not an admitted investor, or it"
            " receives the loan. With nothing to lose, it could force a sale after a default and"
            " buy the cluster for $0. Name a lender as the agent, or take this risk with"
            f" {switch('outside_agent')}",
            value=agent,
        )


async def _compare_with_income(
    platform: Platform, cluster_id: ClusterId, loan: WantedLoan, takes_risk: bool
) -> list[Risk]:
    """Check that the last 30 days' income covers 30 days of payments on all loans.

    If not, raise Conflict. Return a warning instead in three cases: `takes_risk` is set, a new
    cluster takes a long loan or one that its forecast covers, or the loan refinances another one
    without raising the payments.
    """
    reader = LoanReader(platform)
    block = await platform.client.scanned_head()
    reading = await reader.read(cluster_id, block)
    since = block.time - PERIOD_SECONDS
    burden = loan.service(block.time).burden_up(block.time)
    due = burden
    other_loans = reading.loans if reading else ()
    for other in other_loans:
        if other.address == loan.payee:
            if burden <= other.service.burden_up(block.time):
                takes_risk = True
        elif other.debt_usd6:
            due += other.service.burden_up(block.time)
    if (earned := await reader.earned_usd6(cluster_id, since, block)) >= due:
        return []
    text = (
        f"the cluster's loans would need {at_least(due)} every 30 days, but it earned only"
        f" {dollars(earned)} after running costs in the last 30 days. If it falls behind, lenders"
        " can have it sold"
    )
    cluster = await platform.cluster(cluster_id)
    is_new = not 0 < cluster.first_epoch <= epoch_at(since)
    if is_new and (forecast_usd6 := await _forecast_usd6(platform, cluster_id, block)) is not None:
        takes_risk = takes_risk or forecast_usd6 >= due
        text += (
            f". It has no record of 30 days yet. The issuer’s forecast, which nobody has checked,"
            f" gives {dollars(forecast_usd6)}"
        )
    if takes_risk or (is_new and loan.periods >= _NEW_CLUSTER_PERIODS):
        return [grave_risk(f"{text}.")]
    advice = (
        f"Choose {_NEW_CLUSTER_PERIODS} periods or more" if is_new else "Borrow less or for longer"
    )
    raise Conflict(f"{text}. {advice}, or add {switch('beyond_income')}", value=due, limit=earned)


async def _forecast_usd6(platform: Platform, cluster_id: ClusterId, block: Block) -> int | None:
    """Return the income after running costs that the offering's forecast gives for 30 days."""
    reader = OfferingReader(platform)
    offering = await reader.read(cluster_id, block.number)
    outlook = (await reader.term_sheet(offering, block)).outlook if offering else None
    return first_period_usd6(outlook) if outlook and outlook.cases else None


async def refinancing(
    platform: Platform,
    cluster_id: int,
    rank: int | None,
    *,
    principal_usd6: int | None = None,
    grace_days: int | None = None,
    without_refinancing: bool = False,
    beyond_income: bool = False,
    outside_agent: bool = False,
    **terms: Any,
) -> VehicleCall:
    """Build the call that opens a spare facility, whose new loan repays the loan of this rank.

    `terms` are the other fields of WantedLoan. By default, the principal is the old debt plus the
    interest on it until `lend_until`, rounded up to a multiple of $1,000, and the grace period is
    the old loan's. Raises Conflict if the loan cannot be refinanced, and the errors of `opening`.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    old = await facility_of(vehicle, rank)
    spare = await spare_of(vehicle, old)
    if spare is None:
        raise Conflict(
            "this loan cannot be refinanced: the offering did not set `refinanceable = true` for"
            " it, or its one refinancing is already used",
            value=old.address,
        )
    if not await old.read("isRepaying", block=NEXT_BLOCK):
        raise Conflict(
            "this loan cannot be refinanced: nothing is owed on it, or it is still open to lenders",
            value=old.address,
        )
    debt = await old.debt_usd6(block=NEXT_BLOCK)
    old_terms = (await old.loan()).terms
    rate_bps = old_terms.rate_bps
    if grace_days is None:
        grace_days = -(-old_terms.grace_seconds // DAY_SECONDS)
    if principal_usd6 is None:
        seconds = max(terms["lend_until"] - await platform.now(), 0)
        needed = debt + interest_up(debt, rate_bps, seconds)
        rounded = -(-needed // _PRINCIPAL_STEP_USD6) * _PRINCIPAL_STEP_USD6
        principal_usd6 = min(rounded, await spare.read("PRINCIPAL_LIMIT_USD6"))
    loan = WantedLoan(principal_usd6, grace_days=grace_days, payee=old.address, **terms)
    call = await _open(platform, vehicle, spare, loan, without_refinancing, outside_agent)
    warnings = await _compare_with_income(platform, ClusterId(cluster_id), loan, beyond_income)
    note = (
        f"Deposits repay the old loan, which is owed {price(debt)} at {percent(rate_bps, BPS)} a"
        " year. They never exceed its debt."
    )
    if await keeps_promises(vehicle):
        note += " One deposit must repay all of it, so the principal must cover the debt."
    return replace(call, notes=[note, *warnings])


async def _open(
    platform: Platform,
    vehicle: Vehicle,
    facility: Facility,
    loan: WantedLoan,
    takes_risk: bool,
    outside_agent: bool,
) -> VehicleCall:
    table = REPAYMENTS[loan.repayment](loan.rate_bps, loan.periods)
    await _require_within_ceiling(facility, loan, max_payment_bps(loan.rate_bps, table))
    if await keeps_promises(vehicle):
        loan = replace(loan, agent=ZERO_ADDRESS)
    elif loan.agent is None:
        raise Incoherent(
            f"this cluster's older loan contracts need an account that acts for the lenders: name"
            f" it with {option('agent')}"
        )
    elif not outside_agent and await governance_of(vehicle):
        await _require_lending_agent(platform, loan.agent, loan.payee)
    if loan.repayment == "end" and not takes_risk and await spare_of(vehicle, facility) is None:
        raise Conflict(
            f"all {price(loan.principal_usd6)} would fall due at the end, and this loan cannot be"
            f" refinanced. No income is set aside for that payment, so even a profitable cluster"
            f" can default. Choose another {option('repayment')}, or take this risk with"
            f" {switch('without_refinancing')}",
            value=loan.repayment,
        )
    grace = loan.grace_days * DAY_SECONDS
    terms = (loan.principal_usd6, loan.rate_bps, loan.lend_until, grace, loan.payee, loan.agent)
    call = VehicleCall.to(facility, "open", terms, list(table))
    await platform.client.call(call.target, call.data, sender=vehicle.address, block=NEXT_BLOCK)
    return call


async def _require_accepted(vehicle: Vehicle) -> None:
    hardware = await vehicle.hardware(block=NEXT_BLOCK)
    accepted = hardware.accepted_gpus
    planned = hardware.planned_gpus
    if accepted < planned:
        raise Conflict(
            f"only {accepted:,} of {planned:,} GPUs have passed the acceptance test. This loan"
            " would pay the current supplier even if another has to deliver the rest. Borrow when"
            " all have passed, or take this risk with --before-acceptance",
            value=accepted,
            limit=planned,
        )


async def _require_within_ceiling(facility: Facility, loan: WantedLoan, payment_bps: int) -> None:
    if payment_bps > (limit := await payment_limit_bps(facility)):
        raise Incoherent(
            f"the loan's highest payment is {percent(payment_bps, BPS)} of the principal, but the"
            f" buyers of the shares were promised at most {percent(limit, BPS)}: choose more"
            f" {option('periods')} or another {option('repayment')}",
            value=payment_bps,
            limit=limit,
        )
    for name, value, getter, show in (
        ("the principal", loan.principal_usd6, "PRINCIPAL_LIMIT_USD6", price),
        ("the interest", loan.rate_bps, "RATE_LIMIT_BPS", lambda bps: percent(bps, BPS)),
    ):
        if value > (limit := await facility.read(getter)):
            raise Incoherent(
                f"{name} is {show(value)}, but the buyers of the shares were promised at most"
                f" {show(limit)}",
                value=value,
                limit=limit,
            )


async def sweep_cash(
    platform: Platform,
    trustee: Address,
    cluster_id: int,
    rank: int | None,
    is_on: bool,
    document: bytes,
) -> Plan:
    """Plan to start or stop a cash sweep, in which all income after running cost repays a loan."""
    facility = await facility_of(await offered_vehicle_of(platform, cluster_id), rank)
    if is_on:
        verb = "Start"
        terms = ["All income after running cost repays the loan. Holders get nothing meanwhile."]
    else:
        verb = "Stop"
        terms = []
    text = f"{verb} the cash sweep for the loan {facility.address}."
    return Plan.of(facility.step("sweepCash", is_on, document, text=text), terms=terms)


async def winding_up(
    platform: Platform, cluster_id: int, payer: Address, price_usd6: int, kind: int, document: bytes
) -> VehicleCall:
    """Build the call that sells and retires a cluster. `kind` is a `ProceedsKind` number.

    Raises Incoherent unless the price covers the debt, with interest until the auction or notice
    period ends. Before release 0.5.0, a lower price is allowed if a loan is in default.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    debt = (await vehicle.financing(block=NEXT_BLOCK)).debt_usd6
    _, is_in_default = await vehicle.lead_agent(block=NEXT_BLOCK)
    floor = None
    if governance := await governance_of(vehicle):
        wait = await governance.auction.read("BIDDING_SECONDS")
        reason = "bidding"
        floor = await governance.auction.floor_usd6(block=NEXT_BLOCK)
    else:
        wait = await vehicle.read("NOTICE_SECONDS")
        reason = "notice"
    min_usd6 = debt
    if debt:
        for facility in await facilities_of(vehicle):
            loan = await facility.loan(block=NEXT_BLOCK)
            min_usd6 += interest_up(loan.principal_usd6, loan.terms.rate_bps, wait)
    if price_usd6 < min_usd6 and (floor or not is_in_default):
        raise Incoherent(
            f"the price is {price(price_usd6)}, too low to repay the lenders. Raise it above"
            f" {price(min_usd6)}: the debt of {price(debt)}, plus interest for the"
            f" {wait // DAY_SECONDS} days of {reason}",
            value=price_usd6,
            limit=min_usd6,
        )
    parts = await divide_price(platform, vehicle, cluster_id, price_usd6)
    division = (
        f"If it were done now: to the lenders {price(parts.lenders_usd6)}, to the operator"
        f" {price(parts.operator_usd6)}, to the holders {price(parts.holders_usd6)}"
    )
    call = VehicleCall.to(vehicle, "windUp", payer, price_usd6, kind, document)
    notes = [division]
    if floor and price_usd6 < floor:
        notes.append(
            grave_risk(f"nothing is sold unless a bid reaches the floor, {at_least(floor)} today.")
        )
    return replace(call, notes=notes)
