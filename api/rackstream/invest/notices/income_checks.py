"""Finds a benchmark for a cluster's income, checks the income, and warns of problems."""

from collections.abc import Iterator
from dataclasses import replace

from rackstream.domain.revenue.income_check import Basis, IncomeCheck, Yardstick, check_income
from rackstream.domain.revenue.ledger.status import IncomeStatus, State, income_status
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.reader.offerings import OfferingCache, unless_broken
from rackstream.invest.notices.notice import INFO, LASTING_DAYS, WARNING, Action, Kind, Notice
from rackstream.kit.caches import cached
from rackstream.own.clusters.outlook import RENT_CHANGES_BPS
from rackstream.own.clusters.reader.blocks import ClusterReading
from rackstream.own.income.check import describe_warning
from rackstream.own.income.sources import READINGS_KEPT, Payers
from rackstream.own.income.status import status_details, status_title
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.leases.reader.price_index import gpu_prices


class IncomeChecker:
    """Checks a cluster's income against the work its GPUs did. Raises Unavailable or ChainError."""

    def __init__(self, offerings: OfferingCache, leases: LeaseCache) -> None:
        self._offerings = offerings
        self._leases = leases

    @cached(READINGS_KEPT)
    async def check(self, payers: Payers, cluster_id: int) -> IncomeCheck:
        cluster = await payers.reading.cluster(cluster_id)
        yardstick = await self._forecast(payers, cluster) or await self._index(payers, cluster)
        return check_income(payers.ledger, payers.days, yardstick)

    @cached(READINGS_KEPT)
    async def status(self, payers: Payers, cluster_id: int) -> IncomeStatus:
        check = await self.check(payers, cluster_id)
        return income_status(payers.ledger, is_low=check.is_warning)

    async def _forecast(self, payers: Payers, cluster: ClusterReading) -> Yardstick | None:
        """Use the offering's rent forecast as the benchmark. The rent falls each year, by the rate
        of the worst scenario in the offering's outlook."""
        block = payers.reading.block
        if (offering := await self._offerings.at(block, cluster.id)) is None:
            return None
        sheet = await unless_broken(self._offerings.term_sheet(block, offering), cluster.id)
        if not (sheet and sheet.forecast and sheet.forecast.price_usd6):
            return None
        return Yardstick(
            basis=Basis.FORECAST,
            rent_usd6=sheet.forecast.price_usd6,
            since=cluster.registered.first_epoch // 24,
            change_bps=min(RENT_CHANGES_BPS),
            sold_bps=sheet.forecast.utilisation_bps,
        )

    async def _index(self, payers: Payers, cluster: ClusterReading) -> Yardstick | None:
        """Use the lease price index as the benchmark. Leases of this cluster, or of its issuer,
        sponsor or operator, are left out. So are hours that have not passed: strangers could
        book them at any price, and cancel them later."""
        block = payers.reading.block
        book = await self._leases.leases(block)
        own = {
            account
            for office in ("issuer", "sponsor", "operator")
            for account in payers.offices.get(office, ())
        }
        epoch = epoch_at(block.time)
        others = [
            replace(indexed, gpu_hours=lease.gpus * len(lease.hours_before(epoch)))
            for indexed in await self._leases.new_leases(block)
            if (lease := book.leases[indexed.lease_id]).cluster_id != cluster.id
            and own.isdisjoint((lease.lessee, book.offers[lease.offer_id].offer.maker))
        ]
        median = gpu_prices(others, cluster.spec.gpu_model)[0].median_usd6
        return Yardstick(Basis.INDEX, median) if median else None


def warn_income(
    cluster_id: ClusterId, status: IncomeStatus, check: IncomeCheck
) -> Iterator[Notice]:
    """Yield the income status if it is a warning, or else a note if the income is unchecked."""
    action = Action(
        "See who pays", f"/cluster/{cluster_id}#payers", f"rackstream cluster view {cluster_id}"
    )
    if status.is_warning:
        sentences = status_details(status)
        if check.is_warning and status.state is not State.NO_INCOME:
            sentences.append(describe_warning(check))
        text = " ".join(sentences)
        key = status.paid_until if status.state is State.OVERDUE else ""
        headline = status_title(status)
        yield Notice(
            Kind.UNPAID_HOURS,
            WARNING,
            cluster_id,
            text,
            action,
            key=key,
            headline=headline,
            is_lasting=_is_lasting(status),
        )
    elif check.is_in_doubt:
        yield Notice(Kind.UNCHECKED_INCOME, INFO, cluster_id, describe_warning(check), action)


def _is_lasting(status: IncomeStatus) -> bool:
    """Days without reports do not count against the operator: nobody knows if rent was earned."""
    if status.late is None:
        return True
    return status.overdue_days - status.late.unreported_days >= LASTING_DAYS
