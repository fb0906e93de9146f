"""Lending to a cluster, and what lenders and the trustee do afterwards."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.deployment.network import newest_time
from rackstream.deployment.record import Record
from rackstream.deployment.system import System, instance
from rackstream.errors import DeploymentError, NotFound
from rackstream.features.loans.contract import LendingLimit
from rackstream.features.loans.messages.calls import BLOCKING_MAX_HOLDING
from rackstream.features.offerings.contract import first_block
from rackstream.features.offerings.messages import holding_rule
from rackstream.features.shares.contract import HoldingRefusal
from rackstream.formatting import exact_dollars, utc
from rackstream.operations.clusters import ZERO_ADDRESS
from rackstream.operations.events import events_of, newest_first
from rackstream.operations.income import approve
from rackstream.types import Address

NOW: Final = "pending"
"""Amounts are read at this block: on a quiet chain the newest one can be old."""


class LendingRefused(DeploymentError):
    """The facility or the holding rules refuse a deposit. Nothing was sent."""


def facilities_of(vehicle: ContractInstance) -> tuple[ContractInstance, ...]:
    """A cluster's facilities, the most senior first."""
    return tuple(instance("Facility", str(address)) for address in vehicle.facilities())


def debts_of(vehicle: ContractInstance) -> dict[Address, int]:
    """What each of a cluster's loans is owed, in 10⁻⁶ dollars, the most senior first."""
    return {
        Address(str(one.address)): int(one.debtUsd6(block_identifier=NOW))
        for one in facilities_of(vehicle)
    }


def facility_of(vehicle: ContractInstance, rank: int | None) -> ContractInstance:
    """One of a cluster's facilities: 1 is the most senior. Raises NotFound."""
    facilities = facilities_of(vehicle)
    if rank is None and len(facilities) == 1:
        return facilities[0]
    if rank is None or not 1 <= rank <= len(facilities):
        raise NotFound(
            f"cluster {int(vehicle.clusterId())} has {len(facilities)} loans: --loan names one by"
            " its rank, 1 is the most senior",
            value=rank,
            limit=len(facilities),
        )
    return facilities[rank - 1]


def require_lendable(
    system: System, facility: ContractInstance, lender: str, amount_usd6: int
) -> None:
    """Raise LendingRefused, with the rule and its limit, if `deposit` would be refused now."""
    if system.identity.limitsOf(facility).maxHolding == BLOCKING_MAX_HOLDING:
        raise LendingRefused("nobody can lend now: the offices have blocked deposits to this loan")
    limit_usd6, reason = facility.lendable(block_identifier=NOW)
    if amount_usd6 > int(limit_usd6):
        raise LendingRefused(_why(system, facility, amount_usd6, int(limit_usd6), reason))
    shares = int(facility.previewDeposit(amount_usd6, block_identifier=NOW))
    least = int(facility.minMint(block_identifier=NOW))
    if shares < least:
        raise LendingRefused(
            f"{exact_dollars(amount_usd6)} is too little: the first deposit makes the terms final,"
            f" and is at least a tenth of the principal for the accepted GPUs,"
            f" {exact_dollars(least)}"
            if least > 1
            else f"{exact_dollars(amount_usd6)} is too little for a vault share"
        )
    held = int(facility.balanceOf(lender))
    refusal, value = system.identity.refusalOf(facility, ZERO_ADDRESS, lender, shares, 0, held)
    if refusal != HoldingRefusal.NONE:
        raise LendingRefused(holding_rule(HoldingRefusal(refusal), int(value), lender, shares))


def _why(
    system: System, facility: ContractInstance, amount_usd6: int, limit_usd6: int, reason: int
) -> str:
    """Why no more than `limit_usd6` can be lent."""
    if limit_usd6 == 0 and reason in _CLOSED:
        return f"nobody can lend now: {_CLOSED[LendingLimit(reason)](system, facility)}"
    return (
        f"{exact_dollars(amount_usd6)} is more than can be lent now, {exact_dollars(limit_usd6)}:"
        f" {_LARGEST[LendingLimit(reason)]}"
    )


def _closed(_: System, facility: ContractInstance) -> str:
    state = facility.loan()
    if not int(state.terms.lendUntil):
        return "the loan is not open. Its offices agree to the terms with `rackstream run borrow`"
    return f"lending ended on {utc(min(int(state.startsAt), newest_time()))}"


def _paused(system: System, _: ContractInstance) -> str:
    until = utc(int(system.waterfall.inflowPausedUntil()))
    return f"the guardian has paused payments to clusters until {until}"


def _not_live(system: System, facility: ContractInstance) -> str:
    cluster_id = int(facility.clusterId())
    return f"loans pay for GPUs that run, and cluster {cluster_id} is not live"


def _replaced(_: System, facility: ContractInstance) -> str:
    return f"the registrar has replaced the cluster's Vehicle {facility.vehicle()}"


def _stale(system: System, facility: ContractInstance) -> str:
    oracle, cluster_id = system.oracle, int(facility.clusterId())
    age = int(oracle.ageSeconds(cluster_id, block_identifier=NOW)) // 60
    limit = int(oracle.STALE_SECONDS()) // 60
    return f"the cluster's figures are disputed or too old: {age} minutes, the limit is {limit}"


def _untested(_: System, facility: ContractInstance) -> str:
    days = int(facility.TEST_VALID_SECONDS()) // 86_400
    return f"the GPUs have not passed an acceptance test in the last {days} days"


_CLOSED: Final = {
    LendingLimit.CLOSED: _closed,
    LendingLimit.INFLOW_PAUSED: _paused,
    LendingLimit.CLUSTER_NOT_LIVE: _not_live,
    LendingLimit.VEHICLE_REPLACED: _replaced,
    LendingLimit.ORACLE_STALE: _stale,
    LendingLimit.TEST_TOO_OLD: _untested,
}

_LARGEST: Final = {
    LendingLimit.PRINCIPAL: "that is what the loan's principal has left",
    LendingLimit.LOAN_TO_VALUE: "all debt may be at most 65 % of the value of the accepted GPUs",
    LendingLimit.HARDWARE_PRICE: (
        "loans pay only what the shares do not, and only for accepted GPUs"
    ),
}


def lent_by(record: Record, facility: ContractInstance, lender: str) -> int:
    """What an account has lent to a loan so far, in 10⁻⁶ dollars."""
    deposits = newest_first(
        "Facility",
        str(facility.address),
        ["Deposit"],
        from_block=first_block(record.deployment),
        first_indexed=lender,
    )
    return sum(int(event.fields["assets"]) for event in deposits)


def lend(system: System, facility: ContractInstance, amount_usd6: int, lender: AccountAPI) -> int:
    """Lend to a cluster; returns the vault shares.

    Raises LendingRefused before anything is sent.
    """
    require_lendable(system, facility, str(lender.address), amount_usd6)
    approve(system, facility, amount_usd6, lender, "loan")
    receipt = facility.deposit(amount_usd6, lender, sender=lender)
    return sum(int(event.shares) for event in events_of(facility, receipt, "Deposit"))


@dataclass(frozen=True)
class LoanClaim:
    """What a facility paid a lender, in 10⁻⁶ dollars."""

    facility: str
    payee: str
    amount_usd6: int


def claim_loans(
    system: System, vehicle: ContractInstance, lender: str, sender: AccountAPI
) -> Iterator[LoanClaim]:
    """Divide what the waterfall has assigned to these loans, and pay `lender` what is due to it."""
    tranches, assigned, _ = system.waterfall.tranches(vehicle.clusterId(), block_identifier=NOW)
    assigned_usd6 = dict(zip(tranches, assigned, strict=True))
    for facility in facilities_of(vehicle):
        booked_usd6 = int(facility.loan(block_identifier=NOW).bookedUsd6)
        if int(assigned_usd6.get(facility.address, 0)) > booked_usd6:
            facility.book(sender=sender)
        if int(facility.claimableUsd6(lender, block_identifier=NOW)) == 0:
            continue
        receipt = facility.claim(lender, sender=sender)
        for event in events_of(facility, receipt, "LenderPaid"):
            yield LoanClaim(str(facility.address), str(event.payee), int(event.amountUsd6))
