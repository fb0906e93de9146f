"""Compares what a cluster was charged for energy with what the supplier charged the operator."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from fractions import Fraction
from itertools import takewhile
from math import ceil, floor
from typing import Final

from ape.api import AccountAPI

from rackstream.chain import roles
from rackstream.chain.views import ClusterSpec, IncomeKind, cluster_spec
from rackstream.cli.console.views import read_epochs
from rackstream.deployment.record import Record
from rackstream.domain.signing.codec import reference_of
from rackstream.errors import Conflict, NotAuthorised, NotFound
from rackstream.formatting import exact_dollars, utc
from rackstream.operations.clusters import require_cluster
from rackstream.operations.events import newest_first
from rackstream.operations.income import pay
from rackstream.operations.power.price_file import PowerPrices
from rackstream.types import BPS, EPOCH_SECONDS

REBATE: Final = "power"
GRID_PAYMENT: Final = "curtailment"
"""These words begin the reference of a payment. The first and the last epoch follow."""


@dataclass(frozen=True, slots=True)
class PricedHour:
    """An hour's energy with cooling, and its two prices in 10⁻⁶ dollars a kWh."""

    epoch: int
    kwh: Fraction
    tariff: int
    price: Fraction


@dataclass(frozen=True, slots=True)
class PowerBill:
    """Consecutive hours. Only the totals are rounded, both in the cluster's favour."""

    hours: tuple[PricedHour, ...]

    @property
    def epochs(self) -> range:
        return range(self.hours[0].epoch, self.hours[-1].epoch + 1)

    @property
    def kwh(self) -> Fraction:
        return Fraction(sum(one.kwh for one in self.hours))

    @property
    def charged_up_usd6(self) -> int:
        """At the registered tariff."""
        return ceil(sum(one.kwh * one.tariff for one in self.hours))

    @property
    def cost_down_usd6(self) -> int:
        """At the supplier's prices."""
        return floor(sum(one.kwh * one.price for one in self.hours))

    @property
    def rebate_usd6(self) -> int:
        """What the operator owes back; negative if the tariff did not cover the cost."""
        return self.charged_up_usd6 - self.cost_down_usd6


def period_of(epochs: range) -> str:
    """Hours in words."""
    return f"from {utc(epochs.start * EPOCH_SECONDS)} to {utc(epochs.stop * EPOCH_SECONDS)}"


def kwh_with_cooling(energy_wh: int, spec: ClusterSpec) -> Fraction:
    """What the building draws when the GPUs draw `energy_wh`."""
    return Fraction(energy_wh * spec.pue_bps, 1_000 * BPS)


def read_bill(
    record: Record, cluster_id: int, prices: PowerPrices, epochs: range, surcharge_usd6: int
) -> PowerBill:
    """The bill of those of `epochs` that are final. The surcharge is added to each kWh's price.

    Raises UnknownCluster, NotFound if no hour is final, TableRefused if one has no price.
    """
    system = record.system()
    require_cluster(system, cluster_id)
    since = takewhile(lambda one: one.epoch >= epochs.start, read_epochs(record, cluster_id))
    metered = [one for one in since if one.epoch in epochs]
    if not metered:
        raise NotFound(f"cluster {cluster_id} has no final hour {period_of(epochs)}")
    hourly = prices.hourly(range(metered[-1].epoch, metered[0].epoch + 1))
    hours, spec_from = [], epochs.stop
    for one in metered:
        if one.epoch < spec_from:
            fields, spec_from = system.registry.specAt(cluster_id, one.epoch)
            spec = cluster_spec(fields)
        energy_wh = min(one.energy_wh, spec.gpu_count * spec.gpu_max_power_watts)
        kwh, price = kwh_with_cooling(energy_wh, spec), hourly[one.epoch] + surcharge_usd6
        hours.append(PricedHour(one.epoch, kwh, spec.tariff_usd6_per_kwh, price))
    return PowerBill(tuple(reversed(hours)))


def payments_for(
    record: Record, cluster_id: int, purpose: str, epochs: range
) -> Iterator[tuple[range, int]]:
    """The hours and amounts of the operators' payments for any of these hours.

    Payments of others do not count: anybody can pay a cent with any reference.
    """
    for event in newest_first(
        "Waterfall",
        record.system().waterfall.address,
        ["IncomeReceived"],
        from_block=record.deployment.contracts["Waterfall"].block,
        first_indexed=cluster_id,
    ):
        found = re.fullmatch(rb"%b (\d+)-(\d+)\0*" % purpose.encode(), event.fields["ref"])
        if found and _is_operator(record, cluster_id, event.fields["payer"]):
            paid = range(int(found[1]), int(found[2]) + 1)
            if paid.start < epochs.stop and epochs.start < paid.stop:
                yield paid, event.fields["amountUsd6"]


def pay_once(
    record: Record,
    cluster_id: int,
    purpose: str,
    epochs: range,
    amount_usd6: int,
    operator: AccountAPI,
) -> bool:
    """Pay the cluster for these hours; False if exactly this was paid before.

    Raises NotAuthorised, or Conflict if another payment covers some of the hours.
    """
    require_operator(record, cluster_id, operator)
    for paid, paid_usd6 in payments_for(record, cluster_id, purpose, epochs):
        if (paid, paid_usd6) == (epochs, amount_usd6):
            return False
        raise Conflict(
            f"{exact_dollars(paid_usd6)} was already paid for the hours {period_of(paid)}: leave"
            " them out with --from or --until, or pay a correction with `rackstream run pay`",
            value=amount_usd6,
        )
    reference = reference_of(f"{purpose} {epochs[0]}-{epochs[-1]}")
    pay(record, record.system(), cluster_id, amount_usd6, IncomeKind.OTHER, reference, operator)
    return True


def require_operator(record: Record, cluster_id: int, account: AccountAPI) -> None:
    """Raises UnknownCluster, or NotAuthorised unless the account operates the cluster."""
    require_cluster(record.system(), cluster_id)
    if not _is_operator(record, cluster_id, account.address):
        raise NotAuthorised(
            f"{account.address} is not an operator of cluster {cluster_id}", value=account.address
        )


def _is_operator(record: Record, cluster_id: int, account: str) -> bool:
    role = roles.over(roles.OPERATOR, cluster_id)
    return bool(record.system().authority.hasRole(role, account)[0])
