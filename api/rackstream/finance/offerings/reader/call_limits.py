"""Finds until when a Vehicle's call can be made, if the call itself sets a limit."""

from contextlib import suppress
from typing import Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import LAST_DATE, utc
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end
from rackstream.domain.types import DAY_SECONDS, Epoch
from rackstream.finance.offerings.contract import Offering, OfferingState
from rackstream.own.clusters.spec_changes import by_field, earliest_epoch

SHORTEST_VOTE_SECONDS: Final = 10 * DAY_SECONDS
"""Three days to delegate, and seven to vote."""

LONGEST_VOTE_SECONDS: Final = 12 * DAY_SECONDS
"""A late quorum adds up to two days."""


async def read_limit(platform: Platform, data: bytes, block: int) -> int:
    """Return the Unix time from which a call fails: LAST_DATE if never, and 0 if it is obsolete.

    A postponement must come before the present delivery date, and a loan must open before its
    lending ends. A change of the specification names its start, and fails without enough notice.
    """
    postpone = contract_abi("Offering").functions["postpone"]
    schedule = contract_abi("ClusterRegistry").functions["scheduleSpec"]
    with suppress(ContractReverted, UndecodableAnswer):
        if opening := contract_abi("Facility").functions["open"].decode_arguments(data):
            _, _, lend_until, *_ = opening[0]
            return min(int(lend_until), LAST_DATE)
        if postponement := postpone.decode_arguments(data):
            cluster_id, new_date = postponement
            offering = platform.get(Offering)
            deliver_by = (await offering.terms_of(cluster_id, block=block)).deliver_by
            has_ended = await offering.state_of(cluster_id, block=block) > OfferingState.SOLD
            return 0 if has_ended or new_date < deliver_by else deliver_by
        if change := schedule.decode_arguments(data):
            cluster_id, from_epoch, spec = change
            earliest = await earliest_epoch(platform, cluster_id, by_field(spec), block)
            # The registry rounds up, so an hour's first second still counts as the hour before.
            notice_hours = earliest - epoch_at((await platform.client.block(block)).time - 1)
            return epoch_end(Epoch(from_epoch - notice_hours))
    return LAST_DATE


def describe_late_vote(limit: int, now: int, ends_at: int | None = None) -> str | None:
    """Warn if a vote may end after a call's limit. Without `ends_at`, it would be proposed now."""
    if limit <= now:
        return "This change comes too late: it can no longer be made."
    if limit > (ends_at or now + LONGEST_VOTE_SECONDS):
        return None
    earliest = ends_at or now + SHORTEST_VOTE_SECONDS
    verdict = "comes too late" if limit <= earliest else "may come too late"
    return (
        f"This change {verdict}: it must be made before {utc(limit)}, and the holders’ vote ends on"
        f" {utc(earliest)} at the earliest."
    )
