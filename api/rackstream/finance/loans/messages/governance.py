"""Explains the errors of a cluster's governor and Auction contracts to users."""

from collections.abc import Mapping
from typing import Any, Final

from rackstream.chain.explain import HOW_TO_APPLY, Reverts
from rackstream.domain.formatting import price
from rackstream.own.clusters.governance import Exclusion, ProposalState

EXCLUSIONS: Final = {
    Exclusion.NONE: "no shares were delegated to it when the vote began",
    Exclusion.NEVER_ATTESTED: "it was never admitted as an investor",
    Exclusion.BLOCKED: "it was reported lost",
    Exclusion.SPONSOR: "it belongs to the sponsor",
    Exclusion.OPERATOR: "it belongs to an operator",
    Exclusion.RELATED: "it belongs to a related party",
}
"""The reasons why a wallet has no vote."""


def _no_votes(fields: Mapping[str, Any]) -> str:
    return f"{fields['voter']} has no vote: {EXCLUSIONS[Exclusion(fields['exclusion'])]}."


def _wrong_state(fields: Mapping[str, Any]) -> str:
    state = ProposalState(fields["current"]).name.lower()
    return f"This is not possible while the proposal is {state}."


def _loan_name(fields: Mapping[str, Any]) -> str:
    """Only a planner knows the rank. The contract's own error has just the address."""
    return f"loan {fields['rank']}" if "rank" in fields else f"the loan {fields['facility']}"


def _cannot_enforce(fields: Mapping[str, Any]) -> str:
    return (
        f"{fields['caller']} cannot force a sale for {_loan_name(fields)}, which is in default. At"
        " first, only the lenders’ agent of that loan can. A lender of more than a quarter of it"
        " can do so 90 days after the grace period, and any of its lenders after a year."
    )


def _lenders_unpaid(fields: Mapping[str, Any]) -> str:
    text = (
        f"The price leaves {price(fields['debtUsd6'])} of {_loan_name(fields)} unpaid. A sale must"
        " repay a loan in full, unless lenders force it while that loan is in default, or more"
        " senior loans that are owed at least a twentieth of its debt."
    )
    if usd6 := fields.get("openingBidUsd6"):
        text += f" Bid {price(usd6)}, which includes the interest until the auction closes."
    return text


_NO_QUEUE: Final = "Proposals are not queued. Execute one once it has succeeded."

REVERTS: Final[Reverts] = {
    "Auction_NotTheVehicle": "Only the Vehicle {vehicle} opens a sale by consent, not {caller}.",
    "Auction_AlreadyRunning": "Auction {number} of this cluster has not ended yet.",
    "Auction_LastCallMissing": "A forced sale closes only one to four days after a last call.",
    "Auction_NotRunning": "No auction of this cluster is running.",
    "Auction_NotForSale": (
        "The cluster cannot be sold: it is not live, or the registrar has replaced its issuing"
        " contract (Vehicle)."
    ),
    "Auction_NotInDefault": "The loan {facility} is not in default, so no sale can be enforced.",
    "Auction_CannotEnforce": _cannot_enforce,
    "Auction_LendersUnpaid": _lenders_unpaid,
    "Auction_NotAttested": (
        "{bidder} cannot bid: it was reported lost, or the cluster’s older contracts take bids"
        " only from admitted investors. "
    )
    + HOW_TO_APPLY,
    "Auction_BidTooLow": "The bid is {bidUsd6}; the minimum is {minimumUsd6}.",
    "Auction_TooEarly": "This step of the auction is not possible before {fromAt}.",
    "Auction_TooLate": "This step of the auction was possible only until {untilAt}.",
    "Auction_Short": "The auction must hold {requiredUsd6}, but only {balanceUsd6} is there.",
    "Auction_NothingToWithdraw": "{bidder} has no losing bid to withdraw.",
    "HolderGovernor_NoShare": (
        "The registrar has not registered the share token of cluster {clusterId}."
    ),
    "HolderGovernor_NotTheIssuer": "{vehicle} is not the issuer of cluster {clusterId}.",
    "HolderGovernor_SharesNotAllotted": (
        "The holders of cluster {clusterId} can vote once its shares are sold and issued."
    ),
    "HolderGovernor_TooManyCalls": "The proposal has {calls} calls; the limit is {limit}.",
    "HolderGovernor_CallNotAllowed": (
        "Holders cannot send this call to {target}. They can only agree or object to a proposed"
        " change, or ask for another trustee."
    ),
    "HolderGovernor_NoVotes": _no_votes,
    "GovernorAlreadyCastVote": "{voter} has already voted on this proposal.",
    "GovernorAlreadyQueuedProposal": _NO_QUEUE,
    "GovernorProposalQueueingFailed": _NO_QUEUE,
    "GovernorProposalQueueingNotRequired": _NO_QUEUE,
    "GovernorDisabledDeposit": "The voting contract takes no deposits.",
    "GovernorInsufficientProposerVotes": (
        "{proposer} has {votes:shares} votes; a proposal needs {threshold:shares}."
    ),
    "GovernorInvalidProposalLength": "A proposal needs calls, each with target, value and data.",
    "GovernorInvalidSignature": "The vote was not signed by {voter}.",
    "GovernorInvalidVoteParams": "A vote takes no parameters.",
    "GovernorInvalidVoteType": "A vote must be for, against or an abstention.",
    "GovernorInvalidVotingPeriod": "A vote cannot last {votingPeriod} seconds.",
    "GovernorNonexistentProposal": "There is no such proposal.",
    "GovernorOnlyExecutor": "Only a successful proposal can do this, not {account}.",
    "GovernorPreventLateQuorumVoteExtensionTooLarge": "A vote cannot be extended that long.",
    "GovernorRestrictedProposer": "The proposal’s text names a proposer other than {proposer}.",
    "GovernorUnableToCancel": "Only its proposer can cancel a proposal, before the vote begins.",
    "GovernorUnexpectedProposalState": _wrong_state,
}
