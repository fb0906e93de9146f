"""Plans an operator's payments for electricity, and its curtailments."""

from math import ceil
from typing import Final

from rackstream.chain.leases.book import LeaseReader
from rackstream.chain.leases.contract import Leases
from rackstream.chain.plan import Plan, rechecked
from rackstream.chain.platform import Platform
from rackstream.chain.views import IncomeKind
from rackstream.domain.errors import Conflict, InvalidInput, NotAuthorised, NotFound, OutOfRange
from rackstream.domain.formatting import exact_dollars, price, utc
from rackstream.domain.types import EPOCH_SECONDS, Address, ClusterId, Epoch
from rackstream.own.income.direct_payments import DirectPayments, stream_terms
from rackstream.sell.leases.reader.curtailments import Curtailment
from rackstream.sell.power.reader import (
    Payment,
    announced_at,
    kilowatt_hours,
    kwh_with_cooling,
    period_of,
    read_curtailments,
    read_payments,
)

MAX_HOURS: Final = 7 * 24


@rechecked
async def pay_once(
    platform: Platform, sender: Address, cluster_id: int, purpose: str, payment: Payment
) -> Plan:
    """Plan an operator's payment to the cluster for some hours, unless it was already made.

    Raises NotAuthorised, or Conflict if another payment covers some of the hours.
    """
    await _require_operator(platform, sender, cluster_id)
    epochs = payment.epochs
    usd6 = payment.usd6
    for paid in await read_payments(platform, cluster_id, purpose, epochs):
        if paid == payment:
            return Plan(note="Nothing sent: this was already paid.")
        raise Conflict(
            f"{exact_dollars(paid.usd6)} was already paid for the hours {period_of(paid.epochs)}:"
            " leave them out with --start or --end, or pay a correction with"
            " `rackstream income pay`",
            value=usd6,
        )
    reference = f"{purpose} {epochs[0]}-{epochs[-1]}".encode().ljust(32, b"\0")
    text = f"Pay cluster {cluster_id} {price(usd6)} for the hours {period_of(epochs)}."
    payments = await DirectPayments.to(platform, cluster_id)
    first_day = epochs.start // 24
    day_count = payments.day_count(range(first_day, first_day + ceil(len(epochs) / 24)))
    return Plan.of(
        await platform.approval(sender, platform.waterfall, usd6),
        payments.step(usd6, IncomeKind.OTHER, reference, day_count=day_count, text=text),
        terms=stream_terms(platform, day_count),
    )


async def hours_of_event(
    platform: Platform, cluster_id: int, from_epoch: int, until_epoch: int | None
) -> range:
    """Return the hours that the grid has paid for: the given ones, or without an end those of the
    announcement. Raises NotFound, InvalidInput or OutOfRange."""
    if until_epoch is None:
        try:
            return (await announced_at(platform, cluster_id, from_epoch)).epochs
        except NotFound as error:
            error.reword(f"{error.message}. For one that was not announced, also give --end")
            raise
    epochs = range(from_epoch, until_epoch)
    if not 1 <= len(epochs) <= MAX_HOURS:
        raise OutOfRange("the number of hours", until_epoch - from_epoch, 1, MAX_HOURS)
    running = await platform.now() // EPOCH_SECONDS
    announced = await read_curtailments(platform, cluster_id)
    if from_epoch > running and not any(found.overlaps(epochs) for found in announced):
        raise InvalidInput(
            f"the hours {period_of(epochs)} have not begun: correct them, or first announce the"
            " curtailment with `rackstream power curtail`",
            value=from_epoch,
            limit=running,
        )
    return epochs


async def curtail(
    platform: Platform, sender: Address, cluster_id: int, planned: Curtailment
) -> Plan:
    """Plan to announce that GPUs will be off. If `planned` has zero GPUs, withdraw the announcement
    that starts at the same hour. Raises NotAuthorised, NotFound, InvalidInput or Conflict."""
    await _require_operator(platform, sender, cluster_id)
    epochs = planned.epochs
    gpus = planned.gpus
    announced = await read_curtailments(platform, cluster_id)
    if planned in announced:
        return Plan(note="Nothing sent: this is already announced.")
    earliest = await platform.now() // EPOCH_SECONDS + 1
    if epochs.start < earliest:
        raise InvalidInput(
            "a curtailment must be announced in advance: the earliest possible start is"
            f" {utc(earliest * EPOCH_SECONDS)}. `rackstream power pass-on` needs no announcement",
            value=epochs.start,
            limit=earliest,
        )
    if not 1 <= len(epochs) <= MAX_HOURS:
        raise OutOfRange("the number of hours", epochs.stop - epochs.start, 1, MAX_HOURS)
    if gpus:
        for other in announced:
            if other.overlaps(epochs) and other.epochs.start != epochs.start:
                raise Conflict(
                    f"these hours overlap with another curtailment, announced for the period"
                    f" {period_of(other.epochs)}"
                )
        terms = await _estimate(platform, ClusterId(cluster_id), planned)
        text = f"Announce that {gpus:,} of the GPUs are off {period_of(epochs)}."
    else:
        withdrawn = await announced_at(platform, cluster_id, epochs.start)
        terms = []
        text = f"Withdraw the curtailment {period_of(withdrawn.epochs)}."
    step = platform.get(Leases).step(
        "announceCurtailment", cluster_id, epochs.start, epochs.stop, gpus, text=text
    )
    return Plan.of(step, terms=terms)


async def _estimate(platform: Platform, cluster_id: ClusterId, planned: Curtailment) -> list[str]:
    """Describe the most energy that a curtailment can save, and the largest refund to lessees."""
    spec, _ = await platform.registry.spec_at(cluster_id, planned.epochs.start)
    if planned.gpus > spec.gpu_count:
        raise OutOfRange("the number of GPUs", planned.gpus, 0, spec.gpu_count)
    kwh = kwh_with_cooling(planned.gpus * len(planned.epochs) * spec.gpu_max_power_watts, spec)
    book = await LeaseReader(platform).book()
    leases = sorted(book.leases_in(cluster_id), key=lambda lease: -lease.price_usd6_per_gpu_hour)
    refunds = 0
    for epoch in planned.epochs:
        left = planned.gpus
        for lease in leases:
            stopped = min(left, lease.gpus) if lease.covers(Epoch(epoch)) else 0
            refunds += stopped * lease.price_usd6_per_gpu_hour
            left -= stopped
    saving = f"At full load, this saves {kilowatt_hours(kwh)} kWh."
    if not refunds:
        return [saving, "No GPU is leased in these hours."]
    return [
        saving,
        f"Lessees get back up to {price(refunds)}, which a grid price of"
        f" {price(ceil(refunds / kwh))} per kWh covers.",
    ]


async def _require_operator(platform: Platform, account: Address, cluster_id: int) -> None:
    await platform.cluster(cluster_id)
    if not await platform.authority.is_operator(account, cluster_id):
        raise NotAuthorised(f"{account} is not an operator of cluster {cluster_id}", value=account)
