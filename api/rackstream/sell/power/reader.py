"""Compares what a cluster was charged for energy with what the supplier charged the operator."""

from dataclasses import dataclass
from fractions import Fraction
from math import ceil, floor

from rackstream.chain import roles
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterSpec, Log
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.outside_income import power_hours
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address
from rackstream.sell.leases.reader.curtailments import Curtailment, CurtailmentReader
from rackstream.sell.power.price_file import PowerPrices


@dataclass(frozen=True, slots=True)
class PricedHour:
    """One hour's energy, with cooling. The cluster pays `tariff`, and the operator pays `price`."""

    epoch: int
    kwh: Fraction
    tariff: int
    price: Fraction


@dataclass(frozen=True, slots=True)
class PowerBill:
    """The electricity cost of consecutive hours. Totals are rounded in the cluster's favour."""

    hours: tuple[PricedHour, ...]

    @property
    def epochs(self) -> range:
        return range(self.hours[0].epoch, self.hours[-1].epoch + 1)

    @property
    def kwh(self) -> Fraction:
        return Fraction(sum(hour.kwh for hour in self.hours))

    @property
    def charged_up_usd6(self) -> int:
        """The cost of the energy at the registered tariff."""
        return ceil(sum(hour.kwh * hour.tariff for hour in self.hours))

    @property
    def cost_down_usd6(self) -> int:
        """The cost of the energy at the supplier's prices."""
        return floor(sum(hour.kwh * hour.price for hour in self.hours))

    @property
    def rebate_usd6(self) -> int:
        """The overpayment that the operator owes the cluster. Negative if the cluster underpaid."""
        return self.charged_up_usd6 - self.cost_down_usd6


@dataclass(frozen=True, slots=True)
class Payment:
    """An operator's payment to its cluster for the hours in `epochs`."""

    epochs: range
    usd6: int


def period_of(epochs: range) -> str:
    return f"from {utc(epochs.start * EPOCH_SECONDS)} to {utc(epochs.stop * EPOCH_SECONDS)}"


def kilowatt_hours(kwh: Fraction) -> str:
    whole, part = divmod(int(kwh * 1_000), 1_000)
    return f"{whole:,}.{part:03d}"


def kwh_with_cooling(energy_wh: int, spec: ClusterSpec) -> Fraction:
    """Return the kWh that the building draws, including cooling, when the GPUs draw `energy_wh`."""
    return Fraction(energy_wh * spec.pue_bps, 1_000 * BPS)


async def read_bill(
    platform: Platform, cluster_id: int, prices: PowerPrices, epochs: range, surcharge_usd6: int
) -> PowerBill:
    """Compute the bill for the final hours among `epochs`, with the surcharge added to each kWh.

    Raises UnknownCluster, NotFound if no hour is final, TableRefused if an hour has no price.
    """
    await platform.cluster(cluster_id)
    metered_wh: dict[int, int] = {}
    async for event in platform.oracle.newest_first(
        ["FiguresFinal"], from_block=platform.block_of("MetricsOracle"), first_indexed=cluster_id
    ):
        epoch = event.fields["epoch"]
        if epoch < epochs.start:
            break
        if epoch in epochs:
            metered_wh[epoch] = ClusterFigures.unpack(event.fields["figures"]).energy_wh
    if not metered_wh:
        raise NotFound(f"cluster {cluster_id} has no finalised measurements {period_of(epochs)}")
    hourly = prices.hourly(range(min(metered_wh), max(metered_wh) + 1))
    hours = []
    spec_from = epochs.stop
    for epoch, energy_wh in metered_wh.items():
        if epoch < spec_from:
            spec, spec_from = await platform.registry.spec_at(cluster_id, epoch)
        kwh = kwh_with_cooling(min(energy_wh, spec.gpu_count * spec.gpu_max_power_watts), spec)
        price = hourly[epoch] + surcharge_usd6
        hours.append(PricedHour(epoch, kwh, spec.tariff_usd6_per_kwh, price))
    return PowerBill(tuple(reversed(hours)))


async def read_payments(
    platform: Platform, cluster_id: int, purpose: str, epochs: range
) -> list[Payment]:
    """Read the operators' payments for `purpose` that cover any of these hours, newest first.

    Other payers are ignored. Otherwise anybody could make an hour look paid by sending one cent.
    """
    payments = []
    async for event in platform.waterfall.newest_first(
        ["IncomeReceived"], from_block=platform.block_of("Waterfall"), first_indexed=cluster_id
    ):
        paid = power_hours(purpose, event.fields["ref"])
        overlaps = paid.start < epochs.stop and epochs.start < paid.stop
        if overlaps and await _was_operator(platform, event.fields["payer"], cluster_id, event.log):
            payments.append(Payment(paid, event.fields["amountUsd6"]))
    return payments


async def _was_operator(platform: Platform, payer: Address, cluster_id: int, payment: Log) -> bool:
    """Whether the payer operated the cluster when it paid. Events need no archive node."""
    async for change in platform.authority.newest_first(
        ["RoleGranted", "RoleRevoked"],
        from_block=platform.block_of("Authority"),
        first_indexed=roles.over(roles.OPERATOR, cluster_id),
    ):
        log = change.log
        is_earlier = (log.block_number, log.index) < (payment.block_number, payment.index)
        if is_earlier and change.fields["account"] == payer:
            return change.name == "RoleGranted"
    return False


async def read_curtailments(platform: Platform, cluster_id: int) -> list[Curtailment]:
    """Read a cluster's announced curtailments, earliest first. Raises UnknownCluster."""
    await platform.cluster(cluster_id)
    reader = CurtailmentReader(platform)
    return await reader.read(cluster_id, (await platform.client.scanned_head()).number)


async def announced_at(platform: Platform, cluster_id: int, first_epoch: int) -> Curtailment:
    """Find the announced curtailment that begins at `first_epoch`. Raises NotFound."""
    for curtailment in await read_curtailments(platform, cluster_id):
        if curtailment.epochs.start == first_epoch:
            return curtailment
    raise NotFound(
        f"cluster {cluster_id} has no curtailment from {utc(first_epoch * EPOCH_SECONDS)}:"
        f" `rackstream power curtailments {cluster_id}` lists them",
        value=first_epoch,
    )
