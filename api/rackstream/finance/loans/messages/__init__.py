"""Builds user-facing sentences for the errors of the Vehicle and Facility contracts."""

from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import Any, Final

from rackstream.chain.explain import Reverts
from rackstream.domain.formatting import duration, percent, price, utc
from rackstream.domain.types import BPS
from rackstream.finance.loans.contract import LendingLimit
from rackstream.finance.loans.messages import governance
from rackstream.finance.loans.messages.calls import OFFICES
from rackstream.finance.loans.messages.loans import LIMITS
from rackstream.finance.offerings.contract import Office


def _rate(bps: int) -> str:
    return percent(bps, BPS)


_TERMS: Final[Mapping[str, tuple[str, Callable[[int], str]]]] = {
    "principalUsd6": ("The principal", price),
    "principalLimitUsd6": ("The highest principal", price),
    "rateBps": ("The interest", _rate),
    "rateLimitBps": ("The highest interest", _rate),
    "lendUntil": ("The end of lending", utc),
    "graceSeconds": ("The grace period", duration),
    "periods": ("The number of periods", str),
    "testEpochs": ("The acceptance test’s length in hours", str),
    "gpuCount": ("The number of GPUs", str),
    "gpuMaxPowerWatts": ("A GPU’s highest power in watts", str),
    "depreciationLifeSeconds": ("The hardware’s life", duration),
    "pueBps": ("The PUE", lambda bps: str(Decimal(bps) / 10_000)),
    "reserveShareBps": ("The reserve’s share", _rate),
    "tariffUsd6PerKwh": ("The price of a kWh", price),
    "maxTariffUsd6PerKwh": ("The highest price of a kWh", price),
    "contractedRateUsd6PerGpuHour": ("The running cost of a GPU-hour", price),
    "maxContractedRateUsd6PerGpuHour": ("The highest running cost of a GPU-hour", price),
}


def _out_of_range(fields: Mapping[str, Any]) -> str:
    name, show = _TERMS.get(fields["term"], (f"The term {fields['term']}", str))
    value, minimum, maximum = (show(fields[key]) for key in ("value", "minimum", "maximum"))
    return f"{name} is {value}, but must be between {minimum} and {maximum}."


def _consent_missing(fields: Mapping[str, Any]) -> str:
    office = Office(fields["office"])
    if office is Office.SPONSOR:
        return "The sponsor objects."
    if office is Office.HOLDERS:
        return "The holders object, or have not voted for this."
    return f"{OFFICES[office].capitalize()} has not agreed, or the consent has lapsed."


def _already_open(fields: Mapping[str, Any]) -> str:
    if fields["lentUsd6"]:
        return f"The loan’s terms are final: {price(fields['lentUsd6'])} is lent."
    return (
        f"The loan is open until {utc(fields['lendUntil'])}. Its terms cannot change before then."
    )


def _not_lendable(fields: Mapping[str, Any]) -> str:
    return (
        f"{price(fields['amountUsd6'])} is more than can be lent now, {price(fields['limitUsd6'])}."
        f" {LIMITS[LendingLimit(fields['reason'])]}"
    )


def _test_running(fields: Mapping[str, Any]) -> str:
    if not fields["lastEpoch"]:
        return "The acceptance test begins when the cluster is live."
    return (
        f"The acceptance test is still running: it ends with epoch {fields['lastEpoch']}, and"
        f" metrics are final only up to epoch {fields['epoch']} (in hours since 1970)."
    )


_NOT_REDEEMABLE: Final = "Deposits cannot be withdrawn. Claim the repayments as they arrive."

REVERTS: Final[Reverts] = {
    **governance.REVERTS,
    "Vehicle_ZeroAddress": "The zero address cannot be sponsor, operator or transfer agent.",
    "Vehicle_NotTheSponsor": "{caller} cannot do this: the sponsor is {sponsor}.",
    "Vehicle_NotTheOffering": "Only the Offering issues this cluster’s shares, not {caller}.",
    "Vehicle_NotTheAuction": "Only the cluster’s auction completes a sale, not {caller}.",
    "Vehicle_NotPrepared": (
        "The sponsor has not named the contract through which this cluster’s holders vote (its"
        " governor)."
    ),
    "Vehicle_NothingToRecord": "No delivery of GPUs can be recorded now.",
    "Vehicle_NeedsConsent": "This needs the consent of the cluster’s parties.",
    "Vehicle_AlreadyConstituted": "The terms of the offering of cluster {clusterId} are final.",
    "Vehicle_NotTheIssuer": "The issuer of cluster {clusterId} is {issuer}, not this Vehicle.",
    "Vehicle_NoShare": "The registrar has not registered the share token of cluster {clusterId}.",
    "Vehicle_FacilityOfAnotherVehicle": "The loan {facility} belongs to the Vehicle {vehicle}.",
    "Vehicle_TermOutOfRange": _out_of_range,
    "HolderGovernor_TermOutOfRange": _out_of_range,
    "Vehicle_NotSold": (
        "Cluster {clusterId} cannot go live: its shares are not sold yet, or it is live already."
    ),
    "Vehicle_TooLateToGoLive": (
        "The first measured hour would start on {startsAt}, after the delivery date,"
        " {deliverBy:time}. The parties can agree on a later date."
    ),
    "Vehicle_NoGpuSet": (
        "The GPUs’ serial numbers are not registered for the cluster’s first hour, epoch {epoch}."
    ),
    "Vehicle_PayeeIsFinal": "The supplier of a live cluster cannot be replaced.",
    "Vehicle_ReportsBehind": (
        "The cluster’s hourly reports are a week behind: the next change is possible at {readyAt}."
    ),
    "Vehicle_NotRoutine": (
        "This change needs the consent of the parties, and the holders’ vote if they have one. The"
        " trustee alone can change only the GPUs, the documents, the energy price and the running"
        " cost."
    ),
    "Vehicle_SpecInUse": (
        "The cluster went live with the specification of epoch {epoch}, so it cannot be cancelled."
    ),
    "Vehicle_TestRunning": _test_running,
    "Vehicle_NotAnOffice": "{caller} is not the cluster’s sponsor, trustee or lead agent.",
    "Vehicle_CallNotAllowed": (
        "The cluster’s issuing contract (Vehicle) is not allowed to make this call to {target}."
    ),
    "Vehicle_ConsentMissing": _consent_missing,
    "Vehicle_NoticeRunning": "The notice period runs until {readyAt}. Try again then.",
    "Vehicle_Short": "Only {received:usd} of the price, {amountUsd6}, arrived.",
    "Vehicle_LendersUnpaid": (
        "The price leaves {debtUsd6} of the debt unpaid. Only a cluster in default can be sold for"
        " less than it owes."
    ),
    "Facility_UnsupportedStablecoin": (
        "The stablecoin {stablecoin} has {decimals} decimals, and a loan needs {required}."
    ),
    "Facility_NoShare": (
        "Cluster {clusterId} needs a registered share token before it can have a loan."
    ),
    "Facility_NotTheVehicle": "Only the Vehicle {vehicle} sets this loan’s terms, not {account}.",
    "Facility_AlreadyOpen": _already_open,
    "Facility_TermOutOfRange": _out_of_range,
    "Facility_ZeroAddress": "The zero address cannot be a loan’s payee, agent or Vehicle.",
    "Facility_InvalidPayee": (
        "The loan cannot be paid to {payee}. It goes to the offering’s supplier, unless that wallet"
        " is frozen or lost, or it refinances a more senior loan whose lending has ended. A spare"
        " facility can only refinance."
    ),
    "Facility_NotATranche": (
        "This loan is not registered with cluster {clusterId}, so it would get none of its income."
    ),
    "Facility_TablePointTooHigh": (
        "Point {index} of the repayment table leaves {value:bps} of the principal; the limit is"
        " {limit:bps}."
    ),
    "Facility_NotLendable": _not_lendable,
    "Facility_DepositTooSmall": (
        "The deposit buys {shares:shares} vault shares; the minimum is {minimum:shares}."
    ),
    "Facility_Short": (
        "Only {received:usd} of {amountUsd6} arrived. A loan’s payee cannot lend to it."
    ),
    "Facility_NotRedeemable": _NOT_REDEEMABLE,
    "Facility_NothingToBook": "All payments to this loan are booked already.",
    "Facility_NothingToClaim": "There is nothing to claim yet.",
    "Facility_Frozen": (
        "A legal order has frozen this address and holds its money. The money stays yours."
    ),
    "Facility_NotRecovered": "No other wallet has replaced {account}.",
    "Facility_NotTheAgent": (
        "{account} cannot replace the agent {agent}. Since contract release 0.5.0 the agent is the"
        " largest lender. On older contracts, only the agent or a lender of more than half the"
        " loan can replace it."
    ),
    "Facility_OwedBehind": "A cash sweep would leave the later loan {facility} without income.",
    "ERC4626ExceededMaxDeposit": "{receiver} can lend at most {max:usd}, not {assets:usd}.",
    "ERC4626ExceededMaxMint": (
        "{receiver} can buy at most {max:shares} vault shares, not {shares:shares}."
    ),
    "ERC4626ExceededMaxWithdraw": _NOT_REDEEMABLE,
    "ERC4626ExceededMaxRedeem": _NOT_REDEEMABLE,
}
