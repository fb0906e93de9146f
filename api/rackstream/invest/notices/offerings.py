"""Builds the notice about an offering that has failed, or was delivered only in part. No I/O."""

from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.messages import describe_ending
from rackstream.finance.offerings.reader.offerings import OfferingReading
from rackstream.invest.notices.notice import ALERT, INFO, Kind, Notice, see


def bad_ending(offering: OfferingReading, ended_at: int, *, is_locked: bool) -> Notice:
    """`is_locked` says that the lock-up for the delivery has not been lifted yet."""
    cluster_id = offering.cluster_id
    text = describe_ending(offering)
    action = see(cluster_id, "See where the money is", "/offering", "offering view")
    if offering.state is OfferingState.FAILED:
        return Notice(Kind.FAILED_OFFERING, ALERT, cluster_id, text, action, since=ended_at)
    if is_locked:
        text += " The shares stay locked until somebody records the delivery."
        action = see(cluster_id, "Record the delivery", "/offering", "offering pay-supplier")
    return Notice(Kind.SHORT_DELIVERY, INFO, cluster_id, text, action, since=ended_at)
