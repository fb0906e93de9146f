"""Shows at a terminal whether a cluster's GPUs are up, and how their last hours went."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import groupby, islice
from operator import attrgetter
from typing import Final

from rich.text import Text

from rackstream.base.option_names import option
from rackstream.chain.record.reporter_queries import ModelledEnergy
from rackstream.domain.formatting import counted, percent, utc
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, Epoch
from rackstream.kit.cli.json_output import plain
from rackstream.kit.cli.look import with_usual_signs
from rackstream.kit.cli.parts import Details, Part
from rackstream.kit.cli.tables import Table, facts_of, gpu_hours, numbers, table_of
from rackstream.own.clusters.reader.figures import ClusterPage
from rackstream.own.income.gpu_state import gpu_state
from rackstream.own.income.tables import BILLING_UNKNOWN, ESTIMATED_ENERGY, name_in_sentence
from rackstream.own.income.utilisation import RECENT_HOURS, Utilisation

_MAX_HOURS_LISTED: Final = 7 * 24
_BARS: Final = "·▁▂▃▄▅▆▇█"

_Hours = Mapping[Epoch, ClusterFigures]


@dataclass(frozen=True, kw_only=True)
class UptimeScreen:
    """A cluster's reported hours, newest first. Those in `waiting` are not final yet. `is_stale` is
    as of `now`, which can be later than the page's block. `modelled` is None if no reporter
    answered."""

    page: ClusterPage
    now: int
    is_stale: bool
    waiting: _Hours
    final: _Hours
    modelled: ModelledEnergy | None

    @property
    def utilisation(self) -> Utilisation:
        return Utilisation.of(_first(self.final, RECENT_HOURS).values())

    def newest(self, count: int) -> tuple[_Hours, _Hours]:
        """Return up to `count` waiting hours, and as many final ones."""
        return _first(self.waiting, count), _first(self.final, count)

    def document(self, count: int) -> dict[str, object]:
        """The JSON of the last `count` hours."""
        waiting, final = self.newest(count)
        total = GpuTime.sum_of(list(final.values()))
        contracted = total.contracted_gpu_seconds
        return {
            "hours": self._rows(final),
            "waitingHours": self._rows(waiting),
            "uptimeBps": total.available_gpu_seconds * BPS // contracted if contracted else None,
            "utilisationBps": Utilisation.of(final.values()).bps,
            "recentUtilisationBps": self.utilisation.bps,
        }

    def parts(self, count: int, *, lists_hours: bool) -> Iterator[Part]:
        """The list of the last `count` hours is among the details, unless `lists_hours` is set."""
        cluster = self.page.reading
        reported = self._newest_in_a_row()
        present = replace(cluster, reports=replace(cluster.reports, is_stale=self.is_stale))
        state = gpu_state(present, reported, self.now)
        yield Text(f"{name_in_sentence(cluster)} {with_usual_signs(state.sentence)}", state.colour)
        if not reported:
            yield self._when_measuring_begins()
            return
        yield self._chart(_first(reported, max(count, RECENT_HOURS)))
        if estimated := self._count_modelled(cluster.registered.first_epoch, max(reported)):
            yield f"The energy of {counted(estimated, 'hour')} was estimated, not measured."
        yield Details(self._totals())
        listed = list(self._lists(count))
        yield from listed if lists_hours else [Details(*listed)]

    def _rows(self, hours: _Hours) -> list[dict[str, object]]:
        return [
            {
                "epoch": epoch,
                **plain(figures),
                "isEnergyModelled": self.modelled and self.modelled.count(epoch, epoch) > 0,
            }
            for epoch, figures in hours.items()
        ]

    def _newest_in_a_row(self) -> _Hours:
        """More hours can wait than were read. The final hours then do not adjoin those."""
        if self.waiting and self.final and min(self.waiting) > max(self.final) + 1:
            return self.waiting
        return {**self.waiting, **self.final}

    def _chart(self, hours: _Hours) -> Table:
        """Draw one bar for each recent hour, and give the figures of up to four periods."""
        meters = self.page.reading.reports.meters
        recent = [*_first(hours, RECENT_HOURS).values()][::-1]
        periods = {"newest\nhour": recent[-1:]}
        if len(recent) > 1:
            periods[f"mean of\n{len(recent)} hours"] = recent
        if len(hours) > len(recent):
            periods[f"mean of\n{_length(len(hours))}"] = [*hours.values()]
        times = list(map(GpuTime.sum_of, periods.values()))
        table = table_of("", "", f"last {counted(len(recent), 'hour')}")
        numbers(table, *periods)
        rows = {
            "uptime": attrgetter("available_gpu_seconds"),
            "utilisation": attrgetter("busy_gpu_seconds"),
        }
        lifetime = {}
        notes = []
        if count := self.page.waiting_hours:
            notes.append(f"Not final yet: the newest {counted(count, 'hour')}.")
        if meters.contracted_gpu_seconds > times[-1].contracted_gpu_seconds:
            first_epoch = self.page.reading.registered.first_epoch
            numbers(table, f"since\n{_hour(first_epoch)[:10]}")
            total = percent(meters.available_gpu_seconds, meters.contracted_gpu_seconds)
            # The chain keeps no total of busy time.
            lifetime = {"uptime": [total], "utilisation": ["–"]}
            if self.page.waiting_hours:
                notes.append("The last column has only final hours.")
            if len(hours) == len(recent):
                notes.append(f"For the utilisation of a longer period, give {option('days')}.")
        for name, seconds in rows.items():
            bars = (_bar(seconds(hour), hour.contracted_gpu_seconds) for hour in recent)
            parts = (percent(seconds(time), time.contracted_gpu_seconds) for time in times)
            table.add_row(name, "".join(bars), *parts, *lifetime.get(name, []))
        table.caption = " ".join(notes) or None
        return table

    def _totals(self) -> Table:
        meters = self.page.reading.reports.meters
        contracted = meters.contracted_gpu_seconds
        billable = percent(meters.billable_gpu_seconds, contracted)
        table = facts_of("All final hours")
        table.add_row("uptime", percent(meters.available_gpu_seconds, contracted))
        table.add_row("paid time", billable if self.page.is_billing_known else "not reported")
        table.add_row("energy, before PUE", _kwh(meters.energy_wh))
        table.add_row("last final hour", f"{_hour(meters.epoch)} UTC" if meters.epoch else "none")
        return table

    def _lists(self, count: int) -> Iterator[Table]:
        waiting, final = self.newest(count)
        if waiting:
            yield self._list("Hours that are reported, and waiting to become final", waiting)
        if final:
            yield self._list(f"Last {counted(len(final), 'measured hour')}", final)

    def _list(self, title: str, hours: _Hours) -> Table:
        """More than a week is summed up by day."""
        is_by_day = len(hours) > _MAX_HOURS_LISTED
        table = table_of(f"{title}, by day" if is_by_day else title, "hour from (UTC)", "epoch")
        numbers(table, "uptime", "utilisation", "billable", "busy, not billed", "energy")
        table.optional = ("busy, not billed", "epoch")
        for _, group in groupby(hours, lambda epoch: epoch // 24 if is_by_day else epoch):
            epochs = list(group)
            hour = GpuTime.sum_of([hours[epoch] for epoch in epochs])
            contracted = hour.contracted_gpu_seconds
            billable = "–"
            unbilled = "–"
            if self.page.is_billing_known:
                billable = percent(hour.billable_gpu_seconds, contracted)
                unbilled = gpu_hours(hour.busy_gpu_seconds - hour.billable_gpu_seconds)
            mark = "~" if self._count_modelled(epochs[-1], epochs[0]) else ""
            table.add_row(
                _hour(epochs[-1]),
                str(epochs[-1]),
                percent(hour.available_gpu_seconds, contracted),
                percent(hour.busy_gpu_seconds, contracted),
                billable,
                unbilled,
                mark + _kwh(hour.energy_wh),
            )
        notes = [] if self.page.is_billing_known else [BILLING_UNKNOWN]
        if self.modelled is None:
            notes.append("No reporter answered, so estimated energy is not marked.")
        elif self._count_modelled(min(hours), max(hours)):
            notes.append(ESTIMATED_ENERGY)
        table.caption = " ".join(notes) or None
        return table

    def _count_modelled(self, first_epoch: int, last_epoch: int) -> int:
        return self.modelled.count(first_epoch, last_epoch) if self.modelled else 0

    def _when_measuring_begins(self) -> str:
        cluster = self.page.reading
        if not self.page.is_earning:
            return f"Measuring begins after `rackstream cluster go-live {cluster.id}`."
        first_epoch = cluster.registered.first_epoch
        verb = "begins" if self.now < epoch_start(Epoch(first_epoch)) else "began"
        return f"The first measured hour {verb} at {_hour(first_epoch)} UTC."


def _first(hours: _Hours, count: int) -> _Hours:
    return dict(islice(hours.items(), count))


def _length(hours: int) -> str:
    return counted(hours, "hour") if hours % 24 else counted(hours // 24, "day")


def _bar(part: int, whole: int) -> str:
    """Only a whole hour gets the full bar, and only an empty one gets none."""
    highest = len(_BARS) - 1
    return _BARS[max(part * highest // whole, 1) if part else 0]


def _kwh(watt_hours: int) -> str:
    return f"{watt_hours // 1_000:,}.{watt_hours % 1_000:03d} kWh"


def _hour(epoch: int) -> str:
    return utc(epoch_start(Epoch(epoch))).removesuffix(" UTC")
