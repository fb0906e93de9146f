"""Says why an offering refuses somebody, and what would pass.

Transactions are simulated first, so nobody pays gas for a refusal.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

from ape.contracts import ContractInstance

from rackstream.deployment.network import simulate
from rackstream.errors import ContractReverted, DeploymentError
from rackstream.features.offerings.contract import OfferingState
from rackstream.features.shares.contract import HoldingRefusal
from rackstream.formatting import exact_dollars, shares, utc

SHARE: Final = 10**6


STATE_WORDS: Final[Mapping[OfferingState, str]] = {
    OfferingState.NONE: "not offered",
    OfferingState.OPEN: "open for subscriptions",
    OfferingState.ALLOTTING: "closed; shares are being allotted",
    OfferingState.SOLD: "sold",
    OfferingState.SETTLED: "sold and delivered",
    OfferingState.FAILED: "failed; subscribers get their money back",
}

_POSSIBLE_WHILE: Final[Mapping[str, str]] = {
    "subscribe": "it is open for subscriptions",
    "withdraw": "it is open for subscriptions",
    "allot": "shares are being allotted, in the week after subscriptions close",
    "release": "it is sold",
    "goLive": "it is sold",
}


class OfferingRefused(DeploymentError):
    """An offering or a Vehicle refuses a transaction; nothing was sent."""


def require_possible(
    contract: ContractInstance, function: str, arguments: Sequence[object], sender: str
) -> None:
    """Raise OfferingRefused if Offering or Vehicle would refuse this call now.

    Other refusals, such as a missing approval of the payment, are left to the transaction.
    """
    try:
        simulate(contract, function, arguments, sender)
    except ContractReverted as refusal:
        words = explain(function, refusal.name, refusal.arguments)
        if words is not None:
            raise OfferingRefused(words, value=refusal.arguments) from refusal


def explain(function: str, error: str, fields: Mapping[str, Any]) -> str | None:
    """The reason in plain words; None for an error of another contract."""
    if error in ("Offering_WrongState", "Vehicle_NotSold"):
        return _wrong_state(function, fields)
    if error == "Offering_InvestorRefused":
        refusal, limit = HoldingRefusal(int(fields["refusal"])), int(fields["limit"])
        return holding_rule(refusal, limit, str(fields["investor"]), int(fields["shares"]))
    words = _WORDS.get(error)
    if words is not None:
        return words(fields)
    if error.startswith(("Offering_", "Vehicle_", "Payees_")):
        listed = ", ".join(f"{name}={value}" for name, value in fields.items())
        return f"the contract refuses: {error}({listed})"
    return None


def holding_rule(refusal: HoldingRefusal, limit: int, investor: str, wanted: int) -> str:
    """Which holding rule refuses `investor` with `wanted` whole shares, and what would pass."""
    if refusal is HoldingRefusal.RECEIVER_NOT_ATTESTED:
        return (
            f"{investor} is not admitted as an investor's wallet, or its attestation has ended. A"
            " KYC provider admits it with `rackstream run admit_investor`"
        )
    if refusal is HoldingRefusal.RECEIVER_BLOCKED:
        return (
            f"{investor} is blocked, because another wallet replaced it: use the investor's new"
            " wallet"
        )
    if refusal is HoldingRefusal.COUNTRY_EXCLUDED:
        return (
            f"{investor} belongs to an investor from country {limit} (ISO 3166-1), which this share"
            " excludes. Investors from other countries can take part"
        )
    if refusal is HoldingRefusal.RECEIVER_BELOW_MINIMUM:
        return (
            f"{investor} would have {wanted:,} shares, but an investor must hold at least"
            f" {shares(limit)}: {-(-limit // SHARE):,} or more would pass"
        )
    if refusal is HoldingRefusal.RECEIVER_ABOVE_MAXIMUM:
        return (
            f"the investor of {investor} would have {wanted:,} shares, but may hold at most"
            f" {shares(limit)} in all wallets: up to {limit // SHARE:,} in all would pass"
        )
    if refusal is HoldingRefusal.TOO_MANY_HOLDERS:
        return (
            f"the share may have {limit:,} investors, and has them. {investor} can take part if"
            " another investor leaves"
        )
    return f"the holding rules refuse {investor}: {refusal.name.lower().replace('_', ' ')}"


def _wrong_state(function: str, fields: Mapping[str, Any]) -> str:
    cluster_id = fields["clusterId"]
    if "state" not in fields:
        return (
            f"the shares of cluster {cluster_id} are not sold yet, or it is live already:"
            " `rackstream console -c 'offerings()'` shows the state"
        )
    state = OfferingState(int(fields["state"]))
    if state is OfferingState.NONE:
        return f"the shares of cluster {cluster_id} are not offered"
    needed = _POSSIBLE_WHILE.get(function)
    rest = f". This is possible while {needed}" if needed else ""
    return f"the offering of cluster {cluster_id} is {STATE_WORDS[state]}{rest}"


_WORDS: Final[Mapping[str, Callable[[Mapping[str, Any]], str]]] = {
    "Offering_NotInFunding": lambda fields: (
        f"the registrar has not opened the funding of cluster {fields['clusterId']} yet"
        " (`rackstream run offer`, once more)"
    ),
    "Offering_InflowPaused": lambda fields: (
        f"the guardian has paused incoming money until {utc(int(fields['untilAt']))}"
    ),
    "Offering_VehicleReplaced": lambda fields: (
        f"the registrar has replaced the Vehicle of cluster {fields['clusterId']}: the offering"
        " takes no money and pays nobody but its subscribers"
    ),
    "Offering_SharesOutOfRange": lambda fields: (
        f"{int(fields['shares']):,} shares are not to be had: {int(fields['limit']):,} are left"
    ),
    "Offering_AttestationTooShort": lambda fields: (
        f"the attestation of {fields['investor']} ends on {utc(int(fields['expiresAt']))}. It must"
        f" last until the shares are allotted, {utc(int(fields['limit']))}: the KYC provider renews"
        " it with `rackstream run admit_investor`"
    ),
    "Offering_TooManySubscribers": lambda fields: (
        f"the share may have {int(fields['limit']):,} investors, and as many have subscribed. There"
        " is room again if one withdraws"
    ),
    "Offering_NotAParty": lambda fields: (
        f"only the sponsor or the trustee of cluster {fields['clusterId']} can cancel its offering,"
        f" not {fields['caller']}"
    ),
    "Offering_TooLateToCancel": lambda fields: (
        f"the offering of cluster {fields['clusterId']} could be cancelled until the supplier was"
        f" paid or the cluster was live. The supplier has"
        f" {exact_dollars(int(fields['releasedUsd6']))}"
    ),
    "Offering_NotSubscribed": lambda fields: (
        f"{fields['investor']} has no subscription in cluster {fields['clusterId']}"
    ),
    "Offering_TooLateToWithdraw": lambda fields: (
        f"subscriptions could be withdrawn until {utc(int(fields['limit']))}"
    ),
    "Offering_NothingToRelease": lambda fields: (
        f"nothing is due to the payee of cluster {fields['clusterId']} now: any rest follows as"
        " GPUs pass the acceptance test"
    ),
    "Offering_NothingToRefund": lambda fields: (
        f"{fields['investor']} has nothing to get back from cluster {fields['clusterId']} now"
    ),
    "Payees_Frozen": lambda fields: (
        f"{fields['owner']} is frozen by a legal order; the money stays in the offering until it is"
        " lifted"
    ),
    "Vehicle_NotTheSponsor": lambda fields: (
        f"the sponsor is {fields['sponsor']}, not {fields['caller']}: sign with that account"
    ),
    "Vehicle_NoGpuSet": lambda _: (
        "the GPUs' serial numbers are not registered yet: the trustee does it with `rackstream run"
        " schedule_spec --gpus gpus.json`, an hour or more before"
    ),
    "Vehicle_TooLateToGoLive": lambda fields: (
        f"the cluster would be live at {utc(int(fields['startsAt']))}, but had to be by"
        f" {utc(int(fields['deliverBy']))}"
    ),
    "Vehicle_TestRunning": lambda _: "the acceptance test is still running",
}
