"""The terms on which a cluster borrows, and the sale of a cluster with debts."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from ape.contracts import ContractInstance

from rackstream.deployment.network import simulate
from rackstream.deployment.system import System
from rackstream.domain.revenue.debt_service import interest_up
from rackstream.domain.revenue.repayment_tables import REPAYMENTS
from rackstream.errors import DeploymentError, Incoherent
from rackstream.formatting import SECONDS_A_DAY, exact_dollars, percent
from rackstream.operations.lending.consents import VehicleCall
from rackstream.operations.lending.loans import NOW, facilities_of
from rackstream.operations.lifecycle.retirement import ProceedsKind
from rackstream.types import BPS


@dataclass(frozen=True)
class WantedLoan:
    """What `Facility.open` is asked for; `repayment` is a key of REPAYMENTS."""

    principal_usd6: int
    rate_bps: int
    periods: int
    repayment: str
    lend_until: int
    grace_days: int
    payee: str
    agent: str

    @property
    def table(self) -> tuple[int, ...]:
        return REPAYMENTS[self.repayment](self.rate_bps, self.periods)


def opening(facility: ContractInstance, loan: WantedLoan) -> VehicleCall:
    """The call that sets the terms. Raises ContractReverted, with the limit, if the facility would
    refuse them.
    """
    terms = (
        loan.principal_usd6,
        loan.rate_bps,
        loan.lend_until,
        loan.grace_days * SECONDS_A_DAY,
        loan.payee,
        loan.agent,
    )
    arguments = (terms, list(loan.table))
    _require_within_ceiling(facility, loan)
    simulate(facility, "open", arguments, str(facility.vehicle()))
    return VehicleCall(str(facility.address), facility.open.encode_input(*arguments))


def require_accepted(vehicle: ContractInstance) -> None:
    """Raise DeploymentError unless all planned GPUs are accepted.

    An open loan keeps its payee. A supplier who is dismissed later could draw it for the GPUs that
    its successor delivers.
    """
    hardware = vehicle.hardware(block_identifier=NOW)
    accepted, planned = int(hardware.acceptedGpus), int(hardware.plannedGpus)
    if accepted < planned:
        raise DeploymentError(
            f"{accepted:,} of {planned:,} GPUs are accepted. An open loan keeps its payee: if the"
            " supplier is replaced, it can still draw the loan for GPUs that its successor"
            " delivers. Borrow when all are accepted, or take this risk with --before-acceptance",
            value=accepted,
            limit=planned,
        )


def _require_within_ceiling(facility: ContractInstance, loan: WantedLoan) -> None:
    principal, rate = int(facility.PRINCIPAL_LIMIT_USD6()), int(facility.RATE_LIMIT_BPS())
    for name, value, limit, shown in (
        ("the principal", loan.principal_usd6, principal, exact_dollars),
        ("the interest", loan.rate_bps, rate, lambda bps: percent(bps, BPS)),
    ):
        if value > limit:
            raise Incoherent(
                f"{name} is {shown(value)}, but the buyers of the shares were promised at most"
                f" {shown(limit)}",
                value=value,
                limit=limit,
            )


@dataclass(frozen=True)
class Sale:
    """Who would get the price of a cluster that is wound up now, in 10⁻⁶ dollars."""

    lenders_usd6: int
    operator_usd6: int
    holders_usd6: int

    def describe(self) -> Iterator[str]:
        yield f"to the lenders {exact_dollars(self.lenders_usd6)}"
        yield f"to the operator {exact_dollars(self.operator_usd6)}"
        yield f"to the holders {exact_dollars(self.holders_usd6)}"


def divide(system: System, vehicle: ContractInstance, price_usd6: int) -> Sale:
    """Divide the price of the cluster by rank. Raises Incoherent if it would not repay the lenders
    when the notice ends. They have to be repaid unless their loan is in default.
    """
    debt = int(vehicle.financing(block_identifier=NOW).debtUsd6)
    _, is_in_default = vehicle.leadAgent(block_identifier=NOW)
    notice = int(vehicle.NOTICE_SECONDS())
    least = debt + sum(_interest(one, notice) for one in facilities_of(vehicle)) if debt else 0
    if price_usd6 < least and not is_in_default:
        raise Incoherent(
            f"the price is {exact_dollars(price_usd6)}, but the lenders are owed"
            f" {exact_dollars(debt)}, and {exact_dollars(least)} with the interest of the"
            f" {notice // SECONDS_A_DAY} days of notice. Only a cluster in default can be sold for"
            " less",
            value=price_usd6,
            limit=least,
        )
    lenders = min(price_usd6, debt)
    state = system.waterfall.state(vehicle.clusterId(), block_identifier=NOW)
    operator = min(price_usd6 - lenders, int(state.operatorShortfall))
    return Sale(lenders, operator, price_usd6 - lenders - operator)


def _interest(facility: ContractInstance, seconds: int) -> int:
    """What a loan earns in this time if nothing is repaid, in 10⁻⁶ dollars."""
    state = facility.loan(block_identifier=NOW)
    return interest_up(int(state.principalUsd6), int(state.terms.rateBps), seconds)


def winding_up(
    vehicle: ContractInstance, payer: str, price_usd6: int, kind: ProceedsKind, document: bytes
) -> VehicleCall:
    """The call that sells the cluster and retires it."""
    data = vehicle.windUp.encode_input(payer, price_usd6, int(kind), document)
    return VehicleCall(str(vehicle.address), data)
