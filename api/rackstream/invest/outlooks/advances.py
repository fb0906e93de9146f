"""Takes future rent out of an outlook if the cluster has already received it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rackstream.domain.formatting import whole_dollars
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.revenue.ledger.thresholds import MATERIAL, WEEK_HOURS, WINDOW_HOURS
from rackstream.domain.revenue.outlook.assumptions import Contract
from rackstream.domain.types import BPS, DAY_HOURS, EPOCH_SECONDS
from rackstream.own.clusters.outlook import Doubt, Outlook
from rackstream.own.income.status import describe_day


def with_advances(outlook: Outlook, ledger: Ledger) -> Outlook:
    """Deduct the advances. More than a week's rent gets a note, and more than a monthly advance a
    warning."""
    advances = tuple(_advances(ledger))
    outlook = replace(outlook, deal=replace(outlook.deal, advances=advances))
    assumed = outlook.assumed
    gpu_bps = outlook.deal.terms.gpu_count * assumed.utilisation_bps
    hourly_usd6 = gpu_bps * assumed.net_rent_usd6 // BPS
    usd6 = sum(advance.usd6 for advance in advances)
    if usd6 <= hourly_usd6 * WEEK_HOURS:
        return outlook
    effect = _describe_effect(advances, hourly_usd6, ledger.life.stop)
    text = f"{whole_dollars(usd6)} of future rent was paid early, and does not come again."
    text += f" {effect}"
    if usd6 <= hourly_usd6 * (WINDOW_HOURS + WEEK_HOURS):
        return replace(outlook, notes=(*outlook.notes, text))
    return replace(outlook, caveats=(*outlook.caveats, Doubt("Rent was paid early", text, effect)))


def _advances(ledger: Ledger) -> Iterator[Contract]:
    """Yield the rent for future hours that no contract holds back for the future holders."""
    now = ledger.life.stop
    for entry in ledger.entries:
        hours = range(max(entry.hours.start - now, 0), entry.hours.stop - now)
        if hours and not (entry.is_prepaid or entry.is_automatic):
            yield Contract(hours, entry.usd6 * len(hours) // len(entry.hours))


def _describe_effect(advances: Sequence[Contract], hourly_usd6: int, now: int) -> str:
    """Say until when the advances take the place of nearly all rent, or else of any."""

    def is_covered(hour: int) -> bool:
        usd6 = sum(advance.earned_down(hour, hour + 1) for advance in advances)
        return usd6 >= (1 - MATERIAL) * hourly_usd6

    def day_before(hour: int) -> str:
        return describe_day((now + hour - 1) * EPOCH_SECONDS)

    ends = sorted({advance.hours.stop for advance in advances})
    covered_until = next((hour for hour in (0, *ends) if not is_covered(hour)), ends[-1])
    covered = f"Expect little or no rent until {day_before(covered_until)}"
    if covered_until == ends[-1]:
        return f"{covered}."
    if covered_until < DAY_HOURS:
        return f"Expect less rent until {day_before(ends[-1])}."
    return f"{covered}, and less than usual until {day_before(ends[-1])}."
