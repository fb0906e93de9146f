"""Builds the messages that describe offerings' states and outcomes, and the contract's errors."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.base.countries import country_name
from rackstream.chain.explain import HOW_TO_APPLY, Reverts
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus, Log
from rackstream.domain.formatting import UNIT, counted, dollars, percent, shares
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address, Epoch
from rackstream.finance.offerings.contract import Offering, OfferingState
from rackstream.finance.offerings.delivery_risks import margin_warning, refund_warnings
from rackstream.finance.offerings.reader.offerings import OfferingReading, SubscriptionReading
from rackstream.finance.offerings.terms import WITHDRAWAL_NOTICE_SECONDS
from rackstream.kit.web.filters import deadline
from rackstream.own.clusters.offering_terms import ALLOTMENT_SECONDS
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.shares.contract import HoldingRefusal

STATE_WORDS: Final = {
    OfferingState.NONE: "not offered",
    OfferingState.OPEN: "open for subscriptions",
    OfferingState.ALLOTTING: "closed; shares are being issued",
    OfferingState.SOLD: "closed; shares are issued",
    OfferingState.SETTLED: "delivered",
    OfferingState.FAILED: "failed; subscribers get back what is in escrow",
}


def describe_state(offering: OfferingReading) -> str:
    if offering.state is OfferingState.FAILED and not offering.unrefunded_usd6:
        return "failed"
    return "delivered in part" if offering.is_short else STATE_WORDS[offering.state]


def describe_refund(offering: OfferingReading) -> str:
    """Say what an ended offering has refunded, and what it still owes. Empty if that is nothing."""
    sentences = []
    if refunded_usd6 := offering.totals.refunded_usd6:
        sentences.append(f"{dollars(refunded_usd6)} was refunded.")
    if offering.unrefunded_usd6:
        sentences.append(f"Subscribers can still claim {dollars(offering.unrefunded_usd6)}.")
    return " ".join(sentences)


def describe_test(tested: Mapping[str, Any], required_bps: int) -> str:
    """Give the result of an acceptance test from its event, with the reason for a failure."""
    if tested["passed"]:
        return "passed"
    contracted = tested["gpus"] * (tested["toEpoch"] - tested["fromEpoch"]) * EPOCH_SECONDS
    available = tested["availableGpuSeconds"]
    reason = f"the GPUs were available {percent(available, contracted)} of the time"
    if available * BPS < contracted * required_bps:
        reason += f", and {percent(required_bps, BPS)} is required"
    else:
        reason += ", which is enough, but it was evaluated too late or GPUs were removed"
    return f"failed: {reason}. The next test has begun"


def describe_ending(offering: OfferingReading) -> str:
    """Say what became of the money of an offering that has failed, or is short of GPUs."""
    totals = offering.totals
    text = "This cluster will not be built."
    if offering.is_short:
        text = (
            f"Only {totals.accepted_gpus:,} of {totals.planned_gpus:,} GPUs were accepted in time."
        )
    if refund := describe_refund(offering):
        text += f" {refund}"
    if lost_usd6 := offering.lost_advance_down(totals.issued_shares):
        text += (
            f" The supplier keeps an advance of {dollars(lost_usd6)} for the missing GPUs, which is"
            " lost unless it is returned."
        )
    return text


def holding_rule(refusal: HoldingRefusal, limit: int, investor: str, wanted: int) -> str:
    """Explain which holding rule prevents the investor from owning the number of shares
    `wanted`."""
    if refusal is HoldingRefusal.RECEIVER_NOT_ATTESTED:
        return (
            f"{investor} is not admitted as an investor, or its admission has ended. {HOW_TO_APPLY}"
        )
    if refusal is HoldingRefusal.RECEIVER_BLOCKED:
        return f"The wallet {investor} was lost and replaced. Use the investor’s new wallet."
    if refusal is HoldingRefusal.COUNTRY_EXCLUDED:
        return (
            f"{investor} belongs to an investor from {country_name(limit)}, which this"
            " offering excludes."
        )
    if refusal is HoldingRefusal.RECEIVER_BELOW_MINIMUM:
        return (
            f"{investor} would have {counted(wanted, 'share')}, but must hold at least"
            f" {shares(limit)}. Subscribe to {-(-limit // UNIT):,} or more in total."
        )
    if refusal is HoldingRefusal.RECEIVER_ABOVE_MAXIMUM:
        return (
            f"The owner of {investor} would have {counted(wanted, 'share')}, but may hold at most"
            f" {shares(limit)} across all wallets. Subscribe to at most {limit // UNIT:,} in total."
        )
    if refusal is HoldingRefusal.TOO_MANY_HOLDERS:
        return (
            f"The cluster has reached its limit of {counted(limit, 'investor')}. {investor} can"
            " take part if another investor leaves."
        )
    return f"The holding rules refuse {investor}: {refusal.name.lower().replace('_', ' ')}."


@dataclass(frozen=True)
class OfferingPage:
    """An offering's state as read from the chain, with the pages' texts for Unix time `now`."""

    reading: OfferingReading
    cluster: ClusterPage
    now: int

    @property
    def is_open(self) -> bool:
        status = self.cluster.reading.registered.status
        return self.reading.state is OfferingState.OPEN and status is ClusterStatus.FUNDING

    @property
    def awaits_funding(self) -> bool:
        """Whether the terms are fixed but the registrar has not yet opened subscriptions."""
        return self.reading.state is OfferingState.OPEN and not self.is_open

    @property
    def label(self) -> str:
        if self.awaits_funding:
            return "Not open yet"
        return {
            OfferingState.OPEN: "Open",
            OfferingState.ALLOTTING: "Issuing shares",
            OfferingState.SOLD: "Shares issued",
            OfferingState.SETTLED: "Delivered in part" if self.reading.is_short else "Delivered",
            OfferingState.FAILED: "Failed",
        }[self.reading.state]

    @property
    def explanation(self) -> str:
        terms = self.reading.terms
        totals = self.reading.totals
        state = self.reading.state
        if state is OfferingState.OPEN:
            if not self.is_open:
                return (
                    "The terms are fixed. Subscriptions begin once the platform has checked them."
                )
            missing = terms.soft_cap_shares - totals.subscribed_shares
            closes = deadline(terms.closes_at)
            if missing > 0:
                return (
                    f"{counted(missing, 'more share')} must be subscribed by {closes}, or"
                    " everybody gets their money back."
                )
            return f"Enough is subscribed to go ahead. Subscriptions end {closes}."
        if state is OfferingState.ALLOTTING:
            until = deadline(terms.closes_at + ALLOTMENT_SECONDS)
            return f"Subscriptions are closed. Subscribers get their shares by {until}."
        if state is OfferingState.SOLD:
            deliver_by = deadline(terms.deliver_by)
            if not self.cluster.is_earning:
                return (
                    f"The GPUs must run by {deliver_by}, or everybody gets back what the supplier"
                    " was not paid."
                )
            if not self.reading.awaits_gpus:
                return "The cluster is live, and all its GPUs have passed their test."
            return f"The cluster is live. GPUs that pass the test by {deliver_by} are paid for."
        if self.reading.has_ended_badly:
            return describe_ending(self.reading)
        is_retired = self.cluster.reading.registered.status is ClusterStatus.RETIRED
        since = ", and has since been retired" if is_retired else ""
        return f"The cluster went live in time{since}. {self.refund}".rstrip()

    @property
    def refund(self) -> str:
        return describe_refund(self.reading)

    @property
    def withdraw_until(self) -> int:
        return self.reading.terms.closes_at - WITHDRAWAL_NOTICE_SECONDS

    @property
    def left_shares(self) -> int:
        return self.reading.terms.hard_cap_shares - self.reading.totals.subscribed_shares

    def usd6(self, shares: int) -> int:
        return shares * self.reading.terms.price_usd6

    @property
    def acceptance(self) -> str:
        totals = self.reading.totals
        ends_with = self.reading.test_ends_with
        accepted = (
            f"{totals.accepted_gpus:,} of {totals.planned_gpus:,} GPUs have passed their test."
        )
        if not ends_with:
            return "The test of the GPUs begins when the cluster goes live."
        if not self.reading.awaits_gpus:
            return accepted
        if self.cluster.reading.reports.meters.epoch >= ends_with:
            command = f"rackstream offering pay-supplier {self.reading.cluster_id}"
            return f"{accepted} The present test is over, and `{command}` evaluates it."
        until = deadline(epoch_end(Epoch(ends_with)))
        return f"{accepted} The present test measures until {until}."

    @property
    def warnings(self) -> list[Risk]:
        margin = margin_warning(self.reading, self.now)
        return [*refund_warnings(self.reading), *([grave_risk(margin)] if margin else [])]


@dataclass(frozen=True)
class SubscriptionRow:
    """An account's subscription to one offering, as its portfolio shows it. `lost_wallet` is the
    subscriber, if the account has replaced it."""

    offering: OfferingPage
    reading: SubscriptionReading
    lost_wallet: Address | None = None

    @property
    def paid_usd6(self) -> int:
        return self.offering.usd6(self.reading.subscription.shares)

    @property
    def lost_advance_usd6(self) -> int:
        subscription = self.reading.subscription
        shares = subscription.shares if subscription.is_allotted else 0
        return self.offering.reading.lost_advance_down(shares)

    @property
    def can_withdraw(self) -> bool:
        is_open = self.offering.reading.state is OfferingState.OPEN
        is_in_time = self.offering.now < self.offering.withdraw_until
        return is_open and is_in_time and self.lost_wallet is None

    @property
    def is_outstanding(self) -> bool:
        """Whether the subscriber's money is still in escrow, or waits to be refunded."""
        is_running = self.offering.reading.state in (OfferingState.OPEN, OfferingState.ALLOTTING)
        return is_running or self.reading.refundable_usd6 > 0

    @property
    def state(self) -> str:
        found = self.reading.subscription
        if found.is_allotted:
            return "shares issued"
        if self.offering.reading.state in (OfferingState.OPEN, OfferingState.ALLOTTING):
            return "in escrow"
        return "refunded" if found.refunded_usd6 >= self.paid_usd6 else "no shares issued"


def describe_outcome(platform: Platform, investor: Address, logs: Sequence[Log]) -> str | None:
    offering = platform.find(Offering)
    for event in offering.decode_logs(logs) if offering else ():
        fields = event.fields
        if fields.get("investor") != investor:
            continue
        if event.name == "SharesSubscribed":
            return (
                f"You subscribed {counted(fields['shares'], 'share')}. Your money is in escrow."
                " Your portfolio shows it."
            )
        if event.name == "SubscriptionWithdrawn":
            return f"Your subscription of {counted(fields['shares'], 'share')} was paid back."
        if event.name == "InvestorRefunded":
            return f"{dollars(fields['amountUsd6'])} was paid back to {fields['payee']}."
    return None


def _wrong_state(fields: Mapping[str, Any]) -> str:
    cluster_id = fields["clusterId"]
    state = OfferingState(fields["state"])
    if state is OfferingState.NONE:
        return f"The shares of cluster {cluster_id} are not offered."
    when = "until subscriptions close" if state is OfferingState.OPEN else "now"
    return (
        f"This is not possible {when}. The offering of cluster {cluster_id} is"
        f" {STATE_WORDS[state]}."
    )


def _out_of_range(fields: Mapping[str, Any]) -> str:
    left = fields["limit"]
    if left == 1:
        return "Only 1 share is left."
    return (
        f"{left:,} shares are left. Choose a number between 1 and {left:,}."
        if left
        else "All shares are taken."
    )


REVERTS: Final[Reverts] = {
    "Offering_WrongState": _wrong_state,
    "Offering_SharesOutOfRange": _out_of_range,
    "Offering_InvestorRefused": lambda fields: holding_rule(
        HoldingRefusal(fields["refusal"]), fields["limit"], fields["investor"], fields["shares"]
    ),
    "Offering_AttestationTooShort": (
        "The admission of {investor} ends on {expiresAt}. It must last until the shares are issued,"
        " {limit:time}. Have a KYC provider renew it first. " + HOW_TO_APPLY
    ),
    "Offering_TooManySubscribers": (
        "The offering has reached its maximum number of investors, {limit:,}. There is room again"
        " if one withdraws."
    ),
    "Offering_NotInFunding": "The registrar has not opened the funding of cluster {clusterId}.",
    "Offering_InflowPaused": (
        "The platform has paused incoming payments until {untilAt}. Try again then."
    ),
    "Offering_VehicleReplaced": (
        "The registrar has replaced the issuing contract (Vehicle) of cluster {clusterId}. The"
        " offering now only refunds its subscribers."
    ),
    "Offering_NotSubscribed": "{investor} has no subscription in cluster {clusterId}.",
    "Offering_TooLateToWithdraw": (
        "It is too late: subscriptions could be withdrawn only until {limit:time}."
    ),
    "Offering_NothingToRefund": "There is nothing to refund now.",
    "Offering_NothingToRelease": (
        "Nothing is due to the supplier of cluster {clusterId} now. Any remainder becomes due as"
        " GPUs pass the acceptance test."
    ),
    "Offering_ReturnOutOfRange": (
        "{amountUsd6} cannot be given back: the supplier has only {limit:usd} from the offering."
    ),
    "Offering_NotAParty": (
        "Only the sponsor or the trustee of cluster {clusterId} can cancel its offering, not"
        " {caller}."
    ),
    "Offering_TooLateToCancel": (
        "The offering of cluster {clusterId} can no longer be cancelled: the cluster is live, or"
        " the supplier was paid ({releasedUsd6} so far)."
    ),
    "Offering_AlreadyOffered": "The shares of cluster {clusterId} were already offered.",
    "Offering_NotProposed": (
        "Cluster {clusterId} cannot be offered: it is unknown, or its funding is already open."
    ),
    "Offering_NotTheVehicle": "Only the cluster’s Vehicle {expected} can do this, not {caller}.",
    "Offering_TermOutOfRange": (
        "The term {term} is {value}, but must be between {minimum} and {maximum}."
    ),
    "Offering_InvalidPayee": (
        "{payee} cannot be paid: it is frozen or lost, or not an account that can use the money."
    ),
    "Offering_Short": "The stablecoin transferred only {received:usd} of {amountUsd6}.",
    "Offering_UnsupportedStablecoin": (
        "The stablecoin {stablecoin} has {decimals} decimals, but must have {required}."
    ),
    "Payees_Frozen": "{owner} is frozen by a legal order. Its money is held until that is lifted.",
}
