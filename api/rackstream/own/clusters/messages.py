"""Explains the errors of the contracts ClusterRegistry and RelatedParties to users."""

from collections.abc import Mapping
from typing import Any, Final

from rackstream.chain.explain import Reverts
from rackstream.chain.views import ClusterStatus
from rackstream.domain.formatting import utc
from rackstream.domain.terms import grave_risk, ordinary_risk
from rackstream.domain.types import EPOCH_SECONDS

_UNKNOWN: Final = ("Cluster {clusterId} does not exist.", "rackstream cluster list")


def _hour(epoch: int) -> str:
    return utc(epoch * EPOCH_SECONDS)


def _wrong_status(error: Mapping[str, Any]) -> str:
    names = {int(status): status.name.lower() for status in ClusterStatus}
    status, required = (names.get(error[field], "unknown") for field in ("status", "required"))
    return f"Cluster {error['clusterId']} has the status “{status}”, and this needs “{required}”."


REVERTS: Final[Reverts] = {
    "ClusterRegistry_UnknownCluster": _UNKNOWN,
    "ClusterRegistry_WrongStatus": _wrong_status,
    "ClusterRegistry_SpecOutOfRange": (
        "{field} is {value:,}. It must be between {minimum:,} and {maximum:,}."
    ),
    "ClusterRegistry_SpecTextInvalid": "{field} must be 1 to 31 printable ASCII characters.",
    "ClusterRegistry_AuthorisedSharesOutOfRange": (
        "authorisedShares is {value:shares}. It must be between {minimum:shares} and"
        " {maximum:shares}."
    ),
    "ClusterRegistry_SpecTooEarly": lambda error: (
        f"The change needs more notice. Its earliest start is {_hour(error['earliest'])}, not"
        f" {_hour(error['fromEpoch'])}."
    ),
    "ClusterRegistry_SpecAlreadyScheduled": (
        lambda error: (
            f"Another change of cluster {error['clusterId']} is scheduled for"
            f" {_hour(error['fromEpoch'])}."
        ),
        "rackstream cluster spec view {clusterId}",
    ),
    "ClusterRegistry_NoSpecScheduled": (
        "No specification change of cluster {clusterId} is scheduled."
    ),
    "ClusterRegistry_ShareAlreadyRegistered": (
        "Cluster {clusterId} already has the share token {share}."
    ),
    "ClusterRegistry_ShareOfAnotherCluster": (
        "The share token {share} belongs to cluster {shareClusterId}, not to cluster {clusterId}."
    ),
    "ClusterRegistry_NoShareRegistered": (
        "Cluster {clusterId} has no share token yet: its registration is not complete."
    ),
    "ClusterRegistry_NoSharesIssued": (
        "Cluster {clusterId} cannot go live before shares are issued.",
        "rackstream share issue --help",
    ),
    "ClusterRegistry_IssuerIsFixed": "The issuer of cluster {clusterId} cannot be replaced.",
    "ClusterRegistry_NotTheFirstIssuer": (
        "Cluster {clusterId} had another issuer before, so it cannot be offered."
    ),
    "ClusterRegistry_NotTheIssuer": "The issuer of cluster {clusterId} is {issuer}, not {account}.",
    "ClusterRegistry_ZeroAddress": "An issuer or share cannot be the zero address.",
    "RelatedParties_ZeroAddress": "A related party cannot be the zero address.",
    "RelatedParties_UnknownCluster": _UNKNOWN,
    "RelatedParties_NotADeclarer": (
        "{caller} cannot declare this related party. Only {account} itself, the issuer of cluster"
        " {clusterId} or the registrar can."
    ),
    "RelatedParties_NotEarlier": lambda error: (
        f"This wallet has been a related party since {_hour(error['limit'])}. Only an earlier start"
        " can be declared."
    ),
    "RelatedParties_Overlap": lambda error: (
        "This overlaps an earlier period in which the wallet was a related party. A new period can"
        f" start on {_hour(error['limit'])}."
    ),
    "RelatedParties_InTheFuture": lambda error: (
        "A related party cannot be declared for a future date. The latest start is"
        f" {_hour(error['limit'])}."
    ),
    "RelatedParties_NotRelated": (
        "{account} is not currently a related party of cluster {clusterId}."
    ),
}

DIRECT_CLUSTER: Final = ordinary_risk(
    "a cluster without an offering can never borrow, its holders have no vote, and the platform’s"
    " admin can freeze their money. docs/guides/owner.md has the way that protects them."
)
FIXED_ISSUER: Final = grave_risk(
    "the issuer has made itself irreplaceable. Unless it is a Vehicle, it can spend the"
    " reserve without the trustee."
)


def both_offices(wallet: str) -> str:
    return f"{wallet} is both trustee and transfer agent, so one key can freeze and move shares."
