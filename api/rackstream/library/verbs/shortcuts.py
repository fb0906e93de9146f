"""The library's verbs that work only on chain 31337 with test money. They act at once."""

from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from typing import Final, Unpack, overload

from rackstream.domain.errors import InvalidInput, Malformed, NotFound
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.kit.cli.run import Run
from rackstream.kit.local_node import require_shortcuts
from rackstream.library import values
from rackstream.library.reports.sale_result import SoldCluster
from rackstream.library.reports.simulation_result import Simulation
from rackstream.library.running.calls import log
from rackstream.library.running.runner import Runner
from rackstream.library.shortcuts import commands
from rackstream.library.shortcuts.downtime import describe_early_hours, skipped_hours
from rackstream.library.shortcuts.hours import (
    GpuHour,
    SimulatedAgent,
    describe_dispute_window,
    local_reporters,
)
from rackstream.library.shortcuts.selling import sell
from rackstream.library.simulating.daily_values import (
    Daily,
    DailyKeywords,
    DailyValues,
    count_days,
    is_by_cluster,
    is_list,
    needs_one_column,
)
from rackstream.library.simulating.run import simulate
from rackstream.library.values import AccountName, Amount, ClusterName, Count, keywords

_OTHER_IS_DOWN: Final = (
    "Cluster {} has no samples for this hour, so it counts as down. Clusters share the clock: to"
    " report one hour for several, pass wait=False for all but the last."
)


class ShortcutVerbs:
    """A part of `PlatformClient`. On any other chain, these verbs raise NotLocal."""

    _runner: Runner

    @keywords()
    def report_hour(
        self,
        cluster_id: ClusterName,
        *,
        uptime: float | str = 1,
        utilisation: float | str | None = None,
        utilization: float | str | None = None,
        watts: float | None = None,
        wait: bool = True,
    ) -> datetime:
        """Have the oracle measure a cluster's next hour, and move the clock to its end.

        It signs samples, posts them to the reporter, and returns the hour's start once the hour is
        on chain.

        Args:
            uptime: The share of all GPU time in which the GPUs were up: 0.99 or "99%".
            utilisation: The share of all GPU time in which they were busy, from 0 to `uptime`.
            watts: One GPU's mean power over the whole hour. Default: between the cluster's idle and
                maximum power, by the utilisation.
            wait: False leaves the hour open, so that you can report it for another cluster too.
        """
        up = values.share_of_time("uptime", uptime)
        given = _either(utilisation, utilization)
        busy = values.share_of_time("utilisation", 0 if given is None else given)
        power = values.optional(values.quantity, "watts of one GPU", watts)
        number = self._runner.cluster_id(cluster_id)

        async def report(run: Run) -> int:
            platform = run.platform
            require_shortcuts(platform, "simulate an hour")
            agent = SimulatedAgent(platform, local_reporters(platform), log.warning)
            epoch = await agent.next_hour(number)
            spec, _ = await platform.registry.spec_at(number, epoch)
            hour = GpuHour.of(spec, uptime=up, utilisation=busy, watts=power)
            for warning in describe_early_hours(await skipped_hours(platform, epoch)):
                log.warning(warning)
            # A new cluster's first hour is the next one. The open reports cover that hour too.
            running = epoch_at(await platform.now())
            due = {
                other: same
                for other, (at, same) in self._runner.open_hours.items()
                if running == at < epoch
            }
            for reported, metrics in ({number: hour} | due).items():
                gpus = agent.gpus(reported, epoch)
                await agent.post(gpus, epoch, {gpu.uuid: metrics for gpu in gpus})
                self._runner.open_hours[reported] = epoch, metrics
            if wait:
                self._runner.open_hours.clear()
                for other in set(await agent.measured_clusters()) - {number}:
                    is_due = await platform.oracle.next_epoch(other) <= epoch
                    if is_due and not await agent.has_samples(other, epoch):
                        self._runner.warn_once(_OTHER_IS_DOWN.format(other))
                await agent.finish([number], epoch)
                if window := await describe_dispute_window(platform):
                    self._runner.warn_once(window)
            return epoch_start(epoch)

        return datetime.fromtimestamp(self._runner.fetch(report), UTC)

    # A symbol is also a sequence of strings. The first overload that matches is used.
    @overload
    def simulate(  # type: ignore[overload-overlap]
        self, cluster_id: ClusterName, days: Count | None = None, **daily: Unpack[DailyKeywords]
    ) -> Simulation: ...

    @overload
    def simulate(
        self,
        cluster_id: Sequence[ClusterName],
        days: Count | None = None,
        **daily: Unpack[DailyKeywords],
    ) -> list[Simulation]: ...

    @keywords(utilization="utilisation")
    def simulate(
        self,
        cluster_id: ClusterName | Sequence[ClusterName],
        days: Count | None = None,
        *,
        uptime: Daily = 1,
        utilisation: Daily = 0.7,
        watts: Daily | None = None,
        rent: Daily | None = None,
        revenue: Daily | None = None,
        input_price: Daily | None = None,
        input_throughput: Daily | None = None,
        output_price: Daily | None = None,
        output_throughput: Daily | None = None,
        cached_price: Daily | None = None,
        cached_throughput: Daily | None = None,
        model: Daily | None = None,
    ) -> Simulation | list[Simulation]:
        """Run days on the real contracts: report each hour, and pay and distribute each day.

        It returns a `Simulation`, or a list of them for a list of clusters. Each value may be a
        list with one entry for each day, or a dictionary by cluster. Ctrl-C keeps the days so far.

        Args:
            days: Default: the length of the lists, or else 30. If it is given, `uptime`,
                `utilisation` and `watts` may also have 24 entries for each day.
            uptime: As in `report_hour`.
            utilisation: As in `report_hour`. A single value is capped at the uptime.
            watts: As in `report_hour`. A single value is skipped while the uptime is 0.
            rent: Dollars per busy GPU-hour. Or give tokens, as in `outlook`.
            revenue: The cluster's dollars per day, instead of `rent`. Idle days are paid too.
            model: The name under which `sales` shows the tokens.
        """
        names = cluster_id if is_list(cluster_id) else [cluster_id]
        numbers = self._runner.cluster_ids(names)
        if not numbers or len(set(numbers)) != len(numbers):
            raise InvalidInput("give at least one cluster, and list each only once", value=numbers)
        arguments = {
            "uptime": uptime,
            "utilisation": utilisation,
            "watts": watts,
            "rent": rent,
            "revenue": revenue,
            "input_price": input_price,
            "input_throughput": input_throughput,
            "output_price": output_price,
            "output_throughput": output_throughput,
            "cached_price": cached_price,
            "cached_throughput": cached_throughput,
            "model": model,
        }
        given = {number: self._values_of(number, arguments) for number in numbers}
        count = count_days(days, given.values())
        found = self._runner.fetch(lambda run: simulate(run.platform, given, count, log.warning))
        for text in dict.fromkeys(text for result in found for text in result.warnings):
            log.warning(text)
        return found if is_list(cluster_id) else found[0]

    @keywords()
    def sell_cluster(self, cluster_id: ClusterName, dollars: Amount) -> SoldCluster:
        """Sell a cluster's hardware to a test buyer, and pay out the price and the reserve.

        The holders vote for the sale if the price covers the debt. Otherwise a lender enforces a
        default. If the price is below the floor, auctions fail until the floor is low enough. Each
        takes 30 to 42 days, in which every cluster repeats its last simulated day. The call
        continues an auction that is already open, also after an interruption.
        """
        number = self._runner.cluster_id(cluster_id)
        usd6 = values.dollars("dollars", dollars)
        sale = self._runner.fetch(lambda run: sell(run.platform, number, usd6, log.warning))
        return SoldCluster.from_record(
            sale, sale.division, sale.last_distribution, cluster_id=number, price_usd6=usd6
        )

    def _values_of(self, cluster_id: int, arguments: Mapping[str, object]) -> DailyValues:
        own = dict(arguments)
        for name, given in arguments.items():
            if is_by_cluster(given):
                by_name = dict(given.items())
                try:
                    numbers = self._runner.cluster_ids(by_name)
                except NotFound:
                    if hasattr(given, "columns"):
                        raise needs_one_column(name) from None
                    raise
                by_id = dict(zip(numbers, by_name.values(), strict=True))
                if cluster_id not in by_id:
                    raise InvalidInput(f"the argument {name} has no entry for cluster {cluster_id}")
                own[name] = by_id[cluster_id]
        return DailyValues(own)

    @keywords()
    def advance(
        self,
        period: timedelta | None = None,
        *,
        days: float = 0,
        hours: float = 0,
        seconds: float = 0,
    ) -> datetime:
        """Move the chain's clock forward, and return its time. Skipped hours count as downtime.

        It waits until the oracle has them. An hour that ended under two minutes ago can stay open.
        """
        if not isinstance(period, timedelta | None):
            raise Malformed("period", period, "a timedelta, or a keyword such as days=2")
        period_seconds = period.total_seconds() if period else 0
        moved = self._runner.read(
            commands.advance,
            days=float(values.quantity("days", days)),
            hours=float(values.quantity("hours", hours)),
            seconds=float(values.quantity("seconds", seconds)) + period_seconds,
            exact=True,
        )
        return datetime.fromtimestamp(moved.document["time"], UTC)

    @keywords()
    def fund(self, account: AccountName, dollars: Amount = 10_000) -> None:
        """Make an account ready to invest: admit it, and give it gas and test dollars."""
        wallet = values.address("account", account)
        self._runner.read(commands.fund, wallet, values.dollars("dollars", dollars))


def _either(utilisation: object, utilization: object) -> object:
    if utilisation is not None and utilization is not None:
        raise InvalidInput("give either utilisation or utilization, not both")
    return utilization if utilisation is None else utilisation
