"""Sentences about offerings: their state, outcomes, and the contract's errors."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from rackstream.chain.explain import Reverts
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus, Log
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.errors import ContractReverted
from rackstream.features.clusters.reader.figures import ClusterPage
from rackstream.features.offerings.contract import OfferingState, offering_in
from rackstream.features.offerings.reader.offerings import OfferingReading, SubscriptionReading
from rackstream.features.shares.contract import HoldingRefusal
from rackstream.formatting import UNIT, counted, dollars, shares, utc
from rackstream.kit.web import filters
from rackstream.types import Address, Epoch

_STATES: Final = {
    OfferingState.NONE: "This cluster’s shares are not offered.",
    OfferingState.OPEN: "This is possible after subscriptions have closed.",
    OfferingState.ALLOTTING: "Subscriptions are closed, and the shares are being issued.",
    OfferingState.SOLD: "Subscriptions are closed: the shares are sold.",
    OfferingState.SETTLED: "Subscriptions are closed: the offering is completed.",
    OfferingState.FAILED: "The offering did not take place. You can get your money back.",
}

ALLOTMENT_SECONDS: Final = 7 * 86_400
"""Offering.ALLOTMENT_SECONDS."""

WITHDRAWAL_NOTICE_SECONDS: Final = 2 * 86_400
"""Offering.WITHDRAWAL_NOTICE_SECONDS."""


def offering_reason(refusal: ContractReverted, asked_shares: int = 0) -> str | None:
    """Why the Offering refuses a call for `asked_shares`; None if something else refuses it."""
    words = _REASONS.get(refusal.name)
    return None if words is None else words(refusal.arguments, asked_shares)


def _investor_refused(fields: Mapping[str, Any], asked: int) -> str:
    refusal, limit = HoldingRefusal(fields["refusal"]), fields["limit"]
    # With what the investor has subscribed before.
    total = fields["shares"]
    if refusal is HoldingRefusal.RECEIVER_NOT_ATTESTED:
        return (
            "This address is not admitted as an investor. A KYC provider of the platform has to"
            " attest it first."
        )
    if refusal is HoldingRefusal.RECEIVER_BLOCKED:
        return "This wallet was lost and replaced. Subscribe with the new one."
    if refusal is HoldingRefusal.COUNTRY_EXCLUDED:
        return (
            f"Investors of your country (ISO 3166-1 number {limit:03d}) may not hold these shares."
        )
    if refusal is HoldingRefusal.RECEIVER_BELOW_MINIMUM:
        missing = -(-limit // UNIT) - (total - asked)
        return (
            f"Each investor must hold at least {shares(limit)} shares. Subscribe {missing:,} or"
            " more."
        )
    if refusal is HoldingRefusal.RECEIVER_ABOVE_MAXIMUM:
        left = limit // UNIT - (total - asked)
        can = f"You can subscribe at most {left:,} now." if left > 0 else "You have as many."
        return f"Each investor may hold at most {shares(limit)} shares. {can}"
    if refusal is HoldingRefusal.TOO_MANY_HOLDERS:
        return f"These shares may have {limit:,} holders, and all places are taken."
    return "The rules of these shares do not admit this address."


def _out_of_range(fields: Mapping[str, Any], _: int) -> str:
    left = fields["limit"]
    return (
        f"{left:,} shares are left. Subscribe 1 to {left:,}." if left else "All shares are taken."
    )


_FROZEN: Final = "An order has frozen this address and holds its money. The money stays yours."

_REASONS: Final[Mapping[str, Callable[[Mapping[str, Any], int], str]]] = {
    "Offering_InvestorRefused": _investor_refused,
    "Offering_SharesOutOfRange": _out_of_range,
    "Offering_AttestationTooShort": lambda fields, _: (
        f"Your admission as an investor ends on {utc(fields['expiresAt'])}. It must last until the"
        f" shares are issued, {utc(fields['limit'])}. Have it renewed first."
    ),
    "Offering_TooManySubscribers": lambda fields, _: (
        f"These shares may have {fields['limit']:,} holders, and as many investors have subscribed."
    ),
    "Offering_WrongState": lambda fields, _: _STATES[OfferingState(fields["state"])],
    "Offering_NotInFunding": lambda *_: "The registrar has not opened the cluster’s funding.",
    "Offering_InflowPaused": lambda fields, _: (
        f"The platform has paused new money until {utc(fields['untilAt'])}. Try again then."
    ),
    "Offering_VehicleReplaced": lambda *_: (
        "The contract that runs this offering was replaced, so it takes no more money."
    ),
    "Offering_TooLateToWithdraw": lambda fields, _: (
        f"Subscriptions could be withdrawn until {utc(fields['limit'])}."
    ),
    "Offering_NotSubscribed": lambda *_: "This address has no subscription.",
    "Offering_NothingToRefund": lambda *_: "There is nothing to refund now.",
    "Facility_NothingToClaim": lambda *_: "There is nothing to claim yet.",
    "Facility_Frozen": lambda *_: _FROZEN,
    "Payees_Frozen": lambda *_: _FROZEN,
}


@dataclass(frozen=True)
class OfferingPage:
    """A cluster's offering at `now`."""

    reading: OfferingReading
    cluster: ClusterPage
    now: int

    @property
    def is_open(self) -> bool:
        """Whether investors can subscribe."""
        status = self.cluster.reading.registered.status
        return self.reading.state is OfferingState.OPEN and status is ClusterStatus.FUNDING

    @property
    def label(self) -> str:
        """The state in a word or two."""
        if self.reading.state is OfferingState.OPEN and not self.is_open:
            return "Not open yet"
        return {
            OfferingState.OPEN: "Open",
            OfferingState.ALLOTTING: "Issuing shares",
            OfferingState.SOLD: "Sold",
            OfferingState.SETTLED: "Completed",
            OfferingState.FAILED: "Failed",
        }[self.reading.state]

    @property
    def explanation(self) -> str:
        """What the state means for the investors' money."""
        terms, totals = self.reading.terms, self.reading.totals
        state = self.reading.state
        if state is OfferingState.OPEN:
            if not self.is_open:
                return "The registrar has not opened the cluster’s funding. Nobody can pay yet."
            missing = terms.soft_cap_shares - totals.subscribed_shares
            closes = self.at(terms.closes_at)
            if missing > 0:
                return (
                    f"{missing:,} more {_shares(missing)} must be subscribed by {closes}, or"
                    " everybody gets their money back."
                )
            return f"Enough is subscribed to go ahead. Subscriptions end {closes}."
        if state is OfferingState.ALLOTTING:
            until = self.at(terms.closes_at + ALLOTMENT_SECONDS)
            return f"Subscriptions are closed. Subscribers get their shares by {until}."
        if state is OfferingState.SOLD:
            deliver_by = self.at(terms.deliver_by)
            if not self.cluster.is_earning:
                return (
                    f"The GPUs must run by {deliver_by}, or everybody gets back what the supplier"
                    " was not paid."
                )
            return f"The GPUs run. Those that pass the test by {deliver_by} are paid for."
        if state is OfferingState.SETTLED:
            return "The cluster went live in time. What was not paid to the supplier is refunded."
        return "It did not take place. Everybody gets back what was not paid to the supplier."

    def at(self, second: int) -> str:
        return filters.moment(second, self.now)

    @property
    def withdraw_until(self) -> int:
        return self.reading.terms.closes_at - WITHDRAWAL_NOTICE_SECONDS

    @property
    def left_shares(self) -> int:
        """Shares that can still be subscribed."""
        return self.reading.terms.hard_cap_shares - self.reading.totals.subscribed_shares

    def usd6(self, shares: int) -> int:
        """The price of some shares."""
        return shares * self.reading.terms.price_usd6

    @property
    def acceptance(self) -> str:
        """How far the test of the hardware is."""
        totals, ends_with = self.reading.totals, self.reading.test_ends_with
        accepted = (
            f"{totals.accepted_gpus:,} of {totals.planned_gpus:,} GPUs have passed their test."
        )
        if not ends_with:
            return "The test of the GPUs begins when the cluster goes live."
        if totals.accepted_gpus == totals.planned_gpus:
            return accepted
        return f"{accepted} The present test measures until {self.at(epoch_end(Epoch(ends_with)))}."


@dataclass(frozen=True)
class SubscriptionRow:
    """What an account subscribed in one offering, and what it can do now."""

    offering: OfferingPage
    reading: SubscriptionReading

    @property
    def paid_usd6(self) -> int:
        return self.offering.usd6(self.reading.subscription.shares)

    @property
    def can_withdraw(self) -> bool:
        is_open = self.offering.reading.state is OfferingState.OPEN
        return is_open and self.offering.now < self.offering.withdraw_until

    @property
    def state(self) -> str:
        found = self.reading.subscription
        if found.is_allotted:
            return "shares issued"
        if self.offering.reading.state in (OfferingState.OPEN, OfferingState.ALLOTTING):
            return "in escrow"
        return "refunded" if found.refunded_usd6 >= self.paid_usd6 else "no shares issued"


def _shares(count: int) -> str:
    return "share" if count == 1 else "shares"


def describe_outcome(platform: Platform, investor: Address, logs: Sequence[Log]) -> str | None:
    """What a transaction did for an investor in the Offering."""
    offering = offering_in(platform.client, platform.deployment)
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


def _without_request(
    sentence: Callable[[Mapping[str, Any], int], str], fields: Mapping[str, Any]
) -> str:
    return sentence(fields, 0)


REVERTS: Final[Reverts] = {
    name: partial(_without_request, sentence) for name, sentence in _REASONS.items()
}
