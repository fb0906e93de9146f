"""Warns share buyers about refunds, and warns when a GPU acceptance test may miss its deadline."""

from typing import Final

from rackstream.chain.platform import Platform
from rackstream.domain.formatting import price, utc
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.terms import Risk, grave_risk, ordinary_risk
from rackstream.domain.types import BPS, DAY_SECONDS, ClusterId, Epoch
from rackstream.finance.offerings.reader.call_limits import (
    LONGEST_VOTE_SECONDS,
    SHORTEST_VOTE_SECONDS,
)
from rackstream.finance.offerings.reader.offerings import (
    OfferingReader,
    OfferingReading,
    unless_broken,
)
from rackstream.own.clusters.reader.registry import (
    OLD_MARGIN_SECONDS,
    dispute_risk,
    postponement_command,
)

_TWO_TESTS_SECONDS: Final = 21 * DAY_SECONDS
"""The time for a dispute, a second test of a week, and another dispute. Before contract release
0.7.0, going live adds only 14 days to the deadline."""


def _standing_offer_risks(platform: Platform, offering: OfferingReading | None) -> list[Risk]:
    if platform.deployment.is_before_0_9:
        text = (
            "Your offer stays open if the cluster defaults or is auctioned, when its shares can be"
            " worth nothing. Cancel it then."
        )
    elif offering and not offering.max_debt_usd6:
        return []
    else:
        text = (
            "Your offer stays open if the cluster defaults, until an auction opens. Its shares can"
            " then be worth nothing, so cancel it in time."
        )
    return [ordinary_risk(text)]


def refund_warnings(offering: OfferingReading | None) -> list[Risk]:
    """Warn that refunds for undelivered GPUs go to the original subscriber, not to a later buyer of
    the shares. Applies only to Vehicles before release 0.4.0."""
    if offering is None or offering.has_vote or not offering.awaits_gpus:
        return []
    terms = offering.terms
    planned = offering.totals.planned_gpus
    missing = planned - offering.totals.accepted_gpus
    refund_usd6 = terms.price_usd6 * (BPS - terms.on_order_bps) * missing // (BPS * planned)
    text = grave_risk(
        f"{missing:,} of the {planned:,} GPUs of cluster {offering.cluster_id} are not"
        f" accepted. If that is still so on {utc(terms.deliver_by)}, {price(refund_usd6)} per share"
        " are refunded. The refund goes to the original subscriber, not to a later holder."
    )
    return [text] if refund_usd6 else []


async def read_share_warnings(
    platform: Platform, cluster_id: int, buys: bool = True, *, is_offer: bool = False
) -> list[str]:
    """Return the warnings about an offering's refunds. With `buys`, put the cluster's promises to
    holders first. Set it if the signer buys shares or lends against them. `is_offer` says that
    the signer only offers to do so, and waits for a taker."""
    reading = OfferingReader(platform).read(ClusterId(cluster_id), "latest")
    offering = await unless_broken(reading, ClusterId(cluster_id))
    promises = offering.promises.holders if offering and buys else ()
    standing = _standing_offer_risks(platform, offering) if buys and is_offer else []
    return [*(promise.order_term for promise in promises), *refund_warnings(offering), *standing]


def is_exposed_to_disputes(offering: OfferingReading) -> bool:
    """Whether a dispute could push the acceptance test past its deadline."""
    return offering.awaits_gpus and offering.test_ends_with > 0


def margin_warning(offering: OfferingReading, now: int) -> str | None:
    """Return a warning if the running acceptance test ends too close to its deadline to leave time
    for a dispute."""
    ends_at = max(epoch_end(Epoch(offering.test_ends_with)), now)
    deliver_by = offering.terms.deliver_by
    margin = _TWO_TESTS_SECONDS if offering.has_vote else OLD_MARGIN_SECONDS
    if not is_exposed_to_disputes(offering) or deliver_by - ends_at >= margin:
        return None
    return f"{dispute_risk(deliver_by)} {describe_postponement(offering, now)}"


def postpone_by(offering: OfferingReading) -> int:
    """Return the last safe time to ask for a later delivery date: a day before the longest vote."""
    lead_seconds = LONGEST_VOTE_SECONDS + DAY_SECONDS if offering.has_vote else 0
    return offering.terms.deliver_by - lead_seconds


def describe_postponement(offering: OfferingReading, now: int) -> str:
    """Say whether the delivery date can still be moved, and how."""
    if offering.has_vote and now + SHORTEST_VOTE_SECONDS >= offering.terms.deliver_by:
        return "It is too late to start a new vote on a later date."
    when = f"by {utc(postpone_by(offering))}" if now < postpone_by(offering) else "at once"
    vote = ", since the holders’ vote takes 10 to 12 days" if offering.has_vote else ""
    command = postponement_command(offering.cluster_id)
    return f"For a later date, the sponsor or the trustee must run `{command}` {when}{vote}."
