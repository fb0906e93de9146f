"""Repays a loan with money that is not the cluster's income."""

from __future__ import annotations

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance

from rackstream.chain.views import ClusterStatus
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.features.offerings.contract import first_block
from rackstream.formatting import exact_dollars, utc
from rackstream.operations.events import events_of, newest_first
from rackstream.operations.income import approve
from rackstream.operations.lending.loans import NOW


def repaid_by(record: Record, facility: ContractInstance, payer: str) -> int:
    """What an account has repaid of a loan so far, in 10⁻⁶ dollars."""
    payments = newest_first(
        "Facility",
        str(facility.address),
        ["Repaid"],
        from_block=first_block(record.deployment),
        first_indexed=payer,
    )
    return sum(int(event.fields["amountUsd6"]) for event in payments)


def repayable(system: System, facility: ContractInstance) -> tuple[int, str]:
    """The most that a loan takes now, in 10⁻⁶ dollars, and the reason."""
    debt = int(facility.debtUsd6(block_identifier=NOW))
    state = facility.loan(block_identifier=NOW)
    owed = f"the lenders are owed {exact_dollars(debt)}"
    is_retired = system.registry.statusOf(facility.clusterId()) == ClusterStatus.RETIRED
    if not debt or is_retired or int(chain.pending_timestamp) >= int(state.startsAt):
        return debt, owed
    interest = debt - int(state.principalUsd6)
    return interest, (
        f"{owed}. While lending is open, until {utc(int(state.startsAt))}, only the interest can be"
        f" repaid: {exact_dollars(interest)}"
    )


def repay(system: System, facility: ContractInstance, limit_usd6: int, payer: AccountAPI) -> int:
    """Repay at most `limit_usd6`; returns what the loan took. Leaves no approval for the rest."""
    approve(system, facility, limit_usd6, payer, "repayment")
    receipt = facility.repay(limit_usd6, sender=payer)
    taken = sum(int(event.amountUsd6) for event in events_of(facility, receipt, "Repaid"))
    if taken < limit_usd6:
        system.stablecoin.approve(facility, 0, sender=payer)
    return taken
